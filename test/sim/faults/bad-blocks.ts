/**
 * Models the damaged blocks of a simulated store, following the contract of the real one. A block is a range
 * of adjacent rows of any tables and generations. Its keys are as unreadable as its values, so it cannot show
 * that a key between them is absent either. node-store.ts has the node's reaction.
 * INVARIANT: a read that needs a bad block fails; a range that a start cuts out is reported as lost until
 * that is recorded.
 */
import { DiskError } from '../../../src/disk/disk.ts';
import type { KeyRange } from '../../../src/node/core/reads/key-range.ts';
import type { Page, PageRange, StoreRow } from '../../../src/node/store/contract.ts';

/** Bytes of a store key that name the copy: partition and generation. */
const COPY_BYTES = 8;

/** One damaged block. */
export interface BadBlock {
  /** Of its rows, in order; not empty. */
  readonly keys: readonly Uint8Array[];
  /** Earlier versions of rows, which show again once it is cut out. */
  readonly older: readonly StoreRow[];
  /** Whether a read that meets it ends the process; otherwise the core gets the error. */
  readonly stops: boolean;
  /** It goes bad only just after the next start has checked it. */
  readonly late: boolean;
}

/** The range from the first of some sorted keys to the last, both included. */
export function spanOf(keys: readonly Uint8Array[]): KeyRange {
  return { from: keys[0]!, to: Buffer.concat([keys.at(-1)!, Buffer.of(0)]) };
}

/** Whether two half-open ranges share a key. */
export function overlaps(span: KeyRange, other: KeyRange): boolean {
  return Buffer.compare(span.from, other.to) < 0 && Buffer.compare(other.from, span.to) < 0;
}

/**
 * The damage in one store. Both lists are replaced and never changed, because copies of a directory share
 * them.
 */
export class BadBlocks {
  bad: readonly BadBlock[] = [];
  /** The ranges that were cut out, until the replicas that had rows there are durably given up. */
  lost: readonly KeyRange[] = [];

  /** The error of a read of these keys, or null. */
  errorForKeys(keys: readonly Uint8Array[]): DiskError | null {
    return this.bad.length === 0 ? null : this.errorFor(keys.map((key) => spanOf([key])));
  }

  /** The error of the read that would give `page`, or null: blocks beyond the end of a page are not needed. */
  errorForPage({ from, to, reverse }: PageRange, page: Page): DiskError | null {
    if (this.bad.length === 0) return null;
    if (!page.more) return this.errorFor([{ from, to }]);
    const last = spanOf([page.rows.at(-1)!.key]);
    return this.errorFor([reverse ? { from: last.from, to } : { from, to: last.to }]);
  }

  /** Takes the blocks that a start finds off the list, and reports them as lost from now on. */
  takeFound(): BadBlock[] {
    const found = this.bad.filter(({ late }) => !late);
    this.bad = this.bad.filter(({ late }) => late);
    this.makeAllDetectable();
    this.lost = [...this.lost, ...found.map(({ keys }) => spanOf(keys))];
    return found;
  }

  /** Lets the next start find every block. */
  makeAllDetectable(): void {
    this.bad = this.bad.map((block) => ({ ...block, late: false }));
  }

  private errorFor(ranges: readonly KeyRange[]): DiskError | null {
    const isHit = ranges.some((range) => this.bad.some((block) => readsBlock(range, block)));
    return isHit ? new DiskError('EIO', 'a block failed its checksum') : null;
  }
}

/** A copy that was made later lies in other blocks, also where its keys sort between those of this one. */
function readsBlock(range: KeyRange, { keys }: BadBlock): boolean {
  const copy = range.from.subarray(0, COPY_BYTES);
  return (
    overlaps(range, spanOf(keys)) &&
    keys.some((key) => Buffer.compare(key.subarray(0, COPY_BYTES), copy) === 0)
  );
}
