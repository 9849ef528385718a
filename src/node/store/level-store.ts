/**
 * Implements the node's `Store` on LevelDB. It owns crash durability, and does not interpret keys.
 * write-queue.ts orders its writes, and removals.ts runs `clear`. LevelDB only writes and compacts. All reads go through
 * reader.ts, which verifies checksums (docs/internals/store.md). Large values are kept in values/.
 * INVARIANT: LevelDB's own log is never trusted, and is deleted when the store is opened. It is written
 * without fsync, and after a power failure LevelDB skips unreadable blocks and continues after them
 * (db/log_reader.cc, kBadRecord), which would leave a gap in the writes. Only the tables listed in the
 * MANIFEST remain. Each flush writes a complete memtable, in order, and fsyncs it before listing it, so the
 * tables hold a prefix of the batches. The node's WAL replays the rest.
 * INVARIANT: `sync` therefore means that the memtable has been flushed to a table (`#flush`). A write with
 * `sync: true` would not suffice even with a trusted log, because it fsyncs only the current log file and not
 * earlier ones. On macOS, LevelDB's fsync reaches only the drive's cache. The WAL's own fsync, before old
 * segments are dropped, flushes that cache.
 * INVARIANT: after the first failed write, no later write is attempted, so that no gap can arise. Reads
 * continue to work.
 */

import { performance } from 'node:perf_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { RowBatch } from '../../common/bytes/row-batch.ts';
import { assert } from '../../common/errors.ts';
import { maxOf } from '../../common/structures/arrays.ts';
import { type Callback, DiskError } from '../../disk/disk.ts';
import { type LevelStats, toDiskError } from '../../disk/leveldb.ts';
import type { BatchStats, ViewStats } from '../../disk/storage-stats.ts';
import { fileNumberOf, manifestName, StoreDamage, StoreFiles } from '../../disk/tables/index.ts';
import {
  assertOutside,
  type Batches,
  type ClearedRange,
  type ClearOptions,
  type Page,
  type PageRange,
  rangeContains,
  revokedError,
  type Store,
  type StoreView,
  type ViewScope,
  type Writes,
} from './contract.ts';
import { type InspectionResult, inspectStore } from './inspection.ts';
import { asDamage, bytesOfBatches, LevelWriter } from './level-writer.ts';
import { LEVEL_STORE_DEFAULTS, type LevelStoreOptions } from './options.ts';
import { PendingGets } from './pending-gets.ts';
import { closedError } from './range-removal.ts';
import { StoreReader } from './reader.ts';
import { Reclaimer } from './reclaimer.ts';
import { Removals, type RemovalsHost } from './removals.ts';
import { TaskQueue } from './task-queue.ts';
import { Collector, openValueLog, type ValueHost, withoutFileRows } from './values/index.ts';
import { repairVersionOrder, type VersionRepair } from './version-order.ts';
import type { View } from './views.ts';
import { type WriteDone, WriteQueue } from './write-queue.ts';

/** The statistics of a LevelDB store: table sizes, batch durations, open views and queued writes. */
export interface LevelStoreStats extends LevelStats, BatchStats, ViewStats {
  /** The bytes of the batches that are queued or being written. */
  readonly queuedBytes: number;
  /** The size of the value log's files, and the bytes that have been appended to them since the store was opened. */
  readonly valueLogBytes: number;
  readonly valueLogBytesWritten: number;
  /** The number of those files. */
  readonly valueLogFiles: number;
}

/**
 * A key greater than every key that `layout.ts` produces. `sync` asks LevelDB to compact the range at this
 * key, which flushes the memtable without compacting any table. If a real key were this high, the only harm
 * would be that `sync` also compacts the tables that hold it.
 */
const KEY_ABOVE_ALL = new Uint8Array(64).fill(255);
/** The maximum number of bytes that `clear` reads to find one batch of keys to delete. */
const SLICE_BYTES = 4 * 1024 * 1024;
/**
 * Limits the bytes of recent writes that are held in memory because they are not yet in a table with verified
 * checksums, in multiples of the memtable size. Above this limit, writes wait until LevelDB's new tables are
 * verified.
 */
const UNCHECKED_BUFFERS_MAX = 4;
/** LevelDB's log counts as missing after this many listings without it. */
const LISTINGS_MAX = 10;
/**
 * The store directories that this process has open. A second attempt to open one must fail before it touches
 * any file.
 */
const openDirectories = new Set<string>();

/**
 * Opens or creates the store in `directory`. The process must already hold the lock of the data directory.
 * The opened store holds a prefix of all batches ever written, including everything before the last completed
 * `sync` or `close`. This also holds after SIGKILL; writes that exist only in LevelDB's log are dropped.
 * Opening verifies the newest files, or after damage all of them, and repairs misordered key versions (version-order.ts).
 * An intact store opens on a full disk too.
 * Rejects with a DiskError: ELOCKED, EIO if the store is damaged, ENOSPC or EOTHER.
 */
export async function openLevelStore(
  directory: string,
  options: Pick<LevelStoreOptions, 'disk' | 'path'> & Partial<LevelStoreOptions>,
): Promise<LevelStore> {
  const settings: LevelStoreOptions = { ...LEVEL_STORE_DEFAULTS, ...options };
  if (openDirectories.has(directory)) throw new DiskError('ELOCKED', `${directory} is already open`);
  openDirectories.add(directory);
  try {
    const files = new StoreFiles(directory);
    const store = await tryToOpen(files, settings, false);
    return store ?? (await tryToOpen(files, { ...settings, verifiesAll: true }, true))!;
  } catch (error) {
    openDirectories.delete(directory);
    throw error;
  }
}

/** Opens a store. Unless this `isLast` attempt, it resolves with null if it meets damage after the inspection. */
async function tryToOpen(
  files: StoreFiles,
  options: LevelStoreOptions,
  isLast: boolean,
): Promise<LevelStore | null> {
  let reader: StoreReader | undefined;
  let writer: LevelWriter | undefined;
  let isInspected = false;
  let isOpen = false;
  const onDamage = (damage: StoreDamage): void => (isOpen ? options.onDamage?.(damage) : undefined);
  const settings = { ...options, onDamage };
  try {
    const start = performance.now();
    const inspection = await inspectStore(files, settings);
    const { list, fileRepairs, lost } = inspection;
    isInspected = true;
    const ms = performance.now() - start;
    for (const name of await listLogs(files)) settings.disk.removeSync(`${settings.path}/${name}`);
    const { inspected, repair } = await repairVersionOrder(files, inspection, settings);
    const checked = { tables: list.tables.length, ms, fileRepairs, lost, repair };
    reader = new StoreReader(files, inspected, settings);
    writer = new LevelWriter(files.directory, reader, settings);
    await writer.catchUp();
    reader.start();
    const store = new LevelStore(writer, reader, settings, checked);
    await store.openValueLog(inspection);
    // A background check may have found damage meanwhile.
    if (reader.damage !== null) throw reader.damage;
    isOpen = true;
    return store;
  } catch (error) {
    await writer?.close();
    await reader?.close(false);
    const damage = asDamage(error);
    if (!isInspected || !(damage instanceof StoreDamage)) throw damage;
    if (!isLast) return null;
    // StoreDamage would make the caller give the store up, although a later start may repair the file.
    throw options.repairsDamage && damage.file !== '' ? new DiskError('EIO', damage.message, damage) : damage;
  }
}

function asBatch(writes: Writes): RowBatch {
  return writes instanceof RowBatch ? writes : RowBatch.of(writes);
}

/** Resolves with the names of LevelDB's log files, whose numbers only grow while a database is open. */
async function listLogs(files: StoreFiles): Promise<string[]> {
  const logs: string[] = [];
  await files.forEachName((name) => {
    if (name.endsWith('.log') && /^\d+\.log$/.test(name)) logs.push(name);
  });
  return logs;
}

/**
 * The result of verifying the store at startup: the number of tables, the time taken in ms, the repairs made
 * and the key ranges lost.
 */
export interface StartupCheck extends Pick<InspectionResult, 'fileRepairs' | 'lost'> {
  readonly tables: number;
  readonly ms: number;
  /**
   * The result of the one-time check for old key versions that shadow newer ones, which a store can have if it was written
   * while LevelDB snapshots were open (version-order.ts). Null if no check was needed.
   */
  readonly repair: VersionRepair | null;
}

/** The `Store` interface that the core uses, plus the members that the rest of the node needs. */
export type NodeStore = Store &
  Pick<
    LevelStore,
    | 'borrowedBytes'
    | 'checked'
    | 'clearing'
    | 'forgetLost'
    | 'heldBytes'
    | 'onDiskFull'
    | 'page'
    | 'sizeOf'
    | 'stats'
    | 'workingBytes'
  >;

/**
 * A `Store` on LevelDB, created by `openLevelStore`. Buffers passed to `write` must not be modified until its
 * callback has run. Callbacks are never invoked synchronously.
 */
export class LevelStore implements Store {
  readonly #writer: LevelWriter;
  readonly #reader: StoreReader;
  readonly #options: LevelStoreOptions;
  readonly #queue: WriteQueue;
  #failure: DiskError | null = null;
  #closing = false;
  #flushing = false;
  #flushWaiters: Callback[] = [];
  readonly #clearing = new Set<ClearedRange>();
  readonly #removals: Removals;
  /**
   * Serializes the store's own batches and its compactions, because LevelDB aborts if a memtable that lies within a range
   * is flushed while that range is being compacted.
   */
  readonly #steps = new TaskQueue();
  /** Resolves when the store's latest compaction has ended. It never rejects. */
  #compaction: Promise<unknown> = Promise.resolve();
  readonly #gets: PendingGets;

  /** The result of verifying the store's files when it was opened. */
  checked: StartupCheck;
  readonly #valueHost: ValueHost;
  readonly #collector: Collector;
  readonly #reclaimer: Reclaimer;

  /** Takes ownership of the writer and the reader. Called only by `openLevelStore`. */
  constructor(writer: LevelWriter, reader: StoreReader, options: LevelStoreOptions, checked: StartupCheck) {
    this.#writer = writer;
    this.#reader = reader;
    this.#options = options;
    this.checked = checked;
    this.#gets = new PendingGets(reader, options.cipher);
    this.#queue = new WriteQueue(options.mergeBytesMax, (batches, bytes, done) =>
      this.#startWrite(batches, bytes, done),
    );
    this.#valueHost = {
      getStored: (key) => reader.getStored(key, false),
      pageStored: (range) => reader.pageStored(range, reader.state()),
      // The queue keeps rewrites from a range that a deletion is compacting.
      rewrite: (prepare) => this.#steps.run(() => this.#queue.runExclusively(() => this.#rewrite(prepare))),
      sync: () => new Promise((resolve, reject) => this.sync((error) => (error ? reject(error) : resolve()))),
      hasSnapshot: () => reader.views.hasSnapshot,
      recordLost: (ranges) => reader.tables.recordLost(ranges),
    };
    this.#collector = new Collector(reader.values, this.#valueHost, options);
    const compact = (from: Uint8Array, to: Uint8Array): Promise<void> => this.#compact(from, to);
    this.#reclaimer = new Reclaimer(reader, { ...this.#valueHost, compact }, options);
    this.#removals = new Removals(this.#removalHost(), options);
  }

  /** Verifies and repairs the value log, and starts collecting garbage. Called only by `openLevelStore`. */
  async openValueLog({ valueDamage: knownDamage, isQuick }: InspectionResult): Promise<void> {
    const reader = this.#reader;
    const { fileRepairs, lost } = this.checked;
    const repairsDamage = this.#options.repairsDamage === true;
    const repairs = await openValueLog(reader.values, this.#valueHost, {
      hasLostRows: lost.length > 0,
      knownDamage,
      verifiedBytes: isQuick ? this.#options.startValueBytes : Number.POSITIVE_INFINITY,
      repairsDamage,
    });
    this.checked = { ...this.checked, fileRepairs: [...fileRepairs, ...repairs], lost: reader.tables.lost };
    void reader.repeat(
      // A store that cannot write takes no steps, so the collector's last one must not set the pace.
      () => (this.#isWritable() ? this.#collector.pauseMs() : this.#options.collectPauseMs),
      () => this.#collect(),
    );
    void reader.repeat(
      () => this.#reclaimer.pauseMs(),
      async () => (this.#isWritable() && !this.#writer.isBehind ? this.#reclaimer.step() : undefined),
    );
  }

  #isWritable(): boolean {
    return !this.#closing && this.#failure === null;
  }

  async #collect(): Promise<void> {
    if (!this.#isWritable()) return;
    const reader = this.#reader;
    try {
      if (this.#writer.isBehind) await this.#queue.runExclusively(() => this.#catchUp());
      if (await this.#collector.step()) reader.views.enforceCaps();
    } catch (error) {
      reader.fail(error);
    } finally {
      if (!this.#collector.isBehind) this.#queue.endPause();
    }
  }

  /** Writes for the value log. No other write may be running. */
  async #rewrite(prepare: () => Promise<Writes>): Promise<void> {
    if (this.#closing) throw closedError();
    if (this.#failure !== null) throw this.#failure;
    const batch = asBatch(await prepare());
    await this.#writeBatches([batch]).catch((error: unknown) => {
      this.#failure ??= toDiskError(error, 'write');
      throw this.#failure;
    });
  }

  write(writes: Writes, done: Callback): void {
    const batch = asBatch(writes);
    for (const range of this.#clearing) assertOutside(batch, range);
    this.#reader.deleted.onWrite(batch);
    this.#enqueueWrite(batch, done, true);
  }

  get(key: Uint8Array, done: Callback<Uint8Array | undefined>): void {
    this.#gets.add(key, done);
  }

  getSync(key: Uint8Array): Uint8Array | undefined {
    const value = this.#reader.get(key, true);
    assert(!(value instanceof Promise), 'a blocking read returns synchronously');
    return value;
  }

  getMany(keys: readonly Uint8Array[], done: Callback<(Uint8Array | undefined)[]>): void {
    settle(Promise.all(keys.map(async (key) => this.#reader.get(key, false))), 'getMany', done);
  }

  /** Reads a page of rows that reflects all finished writes. Rejects with DiskError. */
  page(range: PageRange): Promise<Page> {
    return this.#reader.page(range, this.#reader.state());
  }

  /**
   * Durably empties the store's list of key ranges lost to damage (`checked.lost`). Call it after the loss
   * has been recorded for the affected replicas. Rejects with DiskError.
   */
  forgetLost(): Promise<void> {
    return this.#reader.tables.forgetLost();
  }

  openView(done: Callback<StoreView>, scope?: ViewScope): void {
    // Open the view from the write queue, between two writes. No write is in flight then, so no table has a
    // row that is newer than the view.
    this.#queue.addBarrier(() => {
      if (this.#closing) return done(closedError());
      const view = this.#reader.views.open(scope);
      done(null, {
        get isRevoked() {
          return view.isRevoked;
        },
        assignTo: (user) => {
          view.user = user;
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

  clear(from: Uint8Array, to: Uint8Array, done: Callback, options?: ClearOptions): void {
    const range = withoutFileRows({ ...options, from, to });
    const deferredUntil = performance.now() + this.#options.clearDeferMs;
    this.#clearing.add(range);
    this.#queue.addBarrier(() => {
      settle(this.#removals.run(range, deferredUntil), 'clear', (error) => {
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
    // Close after all queued writes. Flushing the memtable saves the next start from replaying its writes
    // from the WAL. The flush fails if an earlier write has failed.
    this.#queue.addBarrier(() =>
      this.sync((flushError) => {
        this.#queue.endPause();
        settle(this.#close(), 'close', (error) => done(error ?? flushError));
      }),
    );
  }

  async #close(): Promise<void> {
    let isCaughtUp = false;
    try {
      await this.#collector.idle;
      await this.#writer.close();
      await this.#reader.refresh();
      isCaughtUp = true;
    } finally {
      openDirectories.delete(this.#writer.directory);
      await this.#reader.close(isCaughtUp);
    }
  }

  /** Returns the store's current statistics. It is cheap, but should not be called for every operation. */
  stats(): LevelStoreStats {
    const { stats } = this.#queue.times;
    const views = this.#reader.views.stats();
    const { set, writtenBytes } = this.#reader.values;
    const valueLog = {
      valueLogBytes: set.bytes,
      valueLogBytesWritten: writtenBytes,
      valueLogFiles: set.files.length,
    };
    return { ...this.#writer.stats(), ...stats, ...views, ...valueLog, queuedBytes: this.#queue.bytes };
  }

  /** The bytes of finished batches that are only in memory, because the disk has been full. */
  get heldBytes(): number {
    return this.#writer.heldBytes;
  }

  /** The free disk space that the store needs in order to give the space of deleted rows back. */
  get workingBytes(): number {
    return this.#reclaimer.workingBytes;
  }

  /** The disk space that the store is using for that at present. */
  get borrowedBytes(): number {
    return this.#reclaimer.borrowedBytes;
  }

  /** Notes that the node has found its disk full. The store then gives the space of deleted rows back. */
  onDiskFull(): void {
    this.#reclaimer.onDiskFull();
  }

  /** Returns the number of key ranges that are being deleted or are waiting to be deleted. */
  get clearing(): number {
    return this.#clearing.size;
  }

  /**
   * Returns the approximate number of bytes that the tables and the value log hold for a key range, excluding the
   * memtable. Rejects with DiskError.
   */
  async sizeOf(from: Uint8Array, to: Uint8Array): Promise<number> {
    return (await this.#tableBytesOf(from, to)) + this.#reader.values.sizeOf({ from, to });
  }

  async #tableBytesOf(from: Uint8Array, to: Uint8Array): Promise<number> {
    if (this.#closing) throw closedError();
    return this.#reader.sizeOf({ from, to });
  }

  #enqueueWrite(batch: RowBatch, done: Callback, mayPause: boolean): void {
    if (this.#closing) {
      queueMicrotask(() => done(closedError()));
      return;
    }
    this.#queue.addWrite(batch, done, mayPause);
  }

  #startWrite(batches: Batches, bytes: number, done: WriteDone): void {
    const { values } = this.#reader;
    const appendedBefore = values.writtenBytes;
    const written =
      this.#failure === null ? this.#writeBatches(batches, bytes) : Promise.reject(this.#failure);
    settle(written, 'write', (error) => {
      this.#failure ??= error;
      done(error, this.#collector.writePauseMs(values.writtenBytes - appendedBefore));
    });
  }

  /** Writes batches atomically, with their large values in the value log. On a full disk, holds them in memory. */
  async #writeBatches(batches: Batches, bytes = bytesOfBatches(batches)): Promise<void> {
    const [reader, writer] = [this.#reader, this.#writer];
    const { heldBytesMax, writeBufferBytes } = this.#options;
    if (writer.isBehind)
      await this.#retryUntil(
        () => writer.heldBytes <= heldBytesMax,
        () => this.#catchUp(),
      );
    // Replaced tables keep their space until they are verified, which takes many turns of the event loop. Writes make those turns long.
    if (reader.tables.wasSpaceShort) await reader.tables.settled();
    if (writer.needsSmallerIndexes && writer.mayWrite(0)) {
      // A flush ends by reopening LevelDB, but not during a compaction. Its errors fail later calls too.
      if (!this.#flushing && !this.#closing) this.sync(() => {});
      await this.#compaction;
    }
    const isDiskFull = !writer.mayWrite(bytes);
    if (!isDiskFull && reader.recent.bytes > UNCHECKED_BUFFERS_MAX * writeBufferBytes) await reader.refresh();
    await reader.values.write(batches, {
      getStored: this.#valueHost.getStored,
      isDiskFull,
      store: async (rows) => (isDiskFull ? writer.hold(rows) : writer.write(rows)),
    });
  }

  /** Lets LevelDB catch up with the held batches. No other write may be running. */
  async #catchUp(): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    if (this.#closing) return;
    // Views may be keeping the space that is missing.
    this.#reader.views.enforceCaps();
    await this.#writer.catchUp().catch((error: unknown) => {
      this.#failure = toDiskError(asDamage(error), 'write');
      this.#reader.fail(this.#failure);
    });
  }

  /** Resolves once LevelDB has all finished writes, and room to flush them. */
  async #waitForRoom(): Promise<void> {
    const hasRoom = (): boolean => this.#writer.mayWrite(0);
    if (!hasRoom()) await this.#retryUntil(hasRoom, () => this.#queue.runExclusively(() => this.#catchUp()));
  }

  /** Calls `catchUp`, with pauses, until the disk has had enough room. Rejects with ENOSPC if the store is closed before. */
  async #retryUntil(isDone: () => boolean, catchUp: () => Promise<void>): Promise<void> {
    for (await catchUp(); !isDone(); await catchUp()) {
      if (this.#closing) throw new DiskError('ENOSPC', 'the store was closed while the disk was full');
      await delay(this.#options.refreshMs);
    }
  }

  #removalHost(): RemovalsHost {
    return {
      reclaimer: this.#reclaimer,
      collector: this.#collector,
      isClosing: () => this.#closing,
      level0Files: () => this.#writer.stats().level0Files,
      sizeOf: (from, to) => this.#tableBytesOf(from, to),
      valueBytesOf: (range) => this.#reader.values.sizeOf(range),
      page: (from, to, rowsMax) => this.#valueHost.pageStored({ from, to, rowsMax, bytesMax: SLICE_BYTES }),
      remove: async (keys) => {
        await this.#waitForRoom();
        await this.#steps.run(() => this.#remove(keys));
      },
      compact: (from, to) => this.#compact(from, to),
      sync: this.#valueHost.sync,
    };
  }

  async #compact(from: Uint8Array, to: Uint8Array): Promise<void> {
    await this.#waitForRoom();
    await this.#steps.run(async () => {
      if (this.#closing) throw closedError();
      if (this.#writer.isBehind && this.#failure !== null) throw this.#failure;
      const compacted = this.#writer.compactRange(from, to);
      this.#compaction = compacted.catch(() => {});
      await compacted;
    });
    await this.#reader.refresh();
  }

  #remove(keys: readonly Uint8Array[]): Promise<void> {
    const batch = RowBatch.of(keys.map((key) => ({ key, value: null })));
    return new Promise((resolve, reject) => {
      this.#enqueueWrite(batch, (error) => (error === null ? resolve() : reject(error)), false);
    });
  }

  /**
   * Starts a memtable flush for the waiting `sync` calls, unless one is running. A flush covers only the
   * writes that finished before it started, so calls that arrive during it wait for the next flush.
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
   * Makes every finished write durable by flushing the memtable to a table.
   * LevelDB has no flush call, but `compactRange` begins with TEST_CompactMemTable (db/db_impl.cc). That
   * function queues behind the writers, waits for an older memtable to be flushed, and switches to a new log
   * and memtable. It then waits until the previous memtable is a table (fsynced in BuildTable) that the
   * MANIFEST lists together with the new log's number (LogAndApply fsyncs the file and its directory). The
   * requested range is above all keys, so no table is compacted.
   * `compactRange` reports no errors, neither a failed flush nor a log that could not be created, so this
   * method checks the outcome. A finished write is either in an existing log or in a table, and a log is
   * deleted only after the MANIFEST that makes it obsolete is fsynced (CompactMemTable, then
   * DeleteObsoleteFiles). If all logs that existed before the call are gone, all finished writes are durable.
   * The empty write that requests the switch can be absorbed into the group of a preceding writer
   * (BuildBatchGroup skips its missing batch but counts it as done), and then no switch happens. In that case
   * the flush is repeated with the store's writes paused, so that no writer precedes it.
   */
  async #flush(): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    // The check is repeated so that no batch can be held between it and the reading of `sequence`.
    while (!this.#writer.mayWrite(0)) await this.#waitForRoom();
    const { recent } = this.#reader;
    const { sequence } = recent;
    recent.endSlab();
    const logs = await this.#listLogs();
    let remainingLogs = await this.#compactLogs(logs);
    if (remainingLogs.length > 0)
      remainingLogs = await this.#queue.runExclusively(() => this.#compactLogs(logs));
    if (remainingLogs.length > 0) {
      // LevelDB reports a failed compaction's error, which may indicate damage, only to a write. Issue a
      // dummy write to obtain it.
      if (!this.#closing) await this.#remove([KEY_ABOVE_ALL]);
      throw new DiskError(
        'EIO',
        `the memtable was not flushed (${remainingLogs.join(', ')} is still needed)`,
      );
    }
    await this.#reader.refresh();
    const { log, manifest } = this.#reader.tables.set.position;
    if (log <= maxOf(logs.map(fileNumberOf)))
      this.#reader.fail(new StoreDamage(manifestName(manifest), 'it does not record a flush'));
    this.#reader.dropRecent(sequence);
    if (this.#writer.isReopenDue)
      await this.#steps.run(() => this.#queue.runExclusively(() => this.#reopen()));
  }

  /** Reopens LevelDB, which is the only way to shorten its MANIFEST or change its sizes. No write, flush or compaction may be running. */
  async #reopen(): Promise<void> {
    if (!this.#isWritable() || !this.#writer.mayWrite(0)) return;
    if ((await this.#compactLogs(await this.#listLogs())).length > 0) return;
    await this.#writer.reopen().catch((error: unknown) => {
      this.#failure = toDiskError(asDamage(error), 'write');
      this.#reader.fail(this.#failure);
    });
  }

  async #listLogs(): Promise<string[]> {
    // A listing can pass the place of a new log before LevelDB creates it, and reach the old one after its deletion.
    for (let attempt = 0; attempt < LISTINGS_MAX; attempt++) {
      const logs = await listLogs(this.#reader.files);
      if (logs.length > 0) return logs;
    }
    throw new DiskError('EIO', 'the log file of the store is missing');
  }

  /** Asks LevelDB to flush its memtable. Resolves with those of its earlier log files that still exist. */
  async #compactLogs(logs: readonly string[]): Promise<string[]> {
    await this.#writer.compactRange(KEY_ABOVE_ALL, KEY_ABOVE_ALL);
    return logs.filter((name) => this.#reader.files.stat(name) !== undefined);
  }
}

/**
 * Passes a promise's result or error to a callback. An exception from the callback is a bug, and ends the
 * process as an unhandled rejection.
 */
function settle<T>(promise: Promise<T>, operation: string, done: Callback<T>): void {
  void promise.then(
    (result) => done(null, result),
    (error: unknown) => done(toDiskError(error, operation)),
  );
}
