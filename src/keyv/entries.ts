/**
 * Where the entries of one namespace lie. Keyv 5 puts `NAMESPACE:` before its keys and Keyv 6 does not: the prefix is taken
 * off, so that both have the same entries. The value says that, since Keyv 5 wants it back in a listing, unless it was told
 * to use none, which a store never hears of.
 * INVARIANT: an entry that lies under its whole key, as 0.1.0 wrote all, counts first. Writes and deletes remove it.
 */
import type { Keyspace, PutOptions } from '../client/index.ts';

/** A value whose key has lost its prefix. */
interface Shortened {
  readonly keyv5: unknown;
}

function isShortened(stored: unknown): stored is Shortened {
  return typeof stored === 'object' && stored !== null && 'keyv5' in stored;
}

export class Entries {
  readonly #keyspace: Keyspace;
  readonly #prefix: string;

  /** `prefix`: what is taken off keys; empty: they lie as they are given. */
  constructor(keyspace: Keyspace, prefix: string) {
    this.#keyspace = keyspace;
    this.#prefix = prefix;
  }

  /** The whole key, and the one without the prefix, unless that is empty or could be the whole key of another. */
  #placesOf(key: string): string[] {
    const short = key.slice(this.#prefix.length);
    return key.startsWith(this.#prefix) && short !== '' && !short.startsWith(this.#prefix)
      ? [key, short]
      : [key];
  }

  async get(key: string): Promise<{ value: unknown; expiresAt: number | null } | undefined> {
    const [whole, short] = await Promise.all(this.#placesOf(key).map((at) => this.#keyspace.getEntry(at)));
    const entry = whole ?? short;
    return entry !== undefined && isShortened(entry.value) ? { ...entry, value: entry.value.keyv5 } : entry;
  }

  async put(key: string, value: unknown, options: PutOptions): Promise<void> {
    const [, short] = this.#placesOf(key);
    if (short === undefined) {
      await this.#keyspace.put(key, value, options);
      return;
    }
    // As a rule there is none, and to look costs less than a delete, which goes through the log.
    const [whole] = await Promise.all([
      this.#keyspace.getEntry(key, { read: 'linearizable' }),
      this.#keyspace.put(short, { keyv5: value } satisfies Shortened, options),
    ]);
    if (whole !== undefined) await this.#keyspace.delete(key);
  }

  /** Resolves with whether it was there. */
  async delete(key: string, ack: 'quorum' | 'all'): Promise<boolean> {
    const deletes = this.#placesOf(key).map((at) => this.#keyspace.delete(at, { ifExists: true, ack }));
    return (await Promise.all(deletes)).some(({ applied }) => applied);
  }

  /** Yields each key once, with its value. */
  async *list(): AsyncGenerator<[string, unknown], void> {
    const prefix = this.#prefix;
    const whole = new Set<string>();
    if (prefix !== '') {
      for await (const { key, value } of this.#keyspace.scan(prefix)) {
        whole.add(key);
        yield [key, value];
      }
    }
    for await (const { key, value } of this.#keyspace.scan()) {
      const entry: [string, unknown] = isShortened(value) ? [prefix + key, value.keyv5] : [key, value];
      if (!whole.has(entry[0])) yield entry;
    }
  }
}
