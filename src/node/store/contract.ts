/**
 * The ordered byte store below the replicas: one per node. Implementations: `level-store.ts` (LevelDB), and in
 * memory those of test clusters and of the simulator; `test/contract/` holds them to this contract. It knows nothing of
 * partitions: keys and values are bytes, made by `layout.ts`. Buffers that are handed in must not change
 * any more.
 * INVARIANT: operations take effect in the order of the calls; a batch is atomic, also at a crash; after a
 * crash, be it of the process alone, the store holds a prefix of the batches that includes everything before
 * the last finished `sync`.
 * INVARIANT: after a failed write every later one fails too, until the store is opened again.
 * INVARIANT: a read that needs damaged bytes fails with EIO; it never shows another row, an earlier one, or none.
 * INVARIANT: a page shows, for every key, what `get` would have returned when its view was opened.
 */
import { compareAt } from '../../common/bytes.ts';
import { type Callback, DiskError } from '../../common/disk/disk.ts';
import { assert } from '../../common/errors.ts';

/** One write of a batch: `value` null deletes. */
export interface StoreWrite {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
}

/** Its bytes may be the store's own, and must not be changed. */
export interface StoreRow {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Rows with `from <= key < to`. */
export interface RowRange {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
}

/** Tells whether two ranges have a key in common. */
export function rangesOverlap(one: RowRange, other: RowRange): boolean {
  return Buffer.compare(one.from, other.to) < 0 && Buffer.compare(other.from, one.to) < 0;
}

/** Tells whether `inner` lies within `outer`. */
export function rangeContains(outer: RowRange, inner: RowRange): boolean {
  return Buffer.compare(outer.from, inner.from) <= 0 && Buffer.compare(inner.to, outer.to) <= 0;
}

/** Asserts that a batch keeps out of a range that is being cleared. */
export function assertOutside(batch: readonly StoreWrite[], { from, to }: RowRange): void {
  for (const { key } of batch)
    assert(
      compareAt(key, 0, key.length, from) < 0 || compareAt(key, 0, key.length, to) >= 0,
      'nothing writes into a range being cleared',
    );
}

/** The rows of a range, until about `bytesMax` bytes (at least one row), or `rowsMax` rows. */
export interface PageRange extends RowRange {
  readonly bytesMax: number;
  /** From 1; absent: as many as fit. */
  readonly rowsMax?: number;
  /** From the last row to the first, instead of in key order. */
  readonly reverse?: boolean;
  /** Only the number of the rows is wanted, and the last of them. */
  readonly lastOnly?: boolean;
}

/** What a page has found; `more` if some remain behind its last row. */
export interface Page {
  readonly rows: StoreRow[];
  readonly more: boolean;
  /** Where `lastOnly` has left rows out, how many there are. A store need not leave any out. */
  readonly count?: number;
}

/** An immutable view of the store as it was after all earlier calls of `write`. */
export interface StoreView {
  /** True once the store has ended the view to free memory or disk space. Reads that start later fail with ESTALE. */
  readonly isRevoked: boolean;
  read(range: PageRange, done: Callback<Page>): void;
  close(): void;
}

/**
 * Describes a view that may stay open for a long time. The store keeps only `range` readable for it, and revokes it if
 * such views together retain too much: first the read views of clients, then scrubs, and snapshots last.
 */
export interface ViewScope {
  readonly range: RowRange;
  readonly purpose: 'readView' | 'scrub' | 'snapshot';
}

/** Returns the error of a read from a revoked view. */
export function revokedError(): DiskError {
  return new DiskError('ESTALE', 'the view was revoked because open views retained too much old data');
}

export interface Store {
  /** Applies one atomic batch. Not durable before a later `sync` finishes. */
  write(batch: readonly StoreWrite[], done: Callback): void;
  /** The value after all finished writes, or undefined. */
  get(key: Uint8Array, done: Callback<Uint8Array | undefined>): void;
  /** Blocking read for start-up. */
  getSync(key: Uint8Array): Uint8Array | undefined;
  getMany(keys: readonly Uint8Array[], done: Callback<(Uint8Array | undefined)[]>): void;
  /**
   * Opens a view ordered after every earlier `write` call, finished or not. A view without a `scope` covers all rows
   * and is never revoked, so the caller must read it at once and close it.
   */
  openView(done: Callback<StoreView>, scope?: ViewScope): void;
  /**
   * Deletes rows with `from <= key < to` in the background, throttled; not atomic. Nothing writes there
   * meanwhile.
   */
  clear(from: Uint8Array, to: Uint8Array, done: Callback): void;
  /** Makes all finished writes durable. */
  sync(done: Callback): void;
  close(done: Callback): void;
}
