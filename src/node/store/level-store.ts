/**
 * The node's `Store` on LevelDB. Owns the order of operations, what survives a crash, and the throttling of
 * `clear`. It knows nothing of keys. LevelDB writes and compacts; what is read, reader.ts reads and checks (docs/internals/store.md).
 * INVARIANT: LevelDB's own log is never trusted. It is written without fsync, and after a power cut its
 * reader skips unreadable blocks and goes on behind them (db/log_reader.cc, kBadRecord): a hole, not a
 * prefix. So opening deletes it. What remains are the tables that the MANIFEST names; each is a whole
 * memtable, fsynced before it is named, in order: a prefix of the batches. The node's WAL replays the rest.
 * INVARIANT: so `sync` means "the memtable has become a table" (`#flush`). A write with `sync: true` would
 * not do, even with a trusted log: it fsyncs the current log file, never one that was switched away from
 * before. On macOS LevelDB's fsync ends in the drive's cache; the WAL's own, before its head goes, empties that.
 * INVARIANT: after the first failed write no later one is tried, so that no gap can arise. Reads go on.
 * INVARIANT: LevelDB never has an open snapshot, because its compactions can then put an old version of a key above a
 * newer one (version-order.ts). Its gets and iterators take snapshots too, so `WriteOnlyLevel` leaves them out.
 */
import { performance } from 'node:perf_hooks';
import { type Callback, DiskError } from '../../common/disk/disk.ts';
import {
  isCorruption,
  type LevelDatabase,
  type LevelStats,
  openLevel,
  readStats,
  toDiskError,
} from '../../common/disk/leveldb.ts';
import { assert } from '../../common/errors.ts';
import { SLOW_BATCH_MS } from '../../common/limits.ts';
import { manifestName, StoreDamage, StoreFiles } from '../../common/tables/index.ts';
import {
  assertOutside,
  type Page,
  type PageRange,
  type RowRange,
  rangeContains,
  revokedError,
  type Store,
  type StoreView,
  type StoreWrite,
  type ViewScope,
} from './contract.ts';
import { type InspectionResult, inspectStore } from './inspection.ts';
import { LEVEL_STORE_DEFAULTS, type LevelStoreOptions } from './options.ts';
import { closedError, RangeRemoval } from './range-removal.ts';
import { StoreReader } from './reader.ts';
import { repairVersionOrder, type VersionRepair } from './version-order.ts';
import type { View, ViewStats } from './views.ts';

/** The calls of LevelDB that take no snapshot. */
type WriteOnlyLevel = Pick<LevelDatabase, 'batch' | 'close' | 'compactRange' | 'getProperty' | 'location'>;

/**
 * How long the store took for batches, from the call of LevelDB to its answer. LevelDB makes a writer wait 1 ms at 8 files in
 * level 0, and as long as it takes at 12, or while both memtables are full. The time holds what else is in the way too: a
 * free thread of the pool, and the turn of the event loop that hears the answer.
 */
export interface BatchStats {
  readonly batches: number;
  /** Bytes of keys and values in them, rows of our own included: about what LevelDB's log took. */
  readonly batchBytes: number;
  /** Those that took longer than `SLOW_BATCH_MS`, the time that they took in all, and the longest. */
  readonly slowBatches: number;
  readonly slowBatchMs: number;
  readonly longestBatchMs: number;
}

/** Counts the batches of a store. */
export class BatchTimes {
  readonly stats = { batches: 0, batchBytes: 0, slowBatches: 0, slowBatchMs: 0, longestBatchMs: 0 };

  /** Notes a batch of `bytes` that took `ms`. */
  add(bytes: number, ms: number): void {
    const { stats } = this;
    stats.batches += 1;
    stats.batchBytes += bytes;
    stats.longestBatchMs = Math.max(stats.longestBatchMs, ms);
    if (ms <= SLOW_BATCH_MS) return;
    stats.slowBatches += 1;
    stats.slowBatchMs += ms;
  }
}

/** How loaded the store is, for shedding load before LevelDB stalls every writer, and what its batches took. */
export interface LevelStoreStats extends LevelStats, BatchStats, ViewStats {
  /** Bytes of batches that wait or are being written. */
  readonly queuedBytes: number;
}

interface WriteJob {
  readonly batch: readonly StoreWrite[];
  readonly bytes: number;
  readonly done: Callback;
}

/** Called once every earlier write has finished and before any later one starts. */
type Barrier = () => void;

interface PendingGet {
  readonly key: Uint8Array;
  readonly done: Callback<Uint8Array | undefined>;
}

/**
 * Above every key that `layout.ts` makes. A key up here would only make `sync` compact its tables as well.
 */
const KEY_ABOVE_ALL = new Uint8Array(64).fill(255);
/** Done jobs at the head of the queue before they are cut off. */
const QUEUE_TRIM = 4096;
/** Read for one slice of `clear`, at most. */
const SLICE_BYTES = 4 * 1024 * 1024;
/** Writes wait for the check of new tables while so many memtables' worth of rows are in no checked one. */
const UNCHECKED_BUFFERS_MAX = 4;
/** The directories that this process has open: a second opening must not touch their files. */
const openDirectories = new Set<string>();

/**
 * Opens or creates the store in `directory`; the process must hold the lock of the data directory already.
 * What it then holds is a prefix of all batches ever written that includes everything before the last
 * finished `sync` or `close`, also after SIGKILL: what only LevelDB's log holds is dropped. Checks every
 * block of every table, and repairs the order of versions that an earlier build left. Rejects with a DiskError: ELOCKED, EIO when damaged, ENOSPC, EOTHER.
 */
export async function openLevelStore(
  directory: string,
  options: Pick<LevelStoreOptions, 'disk' | 'path'> & Partial<LevelStoreOptions>,
): Promise<LevelStore> {
  const settings: LevelStoreOptions = { ...LEVEL_STORE_DEFAULTS, ...options };
  if (openDirectories.has(directory)) throw new DiskError('ELOCKED', `${directory} is open already`);
  openDirectories.add(directory);
  let reader: StoreReader | undefined;
  let database: WriteOnlyLevel | undefined;
  try {
    const files = new StoreFiles(directory);
    const start = performance.now();
    const inspection = await inspectStore(files, settings.repairsDamage === true);
    const { list, mended, lost } = inspection;
    const ms = performance.now() - start;
    for (const name of listLogs(settings).values()) settings.disk.removeSync(`${settings.path}/${name}`);
    const { inspected, repair } = await repairVersionOrder(files, inspection, settings);
    const checked = { tables: list.tables.length, ms, mended, lost, repair };
    reader = new StoreReader(files, inspected, settings);
    await reader.tables.pinAll();
    database = await openLevel(directory, { ...settings, cacheBytes: 0 });
    await reader.start();
    return new LevelStore(database, reader, settings, checked);
  } catch (error) {
    openDirectories.delete(directory);
    await database?.close();
    await reader?.close(false);
    throw asDamage(error);
  }
}

/** What LevelDB cannot read is damage, though it does not say where. */
function asDamage(error: unknown): unknown {
  return isCorruption(error) ? new StoreDamage('', toDiskError(error, 'LevelDB').message, error) : error;
}

/** Returns LevelDB's log files by their numbers, which only grow while a database is open. */
function listLogs(options: Pick<LevelStoreOptions, 'disk' | 'path'>): Map<number, string> {
  const logs = new Map<number, string>();
  for (const name of options.disk.listSync(options.path)) {
    if (/^\d+\.log$/.test(name)) logs.set(Number.parseInt(name, 10), name);
  }
  return logs;
}

/** The tables that were checked at the start, how long that took, and what came of it. */
export interface StartupCheck extends Pick<InspectionResult, 'mended' | 'lost'> {
  readonly tables: number;
  readonly ms: number;
  /** The result of the one-time check of a store that an earlier build wrote; null if none was needed. */
  readonly repair: VersionRepair | null;
}

/** What a node needs of its store besides what its core does. */
export type NodeStore = Store &
  Pick<LevelStore, 'checked' | 'clearing' | 'forgetLost' | 'page' | 'sizeOf' | 'stats'>;

/**
 * See `openLevelStore`. Buffers given to `write` must not change before its callback. Callbacks never run
 * inside a call.
 */
export class LevelStore implements Store {
  readonly #database: WriteOnlyLevel;
  readonly #reader: StoreReader;
  readonly #options: LevelStoreOptions;
  /** Waiting writes and barriers in call order; `#first` is the next one to start. */
  #queue: (WriteJob | Barrier)[] = [];
  #first = 0;
  #queuedBytes = 0;
  readonly #batchTimes = new BatchTimes();
  #writing = false;
  #pumping = false;
  #failure: DiskError | null = null;
  #closing = false;
  #flushing = false;
  #flushWaiters: Callback[] = [];
  readonly #clearing = new Set<RowRange>();
  /**
   * Queues of range removals; each promise ends with the work queued so far. One removal of each size runs at a time, so
   * that the bounds of one are about those of all. Their deletions and compactions take turns as `step`s: LevelDB aborts
   * if a memtable that lies within a range is flushed while that range is being compacted.
   */
  readonly #removals = { small: Promise.resolve(), large: Promise.resolve(), step: Promise.resolve() };
  /** Asked for in this event. */
  #pendingGets: PendingGet[] = [];

  /** What was read when it was opened. */
  readonly checked: StartupCheck;

  /** Takes over an open database; called by `openLevelStore`. */
  constructor(
    database: WriteOnlyLevel,
    reader: StoreReader,
    options: LevelStoreOptions,
    checked: StartupCheck,
  ) {
    this.#database = database;
    this.#reader = reader;
    this.#options = options;
    this.checked = checked;
  }

  write(batch: readonly StoreWrite[], done: Callback): void {
    for (const range of this.#clearing) assertOutside(batch, range);
    this.#enqueueWrite(batch, done);
  }

  get(key: Uint8Array, done: Callback<Uint8Array | undefined>): void {
    this.#pendingGets.push({ key, done });
    if (this.#pendingGets.length > 1) return;
    queueMicrotask(() => {
      const reads = this.#pendingGets;
      this.#pendingGets = [];
      for (const read of reads) this.#serveGet(read);
    });
  }

  #serveGet({ key, done }: PendingGet): void {
    let value: ReturnType<StoreReader['get']>;
    try {
      value = this.#reader.get(key, false);
    } catch (error) {
      return done(toDiskError(error, 'get'));
    }
    if (value instanceof Promise) settle(value, 'get', done);
    else done(null, value);
  }

  getSync(key: Uint8Array): Uint8Array | undefined {
    const value = this.#reader.get(key, true);
    assert(!(value instanceof Promise), 'a blocking read ends within the call');
    return value;
  }

  getMany(keys: readonly Uint8Array[], done: Callback<(Uint8Array | undefined)[]>): void {
    settle(Promise.all(keys.map(async (key) => this.#reader.get(key, false))), 'getMany', done);
  }

  /** Reads a page after all finished writes. Rejects with DiskError. */
  page(range: PageRange): Promise<Page> {
    return this.#reader.page(range, this.#reader.state());
  }

  /** Notes, durably, that `checked.lost` has been taken care of. Rejects with DiskError. */
  forgetLost(): Promise<void> {
    return this.#reader.tables.forgetLost();
  }

  openView(done: Callback<StoreView>, scope?: ViewScope): void {
    // No write is in flight at a barrier, so no table has a row that is newer than the view.
    this.#enqueue(() => {
      if (this.#closing) return done(closedError());
      const view = this.#reader.views.open(scope);
      done(null, {
        get isRevoked() {
          return view.isRevoked;
        },
        read: (range, read) => settle(this.#readView(view, range), 'read', read),
        close: () => this.#reader.views.close(view),
      });
    });
  }

  #readView({ state, scope, isRevoked }: View, range: PageRange): Promise<Page> {
    if (state === null) return Promise.reject(isRevoked ? revokedError() : closedError());
    assert(scope === undefined || rangeContains(scope.range, range), 'a view is read within its scope');
    return this.#reader.page(range, state);
  }

  clear(from: Uint8Array, to: Uint8Array, done: Callback): void {
    const range = { from, to };
    const deferredUntil = performance.now() + this.#options.clearDeferMs;
    this.#clearing.add(range);
    this.#enqueue(() => {
      settle(this.#scheduleClear(range, deferredUntil), 'clear', (error) => {
        this.#clearing.delete(range);
        done(error);
      });
    });
  }

  sync(done: Callback): void {
    this.#flushWaiters.push(done);
    queueMicrotask(() => this.#startFlush());
  }

  close(done: Callback): void {
    assert(!this.#closing, 'a store is closed once');
    this.#closing = true;
    // Behind all writes. The flush saves the next start the replay of the memtable; it fails after a failed
    // write.
    this.#enqueue(() =>
      this.sync((flushError) => {
        settle(this.#close(), 'close', (error) => done(error ?? flushError));
      }),
    );
  }

  async #close(): Promise<void> {
    let isCaughtUp = false;
    try {
      await this.#database.close();
      await this.#reader.refresh();
      isCaughtUp = true;
    } finally {
      openDirectories.delete(this.#database.location);
      await this.#reader.close(isCaughtUp);
    }
  }

  /** Reads how loaded the store is. Cheap; not for every operation. */
  stats(): LevelStoreStats {
    const { stats } = this.#batchTimes;
    const views = this.#reader.views.stats();
    return { ...readStats(this.#database), ...stats, ...views, queuedBytes: this.#queuedBytes };
  }

  /** Ranges that are being removed, or are to be. */
  get clearing(): number {
    return this.#clearing.size;
  }

  /** Returns how much of a range the tables hold, about; what is in the memtable is left out. Rejects with DiskError. */
  async sizeOf(from: Uint8Array, to: Uint8Array): Promise<number> {
    if (this.#closing) throw closedError();
    return this.#reader.sizeOf({ from, to });
  }

  #enqueueWrite(batch: readonly StoreWrite[], done: Callback): void {
    if (this.#closing) {
      queueMicrotask(() => done(closedError()));
      return;
    }
    let bytes = 0;
    for (const { key, value } of batch) bytes += key.length + (value === null ? 0 : value.length);
    this.#queuedBytes += bytes;
    this.#enqueue({ batch, bytes, done });
  }

  #enqueue(job: WriteJob | Barrier): void {
    this.#queue.push(job);
    if (this.#writing || this.#pumping) return;
    this.#pumping = true;
    // At the end of the current event, so that all its batches become one.
    queueMicrotask(() => {
      this.#pumping = false;
      this.#pump();
    });
  }

  #pump(): void {
    while (!this.#writing) {
      const job = this.#queue[this.#first];
      if (job === undefined) {
        this.#queue = [];
        this.#first = 0;
        return;
      }
      if (this.#first >= QUEUE_TRIM) {
        // Under steady load it is never empty.
        this.#queue.splice(0, this.#first);
        this.#first = 0;
      }
      if (typeof job === 'function') {
        this.#first += 1;
        job();
      } else {
        this.#startWrite();
      }
    }
  }

  /** Writes the batches at the head of the queue, up to the next barrier, as one. */
  #startWrite(): void {
    const group: WriteJob[] = [];
    let bytes = 0;
    for (; this.#first < this.#queue.length; this.#first += 1) {
      const job = this.#queue[this.#first];
      if (job === undefined || typeof job === 'function') break;
      if (group.length > 0 && bytes + job.bytes > this.#options.mergeBytesMax) break;
      group.push(job);
      bytes += job.bytes;
    }
    this.#writing = true;
    const startedAt = performance.now();
    const written = this.#failure === null ? this.#writeGroup(group) : Promise.reject(this.#failure);
    settle(written, 'write', (error) => {
      if (error === null) this.#batchTimes.add(bytes, performance.now() - startedAt);
      this.#failure ??= error;
      this.#writing = false;
      this.#queuedBytes -= bytes;
      this.#pump();
      for (const job of group) job.done(error);
    });
  }

  /**
   * Writes the batches as one, not synced. A chained batch takes a row for a third less of the processor than an array of
   * operations does.
   */
  async #writeGroup(group: readonly WriteJob[]): Promise<void> {
    const { recent } = this.#reader;
    if (recent.bytes > UNCHECKED_BUFFERS_MAX * this.#options.writeBufferBytes) await this.#reader.refresh();
    const chained = this.#database.batch();
    for (const { batch } of group) {
      for (const { key, value } of batch) {
        if (value === null) chained.del(key);
        else chained.put(key, value);
      }
    }
    await chained.write().catch((error: unknown) => this.#reader.fail(asDamage(error)));
    for (const { batch } of group) recent.add(batch);
  }

  /** Small ranges are never deferred, nor queued behind large ones that are: there may be thousands, and every write is checked against each. */
  async #scheduleClear(range: RowRange, deferredUntil: number): Promise<void> {
    const isLarge = await this.#runQueued('small', async () => {
      if ((await this.sizeOf(range.from, range.to)) >= this.#options.reclaimBytesMin) return true;
      await this.#clear(range, 0);
      return false;
    });
    if (isLarge) await this.#runQueued('large', () => this.#clear(range, deferredUntil));
  }

  #runQueued<T>(queue: 'small' | 'large' | 'step', work: () => Promise<T>): Promise<T> {
    const done = this.#removals[queue].then(work);
    const ignore = (): void => {};
    this.#removals[queue] = done.then(ignore, ignore);
    return done;
  }

  #clear(range: RowRange, deferredUntil: number): Promise<void> {
    return new RangeRemoval(this.#options, {
      isClosing: () => this.#closing,
      isDeferred: () => performance.now() < deferredUntil && this.#options.isBusy?.() === true,
      level0Files: () => readStats(this.#database).level0Files,
      sizeOf: (from, to) => this.sizeOf(from, to),
      keys: async (from, to, rowsMax) =>
        (await this.page({ from, to, rowsMax, bytesMax: SLICE_BYTES })).rows.map(({ key }) => key),
      remove: (keys) => this.#runQueued('step', () => this.#remove(keys)),
      compact: async (from, to) => {
        await this.#runQueued('step', () => this.#database.compactRange(from, to));
        await this.#reader.refresh();
      },
    }).run(range.from, range.to);
  }

  #remove(keys: readonly Uint8Array[]): Promise<void> {
    const batch = keys.map((key) => ({ key, value: null }));
    return new Promise((resolve, reject) => {
      this.#enqueueWrite(batch, (error) => (error === null ? resolve() : reject(error)));
    });
  }

  /**
   * One flush at a time. It covers what had finished at its start, so calls that come meanwhile wait for the
   * next.
   */
  #startFlush(): void {
    if (this.#flushing || this.#flushWaiters.length === 0) return;
    this.#flushing = true;
    const waiting = this.#flushWaiters;
    this.#flushWaiters = [];
    settle(this.#flush(), 'sync', (error) => {
      this.#flushing = false;
      this.#startFlush();
      for (const done of waiting) done(error);
    });
  }

  /**
   * Makes every finished write durable. `compactRange` starts with TEST_CompactMemTable (db/db_impl.cc): it
   * queues behind the writers, waits until an older memtable is flushed, switches to a new log and memtable,
   * and waits until the switched one is a table (fsynced in BuildTable) which the MANIFEST (LogAndApply:
   * fsynced, its directory too) names together with the new log's number. Beyond all keys there is no table
   * left to compact. But it returns nothing: neither a failed flush nor a log that could not be created. So
   * look at the outcome. A finished write is in a log that exists now, or in a table; a log is deleted only
   * after the MANIFEST that makes it obsolete is fsynced (CompactMemTable, then DeleteObsoleteFiles). If all
   * logs of now are gone, all is durable.
   * The empty write that asks for the switch can be swallowed: a writer in front of it takes it into its own group
   * (BuildBatchGroup skips its missing batch, but counts it as done), and nothing is switched. Then once more, with
   * our writes held back, so that there is no writer in front.
   */
  async #flush(): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    const { recent } = this.#reader;
    const { sequence } = recent;
    recent.endSlab();
    const newest = Math.max(...listLogs(this.#options).keys());
    let remainingLogs = await this.#compactLogs();
    if (remainingLogs.length > 0) remainingLogs = await this.#runExclusively(() => this.#compactLogs());
    if (remainingLogs.length > 0) {
      // Only a write is told what a compaction has failed with, which may be damage.
      if (!this.#closing) await this.#remove([KEY_ABOVE_ALL]);
      throw new DiskError(
        'EIO',
        `the memtable was not flushed (log ${remainingLogs.join(', ')} is still needed)`,
      );
    }
    await this.#reader.refresh();
    const { log, manifest } = this.#reader.tables.set.list;
    if (log <= newest)
      this.#reader.fail(new StoreDamage(manifestName(manifest), 'it does not record a flush'));
    this.#reader.dropRecent(sequence);
  }

  /** Asks for a flush; returns the logs of before that are still there. */
  async #compactLogs(): Promise<number[]> {
    const before = listLogs(this.#options);
    await this.#database.compactRange(KEY_ABOVE_ALL, KEY_ABOVE_ALL);
    const after = listLogs(this.#options);
    if (after.size === 0) throw new DiskError('EIO', 'the log file of the store is missing');
    return [...before.keys()].filter((number) => after.has(number));
  }

  /** Runs `task` behind all earlier writes and before any later one. */
  #runExclusively<T>(task: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#enqueue(() => {
        this.#writing = true;
        task()
          .then(resolve, reject)
          .finally(() => {
            this.#writing = false;
            this.#pump();
          });
      });
    });
  }
}

/**
 * Hands a promise's end to a callback. What the callback throws is a bug and ends the process as an unhandled
 * rejection.
 */
function settle<T>(promise: Promise<T>, operation: string, done: Callback<T>): void {
  void promise.then(
    (result) => done(null, result),
    (error: unknown) => done(toDiskError(error, operation)),
  );
}
