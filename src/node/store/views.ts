/**
 * The open views of a store, and the caps on what they retain. A view keeps the tables and the slabs of recent rows that
 * existed when it was opened. That costs nothing while the store still uses them. Once a compaction has replaced a table,
 * or a flush a slab, the view alone retains it.
 * INVARIANT: a view never retains anything that was created after it was opened.
 * INVARIANT: after `enforceCaps`, the views with a scope together retain no more than the caps allow.
 */
import type { ViewScope } from './contract.ts';
import type { LevelStoreOptions } from './options.ts';
import type { Slab } from './recent-rows.ts';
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
}

/** Statistics of the views that have a scope. */
export interface ViewFigures {
  readonly views: number;
  /** The age of the oldest view; 0 without views. */
  readonly oldestViewMs: number;
  /** Bytes of slabs, and of tables, that exist only because views retain them. */
  readonly viewMemoryBytes: number;
  readonly viewDiskBytes: number;
  /** Views that were revoked since the store was opened. */
  readonly revokedViews: number;
}

export const NO_VIEWS: ViewFigures = {
  views: 0,
  oldestViewMs: 0,
  viewMemoryBytes: 0,
  viewDiskBytes: 0,
  revokedViews: 0,
};

type ViewOptions = Pick<LevelStoreOptions, 'viewMemoryBytesMax' | 'viewDiskBytes' | 'spareDiskBytes'>;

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

/** Opens, closes and revokes the views of one store. */
export class OpenViews {
  readonly #options: ViewOptions;
  readonly #current: () => StoreState;
  /** The oldest first. */
  readonly #views = new Set<View>();
  #memoryBytes = 0;
  #diskBytes = 0;
  #revoked = 0;

  /** `current` returns the state that the store itself reads. */
  constructor(options: ViewOptions, current: () => StoreState) {
    this.#options = options;
    this.#current = current;
  }

  /** Opens a view of the current state. */
  open(scope: ViewScope | undefined): View {
    const { tables, slabs, sequence } = this.#current();
    const state = {
      tables: scope === undefined ? tables.hold() : tables.within(scope.range),
      slabs,
      sequence,
    };
    const view = { scope, openedAt: performance.now(), state, isRevoked: false };
    this.#views.add(view);
    return view;
  }

  /** Releases what a view retains, unless that has happened already. A read in progress still finishes. */
  close(view: View): void {
    this.#views.delete(view);
    view.state?.tables.release();
    view.state = null;
  }

  closeAll(): void {
    for (const view of this.#views) this.close(view);
  }

  /**
   * Recounts what views retain, and revokes those that do not fit. Scrubs and snapshots are admitted first, the oldest
   * first, so that neither clients nor each other can keep them from finishing. Clients' views follow, the newest first.
   */
  enforceCaps(): void {
    const admitted = [...this.#ownedBy('maintenance'), ...this.#ownedBy('client').reverse()];
    const diskBytesMax = admitted.length === 0 ? 0 : this.#diskBytesMax();
    this.#memoryBytes = 0;
    this.#diskBytes = 0;
    if (admitted.length === 0) return;
    const counted = new Set(retainedBy(this.#current(), new Set()).parts);
    for (const view of admitted) {
      const { parts, memoryBytes, diskBytes } = retainedBy(view.state!, counted);
      const fits =
        this.#memoryBytes + memoryBytes <= this.#options.viewMemoryBytesMax &&
        this.#diskBytes + diskBytes <= diskBytesMax;
      if (!fits) {
        this.#revoke(view);
        continue;
      }
      for (const part of parts) counted.add(part);
      this.#memoryBytes += memoryBytes;
      this.#diskBytes += diskBytes;
    }
  }

  /** Returns the statistics. The sizes are those of the last `enforceCaps`. */
  figures(): ViewFigures {
    const scoped = [...this.#views].filter(({ scope }) => scope !== undefined);
    const [oldest] = scoped;
    if (oldest === undefined) return { ...NO_VIEWS, revokedViews: this.#revoked };
    return {
      views: scoped.length,
      oldestViewMs: Math.round(performance.now() - oldest.openedAt),
      viewMemoryBytes: this.#memoryBytes,
      viewDiskBytes: this.#diskBytes,
      revokedViews: this.#revoked,
    };
  }

  #ownedBy(owner: ViewScope['owner']): View[] {
    return [...this.#views].filter(({ scope }) => scope?.owner === owner);
  }

  /** Views may take half of the space that would be spare without them, which leaves the other half for writes. */
  #diskBytesMax(): number {
    const { viewDiskBytes, spareDiskBytes } = this.#options;
    const spareWithoutViews = (spareDiskBytes?.() ?? Number.POSITIVE_INFINITY) + this.#diskBytes;
    const bySize = Math.max(viewDiskBytes, this.#current().tables.bytes);
    return Math.max(0, Math.min(bySize, spareWithoutViews / 2));
  }

  #revoke(view: View): void {
    view.isRevoked = true;
    this.#revoked++;
    this.close(view);
  }
}
