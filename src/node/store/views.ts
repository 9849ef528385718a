/**
 * Tracks the open views of a store and limits the memory and disk space that they retain. A view keeps the
 * tables and the slabs (in-memory buffers of recent writes) that existed when it was opened. That costs
 * nothing while the store still uses them. Once a compaction has replaced a table, or a flush has replaced a
 * slab, only the view retains it.
 * INVARIANT: a view never retains anything that was created after it was opened.
 * INVARIANT: after a call of `enforceCaps`, the long-lived views (those with a `ViewScope`) together retain
 * no more than the limits on memory and disk space allow.
 */

import { RowBatch } from '../../common/bytes/row-batch.ts';
import { NO_USER } from '../../common/load/user-shares.ts';
import type { ViewStats } from '../../disk/storage-stats.ts';
import type { RowRange, ViewScope } from './contract.ts';
import type { LevelStoreOptions } from './options.ts';
import { RecentRows, type Slab } from './recent-rows.ts';
import type { Table } from './table.ts';
import type { TableSet } from './table-set.ts';
import type { ValueFile, ValueFileSet } from './values/index.ts';

/** The contents of a store at one moment. */
export interface StoreState {
  readonly tables: TableSet;
  readonly values: ValueFileSet;
  /**
   * The in-memory buffers of recent writes, newest first. The first one may still grow, but only its rows
   * with sequence numbers up to `sequence` belong to this state.
   */
  readonly slabs: readonly Slab[];
  readonly sequence: number;
}

export interface View {
  readonly scope: ViewScope | undefined;
  /** The time at which the view was opened, in milliseconds on the monotonic clock. */
  readonly openedAt: number;
  /** The id of the user for whom a client's read view is kept open. NO_USER for all other views. */
  user: number;
  /** The store contents that the view reads. Null once the view is closed or revoked. */
  state: StoreState | null;
  isRevoked: boolean;
  /**
   * True once the view has replaced the store's shared buffers of recent writes (slabs) with private copies
   * that hold only the rows of the view's key range.
   */
  hasOwnSlabs: boolean;
}

export const EMPTY_VIEW_STATS: ViewStats = {
  views: 0,
  oldestViewMs: 0,
  viewMemoryBytes: 0,
  viewDiskBytes: 0,
  revokedViews: 0,
};

/** The memory and files that a view can retain. In this file, tables stand for the files of the value log too. */
type Part = Slab | Table | ValueFile;

type ViewOptions = Pick<LevelStoreOptions, 'viewMemoryBytesMax' | 'viewDiskBytes' | 'diskSpace'>;

/**
 * The buffers of recent writes (slabs) and the tables that the store no longer uses but open views keep
 * alive, with their total sizes.
 */
interface Retained {
  readonly parts: readonly Part[];
  readonly memoryBytes: number;
  readonly diskBytes: number;
}

/** Returns the files of a state that the store no longer uses. */
type ReplacedFiles = (state: StoreState) => (Table | ValueFile)[];

/** Returns a `ReplacedFiles` for use within one turn. It searches each set of files once, however many views share it. */
function findReplacedFiles(): ReplacedFiles {
  const found = new Map<TableSet | ValueFileSet, (Table | ValueFile)[]>();
  const search = (set: TableSet | ValueFileSet): (Table | ValueFile)[] =>
    found.getOrInsertComputed(set, () =>
      ('levels' in set ? set.tables() : set.files).filter(({ isReplaced }) => isReplaced),
    );
  return ({ tables, values }) => search(tables).concat(search(values));
}

function bytesOf({ tables, values }: StoreState): number {
  return tables.bytes + values.bytes;
}

function sizeOf(files: readonly (Table | ValueFile)[]): number {
  return files.reduce((sum, file) => sum + ('entry' in file ? file.entry.bytes : file.bytes), 0);
}

/**
 * Returns the buffers of recent writes (slabs) and the replaced tables of `state` that are not in the set `counted`,
 * with their total sizes.
 */
function retainedBy(state: StoreState, counted: ReadonlySet<Part>, replacedOf: ReplacedFiles): Retained {
  const slabs = state.slabs.filter((slab) => !counted.has(slab));
  const tables = replacedOf(state).filter((table) => !counted.has(table));
  const indexBytes = tables.reduce((sum, file) => sum + ('index' in file ? file.index.memoryBytes : 0), 0);
  return {
    parts: [...slabs, ...tables],
    memoryBytes: slabs.reduce((sum, slab) => sum + slab.allocatedBytes, indexBytes),
    diskBytes: sizeOf(tables),
  };
}

/** Returns the size of the tables that some views retain and the store no longer uses. */
function replacedTableBytes(views: readonly View[], replacedOf: ReplacedFiles): number {
  return sizeOf([...new Set(views.flatMap(({ state }) => replacedOf(state!)))]);
}

/**
 * Returns a store state with the same contents within `range`. Its buffers of recent writes (slabs) are
 * copies that hold only the rows of that range.
 */
function copySlabsInRange({ tables, values, slabs, sequence }: StoreState, range: RowRange): StoreState {
  const copy = new RecentRows(0);
  for (const slab of slabs.toReversed()) copy.add(RowBatch.of(slab.writesTo(range, sequence)));
  return { tables, values, slabs: copy.slabs, sequence: copy.sequence };
}

/**
 * Sorts clients' read views, given oldest first, by their priority to stay open: the newest view of every
 * user, then the second newest of every user, and so on. One user's many views therefore cannot displace
 * another user's few.
 */
function byPriority(readViews: readonly View[]): View[] {
  const counts = new Map<number, number>();
  const ranked = readViews.toReversed().map((view) => {
    const rank = counts.get(view.user) ?? 0;
    counts.set(view.user, rank + 1);
    return { view, rank };
  });
  return ranked.sort((one, other) => one.rank - other.rank).map(({ view }) => view);
}

/** Opens, closes and revokes the views of one store. */
export class OpenViews {
  readonly #options: ViewOptions;
  readonly #current: () => StoreState;
  /** The open views, oldest first. */
  readonly #views = new Set<View>();
  #memoryBytes = 0;
  #diskBytes = 0;
  #revoked = 0;
  /**
   * The store's state when the memory and disk space retained by views were last computed. Null if a
   * long-lived view has been closed since then, so that they must be computed again.
   */
  #lastCountedState: StoreState | null = null;

  /** Creates the view tracker. `current` returns the store's current tables and recent rows. */
  constructor(options: ViewOptions, current: () => StoreState) {
    this.#options = options;
    this.#current = current;
  }

  /** True while the view of an outgoing snapshot is open. */
  get hasSnapshot(): boolean {
    return [...this.#views].some(({ scope }) => scope?.purpose === 'snapshot');
  }

  /** Opens a view of the current state. */
  open(scope: ViewScope | undefined): View {
    const { tables, values, slabs, sequence } = this.#current();
    if (scope === undefined) tables.refs.retain();
    values.refs.retain();
    const state = {
      tables: scope === undefined ? tables : tables.within(scope.range),
      values,
      slabs,
      sequence,
    };
    const view = {
      scope,
      openedAt: performance.now(),
      user: NO_USER,
      state,
      isRevoked: false,
      hasOwnSlabs: false,
    };
    this.#views.add(view);
    return view;
  }

  /**
   * Closes a view and releases its tables and its buffers of recent writes. It is idempotent, and a read in
   * progress still finishes.
   */
  close(view: View): void {
    this.#views.delete(view);
    if (view.scope !== undefined) this.#lastCountedState = null;
    view.state?.tables.refs.release();
    view.state?.values.refs.release();
    view.state = null;
  }

  closeAll(): void {
    for (const view of this.#views) this.close(view);
  }

  /**
   * Recomputes the memory and disk space that views retain, and revokes (closes) the views that exceed the
   * limits. The views of outgoing snapshots have the highest priority to stay open, and those of scrubs the
   * next. Within each of these two kinds the oldest view has priority, so that newer ones cannot keep it from
   * finishing. Clients' read views come last, in the order of `byPriority`.
   */
  enforceCaps(): void {
    const scoped = [...this.#views].filter(({ scope }) => scope !== undefined);
    const viewsFor = (purpose: ViewScope['purpose']): View[] =>
      scoped.filter(({ scope }) => scope!.purpose === purpose);
    if (scoped.length === 0) {
      [this.#memoryBytes, this.#diskBytes] = [0, 0];
      return;
    }
    const current = this.#current();
    const isUnchanged =
      this.#lastCountedState?.tables === current.tables &&
      this.#lastCountedState.values === current.values &&
      this.#lastCountedState.slabs === current.slabs;
    const replacedOf = findReplacedFiles();
    const retainedBytes = isUnchanged ? this.#diskBytes : replacedTableBytes(scoped, replacedOf);
    const caps = this.#diskCaps(current, retainedBytes, viewsFor('snapshot')[0]);
    if (isUnchanged && retainedBytes <= caps.others) return;
    [this.#memoryBytes, this.#diskBytes] = [0, 0];
    const counted = new Set<Part>(current.slabs);
    const retained = (view: View): Retained => retainedBy(view.state!, counted, replacedOf);
    for (const view of [...viewsFor('snapshot'), ...viewsFor('scrub')]) {
      this.#dropOtherRows(view, retained(view));
      this.#admit(
        view,
        retained(view),
        counted,
        view.scope!.purpose === 'snapshot' ? caps.snapshots : caps.others,
      );
    }
    let isFull = false;
    for (const view of byPriority(viewsFor('readView'))) {
      // Once one client read view exceeds the memory or disk limit, all later ones are revoked too, except
      // those whose revocation would free nothing.
      if (!isFull) isFull = !this.#admit(view, retained(view), counted, caps.others);
      else if (retained(view).parts.length > 0) this.#revoke(view);
    }
    this.#lastCountedState = current;
  }

  /**
   * Returns the view statistics. The retained memory and disk space are as computed by the last call of
   * `enforceCaps`.
   */
  stats(): ViewStats {
    const scoped = [...this.#views].filter(({ scope }) => scope !== undefined);
    const [oldest] = scoped;
    if (oldest === undefined) return { ...EMPTY_VIEW_STATS, revokedViews: this.#revoked };
    return {
      views: scoped.length,
      oldestViewMs: Math.round(performance.now() - oldest.openedAt),
      viewMemoryBytes: this.#memoryBytes,
      viewDiskBytes: this.#diskBytes,
      revokedViews: this.#revoked,
    };
  }

  /**
   * Adds the memory and disk space that a view retains to the totals of all views, skipping the buffers and
   * tables that are already in `counted`. If a total would exceed its limit, revokes (closes) the view
   * instead and returns false.
   */
  #admit(view: View, retained: Retained, counted: Set<Part>, diskBytesMax: number): boolean {
    const { parts, memoryBytes, diskBytes } = retained;
    const exceedsMemory = this.#memoryBytes + memoryBytes > this.#options.viewMemoryBytesMax;
    const exceedsDisk = diskBytes > 0 && this.#diskBytes + diskBytes > diskBytesMax;
    if (exceedsMemory || exceedsDisk) {
      this.#revoke(view);
      return false;
    }
    for (const part of parts) counted.add(part);
    this.#memoryBytes += memoryBytes;
    this.#diskBytes += diskBytes;
    return true;
  }

  #revoke(view: View): void {
    view.isRevoked = true;
    this.#revoked++;
    this.close(view);
  }

  /**
   * Replaces the buffers of recent writes (slabs) that the view of a scrub or snapshot retains with copies
   * that hold only the rows of the view's key range. This is done only if views would otherwise retain more
   * than half of their memory limit. The shared buffers hold the rows of all partitions, so a dozen scrubs
   * that each retained whole buffers would not fit. Clients' read views are never copied, because hundreds of
   * them on one partition can share the same buffers.
   */
  #dropOtherRows(view: View, { memoryBytes }: Retained): void {
    const fits = memoryBytes === 0 || this.#memoryBytes + memoryBytes <= this.#options.viewMemoryBytesMax / 2;
    if (fits || view.hasOwnSlabs) return;
    view.state = copySlabsInRange(view.state!, view.scope!.range);
    view.hasOwnSlabs = true;
  }

  /**
   * Returns the size of obsolete tables that the views of outgoing snapshots, and all other views, may keep
   * on disk. When space is short, other views get half of the space that writes could otherwise use.
   * Snapshots get all of that space, plus half of the free-space reserve below which the node refuses writes.
   * The node therefore refuses writes, and so stops compacting, before it aborts a replica transfer that
   * might free its disk. The limit for snapshots also leaves room for the oldest snapshot's tables if the
   * store has shrunk since that snapshot began.
   */
  #diskCaps(
    current: StoreState,
    retainedBytes: number,
    oldestSnapshot: View | undefined,
  ): { snapshots: number; others: number } {
    const { viewDiskBytes, diskSpace } = this.#options;
    const { freeBytes = Number.POSITIVE_INFINITY, reserveBytes = 0 } = diskSpace?.() ?? {};
    const bySize = Math.max(viewDiskBytes, bytesOf(current));
    const snapshotBytes = oldestSnapshot?.state ? bytesOf(oldestSnapshot.state) : 0;
    const writable = freeBytes + retainedBytes - reserveBytes;
    return {
      snapshots: Math.min(Math.max(bySize, snapshotBytes), writable + reserveBytes / 2),
      others: Math.min(bySize, Math.max(0, writable / 2)),
    };
  }
}
