/**
 * What `import ... from 'ringkeep/keyv'` gives: a store for Keyv, the interface that many packages have for
 * their caches. Keyv encodes values and checks their time itself; here they are kept, for that time, by the
 * SDK. It needs nothing of the package `keyv`, and fits the types of its versions 5 and 6.
 * INVARIANT: every namespace is a keyspace of its own: `clear` and `iterator` touch nothing else.
 * INVARIANT: a call that fails tells it once: by an event, or with `throwOnErrors` by its rejection.
 */
import { EventEmitter } from 'node:events';
import { type Ack, checkAck, checkOptionNames } from '../client/calls/index.ts';
import { retryClass } from '../client/engine/index.ts';
import { mapBounded } from '../client/features/index.ts';
import { connect, type Keyspace, type PutOptions, type RingkeepClient } from '../client/index.ts';
import { RingkeepError } from '../common/errors.ts';
import { TTL_MS_MAX } from '../common/limits.ts';
import { NamespaceEntries } from './entries.ts';

/** Options of a store. */
export interface KeyvRingkeepOptions {
  /** Keyspace of what has no namespace, default `keyv`; a namespace has `KEYSPACE:NAMESPACE`. */
  readonly keyspace?: string;
  /**
   * When writes are acknowledged; default: as the client or the cluster says. A delete of a key waits for a
   * quorum at least, since it tells whether there was something.
   */
  readonly ack?: Ack;
  /** Calls that fail reject; default: they emit `error` and tell that nothing was found or done. */
  readonly throwOnErrors?: boolean;
  /** Keys of Keyv 6 lie as they are given, as in Ringkeep 0.1.0; default: where Keyv 5 has them. */
  readonly bareKeys?: boolean;
}

/** One write of `setMany`. */
export interface KeyvRingkeepEntry {
  /** As Keyv gives it. */
  readonly key: string;
  /** What Keyv has made of the caller's value: text, unless it is told not to serialize. */
  readonly value: unknown;
  /** Time to live, ms. */
  readonly ttl?: number | undefined;
}

const OPTION_NAMES: ReadonlySet<string> = new Set(['keyspace', 'ack', 'throwOnErrors', 'bareKeys']);
/** Deletes of one `clear` that are open at once. */
const CLEAR_OPEN_MAX = 256;

/**
 * Keyv takes any number for a time, and keeps the time with the value. What is to live longer than a cluster
 * can say stays until Keyv finds it expired.
 */
function ttlOptions(ttl: number | undefined): PutOptions {
  return !ttl || ttl > TTL_MS_MAX ? {} : { ttlMs: Math.max(1, Math.ceil(ttl)) };
}

/**
 * A store for `new Keyv({ store })`, over a client that is there already or one of its own. Each Keyv needs
 * its own store, since it tells the namespace once and not with every call; they may share a client. It emits
 * `error` with every error that no call rejects with; without any listener, calls reject.
 *
 * @example
 * import { Keyv } from 'keyv';
 * import { KeyvRingkeep } from 'ringkeep/keyv';
 *
 * const store = new KeyvRingkeep('ringkeep://127.0.0.1:7400');
 * const cache = new Keyv({ store, namespace: 'pages', ttl: 60_000 });
 * cache.on('error', (error) => console.warn(error.message));
 * await cache.set('front', '<h1>News</h1>');
 * console.log(await cache.get('front'));
 * await cache.disconnect();
 */
export class KeyvRingkeep extends EventEmitter {
  /** Keyv 5 has an `iterator` only over stores of a dialect that it knows, and asks for nothing else here. */
  readonly opts: Record<string, unknown> = { dialect: 'etcd' };
  /** Returns the listeners of `event`. Typed as Keyv 6 wants it: the types of Node.js 20 say `Function`. */
  declare listeners: (event: string | symbol) => (() => void)[];
  /** Returns the listeners of `event`, with the wrappers of `once`. */
  declare rawListeners: (event: string | symbol) => (() => void)[];
  readonly #db: RingkeepClient;
  readonly #ownsClient: boolean;
  readonly #options: KeyvRingkeepOptions;
  #servesKeyv6 = false;
  #namespace: string | undefined;
  #keyspace: Keyspace;

  /**
   * @param target a client, which its owner closes, or the URL of a cluster
   * @throws RingkeepError INVALID_ARGUMENT for a bad URL or option
   */
  constructor(target: RingkeepClient | string, options: KeyvRingkeepOptions = {}) {
    super();
    checkOptionNames('KeyvRingkeep', options, OPTION_NAMES);
    checkAck(options.ack, null);
    this.#options = options;
    this.#ownsClient = typeof target === 'string';
    this.#db = typeof target === 'string' ? connect(target) : target;
    this.#keyspace = this.#keyspaceOf(undefined);
  }

  /**
   * Keyv 6 asks for this when it is given a store, and Keyv 5 never does: nothing else tells a store which of them it serves.
   * With none declared, times come as times to live from both.
   * @internal
   */
  get capabilities(): never {
    this.#servesKeyv6 = true;
    return undefined as never;
  }

  /** What Keyv keeps apart from others; set by Keyv. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  /** Goes on with the entries of another `namespace`. @throws RingkeepError INVALID_ARGUMENT if it makes the name of its keyspace longer than 64 bytes */
  set namespace(namespace: string | undefined) {
    this.#keyspace = this.#keyspaceOf(namespace);
    this.#namespace = namespace;
  }

  #keyspaceOf(namespace: string | undefined): Keyspace {
    const { keyspace = 'keyv', ack } = this.#options;
    // Whatever the client's codec is: Keyv gives text, or objects if it is told not to serialize.
    const options = { codec: 'msgpack', ...(ack === undefined ? {} : { ack }) } as const;
    return this.#db.keyspace(namespace ? `${keyspace}:${namespace}` : keyspace, options);
  }

  #entries(namespace = this.#namespace): NamespaceEntries {
    const keyspace = namespace === this.#namespace ? this.#keyspace : this.#keyspaceOf(namespace);
    return new NamespaceEntries(
      keyspace,
      namespace && this.#servesKeyv6 && !this.#options.bareKeys ? `${namespace}:` : '',
    );
  }

  /** Resolves with the value of `key`, `undefined` if it is absent. */
  async get<Value>(key: string): Promise<Value | undefined> {
    return (await this.getMany<Value>([key]))[0];
  }

  /** Resolves with values in the order of `keys`. */
  getMany<Value>(keys: readonly string[]): Promise<(Value | undefined)[]> {
    const entries = this.#entries();
    return this.#mapItems(
      keys,
      async (key) => (await entries.get(key))?.value as Value | undefined,
      undefined,
    );
  }

  /** Writes `value` to `key`, which goes after `ttl` ms. Resolves with whether it is known to be written. */
  async set(key: string, value: unknown, ttl?: number): Promise<boolean> {
    return (await this.#put([{ key, value, ttl }]))[0]!;
  }

  /** Writes many `entries`, each by itself. Resolves with whether each is known to be written. */
  setMany(entries: readonly KeyvRingkeepEntry[]): Promise<boolean[]>;
  /** The same for the types of Keyv 5, which know of no result for `entries`, though it hands that on. */
  setMany(entries: readonly KeyvRingkeepEntry[]): Promise<void>;
  async setMany(entries: readonly KeyvRingkeepEntry[]): Promise<unknown> {
    return this.#put(entries);
  }

  #put(writes: readonly KeyvRingkeepEntry[]): Promise<boolean[]> {
    const entries = this.#entries();
    const put = async ({ key, value, ttl }: KeyvRingkeepEntry): Promise<boolean> => {
      await entries.put(key, value, ttlOptions(ttl));
      return true;
    };
    return this.#mapItems(writes, put, false);
  }

  /** Deletes `key`. Resolves with whether it was there. */
  async delete(key: string): Promise<boolean> {
    return (await this.#remove([key]))[0]!;
  }

  /** Deletes many `keys`, each by itself. Resolves with whether all were there. */
  deleteMany(keys: readonly string[]): Promise<boolean>;
  /** As the store of a Keyv 6, it resolves with whether each of `keys` was there. */
  deleteMany(keys: readonly string[]): Promise<boolean[]>;
  async deleteMany(keys: readonly string[]): Promise<boolean | boolean[]> {
    const existed = await this.#remove(keys);
    return this.#servesKeyv6 ? existed : existed.every(Boolean);
  }

  #remove(keys: readonly string[]): Promise<boolean[]> {
    const entries = this.#entries();
    const ack = this.#options.ack === 'all' ? 'all' : 'quorum';
    return this.#mapItems(keys, (key) => entries.delete(key, ack), false);
  }

  /** Resolves with whether `key` has a value. */
  async has(key: string): Promise<boolean> {
    return (await this.hasMany([key]))[0]!;
  }

  /** Resolves with whether `keys` have values, in their order. */
  hasMany(keys: readonly string[]): Promise<boolean[]> {
    const entries = this.#entries();
    const exists = async (key: string): Promise<boolean> => {
      const entry = await entries.get(key);
      // A value goes a moment after its time. Keyv checks that of those that it reads; here it sees none.
      // The clock that Keyv goes by, also where a test has replaced it.
      return entry !== undefined && (entry.expiresAt === null || entry.expiresAt > globalThis.Date.now());
    };
    return this.#mapItems(keys, exists, false);
  }

  /** Deletes everything of the namespace, and nothing else. What is written meanwhile may go or stay. */
  async clear(): Promise<void> {
    const entries = this.#keyspace;
    const keys = entries.keys();
    // All take from one scan, which the first failure ends for the others, too.
    const worker = async (): Promise<void> => {
      for await (const { keyBytes } of keys) await entries.delete(keyBytes);
    };
    try {
      await Promise.all(Array.from({ length: CLEAR_OPEN_MAX }, worker));
    } catch (error) {
      this.#reportError(error);
    }
  }

  /** Yields keys and values of `namespace`, by default that of the store. Always rejects if it fails: half of them would look like all. */
  async *iterator<Value>(
    namespace: string | undefined = this.#namespace,
  ): AsyncGenerator<[string, Value], void> {
    for await (const [key, value] of this.#entries(namespace).list()) yield [key, value as Value];
  }

  /** Closes the client if it is the store's own. */
  async disconnect(): Promise<void> {
    if (this.#ownsClient) await this.#db.close();
  }

  /** Acts on each item, many at once. Resolves with what came of each: `otherwise` where that failed. */
  async #mapItems<Item, Result>(
    items: readonly Item[],
    action: (item: Item) => Promise<Result>,
    fallback: Result,
  ): Promise<Result[]> {
    const failures: unknown[] = [];
    let isUnavailable = false;
    const results = await mapBounded(items, async (item) => {
      // Each of the others would wait for its whole time as well.
      if (isUnavailable) return fallback;
      try {
        return await action(item);
      } catch (error) {
        failures.push(error);
        isUnavailable ||= error instanceof RingkeepError && retryClass(error.code) !== 'never';
        return fallback;
      }
    });
    if (failures.length > 0) this.#reportError(failures[0]);
    return results;
  }

  /** Tells a failure the one way or the other. */
  #reportError(error: unknown): void {
    if (this.#options.throwOnErrors === true) throw error;
    this.emit('error', error);
  }
}
