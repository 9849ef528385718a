/**
 * Indexes key ranges of subscriptions. Each range is in two such indexes: that of the node tells which subscriptions an entry
 * concerns, and that of its subscription selects the changes for a reply. Neither search visits ranges that it does not need.
 */

import { type IndexedRange, RangeIndex } from '../../../common/structures/range-index.ts';
import type { WatchedRange } from '../../../wire/protocol/index.ts';

/** The memory of a range in both indexes, without its bounds. */
const RANGE_BYTES = 800;
/** The memory of the index that a range for one partition may need for itself. */
const INDEX_BYTES = 500;

/** Estimates the memory of a subscribed range, in bytes. */
export function memoryOf({ keyspace, from, to, onlyIn }: WatchedRange): number {
  return RANGE_BYTES + (onlyIn ? INDEX_BYTES : 0) + 2 * keyspace.length + from.length + to.length;
}

/** A set of ranges, each of which applies to all partitions or to one. `onlyIn` is as in `WatchedRange`. */
export class SubscribedRanges<T> {
  readonly #indexes = new Map<number, RangeIndex<T>>();

  /** Adds a range whose bounds have one character for each byte, and returns what `delete` takes. */
  add(onlyIn: number, from: string, to: string, value: T): IndexedRange<T> {
    return this.#indexes.getOrInsertComputed(onlyIn, () => new RangeIndex()).add(from, to, value);
  }

  delete(onlyIn: number, indexed: IndexedRange<T>): void {
    const index = this.#indexes.get(onlyIn)!;
    index.delete(indexed);
    if (index.isEmpty) this.#indexes.delete(onlyIn);
  }

  /** Calls `visit` with the value of each range that contains a user key and applies to its partition. */
  find(key: string, partition: number, visit: (value: T) => void): void {
    this.#indexes.get(0)?.find(key, visit);
    this.#indexes.get(partition + 1)?.find(key, visit);
  }
}
