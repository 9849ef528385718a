/**
 * Indexes the key ranges of all subscriptions of a node. Equal ranges are stored once, so the cost of finding those that
 * contain a key does not depend on how many clients watch it.
 */

import { toLatin1 } from '../../../common/bytes/bytes.ts';
import { type IndexedRange, RangeIndex } from '../../../common/structures/range-index.ts';
import type { WatchedRange } from '../../../wire/protocol/index.ts';
import { boundsOf } from './watch-filters.ts';

/** The memory of a range without its bounds, each of which is stored twice. */
const RANGE_BYTES = 800;

/** One range, which any number of owners share. */
export interface SubscribedRange<Owner> {
  readonly name: string;
  /** As `WatchedRange.onlyIn`. */
  readonly onlyIn: number;
  readonly keysOnly: boolean;
  /** The result of `memoryOf`. */
  readonly bytes: number;
  /** How often each owner has added the range. */
  readonly owners: Map<Owner, number>;
}

/** Estimates the memory that a range takes in the index, in bytes. */
export function memoryOf({ keyspace, from, to }: WatchedRange): number {
  return RANGE_BYTES + 2 * (2 * keyspace.length + from.length + to.length);
}

/** The subscribed ranges of one node. It keeps no reference to the bytes of a request. */
export class SubscribedRanges<Owner> {
  /** By `onlyIn`. */
  readonly #indexes = new Map<number, RangeIndex<SubscribedRange<Owner>>>();
  readonly #byName = new Map<string, IndexedRange<SubscribedRange<Owner>>>();

  /** Adds a range of an owner, and returns what `remove` takes. */
  add(watched: WatchedRange, owner: Owner): SubscribedRange<Owner> {
    const { onlyIn = 0, keysOnly } = watched;
    const [from, to] = boundsOf(watched);
    const name = [onlyIn, keysOnly, from.length, from, to].join();
    const { value: range } = this.#byName.getOrInsertComputed(name, () =>
      this.#indexes
        .getOrInsertComputed(onlyIn, () => new RangeIndex())
        .add(from, to, { name, onlyIn, keysOnly, bytes: memoryOf(watched), owners: new Map() }),
    );
    range.owners.set(owner, (range.owners.get(owner) ?? 0) + 1);
    return range;
  }

  /** Reverses one call of `add`. */
  remove({ name, onlyIn, owners }: SubscribedRange<Owner>, owner: Owner): void {
    const count = owners.get(owner)! - 1;
    if (count > 0) owners.set(owner, count);
    else owners.delete(owner);
    if (owners.size > 0) return;
    this.#indexes.get(onlyIn)!.delete(this.#byName.get(name)!);
    this.#byName.delete(name);
  }

  /** Calls `visit` with each range that contains a user key and applies to its partition. */
  find(key: Uint8Array, partition: number, visit: (range: SubscribedRange<Owner>) => void): void {
    const text = toLatin1(key);
    this.#indexes.get(0)?.find(text, visit);
    this.#indexes.get(partition + 1)?.find(text, visit);
  }
}
