/**
 * Serves all reads of a store, from the recent writes in memory first and then from the verified tables. It
 * never reads through LevelDB, which does not verify checksums. It also searches for damage that no read
 * would hit: new tables are verified immediately, and all tables periodically.
 * INVARIANT: every finished write is either among the recent rows or in the current set of verified tables.
 * INVARIANT: once damage is detected, tables that LevelDB writes are no longer adopted. Reads that succeed
 * are still correct.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { hashOfKey } from '../../common/bytes/bytes.ts';
import { DiskError } from '../../disk/disk.ts';
import { CIPHER_HEADER_BYTES } from '../../disk/encryption/index.ts';
import { FileCache, StoreDamage, type StoreFiles, type TablePosition } from '../../disk/tables/index.ts';
import { BlockCache, BlockLoader } from './block-cache.ts';
import type { Page, PageRange, RowRange } from './contract.ts';
import { DeletedRows } from './deleted-rows.ts';
import type { InspectionResult } from './inspection.ts';
import { LiveTables } from './live-tables.ts';
import type { LevelStoreOptions } from './options.ts';
import { endTrial } from './quick-starts.ts';
import { closedError } from './range-removal.ts';
import { RecentRows } from './recent-rows.ts';
import { readPage } from './sorted-runs.ts';
import type { Table } from './table.ts';
import { hasRoomForIndexes, IndexMemory } from './table-indexes.ts';
import type { TableSet } from './table-set.ts';
import { levelIndexBytes } from './table-sizes.ts';
import {
  decodePointer,
  decryptRows,
  resolveRows,
  type ValueFile,
  type ValueFileSet,
  ValueLog,
  withoutFileRows,
} from './values/index.ts';
import { OpenViews, type StoreState } from './views.ts';

const ROW_CACHE_ADMIT_EVERY = 16;
const IDLE_REFRESH_FACTOR = 10;
/** The first and last key of each table are held by the store, by LevelDB, and in a list of tables that is being written. */
const BOUND_COPIES = 3;

/**
 * Reads a store's rows from recent writes and verified tables, and runs the background verification. Failures
 * are reported as DiskError.
 */
export class StoreReader {
  readonly recent: RecentRows;
  readonly tables: LiveTables;
  readonly values: ValueLog;
  readonly views: OpenViews;
  readonly deleted = new DeletedRows();
  readonly files: StoreFiles;
  readonly #options: LevelStoreOptions;
  readonly #indexCache: BlockCache;
  readonly #closed = new AbortController();
  /** The first damage that was found. Only `fail` sets it. */
  damage: StoreDamage | null = null;
  /**
   * The write sequence number and the MANIFEST length at the last check for new tables, as one string. If
   * they are unchanged at the next check, the store is idle.
   */
  #lastRefreshState = '';
  /** The position of the tables whose indexes were last moved to files as far as needed. */
  #indexedAt: TablePosition | null = null;
  /** The latest write of an index file, which must end before the directory is opened again. */
  #storingIndex = Promise.resolve();

  constructor(files: StoreFiles, inspected: InspectionResult, options: LevelStoreOptions) {
    this.files = files;
    this.#options = options;
    this.recent = new RecentRows(inspected.list.sequence);
    const loader = new BlockLoader(options.threadReadsMax);
    const fileCache = new FileCache(files, options.cachedFilesMax);
    this.values = new ValueLog(fileCache, loader, options);
    this.#indexCache = new BlockCache(options.indexCacheBytes);
    const caches = {
      files: fileCache,
      loader,
      rows: new BlockCache(options.cacheBytes, ROW_CACHE_ADMIT_EVERY),
      indexes: this.#indexCache,
    };
    this.tables = new LiveTables(inspected, caches, options.checkedEditsMax, () => {
      const space = options.diskSpace?.();
      return space !== undefined && space.freeBytes < space.reserveBytes;
    });
    this.views = new OpenViews(options, () => this.state());
  }

  /** Starts following LevelDB's tables and verifying files in the background. */
  start(): void {
    void this.repeat(
      () => this.#refreshPauseMs(),
      () => this.refresh(),
    );
    void this.repeat(
      () => this.#options.checkIntervalMs,
      () => this.#checkAll(),
    );
    void this.repeat(
      () => this.#options.indexPauseMs,
      () => this.withTables((set) => this.#storeIndexes(set)),
    );
    void this.repeat(
      () => this.#options.trialMs,
      () => endTrial(this.files),
    );
  }

  /**
   * Returns a key's value, reflecting all finished writes. The result is synchronous if `blocking` is set or
   * no disk wait is needed, and otherwise a promise.
   */
  get(key: Uint8Array, blocking: boolean): Buffer | undefined | Promise<Buffer | undefined> {
    return this.toValue(key, this.getStored(key, blocking), blocking);
  }

  /** Completes a `get`. Call it directly after the `getStored` that has returned `stored`. */
  toValue(
    key: Uint8Array,
    stored: ReturnType<StoreReader['getStored']>,
    blocking: boolean,
  ): ReturnType<StoreReader['get']> {
    const { set } = this.values;
    if (!(stored instanceof Promise)) return stored && this.#resolve(key, stored, set, blocking);
    return set.refs.retainDuring(stored.then((found) => found && this.#resolve(key, found, set, false)));
  }

  /** Returns a stored value, or the value to which it points. */
  #resolve<T extends Uint8Array>(
    key: Uint8Array,
    stored: T,
    set: ValueFileSet,
    blocking: boolean,
  ): T | Buffer | Promise<Buffer> {
    const pointer = decodePointer(stored);
    if (pointer === null) return this.#options.cipher?.decrypt(stored) ?? stored;
    try {
      const value = set.read(key, pointer, blocking);
      return value instanceof Promise ? value.catch((error: unknown) => this.fail(error)) : value;
    } catch (error) {
      return this.fail(error);
    }
  }

  /** Works like `get`, but decrypts nothing, and returns the pointer of a value that is in the value log. */
  getStored(key: Uint8Array, blocking: boolean): Buffer | undefined | Promise<Buffer | undefined> {
    if (this.#closed.signal.aborted) throw closedError();
    const hash = hashOfKey(key);
    const recent = this.recent.find(key, hash);
    if (recent !== undefined) return recent ?? undefined;
    try {
      const found = this.tables.set.find(key, hash, blocking);
      return found instanceof Promise
        ? this.withTables(() => found).then((value) => value ?? undefined)
        : (found ?? undefined);
    } catch (error) {
      return this.fail(error);
    }
  }

  /** Resolves with whether the store still holds the deletion of a key, which scans must skip. */
  async hasDeletion(key: Uint8Array): Promise<boolean> {
    const hash = hashOfKey(key);
    const recent = this.recent.find(key, hash);
    return (
      (recent === undefined ? await this.withTables(async (set) => set.find(key, hash, false)) : recent) ===
      null
    );
  }

  /** Returns the tables and recent rows that hold all finished writes. */
  state(): StoreState {
    const { slabs, sequence } = this.recent;
    return { tables: this.tables.set, values: this.values.set, slabs, sequence };
  }

  /**
   * Reads a page of rows from the given tables and recent writes, which are either the store's current ones
   * or those that an open view retains.
   */
  page(range: PageRange, state: StoreState): Promise<Page> {
    const { values } = state;
    const { cipher } = this.#options;
    if (values.files.length === 0 && cipher === undefined) return this.pageStored(range, state);
    return this.#withValues(async () => {
      const page = await this.pageStored(withoutFileRows(range), state);
      // No decrypted value looks like a pointer, because such values are in the value log.
      if (cipher !== undefined) decryptRows(cipher, page.rows);
      await resolveRows(page.rows, values);
      return page;
    }, values);
  }

  /** Works like `page`, but returns values as `getStored` does, and the rows that list the value log's files. */
  pageStored(range: PageRange, { tables, slabs, sequence }: StoreState): Promise<Page> {
    const wanted = { from: range.from, to: range.to, reverse: range.reverse === true };
    const recent = slabs.map((slab) => slab.sortedRun(wanted, sequence));
    const headerBytes = this.#options.cipher ? CIPHER_HEADER_BYTES : 0;
    return this.withTables(
      () => readPage([...recent, ...tables.sortedRuns(wanted)], range, headerBytes, this.deleted),
      tables,
    );
  }

  /** Returns the approximate number of bytes that the tables hold for a key range. */
  sizeOf(range: RowRange): Promise<number> {
    return this.withTables((set) => set.sizeOf(range));
  }

  /**
   * Verifies the tables that LevelDB has written so far, durably records them as verified, and switches reads
   * to them.
   */
  async refresh(): Promise<void> {
    if (this.#closed.signal.aborted) throw closedError();
    if (this.damage !== null) throw this.damage;
    await this.tables.refresh().catch((error: unknown) => {
      // The disk is full, and open views may be keeping obsolete tables on disk. Close the views that exceed
      // their disk space limit, to free space.
      if (error instanceof DiskError && error.code === 'ENOSPC') this.views.enforceCaps();
      this.fail(error);
    });
    this.dropRecent(this.tables.set.position.flushed);
  }

  /** Drops the recent rows up to `sequence` from memory, because verified tables now hold them. */
  dropRecent(sequence: number): void {
    this.recent.dropUpTo(sequence);
    this.views.enforceCaps();
  }

  /**
   * Throws `error`. If it is the first StoreDamage of this open store, it is recorded and reported to the
   * `onDamage` callback before it is thrown.
   */
  fail(error: unknown): never {
    if (error instanceof StoreDamage && this.damage === null && !this.#closed.signal.aborted) {
      this.damage = error;
      // Ignore a failure to record the damage, for example on a full disk. The next opening of the store
      // still finds the damaged table, because a hard link preserves it even if LevelDB deletes it.
      if (/\.(ldb|index|values)$/.test(error.file)) this.tables.recordDamage(error).catch(() => {});
      this.#options.onDamage?.(error);
    }
    throw error;
  }

  /**
   * Closes all views and tables. Call it after LevelDB is closed. `isCaughtUp` says that every table that
   * LevelDB wrote before it closed has been verified.
   */
  async close(isCaughtUp: boolean): Promise<void> {
    this.#closed.abort();
    this.views.closeAll();
    this.values.set.refs.release();
    await Promise.allSettled([this.#storingIndex]);
    await this.tables.close(isCaughtUp);
    if (isCaughtUp) await endTrial(this.files);
  }

  /** Runs a read of the tables, which stay open until it ends, and reports the damage that it finds. */
  withTables<T>(read: (set: TableSet) => Promise<T>, set = this.tables.set): Promise<T> {
    if (this.#closed.signal.aborted) return Promise.reject(closedError());
    return set.refs.retainDuring(read(set)).catch((error: unknown) => this.fail(error));
  }

  #withValues<T>(read: () => Promise<T>, set = this.values.set): Promise<T> {
    if (this.#closed.signal.aborted) return Promise.reject(closedError());
    return set.refs.retainDuring(read()).catch((error: unknown) => this.fail(error));
  }

  /**
   * Waits for `ms`. Resolves with true if the background checks should continue, that is, the store is open
   * and no damage was found.
   */
  async #pause(ms: number): Promise<boolean> {
    const isOpen = await delay(ms, true, { ref: false, signal: this.#closed.signal }).catch(() => false);
    return isOpen && this.damage === null;
  }

  /**
   * Returns the delay until the next check for new tables. LevelDB creates tables only during writes and the
   * compactions that follow, so the delay is longer when the store is idle, unless it is short of space.
   */
  #refreshPauseMs(): number {
    const state = `${this.recent.sequence} ${this.tables.set.position.end}`;
    const isIdle = state === this.#lastRefreshState && !this.tables.wasSpaceShort;
    this.#lastRefreshState = state;
    return this.#options.refreshMs * (isIdle ? IDLE_REFRESH_FACTOR : 1);
  }

  /**
   * Runs a task after each pause, until the store is closed or damaged. `pauseMs` must not use the disk: nothing handles
   * its errors, and it may be called after the store is closed.
   */
  async repeat(pauseMs: () => number, task: () => Promise<void>): Promise<void> {
    while (await this.#pause(pauseMs())) {
      // Disk errors can be ignored here. Damage has already been reported. A lack of space or file
      // descriptors may be temporary, and otherwise makes a `sync` or a write fail.
      await task().catch((error: unknown) => {
        if (!(error instanceof DiskError)) throw error;
      });
    }
  }

  /** Moves indexes to files, except those of the newest tables, which LevelDB will soon replace. */
  async #storeIndexes(set: TableSet): Promise<void> {
    if (this.#indexedAt === set.position) return;
    this.#indexCache.setAside(this.#keyMemoryBytes(set));
    const memory = new IndexMemory(this.#options);
    for (const table of set.tables()) {
      if (!table.index.isInMemory || memory.admits(table.entry, table.index)) continue;
      if (this.#closed.signal.aborted || !hasRoomForIndexes(this.#options)) return;
      if (table.isReplaced) continue;
      this.#storingIndex = table.index.store();
      await this.#storingIndex;
    }
    this.#indexedAt = set.position;
  }

  /** Returns the memory outside the caches that grows with the length of keys. */
  #keyMemoryBytes(set: TableSet): number {
    let bytes = levelIndexBytes(set, this.#options) + this.values.samples.keyBytes;
    for (const { entry, index } of set.tables())
      bytes += index.memoryBytes + BOUND_COPIES * (entry.smallest.length + entry.largest.length);
    return bytes;
  }

  async #checkAll(): Promise<void> {
    await this.withTables(() => this.tables.checkLists());
    const files = (this.tables.set.tables() as (Table | ValueFile)[]).concat(this.values.set.files);
    // A pass can outlast the process, so it must not always begin with the same files.
    const first = Math.floor(Math.random() * files.length);
    for (let at = 0; at < files.length; at++) {
      const bytes = await this.#checkFile(files[(first + at) % files.length]!);
      if (bytes > 0 && !(await this.#pause((1_000 * bytes) / this.#options.checkBytesPerSecond))) return;
    }
  }

  /** Verifies a file unless the store no longer uses it, and resolves with the bytes that it has read. */
  async #checkFile(file: Table | ValueFile): Promise<number> {
    if (file.isReplaced) return 0;
    if ('entry' in file) {
      await this.withTables(() => this.tables.checkTable(file));
      return file.entry.bytes;
    }
    await this.#withValues(() => this.values.check(file));
    return file.bytes;
  }
}
