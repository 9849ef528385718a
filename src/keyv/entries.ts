/**
 * Where the entries of one namespace lie. Keyv 5 puts `NAMESPACE:` before its keys and Keyv 6 does not: for that one the store puts it
 * on and takes it off, so that both have the same entries.
 * INVARIANT: an entry without the prefix, as 0.1.0 wrote those of Keyv 6, counts first. Writes and deletes remove it.
 */
import type { Entry, Keyspace, PutOptions } from '../client/index.ts';

export class NamespaceEntries {
  readonly #keyspace: Keyspace;
  readonly #prefix: string;

  /** `prefix`: what is put before keys; empty: they lie as they are given. */
  constructor(keyspace: Keyspace, prefix: string) {
    this.#keyspace = keyspace;
    this.#prefix = prefix;
  }

  /** Where it is written, and the bare key unless that is the place of another. */
  #storedKeysOf(key: string): [string, ...string[]] {
    return key === '' || key.startsWith(this.#prefix) ? [this.#prefix + key] : [this.#prefix + key, key];
  }

  async get(key: string): Promise<Entry | undefined> {
    const [entry, bare] = await Promise.all(
      this.#storedKeysOf(key).map((storedKey) => this.#keyspace.getEntry(storedKey)),
    );
    return bare ?? entry;
  }

  async put(key: string, value: unknown, options: PutOptions): Promise<void> {
    const [storedKey, bare] = this.#storedKeysOf(key);
    // As a rule there is none, and to look costs less than a delete, which goes through the log.
    const [legacy] = await Promise.all([
      bare === undefined ? undefined : this.#keyspace.getEntry(bare),
      this.#keyspace.put(storedKey, value, options),
    ]);
    if (legacy !== undefined) await this.#keyspace.delete(key);
  }

  /** Resolves with whether it was there. */
  async delete(key: string, ack: 'quorum' | 'all'): Promise<boolean> {
    const deletes = this.#storedKeysOf(key).map((storedKey) =>
      this.#keyspace.delete(storedKey, { ifExists: true, ack }),
    );
    return (await Promise.all(deletes)).some(({ applied }) => applied);
  }

  /** Yields each key once, with its value. */
  async *list(): AsyncGenerator<[string, unknown], void> {
    const prefix = this.#prefix;
    const bare = new Set<string>();
    // The prefix ends in a colon, which a semicolon follows.
    for (const range of prefix === '' ? [] : [{ lt: prefix }, { gte: `${prefix.slice(0, -1)};` }]) {
      for await (const { key, value } of this.#keyspace.scan('', range)) {
        bare.add(prefix + key);
        yield [key, value];
      }
    }
    for await (const { key, value } of this.#keyspace.scan(prefix))
      if (!bare.has(key)) yield [key.slice(prefix.length), value];
  }
}
