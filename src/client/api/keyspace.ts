/**
 * The calls on one keyspace, and what each of them promises. A call on one key becomes a spec (calls/specs.ts), which the runner sees to its end
 * (engine/runner.ts); the others are features. default-keyspace.ts offers the same calls on the client.
 */

import { assert, RingkeepError } from '../../common/errors.ts';
import { CODEC_TAG_MAX } from '../../common/limits.ts';
import {
  type Ack,
  type AddOptions,
  asEntry,
  asValue,
  type BatchOperation,
  type BatchReceipt,
  batchSpec,
  type CallDefaults,
  CODEC_TAGS,
  type CodecName,
  type ConditionalOptions,
  type CounterReceipt,
  checkDelta,
  checkTtl,
  detachBytes,
  type Entry,
  encodeValue,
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
  putSpec,
  type ReadOptions,
  type Receipt,
  type ResultOf,
  type TouchOptions,
  type WriteOptions,
  writeSpec,
} from '../calls/index.ts';
import {
  type CacheFigures,
  type CacheOptions,
  type CountOptions,
  clearPrefix,
  countRows,
  deleteMany,
  getMany,
  type KeyspaceContext,
  type Lease,
  type Lock,
  type NearCache,
  type PutResult,
  putMany,
  ReadView,
  rangeOf,
  runUpdate,
  type ScannedEntry,
  type ScannedKey,
  type ScanOptions,
  scanMapped,
  scanQuery,
  takeLease,
  takeLock,
  toScannedEntry,
  toScannedKey,
  tryLock,
  type UpdateResult,
  Watch,
  type WatchOptions,
} from '../features/index.ts';

/** Options of a keyspace. */
export interface KeyspaceOptions {
  /** How values are encoded; default: the client's. They are read by the codec they were stored with. */
  readonly codec?: CodecName;
  /** Acknowledgement of writes that do not say; default: the client's. */
  readonly ack?: Ack;
  /** Keeps what gets have read in the memory of this process (docs/SCANS-AND-WATCHES.md); default: nothing is kept. */
  readonly cache?: CacheOptions;
}

/** The context of a keyspace, with the values that are kept in memory; null: none are. */
export type CachedContext = KeyspaceContext & { readonly cache: NearCache | null };

/** Turns what a check threw into a rejection, so that callers have one way to hear of errors. */
function rejectInvalid(error: unknown): Promise<never> {
  assert(error instanceof RingkeepError, `checking arguments threw ${String(error)}`);
  return Promise.reject(error);
}

/** Sends a get, or answers it from the near cache, unless it asks for a level. */
function read<R>(context: CachedContext, resultOf: ResultOf<R>, key: Key, options: ReadOptions): Promise<R> {
  const { runner, cache } = context;
  try {
    const spec = getSpec(context, resultOf, key, options);
    return cache === null || options.read !== undefined ? runner.submit(spec) : cache.read(spec);
  } catch (error) {
    return rejectInvalid(error);
  }
}

/** Sends the write that `specOf` makes, through the near cache. */
function write<R extends Receipt>(
  context: CachedContext,
  buildSpec: (defaults: CallDefaults) => OperationSpec<R>,
): Promise<R> {
  const { runner, cache } = context;
  try {
    const spec = buildSpec(context);
    return cache === null ? runner.submit(spec) : cache.write(spec);
  } catch (error) {
    return rejectInvalid(error);
  }
}

/**
 * A named part of the key space with its own codec. Keys of different keyspaces never meet: key `1` of
 * keyspace `sessions` is another one than key `s1` of keyspace `session`.
 *
 * @example
 * const sessions = db.keyspace<Session>('sessions', { codec: 'json' });
 * await sessions.put('1', { user: 'ada' });
 */
export class Keyspace<T = unknown> {
  readonly #context: CachedContext;

  /** @internal Use `db.keyspace(name)`. */
  constructor(context: CachedContext) {
    this.#context = context;
  }

  /** Name of the keyspace; empty for the default one. */
  get name(): string {
    return this.#context.name;
  }

  /** What the near cache of this object has done; null: it has none. */
  get cacheFigures(): CacheFigures | null {
    return this.#context.cache?.stats ?? null;
  }

  /** @internal What its calls have in common; also for `ringkeep/level` and the command line, which read pages of their own. */
  get context(): CachedContext {
    return this.#context;
  }

  /**
   * Writes a `value` and resolves with a receipt once it is acknowledged at the wanted level. Takes effect at
   * most once, whatever had to be retried.
   *
   * With `ifAbsent`, `ifExists` or `ifVersion` it is written only if that holds. If it does not, the receipt says
   * `applied: false` with the version of the value that was there, 0 for none: no error. Not with `ack: 'leader'`, since
   * that is known at commit only (CONDITION_UNSUPPORTED). With `ttlMs` the value goes after that time; without, it stays,
   * whatever the value before it had.
   *
   * Rejects with RingkeepError. `error.outcome` tells whether the write is in effect: `not_applied`,
   * `unknown` (it may be), or `applied` (ACK_NOT_REACHED: it is, but fewer voters than asked for had it in
   * time).
   *
   * @example
   * const receipt = await db.put('user:1', { name: 'Ada' }, { ack: 'all' });
   * const { applied } = await db.put('user:1', { name: 'Eve' }, { ifAbsent: true });
   * await db.put('session:1', { user: 1 }, { ttlMs: 30 * 60_000 });
   */
  put(key: Key, value: T, options: PutOptions = NO_OPTIONS): Promise<Receipt> {
    return write(this.#context, (defaults) =>
      putSpec(defaults, key, encodeValue(defaults.codec, value), CODEC_TAGS[defaults.codec], options),
    );
  }

  /**
   * Reads a value, linearizably: at or above every write that was acknowledged before the call. Resolves with
   * `undefined` for an absent key. The value is decoded by the codec it was stored with.
   *
   * @example
   * const user = await db.get('user:1');
   */
  get(key: Key, options: ReadOptions = NO_OPTIONS): Promise<T | undefined> {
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
    return read(this.#context, asEntry<T>, key, options);
  }

  /**
   * Deletes a key and resolves with a receipt, also if it was absent. Conditions and errors as with `put`.
   *
   * @example
   * await db.delete('user:1');
   */
  delete(key: Key, options: ConditionalOptions = NO_OPTIONS): Promise<Receipt> {
    return write(this.#context, (defaults) => writeSpec(defaults, 'delete', key, options));
  }

  /**
   * Lets what a key holds go after `ttlMs` from now, whatever time it had. It gets a new version. If the key is absent or has expired, or a
   * condition does not hold, the receipt says `applied: false`. Not with `ack: 'leader'` (CONDITION_UNSUPPORTED).
   *
   * @example
   * await db.expire('session:1', 30 * 60_000);
   */
  expire(key: Key, ttlMs: number, options: TouchOptions = NO_OPTIONS): Promise<Receipt> {
    return write(this.#context, (defaults) =>
      writeSpec(defaults, 'touch', key, options, { ttlMs: checkTtl(ttlMs) }),
    );
  }

  /**
   * Lets what a key holds stay, whatever time it had. Otherwise as `expire`.
   *
   * @example
   * await db.persist('session:1');
   */
  persist(key: Key, options: TouchOptions = NO_OPTIONS): Promise<Receipt> {
    return write(this.#context, (defaults) => writeSpec(defaults, 'touch', key, options));
  }

  /**
   * Changes a value that depends on what is there: calls `compute` with the `current` value (`undefined` if absent), and writes
   * what it returns (with `ttlMs`, if that is given), unless another write has come between; then it is called again with the
   * newer value. So it must have no effects of its own. If it returns `undefined`, nothing is written.
   *
   * Rejects with what `compute` throws, or with RingkeepError: as `put`, and DEADLINE_EXCEEDED (`not_applied`) when
   * others were faster each time. After an `unknown` outcome it is not tried again.
   *
   * @example
   * const { value } = await db.update('user:1', (user) => ({ ...user, visits: (user?.visits ?? 0) + 1 }));
   */
  update(
    key: Key,
    compute: (current: T | undefined) => T | undefined | Promise<T | undefined>,
    options: LivingOptions = NO_OPTIONS,
  ): Promise<UpdateResult<T>> {
    return runUpdate(this.#context, this, key, compute, options);
  }

  /**
   * Reads many keys; resolves with their values in the order of the keys. Every read is linearizable, all of
   * them together are no snapshot. Rejects with the first error.
   *
   * @example
   * const [ada, alan] = await db.getMany(['user:1', 'user:2']);
   */
  getMany(keys: Iterable<Key>, options: ReadOptions = NO_OPTIONS): Promise<(T | undefined)[]> {
    return getMany(this.#context, keys, options, this.get.bind(this));
  }

  /**
   * Writes many entries and resolves with one result per entry, in their order. A failed entry is a result,
   * never a rejection; each entry is a write of its own, there is no transaction around them. Of a key that
   * is given twice, either value may win.
   *
   * @example
   * const results = await db.putMany([['user:1', ada], ['user:2', alan]]);
   * const failed = results.filter((result) => !result.ok);
   */
  putMany(entries: Iterable<readonly [Key, T]>, options: LivingOptions = NO_OPTIONS): Promise<PutResult[]> {
    return putMany(this.#context, entries, options, this.put.bind(this));
  }

  /**
   * Deletes many keys and resolves with one result per key, in their order, also for those that were absent. As with `putMany`, a failed
   * one is a result, never a rejection, and there is no transaction around them.
   *
   * @example
   * const results = await db.deleteMany(['user:1', 'user:2']);
   * const failed = results.filter((result) => !result.ok);
   */
  deleteMany(keys: Iterable<Key>, options: WriteOptions = NO_OPTIONS): Promise<PutResult[]> {
    return deleteMany(this.#context, keys, options, this.delete.bind(this));
  }

  /**
   * Deletes the keys that begin with `prefix`, each by itself, and resolves with how many. `''` is all of the keyspace; `undefined` is refused.
   * What is written meanwhile may go or stay. `timeoutMs` is the time of each page and each delete.
   *
   * Rejects with the first error, as `delete` does; its outcome is `unknown` if a part may be gone. It can be called again.
   *
   * @example
   * const deleted = await db.clear('draft:');
   */
  clear(prefix: Key, options: WriteOptions = NO_OPTIONS): Promise<number> {
    return clearPrefix(this.#context, prefix, options, this.delete.bind(this));
  }

  /**
   * Adds `delta`, which may be negative, to a counter of 64 bits, which starts at 0, and resolves with its value after.
   * Takes effect at most once, whatever had to be retried. `get` reads a counter as a number, or beyond the exact ones as a
   * bigint; `delete` ends it. With `ttlMs` a counter that this call makes goes after that time.
   *
   * Rejects with NOT_A_COUNTER if the key holds a value that was put, COUNTER_OVERFLOW if the sum does not fit (both
   * `not_applied`), or as `put`. Not with `ack: 'leader'` (CONDITION_UNSUPPORTED).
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
    return write(this.#context, (defaults) => {
      const fields = { delta: checkDelta(delta), ttlMs: checkTtl(options.ttlMs) };
      return writeSpec(defaults, 'increment', key, options, fields) as OperationSpec<CounterReceipt>;
    });
  }

  /**
   * Adds `delta` to a counter as `increment` does, and resolves without its value. So any part of a counter that was salted
   * (docs/HOT-KEYS.md) may take it: `partition` of the receipt says which one has, and `version` is 0 where that was a sub-counter, which
   * writes no version of the key. While a counter is salted it takes nothing else (COUNTER_SALTED, `not_applied`), and where it was salted
   * for one delta, only that.
   *
   * @example
   * await db.add('visits');
   */
  add(key: Key, delta: number | bigint = 1, options: AddOptions = NO_OPTIONS): Promise<Receipt> {
    return write(this.#context, (defaults) => {
      const fields = { delta: checkDelta(delta), ttlMs: checkTtl(options.ttlMs), unread: true };
      return writeSpec(defaults, 'increment', key, options, fields);
    });
  }

  /**
   * Writes several keys at once: all of it takes effect, under one version, or nothing. Each operation may have a condition, a
   * `check` is nothing else; all of them are judged by what was there before the batch. If one does not hold, the receipt says
   * `applied: false`, and `results` which, with the version that was there.
   *
   * All keys have the same hash tag (`{...}` in the key), so that they lie in one partition, and none stands twice; else
   * CROSS_PARTITION or INVALID_ARGUMENT. At most 1,024 operations, 128 of them increments or with conditions, and 8 MiB of keys
   * and values (BATCH_TOO_LARGE). Otherwise
   * rejects as `put` and `increment`. With `ack: 'leader'` only if nothing depends on what is there.
   *
   * @example
   * const { applied } = await db.batch([
   *   { type: 'increment', key: 'stock:{tea}', delta: -2 },
   *   { type: 'put', key: 'order:{tea}:7', value: { amount: 2 }, ifAbsent: true },
   * ]);
   */
  batch(operations: Iterable<BatchOperation<T>>, options: FencedOptions = NO_OPTIONS): Promise<BatchReceipt> {
    return write(this.#context, (defaults) => batchSpec(defaults, operations, options));
  }

  /**
   * Yields the entries whose keys begin with `prefix`, in the order of their bytes (for text, of its UTF-8), or against it with `reverse`. `gt`, `gte`, `lt` and
   * `lte` bound them further. Only a few pages are held, however long it takes; `break` ends it.
   *
   * Each page is a linearizable read of one partition, all together no snapshot: a key that is there all the time comes once, with the value of some
   * moment during the scan; one that comes or goes meanwhile may be told or not. `view` shows one moment. It goes on across failovers and moves. Keys with
   * one hash tag lie in one partition: a prefix that has a whole `{tag}` asks that one alone.
   *
   * Throws RingkeepError as `get` does.
   *
   * @example
   * for await (const { key, value } of db.scan('user:', { limit: 100 })) console.log(key, value);
   */
  scan(prefix: Key = '', options: ScanOptions = {}): AsyncGenerator<ScannedEntry<T>, void, undefined> {
    const query = scanQuery(this.#context, rangeOf(prefix, options), 'SCAN_ROWS', options);
    return scanMapped(this.#context, query, toScannedEntry<T>);
  }

  /**
   * Yields the keys that `scan` would, without their values, which are not sent.
   *
   * @example
   * for await (const { key, version } of db.keys('user:')) console.log(key, version);
   */
  keys(prefix: Key = '', options: ScanOptions = {}): AsyncGenerator<ScannedKey, void, undefined> {
    const query = scanQuery(this.#context, rangeOf(prefix, options), 'SCAN_KEYS', options);
    return scanMapped(this.#context, query, toScannedKey);
  }

  /**
   * Resolves with how many keys begin with `prefix` and are within the bounds. The nodes read them all, and tell numbers only. Promises what
   * `scan` does.
   *
   * @example
   * const users = await db.count('user:');
   */
  count(prefix: Key = '', options: CountOptions = {}): Promise<number> {
    return countRows(this.#context, prefix, options);
  }

  /**
   * Opens a read view: all keys with the hash tag of `key` as they are now, linearizably, for as long as it is read. Close it: its node keeps what it
   * shows, and a bounded number of views (OVERLOADED). It outlives a change of the leader. Reads reject with VIEW_GONE after its node has stopped, or
   * has ended the view because open views retained too much old data.
   *
   * @example
   * const view = await db.view('{cart:7}');
   * try {
   *   for await (const { key, value } of view.scan('{cart:7}')) console.log(key, value);
   * } finally {
   *   await view.close();
   * }
   */
  async view(key: Key): Promise<ReadView<T>> {
    return ReadView.open<T>(this.#context, key);
  }

  /**
   * Watches keys that begin with `prefix`: every committed change from now on, once, and of each key in order. With `from` it goes on behind the `token` of
   * an earlier watch; with `snapshot` it tells what is there first. It ends with `break`, `close()`, its `signal`, or the client. While nobody takes
   * its changes nothing is held for it; who comes back when the log does not reach back any more gets TOO_OLD.
   *
   * @example
   * const changes = db.watch('user:', { snapshot: true });
   * setTimeout(() => changes.close(), 100);
   * for await (const { type, key, value } of changes) console.log(type, key, value);
   */
  watch(prefix: Key = '', options: WatchOptions = {}): Watch<T> {
    return new Watch<T>(this.#context, prefix, options);
  }

  /**
   * Puts `value`, which stays only as long as this process renews it, as for a service that registers itself. Waits while the key has a value, so
   * that who restarts has it once the time of its former self is over. Other writes of the key end the lease.
   *
   * Rejects with RingkeepError: DEADLINE_EXCEEDED (`not_applied`) if the key had a value for all of `timeoutMs`, or as `put`.
   * After `unknown` it may be there until its time is over. `signal` ends the wait, not the lease.
   *
   * @example
   * const lease = await db.lease('service:web:2', { address: '10.0.0.8:80' }, { ttlMs: 3_000 });
   * await lease.release();
   */
  lease(key: Key, value: T, options: LeaseOptions = NO_OPTIONS): Promise<Lease> {
    return takeLease(this.#context, key, value, options);
  }

  /**
   * Takes a lock, which one holder has at a time, and renews it until it is released; waits while somebody else has it, in no order. A
   * lock by itself keeps nobody from writing: a process may be paused, and go on when its lock is another's. So write with
   * `ifFence: lock.fence`, and the store refuses whoever does not hold it any more (docs/LOCKS.md). Keys with the hash tag of its name can
   * be guarded so: the lock `report` guards the key `report` and all with `{report}` in them.
   *
   * Rejects with RingkeepError: DEADLINE_EXCEEDED (`not_applied`) if somebody had it for all of `timeoutMs`, or as `batch`. `signal` ends the
   * wait, not the lock.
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
    return takeLock(this.#context, name, options);
  }

  /**
   * Takes a lock as `lock` does, but resolves with null if somebody has it.
   *
   * @example
   * const lock = await db.tryLock('clean-up');
   * await lock?.release();
   */
  tryLock(name: Key, options: LeaseOptions = NO_OPTIONS): Promise<Lock | null> {
    return tryLock(this.#context, name, options);
  }

  /**
   * Writes bytes under the tag of their codec, as a page read has delivered them.
   *
   * @internal For `ringkeep import`.
   */
  putEncoded(key: Key, value: Uint8Array, codec: number, options: PutOptions = NO_OPTIONS): Promise<Receipt> {
    return write(this.#context, (defaults) => {
      if (!isIntegerIn(codec, 0, CODEC_TAG_MAX))
        throw invalid(`a codec tag must be from 0 to ${CODEC_TAG_MAX}`);
      return putSpec(defaults, key, detachBytes(value), codec, options);
    });
  }
}
