/**
 * All reads of a store: recent writes first, then checked tables. LevelDB is never asked, since it reads without checksums. Also
 * looks for damage that no read meets: new tables at once, all of them in turns.
 * INVARIANT: every finished write is among the recent rows or in the tables that are read.
 * INVARIANT: after damage was met, nothing that LevelDB writes is taken over any more; what is read is still right.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { hashOfKey } from '../../common/bytes.ts';
import { DiskError } from '../../common/disk/disk.ts';
import { StoreDamage, type StoreFiles } from '../../common/tables/index.ts';
import { BlockCache, BlockLoader } from './block-cache.ts';
import type { Page, PageRange, RowRange } from './contract.ts';
import type { InspectionResult } from './inspection.ts';
import { LiveTables } from './live-tables.ts';
import type { LevelStoreOptions } from './options.ts';
import { closedError } from './range-removal.ts';
import { RecentRows } from './recent-rows.ts';
import { readPage } from './sorted-runs.ts';
import type { TableSet } from './table-set.ts';
import { OpenViews, type StoreState } from './views.ts';

const ROW_CACHE_ADMIT_EVERY = 16;
const IDLE_REFRESH_FACTOR = 10;

/** See the head of this file. Everything fails with a DiskError. */
export class StoreReader {
  readonly recent: RecentRows;
  readonly tables: LiveTables;
  readonly views: OpenViews;
  readonly #options: LevelStoreOptions;
  readonly #closed = new AbortController();
  #damage: StoreDamage | null = null;
  /** How far writes and tables were at the last look. */
  #lastRefreshState = '';

  constructor(files: StoreFiles, inspected: InspectionResult, options: LevelStoreOptions) {
    this.#options = options;
    this.recent = new RecentRows(inspected.list.sequence);
    this.tables = new LiveTables(files, inspected, {
      loader: new BlockLoader(),
      rows: new BlockCache(options.cacheBytes, ROW_CACHE_ADMIT_EVERY),
      indexes: new BlockCache(options.indexCacheBytes),
    });
    this.views = new OpenViews(options, () => this.state());
  }

  /** Once LevelDB is open. */
  async start(): Promise<void> {
    await this.tables.start();
    void this.#repeat(
      () => this.#refreshPauseMs(),
      () => this.refresh(),
    );
    void this.#repeat(
      () => this.#options.checkIntervalMs,
      () => this.#checkAll(),
    );
  }

  /** The value after all finished writes: at once if `blocking`, or where the disk need not be waited for. */
  get(key: Uint8Array, blocking: boolean): Buffer | undefined | Promise<Buffer | undefined> {
    if (this.#closed.signal.aborted) throw closedError();
    const hash = hashOfKey(key);
    const recent = this.recent.find(key, hash);
    if (recent !== undefined) return recent ?? undefined;
    try {
      const found = this.tables.set.find(key, hash, blocking);
      return found instanceof Promise
        ? this.#withTables(() => found).then((value) => value ?? undefined)
        : (found ?? undefined);
    } catch (error) {
      return this.fail(error);
    }
  }

  /** Returns the tables and recent rows that hold all finished writes. */
  state(): StoreState {
    const { slabs, sequence } = this.recent;
    return { tables: this.tables.set, slabs, sequence };
  }

  /** Reads a page of the current state, or of one that a view retains. */
  page(range: PageRange, { tables, slabs, sequence }: StoreState): Promise<Page> {
    const wanted = { from: range.from, to: range.to, reverse: range.reverse === true };
    const recent = slabs.map((slab) => slab.sortedRun(wanted, sequence));
    return this.#withTables(() => readPage([...recent, ...tables.sortedRuns(wanted)], range), tables);
  }

  sizeOf(range: RowRange): Promise<number> {
    return this.#withTables((set) => set.sizeOf(range));
  }

  /** Takes over the tables that LevelDB has written by now, durably. */
  async refresh(): Promise<void> {
    if (this.#closed.signal.aborted) throw closedError();
    if (this.#damage !== null) throw this.#damage;
    await this.tables.refresh().catch((error: unknown) => {
      // Views may hold the space that is missing.
      if (error instanceof DiskError && error.code === 'ENOSPC') this.views.enforceCaps();
      this.fail(error);
    });
    this.dropRecent(this.tables.set.list.flushed);
  }

  /** Forgets the recent rows up to `sequence`, which checked tables now hold. */
  dropRecent(sequence: number): void {
    this.recent.dropUpTo(sequence);
    this.views.enforceCaps();
  }

  /** Throws an error, after telling of it if it is the first damage. */
  fail(error: unknown): never {
    if (error instanceof StoreDamage && this.#damage === null && !this.#closed.signal.aborted) {
      this.#damage = error;
      // Without room for the note, the next opening goes by the second names of the tables.
      if (error.file.endsWith('.ldb')) this.tables.recordDamage(error).catch(() => {});
      this.#options.onDamage?.(error);
    }
    throw error;
  }

  /** After LevelDB is closed; `isFollowed`: `follow` has succeeded since. */
  close(isCaughtUp: boolean): Promise<void> {
    this.#closed.abort();
    this.views.closeAll();
    return this.tables.close(isCaughtUp);
  }

  #withTables<T>(read: (set: TableSet) => Promise<T>, set = this.tables.set): Promise<T> {
    if (this.#closed.signal.aborted) return Promise.reject(closedError());
    return set.retainDuring(read(set)).catch((error: unknown) => this.fail(error));
  }

  /** Resolves with whether there is still a reason to look. */
  async #pause(ms: number): Promise<boolean> {
    const isOpen = await delay(ms, true, { ref: false, signal: this.#closed.signal }).catch(() => false);
    return isOpen && this.#damage === null;
  }

  /** LevelDB makes tables when it is written to, and compacts for a while after: without either, looks are rare. */
  #refreshPauseMs(): number {
    const state = `${this.recent.sequence} ${this.tables.set.list.end}`;
    const isIdle = state === this.#lastRefreshState;
    this.#lastRefreshState = state;
    return this.#options.refreshMs * (isIdle ? IDLE_REFRESH_FACTOR : 1);
  }

  async #repeat(pauseMs: () => number, task: () => Promise<void>): Promise<void> {
    while (await this.#pause(pauseMs())) {
      // Damage has been told. A lack of space or descriptors may pass; if it does not, `sync` or a write fails for it.
      await task().catch((error: unknown) => {
        if (!(error instanceof DiskError)) throw error;
      });
    }
  }

  async #checkAll(): Promise<void> {
    await this.#withTables(() => this.tables.checkLists());
    for (const { number, bytes } of this.tables.set.list.tables) {
      const table = this.tables.set.byNumber.get(number);
      if (table === undefined) continue;
      await this.#withTables(() => this.tables.checkTable(table));
      if (!(await this.#pause((1_000 * bytes) / this.#options.checkBytesPerSecond))) return;
    }
  }
}
