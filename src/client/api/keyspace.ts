/**
 * Defines the methods of a keyspace and documents their guarantees. A single-key call is turned into an
 * operation spec (calls/specs.ts), which the runner executes (engine/runner.ts). The other calls are
 * implemented in the folders of their topics, such as locks/ and transactions/.
 * default-keyspace.ts exposes the same methods on the client.
 */
// biome-ignore-all lint/complexity/noArguments: counting them refuses surplus ones, which no signature should show

import { assert, RingkeepError } from '../../common/errors.ts';
import { CODEC_TAG_MAX } from '../../common/limits.ts';
import { clearPrefix, deleteMany, getMany, type PutEntry, putMany } from '../bulk/index.ts';
import {
  type Ack,
  type AddOptions,
  asEntry,
  asValue,
  type BatchOperation,
  type BatchReceipt,
  batchSpec,
  type CallDefaults,
  type CodecName,
  type ConditionalOptions,
  type CounterReceipt,
  checkDelta,
  checkOptionsObject,
  checkTtl,
  type Entry,
  type ExpiryOptions,
  extraArgument,
  type FencedOptions,
  getSpec,
  type IncrementOptions,
  invalid,
  isIntegerIn,
  type Key,
  type LeaseOptions,
  type LivingOptions,
  NO_OPTIONS,
  type OperationSpec,
  type PutOptions,
  type PutSuccess,
  type ReadOptions,
  type Receipt,
  type ResultOf,
  specOfDelete,
  specOfEncodedPut,
  specOfGet,
  specOfPut,
  type TouchOptions,
  ttlOf,
  type WriteOptions,
  writeSpec,
} from '../calls/index.ts';
import {
  type Access,
  admitted,
  closedError,
  forBulkCall,
  type KeyspaceContext,
  type WaitOptions,
} from '../context/index.ts';
import { nameCall, noteCall } from '../engine/index.ts';
import {
  type ChangeHandler,
  type ConsumeArguments,
  type ConsumeOptions,
  Consumer,
  type GroupChange,
} from '../groups/index.ts';
import { type Lease, type Lock, takeLease, takeLock, tryLock } from '../locks/index.ts';
import type { CacheFigures, CacheOptions, NearCache } from '../near-cache/index.ts';
import { visibleRangeOf } from '../ranges/index.ts';
import type { Loader, LoadOptions, ReadThrough } from '../read-through/index.ts';
import {
  type CountOptions,
  countRows,
  ReadView,
  type ScannedEntry,
  type ScannedKey,
  type ScanOptions,
  scanMapped,
  scanQuery,
  toScannedEntry,
  toScannedKey,
} from '../scans/index.ts';
import {
  checkTransaction,
  runTransact,
  runTransaction,
  type Transaction,
  type TransactionOptions,
  type TransactOperation,
  type TransactReceipt,
} from '../transactions/index.ts';
import { runUpdate, type UpdateResult } from '../updates/index.ts';
import { type Change, type ChangeValue, Watch, type WatchOptions } from '../watches/index.ts';

/** Options of a keyspace. */
export interface KeyspaceOptions {
  /**
   * The codec that encodes written values. Defaults to the client's codec. Reads always use the codec that
   * the value was stored with.
   */
  readonly codec?: CodecName | undefined;
  /** The acknowledgement level of writes that do not specify one. Defaults to the client's level. */
  readonly ack?: Ack | undefined;
  /**
   * Caches the results of gets in the memory of this process (docs/develop/scans-and-watches.md). By default, nothing
   * is cached.
   */
  readonly cache?: CacheOptions | undefined;
}

/**
 * The settings and client services that a keyspace's calls use, together with its near cache. `cache` is null
 * if caching is off.
 */
export type CachedContext = KeyspaceContext & {
  readonly cache: NearCache | null;
  readonly readThrough: ReadThrough;
};

/**
 * Converts an argument validation error into a rejected promise, so that callers receive all errors in the
 * same way.
 */
function rejectInvalid(error: unknown, operation: string, keyspace: string, key: unknown): Promise<never> {
  assert(error instanceof RingkeepError, `checking arguments threw ${String(error)}`);
  return Promise.reject(nameCall(error, operation, keyspace, key));
}

/** Sends a get, or passes it to the near cache. A get with an explicit read level bypasses the cache. */
function read<R>(context: CachedContext, resultOf: ResultOf<R>, key: Key, options: ReadOptions): Promise<R> {
  const { runner, cache, calls } = context;
  try {
    if (calls.isDraining && !calls.admitsCall) throw closedError();
    calls.checkCaller(true);
    if (cache === null || options?.read !== undefined)
      return noteCall(runner.submit(specOfGet(context, resultOf, key, options)));
    return noteCall(cache.read(getSpec(context, resultOf, key, options)));
  } catch (error) {
    return rejectInvalid(error, 'get', context.name, key);
  }
}

/**
 * Sends the write that `buildSpec` creates, through the near cache if the keyspace has one. It passes on up to three
 * arguments, so that the most frequent calls need no closure. The first is the key.
 */
function write<R extends Receipt, A, B, C>(
  context: CachedContext,
  kind: OperationSpec['kind'],
  buildSpec: (defaults: CallDefaults, first: A, second: B, third: C) => OperationSpec<R>,
  first?: A,
  second?: B,
  third?: C,
): Promise<R> {
  const { runner, cache, calls } = context;
  try {
    if (calls.isDraining && !calls.admitsCall) throw closedError();
    calls.checkCaller(false);
    const spec = buildSpec(context, first as A, second as B, third as C);
    return noteCall(cache === null ? runner.submit(spec) : cache.write(spec, runner));
  } catch (error) {
    return rejectInvalid(error, kind, context.name, first);
  }
}

/**
 * A named group of keys with its own codec. Keys of different keyspaces never collide: key `1` of keyspace
 * `sessions` is different from key `s1` of keyspace `session`.
 *
 * @example
 * const sessions = db.keyspace<{ user: string }>('sessions', { codec: 'json' });
 * await sessions.put('1', { user: 'ada' });
 */
export class Keyspace<T = unknown> {
  readonly #context: CachedContext;
  #admitted: Keyspace<T> | null = null;

  /** @internal Use `db.keyspace(name)`. */
  constructor(context: CachedContext) {
    this.#context = context;
  }

  /** Name of the keyspace; empty for the default one. */
  get name(): string {
    return this.#context.name;
  }

  /** Statistics of this keyspace object's near cache. Null if it has no cache. */
  get cacheFigures(): CacheFigures | null {
    return this.#context.cache?.stats ?? null;
  }

  /**
   * @internal The state shared by this keyspace's calls. `ringkeep/level` and the command line also use it to
   * read scan pages directly.
   */
  get context(): CachedContext {
    return this.#context;
  }

  /** @internal This keyspace for the steps of a call that `close` already waits for. It does not refuse them. */
  get admitted(): Keyspace<T> {
    this.#admitted ??= new Keyspace<T>(admitted(this.#context));
    return this.#admitted;
  }

  /**
   * @internal Runs `steps` as one call, for which `close` waits as in `PendingCalls.run`. The keyspace that they
   * receive stays usable until then. If the client is closed already, that keyspace refuses every step.
   */
  asOneCall<R>(steps: (keyspace: Keyspace<T>) => Promise<R>, access: Access = 'write'): Promise<R> {
    const { calls } = this.#context;
    return calls.admitsCall ? calls.runAs(access, () => steps(this.admitted)) : steps(this);
  }

  /**
   * Writes a `value` and resolves with a receipt once the write is acknowledged at the requested level. The
   * write takes effect at most once, even if it is retried.
   *
   * With `ifAbsent`, `ifExists` or `ifVersion`, the value is written only if the condition holds. A failed
   * condition is not an error: the receipt has `applied: false` and the version of the existing value, or 0
   * if the key is absent. `ifVersion: 0` requires an absent key. Conditions cannot be combined with `ack: 'leader'` (CONDITION_UNSUPPORTED), because
   * their result is only known at commit. With `ttlMs`, the value expires after that time. Without it, the
   * value never expires, even if the previous value had a time to live. With `keepTtl`, an existing key keeps its
   * expiry instead, and `ttlMs` applies only to an absent key.
   *
   * Rejects with RingkeepError. `error.outcome` reports whether the write took effect: `not_applied`,
   * `unknown` (it may have), or `applied` (ACK_NOT_REACHED: it did, but fewer voters than requested stored it
   * in time).
   *
   * @example
   * const receipt = await db.put('user:1', { name: 'Ada' }, { ack: 'all' });
   * const { applied } = await db.put('user:1', { name: 'Eve' }, { ifAbsent: true });
   * await db.put('session:1', { user: 1 }, { ttlMs: 30 * 60_000 });
   */
  put(key: Key, value: T, options: PutOptions & ExpiryOptions = NO_OPTIONS): Promise<Receipt> {
    if (arguments.length > 3) return Promise.reject(extraArgument('put'));
    return write(this.#context, 'put', specOfPut, key, value, options);
  }

  /**
   * Reads a value. By default the read is linearizable: it reflects every write that was acknowledged before
   * the call. Resolves with `undefined` for an absent key. The value is decoded by the codec it was stored
   * with.
   *
   * @example
   * const user = await db.get('user:1');
   */
  get(key: Key, options: ReadOptions = NO_OPTIONS): Promise<T | undefined> {
    if (arguments.length > 2) return Promise.reject(extraArgument('get'));
    return read(this.#context, asValue<T>, key, options);
  }

  /**
   * Reads a value with its version. Resolves with `undefined` for an absent key.
   *
   * @example
   * const entry = await db.getEntry('user:1');
   * if (entry !== undefined) console.log(entry.version, entry.value);
   */
  getEntry(key: Key, options: ReadOptions = NO_OPTIONS): Promise<Entry<T> | undefined> {
    if (arguments.length > 2) return Promise.reject(extraArgument('getEntry'));
    return read(this.#context, asEntry<T>, key, options);
  }

  /**
   * Reads a value like `get`. If the key is absent, one caller in the whole cluster runs its `load` function and
   * stores the result for `ttlMs`, while the others wait (docs/develop/caching.md). The result is not stored if the
   * key is written, deleted or cleared during the load, so it never replaces a newer value.
   *
   * Rejects with the error that `load` throws, which is not cached, or with RingkeepError: DEADLINE_EXCEEDED if there
   * is no value within `timeoutMs`, INVALID_ARGUMENT if a loader needs its own key from this client, or the errors of `get` and `put`.
   *
   * @example
   * const page = await db.getOrLoad('page:front', async () => '<h1>News</h1>', { ttlMs: 60_000 });
   */
  getOrLoad(key: Key, load: Loader<T>, options?: LoadOptions): Promise<T>;
  /** Reads or loads a value that may not exist. If `load` returns `undefined`, nothing is stored. */
  getOrLoad(key: Key, load: Loader<T | undefined>, options?: LoadOptions): Promise<T | undefined>;
  getOrLoad(
    key: Key,
    load: Loader<T | undefined>,
    options: LoadOptions = NO_OPTIONS,
  ): Promise<T | undefined> {
    if (arguments.length > 3) return Promise.reject(extraArgument('getOrLoad'));
    const { calls, readThrough } = this.#context;
    // The call ends at its timeout even if the loader hangs, so `close` needs no limit of its own.
    return calls.run(
      () => readThrough.getOrLoad<T>(this.#context, this.admitted, key, load, options),
      'getOrLoad',
      this.name,
      key,
    );
  }

  /**
   * Deletes a key and resolves with a receipt, even if the key was absent. Conditions and errors are the same
   * as for `put`.
   *
   * @example
   * await db.delete('user:1');
   */
  delete(key: Key, options: ConditionalOptions = NO_OPTIONS): Promise<Receipt> {
    if (arguments.length > 2) return Promise.reject(extraArgument('delete'));
    return write(this.#context, 'delete', specOfDelete, key, options);
  }

  /**
   * Sets a key to expire `ttlMs` milliseconds from now, or never for `Infinity`, replacing any previous time to live. The key gets a
   * new version. If the key is absent or has expired, or a condition does not hold, the receipt has
   * `applied: false`. Cannot be used with `ack: 'leader'` (CONDITION_UNSUPPORTED).
   *
   * @example
   * await db.expire('session:1', 30 * 60_000);
   */
  expire(key: Key, ttlMs: number, options: TouchOptions = NO_OPTIONS): Promise<Receipt> {
    if (arguments.length > 3) return Promise.reject(extraArgument('expire'));
    return write(
      this.#context,
      'touch',
      (defaults) => writeSpec(defaults, 'touch', key, options, { ttlMs: checkTtl(ttlMs) }),
      key,
    );
  }

  /**
   * Removes a key's time to live, so that the key never expires. Otherwise behaves like `expire`.
   *
   * @example
   * await db.persist('session:1');
   */
  persist(key: Key, options: TouchOptions = NO_OPTIONS): Promise<Receipt> {
    if (arguments.length > 2) return Promise.reject(extraArgument('persist'));
    return write(this.#context, 'touch', (defaults) => writeSpec(defaults, 'touch', key, options), key);
  }

  /**
   * Performs an atomic read-modify-write. Calls `compute` with the `current` value (`undefined` if the key is
   * absent) and writes the result. The key keeps its expiry, unless you pass `ttlMs` or `keepTtl: false`.
   * If the key was changed or has expired in between, `compute` is called again with the newer value, so it must be
   * free of side effects. If `compute` returns `undefined`, nothing is written. A counter stays one if the result is an integer.
   *
   * Rejects with the error that `compute` throws, or with RingkeepError: the same errors as `put`;
   * INVALID_ARGUMENT if `compute` writes through this client, changes its argument and returns no new version of it,
   * or returns a boolean or the value of a field for a record; and DEADLINE_EXCEEDED (`not_applied`) if every attempt conflicted with another write. A write with
   * an `unknown` outcome is not retried.
   *
   * @example
   * const { value } = await db.update<{ visits: number }>('user:1', (user) => ({ ...user, visits: (user?.visits ?? 0) + 1 }));
   */
  update(
    key: Key,
    compute: (current: T | undefined) => T | undefined | Promise<T | undefined>,
    options: LivingOptions & ExpiryOptions = NO_OPTIONS,
  ): Promise<UpdateResult<T>> {
    if (arguments.length > 3) return Promise.reject(extraArgument('update'));
    return this.#context.calls.run(
      () => runUpdate(this.#context, this.admitted, key, compute, options),
      'update',
      this.name,
      key,
    );
  }

  /**
   * Reads many keys and resolves with their values in the order of the keys. Each read is linearizable by
   * default, but together they do not form a snapshot. Rejects with the first error.
   *
   * @example
   * const [ada, alan] = await db.getMany(['user:1', 'user:2']);
   */
  getMany(keys: Iterable<Key>, options: ReadOptions = NO_OPTIONS): Promise<(T | undefined)[]> {
    if (arguments.length > 2) return Promise.reject(extraArgument('getMany'));
    return this.asOneCall(
      (keyspace) => getMany(this.#context, keys, options, keyspace.get.bind(keyspace)),
      'read',
    );
  }

  /**
   * Writes many entries and resolves with one result per entry, in input order. Each entry is a separate write, so the
   * call is not atomic. A third element of an entry holds options of its put. If a key appears twice, either value may
   * win. All entries are read and copied during the call.
   *
   * If an entry fails, the others are still written, and the call rejects with a {@link BulkError}, which has the result
   * of each. A failed condition is not a failure: its receipt has `applied: false`.
   *
   * @example
   * await db.putMany([['user:1', { name: 'Ada' }], ['user:2', { name: 'Alan' }, { ifAbsent: true }]]);
   */
  putMany(
    entries: Iterable<PutEntry<T>>,
    options: LivingOptions & ExpiryOptions = NO_OPTIONS,
  ): Promise<PutSuccess[]> {
    if (arguments.length > 2) return Promise.reject(extraArgument('putMany'));
    return this.asOneCall((keyspace) => putMany(this.#context, entries, options, keyspace));
  }

  /**
   * Deletes many keys and resolves with one result per key, in input order, including keys that were absent.
   * As with `putMany`, the call is not atomic, and rejects with a {@link BulkError} if a delete fails.
   *
   * @example
   * await db.deleteMany(['user:1', 'user:2']);
   */
  deleteMany(keys: Iterable<Key>, options: WriteOptions = NO_OPTIONS): Promise<PutSuccess[]> {
    if (arguments.length > 2) return Promise.reject(extraArgument('deleteMany'));
    return this.asOneCall((keyspace) =>
      deleteMany(this.#context, keys, options, keyspace.delete.bind(keyspace)),
    );
  }

  /**
   * Deletes the keys that begin with `prefix`, one delete per key, and resolves with the number deleted. The
   * prefix `''` clears the whole keyspace; `undefined` is rejected. Keys written during the call may or may
   * not be deleted. `timeoutMs` applies separately to each scan page and each delete. The requests have a
   * low priority, and without `timeoutMs` they wait out an overload.
   *
   * A running load of `getOrLoad` for such a key, in any client, does not store its value. The keys of locks, loads and
   * idempotent transactions are left alone, unless `prefix` names them.
   *
   * Rejects with the first error, as `delete` does. The error's outcome is `unknown` if some keys may already
   * have been deleted. It is safe to repeat the call.
   *
   * @example
   * const deleted = await db.clear('draft:');
   */
  clear(prefix: Key, options: WriteOptions = NO_OPTIONS): Promise<number> {
    if (arguments.length > 2) return Promise.reject(extraArgument('clear'));
    const context = forBulkCall(this.#context, options);
    const keys = new Keyspace(admitted(context));
    return this.#context.calls.run(
      () => clearPrefix(context, prefix, options, keys.delete.bind(keys)),
      'clear',
      this.name,
      prefix,
    );
  }

  /**
   * Adds `delta`, which may be negative, to a 64-bit counter and resolves with the new value. A counter
   * starts at 0. The increment takes effect at most once, even if it is retried. `get` returns a counter as a
   * number, or as a bigint outside the safe integer range, and `delete` removes it. If this call creates the
   * counter, `ttlMs` sets its time to live.
   *
   * Rejects with NOT_A_COUNTER if the key holds a value written by `put`, with COUNTER_OVERFLOW if the sum
   * does not fit in 64 bits (both `not_applied`), or with the same errors as `put`. Cannot be used with
   * `ack: 'leader'` (CONDITION_UNSUPPORTED).
   *
   * @example
   * const { value } = await db.increment('visits');
   * await db.increment('stock:7', -3);
   */
  increment(
    key: Key,
    delta: number | bigint = 1,
    options: IncrementOptions = NO_OPTIONS,
  ): Promise<CounterReceipt> {
    if (arguments.length > 3) return Promise.reject(extraArgument('increment'));
    return write(
      this.#context,
      'increment',
      (defaults) => {
        checkOptionsObject('increment', options);
        const fields = { delta: checkDelta(delta), ttlMs: ttlOf(options) };
        return writeSpec(defaults, 'increment', key, options, fields) as OperationSpec<CounterReceipt>;
      },
      key,
    );
  }

  /**
   * Adds `delta` to a counter like `increment`, but does not return the new value. This allows any
   * sub-counter of a salted counter (docs/operate/hot-keys.md) to accept the write. The receipt's `partition`
   * identifies the partition that accepted it. Its `version` is 0 if a sub-counter did, because a sub-counter
   * writes no version of the key.
   *
   * While a counter is salted, it rejects all other writes (COUNTER_SALTED, `not_applied`). If it was salted
   * for a fixed delta, it accepts only that delta.
   *
   * @example
   * await db.add('visits');
   */
  add(key: Key, delta: number | bigint = 1, options: AddOptions = NO_OPTIONS): Promise<Receipt> {
    if (arguments.length > 3) return Promise.reject(extraArgument('add'));
    return write(
      this.#context,
      'increment',
      (defaults) => {
        checkOptionsObject('add', options);
        const fields = { delta: checkDelta(delta), ttlMs: ttlOf(options), unread: true };
        return writeSpec(defaults, 'increment', key, options, fields);
      },
      key,
    );
  }

  /**
   * Writes several keys atomically: either all operations take effect, under one version, or none does. Each
   * operation may have a condition, and a `check` consists only of a condition. All conditions are evaluated
   * against the state before the batch. If one fails, the receipt has `applied: false`, and `results` shows
   * which one failed and the version that its key had.
   *
   * All keys must have the same hash tag (`{...}` in the key), which puts them in one partition (otherwise
   * CROSS_PARTITION), and no key may appear twice (INVALID_ARGUMENT). A batch is limited to 1,024 operations,
   * of which 128 may be increments or have conditions or `keepTtl`, and to 8 MiB of keys and values (BATCH_TOO_LARGE).
   * Other errors are the same as for `put` and `increment`. `ack: 'leader'` is allowed only if no operation
   * depends on the current values.
   *
   * @example
   * const { applied } = await db.batch([
   *   { type: 'increment', key: 'stock:{tea}', delta: -2 },
   *   { type: 'put', key: 'order:{tea}:7', value: { amount: 2 }, ifAbsent: true },
   * ]);
   */
  batch(operations: Iterable<BatchOperation<T>>, options: FencedOptions = NO_OPTIONS): Promise<BatchReceipt> {
    if (arguments.length > 2) return Promise.reject(extraArgument('batch'));
    return write(this.#context, 'batch', (defaults) => batchSpec(defaults, operations, options));
  }

  /**
   * Runs `body` as a transaction over any keys, in any partitions and keyspaces, and resolves with its result.
   * All its writes take effect together or not at all, and only if nothing that it has read has changed.
   * Transactions are strictly serializable (docs/develop/transactions.md).
   *
   * After a conflict, `body` is called again, so it must be free of side effects. At most one of these calls
   * takes effect. If `body` throws, nothing is written, and the call rejects with that error. `body` must
   * read and write through `tx`: a call through this client fails the transaction with INVALID_ARGUMENT.
   *
   * Rejects with RingkeepError: CONFLICT (`not_applied`), with `error.key`, if every attempt conflicted until
   * the timeout; FENCED if the lock of `ifFence` is no longer held; or the same errors as `batch`. After an
   * `unknown` outcome, repeat the call only if it has an `idempotencyKey`.
   *
   * @example
   * await db.transaction(async (tx) => {
   *   const [ada = 0, alan = 0] = await tx.getMany<number>(['account:ada', 'account:alan']);
   *   tx.put('account:ada', ada - 10);
   *   tx.put('account:alan', alan + 10);
   * });
   */
  transaction<R>(
    body: (tx: Transaction<T>) => R | Promise<R>,
    options: TransactionOptions = NO_OPTIONS,
  ): Promise<R> {
    if (arguments.length > 2) return Promise.reject(extraArgument('transaction'));
    return this.#context.calls.run(() => runTransaction(this.#context, body, options));
  }

  /**
   * Returns this keyspace as a part of the transaction `tx`, with its value type and its codec. Reads bypass the
   * near cache, and the commit has the transaction's `ack`.
   *
   * @throws RingkeepError INVALID_ARGUMENT if `tx` is not a transaction
   * @example
   * const prices = db.keyspace<number>('prices', { codec: 'json' });
   * await db.transaction((tx) => prices.within(tx).put('tea', 4));
   */
  within<V>(tx: Transaction<V>): Transaction<T> {
    const { name, codec } = this.#context;
    return checkTransaction(this.#context, tx).in<T>(name, codec);
  }

  /**
   * Applies checks and writes of any keys atomically. It is like `batch`, except that the keys may have any hash
   * tags, and that each operation may name its `keyspace`. A failed condition is not an error: the receipt has
   * `applied: false`. Conflicts are retried, and errors are those of `transaction`.
   *
   * @example
   * const { applied } = await db.transact([
   *   { type: 'put', keyspace: 'emails', key: 'ada@example.com', value: 'user:1', ifAbsent: true },
   *   { type: 'put', key: 'user:1', value: { email: 'ada@example.com' } },
   * ]);
   */
  transact(
    operations: Iterable<TransactOperation<T>>,
    options: TransactionOptions = NO_OPTIONS,
  ): Promise<TransactReceipt> {
    if (arguments.length > 2) return Promise.reject(extraArgument('transact'));
    return this.#context.calls.run(() => runTransact(this.#context, operations, options));
  }

  /**
   * Yields the entries whose keys begin with `prefix`, in ascending byte order (UTF-8 for string keys), or in
   * descending order with `reverse`. `gt`, `gte`, `lt` and `lte` narrow the range further. Only a few pages
   * are buffered, however long the scan takes. Use `break` to stop early.
   *
   * Each page is a linearizable read of one partition, but the scan as a whole is not a snapshot. A key that
   * exists throughout the scan is returned exactly once, with a value that it had at some point during the
   * scan. A key that is created or deleted during the scan may or may not be returned. Use `view` for a
   * snapshot. The scan continues across failovers and moves. It leaves out the keys of locks, loads and idempotent
   * transactions, unless `prefix` names them. Keys with the same hash tag are in one
   * partition, so a prefix that contains a complete `{tag}` reads only that partition.
   *
   * Throws the same RingkeepError codes as `get`.
   *
   * @example
   * for await (const { key, value } of db.scan('user:', { limit: 100 })) console.log(key, value);
   */
  scan(prefix: Key = '', options: ScanOptions = {}): AsyncGenerator<ScannedEntry<T>, void, undefined> {
    if (arguments.length > 2) throw extraArgument('scan');
    const query = scanQuery(this.#context, visibleRangeOf(prefix, options), 'SCAN_ROWS', options);
    return this.#context.calls.iterate(
      scanMapped(this.#context, query, toScannedEntry<T>),
      'scan',
      this.name,
      query.range.prefix,
    );
  }

  /**
   * Yields the same keys as `scan`, without transferring their values.
   *
   * @example
   * for await (const { key, version } of db.keys('user:')) console.log(key, version);
   */
  keys(prefix: Key = '', options: ScanOptions = {}): AsyncGenerator<ScannedKey, void, undefined> {
    if (arguments.length > 2) throw extraArgument('keys');
    const query = scanQuery(this.#context, visibleRangeOf(prefix, options), 'SCAN_KEYS', options);
    return this.#context.calls.iterate(
      scanMapped(this.#context, query, toScannedKey),
      'scan',
      this.name,
      query.range.prefix,
    );
  }

  /**
   * Counts the keys that begin with `prefix` and are within the bounds. The nodes read all of these keys but
   * return only the counts. The consistency guarantees are those of `scan`.
   *
   * @example
   * const users = await db.count('user:');
   */
  count(prefix: Key = '', options: CountOptions = {}): Promise<number> {
    if (arguments.length > 2) return Promise.reject(extraArgument('count'));
    return this.#context.calls.run(
      () => countRows(this.#context, prefix, options),
      'count',
      this.name,
      prefix,
    );
  }

  /**
   * Opens a read view: a linearizable snapshot of all keys that have the hash tag of `key`. Always close the
   * view, because its node retains the snapshot's data and allows only a limited number of open views
   * (OVERLOADED). A view survives a leader change. Its reads reject with VIEW_GONE after its node has
   * stopped, or has ended the view because open views retained too much old data.
   *
   * @example
   * const view = await db.view('{cart:7}');
   * try {
   *   for await (const { key, value } of view.scan('{cart:7}')) console.log(key, value);
   * } finally {
   *   await view.close();
   * }
   */
  view(key: Key, options: WaitOptions = {}): Promise<ReadView<T>> {
    if (arguments.length > 2) return Promise.reject(extraArgument('view'));
    return this.#context.calls.run(
      () => ReadView.open<T>(this.#context, key, options),
      'view',
      this.name,
      key,
    );
  }

  /**
   * Watches keys that begin with `prefix`. Delivers every change committed from now on exactly once, in order
   * for each key. With `from`, the watch resumes after the `token` of an earlier watch. With `snapshot`, it
   * first delivers the existing entries. The watch ends on `break`, on `close()`, when its `signal` aborts,
   * or when the client closes.
   *
   * While the consumer is busy, the watch buffers about one page of changes per partition. A consumer that
   * falls further behind than the retained log gets TOO_OLD.
   *
   * @example
   * const changes = db.watch('user:', { snapshot: true });
   * setTimeout(() => changes.close(), 100);
   * for await (const { type, key, value } of changes) console.log(type, key, value);
   */
  watch(
    prefix?: Key,
    options?: WatchOptions & { readonly keysOnly?: false | undefined },
  ): Watch<T, Change<T> & ChangeValue<T>>;
  /** Watches with options that may include `keysOnly`, so that even a put may have no value. */
  watch(prefix?: Key, options?: WatchOptions): Watch<T>;
  watch(prefix: Key = '', options: WatchOptions = {}): Watch<T> {
    if (arguments.length > 2) throw extraArgument('watch');
    this.#context.calls.checkCaller(true);
    return new Watch<T>(this.#context, prefix, options);
  }

  /**
   * Joins the consumer group `options.group`, which calls `handler` for each committed `change` of the keys that
   * begin with `prefix` (docs/develop/consumer-groups.md). The group's processes share the changes, and each key's changes
   * arrive in order. The group remembers its progress, so it misses nothing while no process runs.
   *
   * A handler that returns acknowledges its change. One that throws is called again, until the change becomes a dead
   * letter. For effects in the store that happen exactly once, use `change.complete`.
   *
   * @throws RingkeepError INVALID_ARGUMENT for a bad option, or CLOSED
   * @example
   * const consumer = db.consume('order:', async (change) => {
   *   await change.complete((tx) => tx.increment('orders-changed'));
   * }, { group: 'totals' });
   * await consumer.close();
   */
  consume(prefix: Key, handler: ChangeHandler<T>, options: ConsumeOptions<T>): Consumer;
  /** Joins a consumer group, with the options before the handler. */
  consume(prefix: Key, options: ConsumeOptions<T>, handler: ChangeHandler<T>): Consumer;
  /** Makes the method callable on a union of keyspaces with different value types. */
  consume(prefix: Key, options: ConsumeOptions, handler: ChangeHandler): Consumer;
  /** Comes last, because `Parameters` and mocking libraries see only the last overload. */
  consume(prefix: Key, options: ConsumeOptions<T>, handler: (change: GroupChange<T>) => unknown): Consumer;
  consume(prefix: Key, ...given: ConsumeArguments<T>): Consumer {
    this.#context.calls.checkCaller(false);
    return Consumer.start(this.#context, prefix, given);
  }

  /**
   * Writes a `value` that exists only as long as this process keeps renewing it, for example to register a
   * service. Waits while the key has a value, so a restarted process acquires the key once its previous lease
   * has expired. Any other write to the key ends the lease.
   *
   * Rejects with RingkeepError: DEADLINE_EXCEEDED (`not_applied`) if the key had a value for all of
   * `timeoutMs`, or the same errors as `put`. After an `unknown` outcome, the value may exist until its time
   * to live expires. `signal` cancels only the wait, not an acquired lease.
   *
   * @example
   * const lease = await db.lease('service:web:2', { address: '10.0.0.8:80' }, { ttlMs: 3_000 });
   * await lease.release();
   */
  lease(key: Key, value: T, options: LeaseOptions = NO_OPTIONS): Promise<Lease> {
    if (arguments.length > 3) return Promise.reject(extraArgument('lease'));
    return this.#context.calls.run(
      () => takeLease(this.#context, key, value, options),
      'lease',
      this.name,
      key,
    );
  }

  /**
   * Acquires an exclusive lock and renews it until it is released. Waits while another holder has the lock;
   * waiters are served in no particular order.
   *
   * A lock alone does not prevent writes: a process may be paused and then continue after its lock has passed
   * to another holder. Therefore write with `ifFence: lock.fence`, so that the store refuses writes from a
   * former holder (docs/develop/locks.md). A lock can guard the keys that have the hash tag of its name: the lock
   * `report` guards the key `report` and all keys that contain `{report}`.
   *
   * Rejects with RingkeepError: DEADLINE_EXCEEDED (`not_applied`) if the lock was held for all of
   * `timeoutMs`, or the same errors as `batch`. `signal` cancels only the wait, not an acquired lock.
   *
   * @example
   * const lock = await db.lock('report', { ttlMs: 10_000, timeoutMs: 60_000 });
   * try {
   *   await db.put('report', 'all is well', { ifFence: lock.fence });
   * } finally {
   *   await lock.release();
   * }
   */
  lock(name: Key, options: LeaseOptions = NO_OPTIONS): Promise<Lock> {
    if (arguments.length > 2) return Promise.reject(extraArgument('lock'));
    return this.#context.calls.run(() => takeLock(this.#context, name, options), 'lock', this.name, name);
  }

  /**
   * Acquires a lock like `lock`, but resolves with null instead of waiting if the lock is already held.
   *
   * @example
   * const lock = await db.tryLock('clean-up');
   * await lock?.release();
   */
  tryLock(name: Key, options: LeaseOptions = NO_OPTIONS): Promise<Lock | null> {
    if (arguments.length > 2) return Promise.reject(extraArgument('tryLock'));
    return this.#context.calls.run(() => tryLock(this.#context, name, options), 'tryLock', this.name, name);
  }

  /**
   * Writes an already encoded value with its codec tag, in the form in which a scan page returns it.
   *
   * @internal For `ringkeep import`.
   */
  putEncoded(
    key: Key,
    value: Uint8Array,
    codec: number,
    options: PutOptions & ExpiryOptions = NO_OPTIONS,
  ): Promise<Receipt> {
    return write(
      this.#context,
      'put',
      (defaults) => {
        if (!isIntegerIn(codec, 0, CODEC_TAG_MAX))
          throw invalid(`a codec tag must be from 0 to ${CODEC_TAG_MAX}`);
        return specOfEncodedPut(defaults, key, value, codec, options);
      },
      key,
    );
  }
}
