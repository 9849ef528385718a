/**
 * The open views of a store, and the caps on what they retain. A view keeps the tables and the slabs of recent rows that
 * existed when it was opened. That costs nothing while the store still uses them. Once a compaction has replaced a table,
 * or a flush a slab, the view alone retains it.
 * INVARIANT: a view never retains anything that was created after it was opened.
 * INVARIANT: after `enforceCaps`, the views with a scope together retain no more than the caps allow.
 */
import type { RowRange, ViewScope } from './contract.ts';
import type { LevelStoreOptions } from './options.ts';
import { RecentRows, type Slab } from './recent-rows.ts';
import type { Table } from './table.ts';
import type { TableSet } from './table-set.ts';

/** The contents of a store at one moment. */
export interface StoreState {
  readonly tables: TableSet;
  /** The newest first. The first one may still grow: only its rows up to `sequence` belong to this state. */
  readonly slabs: readonly Slab[];
  readonly sequence: number;
}

export interface View {
  readonly scope: ViewScope | undefined;
  /** On the monotonic clock, in ms. */
  readonly openedAt: number;
  /** Null once the view is closed or revoked. */
  state: StoreState | null;
  isRevoked: boolean;
  /** True once its slabs are its own copies, which have only the rows of its range. */
  hasOwnSlabs: boolean;
}

/** Statistics of the views that have a scope. */
export interface ViewStats {
  readonly views: number;
  /** The age of the oldest view; 0 without views. */
  readonly oldestViewMs: number;
  /** Bytes of slabs, and of tables, that exist only because views retain them. */
  readonly viewMemoryBytes: number;
  readonly viewDiskBytes: number;
  /** Views that were revoked since the store was opened. */
  readonly revokedViews: number;
}

export const EMPTY_VIEW_STATS: ViewStats = {
  views: 0,
  oldestViewMs: 0,
  viewMemoryBytes: 0,
  viewDiskBytes: 0,
  revokedViews: 0,
};

type ViewOptions = Pick<LevelStoreOptions, 'viewMemoryBytesMax' | 'viewDiskBytes' | 'diskSpace'>;

/** Slabs and tables that only views retain, with their sizes. */
interface Retained {
  readonly parts: readonly (Slab | Table)[];
  readonly memoryBytes: number;
  readonly diskBytes: number;
}

/** Returns the parts of a state that are not among the `counted` ones. */
function retainedBy(state: StoreState, counted: ReadonlySet<Slab | Table>): Retained {
  const slabs = state.slabs.filter((slab) => !counted.has(slab));
  const tables = [...state.tables.byNumber.values()].filter((table) => !counted.has(table));
  return {
    parts: [...slabs, ...tables],
    memoryBytes: slabs.reduce((sum, slab) => sum + slab.allocatedBytes, 0),
    diskBytes: tables.reduce((sum, table) => sum + table.entry.bytes, 0),
  };
}

/** Returns the size of the tables that some views retain and the store no longer uses. */
function replacedTableBytes(views: readonly View[], current: StoreState): number {
  const tables = new Set(views.flatMap(({ state }) => [...state!.tables.byNumber.values()]));
  for (const table of current.tables.byNumber.values()) tables.delete(table);
  return [...tables].reduce((sum, table) => sum + table.entry.bytes, 0);
}

/** Returns a state that shows the same within a range, and whose slabs have no other rows. */
function copySlabsInRange({ tables, slabs, sequence }: StoreState, range: RowRange): StoreState {
  const copy = new RecentRows(0);
  for (const slab of slabs.toReversed()) copy.add(slab.writesTo(range, sequence));
  return { tables, slabs: copy.slabs, sequence: copy.sequence };
}

/** Opens, closes and revokes the views of one store. */
export class OpenViews {
  readonly #options: ViewOptions;
  readonly #current: () => StoreState;
  /** The oldest first. */
  readonly #views = new Set<View>();
  #memoryBytes = 0;
  #diskBytes = 0;
  #revoked = 0;
  /** The store's state at the last count; null if a counted view has ended since. */
  #countedAt: StoreState | null = null;

  /** `current` returns the state that the store itself reads. */
  constructor(options: ViewOptions, current: () => StoreState) {
    this.#options = options;
    this.#current = current;
  }

  /** Opens a view of the current state. */
  open(scope: ViewScope | undefined): View {
    const { tables, slabs, sequence } = this.#current();
    const state = {
      tables: scope === undefined ? tables.retain() : tables.within(scope.range),
      slabs,
      sequence,
    };
    const view = { scope, openedAt: performance.now(), state, isRevoked: false, hasOwnSlabs: false };
    this.#views.add(view);
    return view;
  }

  /** Releases what a view retains, unless that has happened already. A read in progress still finishes. */
  close(view: View): void {
    this.#views.delete(view);
    if (view.scope !== undefined) this.#countedAt = null;
    view.state?.tables.release();
    view.state = null;
  }

  closeAll(): void {
    for (const view of this.#views) this.close(view);
  }

  /**
   * Recounts what views retain, and revokes those that do not fit. Snapshots are admitted first and scrubs next, each from
   * the oldest on, so that later ones cannot keep them from finishing. Read views follow, from the newest on.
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
    const isUnchanged = this.#countedAt?.tables === current.tables && this.#countedAt.slabs === current.slabs;
    const retainedBytes = isUnchanged ? this.#diskBytes : replacedTableBytes(scoped, current);
    const caps = this.#diskCaps(current, retainedBytes, viewsFor('snapshot')[0]);
    if (isUnchanged && retainedBytes <= caps.others) return;
    [this.#memoryBytes, this.#diskBytes] = [0, 0];
    const counted = new Set(retainedBy(current, new Set()).parts);
    for (const view of [...viewsFor('snapshot'), ...viewsFor('scrub')]) {
      this.#dropOtherRows(view, counted);
      this.#admit(view, counted, view.scope!.purpose === 'snapshot' ? caps.snapshots : caps.others);
    }
    let isFull = false;
    for (const view of viewsFor('readView').reverse()) {
      // Once one does not fit, all older ones end too, except those whose end would free nothing.
      if (!isFull) isFull = !this.#admit(view, counted, caps.others);
      else if (retainedBy(view.state!, counted).parts.length > 0) this.#revoke(view);
    }
    this.#countedAt = current;
  }

  /** Returns the statistics. The sizes are those of the last `enforceCaps`. */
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

  /** Counts what a view retains besides the `counted` parts, or revokes it if that does not fit. Returns false then. */
  #admit(view: View, counted: Set<Slab | Table>, diskBytesMax: number): boolean {
    const { parts, memoryBytes, diskBytes } = retainedBy(view.state!, counted);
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
   * Slabs have the rows of all partitions, so a dozen scrubs could not all retain theirs. Beyond half of the memory cap,
   * each copies its own rows instead. Read views do not: there can be hundreds of one partition, which share their slabs.
   */
  #dropOtherRows(view: View, counted: ReadonlySet<Slab | Table>): void {
    const { memoryBytes } = retainedBy(view.state!, counted);
    const fits = memoryBytes === 0 || this.#memoryBytes + memoryBytes <= this.#options.viewMemoryBytesMax / 2;
    if (fits || view.hasOwnSlabs) return;
    view.state = copySlabsInRange(view.state!, view.scope!.range);
    view.hasOwnSlabs = true;
  }

  /**
   * Returns the disk space that views may retain. When it is short, they get half of what writes could otherwise use.
   * Snapshots get all of that and half of the reserve: the node then refuses writes, and so stops compacting, before it
   * gives up a transfer that may be what frees its disk. The oldest snapshot also fits if the store has shrunk.
   */
  #diskCaps(
    current: StoreState,
    retainedBytes: number,
    oldestSnapshot: View | undefined,
  ): { snapshots: number; others: number } {
    const { viewDiskBytes, diskSpace } = this.#options;
    const { freeBytes = Number.POSITIVE_INFINITY, reserveBytes = 0 } = diskSpace?.() ?? {};
    const bySize = Math.max(viewDiskBytes, current.tables.bytes);
    const snapshotBytes = oldestSnapshot?.state?.tables.bytes ?? 0;
    const writable = freeBytes + retainedBytes - reserveBytes;
    return {
      snapshots: Math.min(Math.max(bySize, snapshotBytes), writable + reserveBytes / 2),
      others: Math.min(bySize, Math.max(0, writable / 2)),
    };
  }
}
