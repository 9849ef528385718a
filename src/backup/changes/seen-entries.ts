/**
 * Remembers which entries of a partition's log have been read, because the segments of two services overlap. Within a
 * chain, the index identifies an entry. Another chain may use the same index for a later entry, after the nodes' disks
 * were rolled back.
 */
import type { SegmentPart } from '../files/index.ts';

/** The entries with `after < index <= through` of one chain. */
interface Range {
  readonly chain: string;
  readonly after: number;
  readonly through: number;
  /** The latest timestamp among them. */
  readonly timestamp: number;
}

/** The entries of one partition that have been read. */
export class SeenEntries {
  #ranges: Range[] = [];

  /** Returns whether an entry of a segment of `chain` has been read before. */
  has(chain: string, { index, timestamp }: { readonly index: number; readonly timestamp: number }): boolean {
    return this.#ranges.some(
      (range) =>
        range.after < index &&
        index <= range.through &&
        (range.chain === chain || timestamp <= range.timestamp),
    );
  }

  /** Returns whether a part begins where the entries of its chain have been read. */
  isContinuedBy(chain: string, { after }: SegmentPart): boolean {
    return this.#ranges.some(
      (range) => range.chain === chain && range.after <= after && after <= range.through,
    );
  }

  /** Notes that a part has been read. `timestamp` is that of its last entry, or 0. */
  add(chain: string, { after, through }: SegmentPart, timestamp: number): void {
    let joined: Range = { chain, after, through, timestamp };
    const others: Range[] = [];
    for (const range of this.#ranges) {
      if (range.chain !== chain || range.through < after || through < range.after) others.push(range);
      else
        joined = {
          chain,
          after: Math.min(joined.after, range.after),
          through: Math.max(joined.through, range.through),
          timestamp: Math.max(joined.timestamp, range.timestamp),
        };
    }
    this.#ranges = [joined, ...others];
  }
}
