/** Describes the keys that a watch follows, and lists those of many watches for one request. */

import { toLatin1 } from '../../common/bytes/bytes.ts';
import { SUBSCRIPTION_RANGES_MAX } from '../../common/limits.ts';
import type { Change, WatchedRange } from '../../wire/protocol/index.ts';
import type { Range } from '../ranges/index.ts';

/** The bounds of the ranges in one request take about this many bytes at most. */
const BOUNDS_BYTES_MAX = 512 * 1024;
/** A character that sorts after every byte of a key. */
const AFTER_ALL_BYTES = '\u0100';

/** The range and settings that the feeds of one watch have in common. Its identity tells watches apart. */
export interface Interest {
  readonly context: { readonly name: string };
  readonly range: Range;
  readonly keysOnly: boolean;
  /** Set if only some of the range's partitions are followed, so that nodes send no changes of the others. */
  readonly isPerPartition?: boolean;
  /** Set if the caller copies what it keeps, so that a feed that is waiting can get views of the whole reply. */
  readonly takesViews?: boolean;
  readonly signal: AbortSignal;
  /** Receives each transient error after which a request is repeated. */
  readonly onRetry?: (error: unknown) => void;
}

/** The range of an interest in the order of `orderedKeyOf`. */
export interface Bounds {
  readonly from: string;
  readonly to: string;
  /** The same for all interests that need the same changes. */
  readonly name: string;
}

const bounds = new WeakMap<Interest, Bounds>();

/** Returns the keyspace and key of a change as one string, in which the keys of a keyspace are adjacent and in order. */
export function orderedKeyOf({ keyspace, key }: Pick<Change, 'keyspace' | 'key'>): string {
  return [keyspace.length, keyspace + toLatin1(key)].join();
}

function createBounds({ context: { name: keyspace }, range, keysOnly }: Interest): Bounds {
  const from = orderedKeyOf({ keyspace, key: range.from });
  const to =
    range.to.length === 0
      ? `${keyspace.length},${keyspace}${AFTER_ALL_BYTES}`
      : orderedKeyOf({ keyspace, key: range.to });
  return { from, to, name: [keysOnly, from.length, from, to].join() };
}

/** Returns the bounds of an interest. */
export function boundsOf(interest: Interest): Bounds {
  return bounds.getOrInsertComputed(interest, createBounds);
}

/** Returns the range of an interest as requests name it. */
export function toWatchedRange(
  { context, range: { from, to }, keysOnly }: Interest,
  after = 0,
): WatchedRange {
  return { keyspace: context.name, from, to, keysOnly, after, id: 0, onlyIn: 0 };
}

/** Returns as many of the first `items` as one request has room for. Those with equal names need the room only once. */
export function firstRequestOf<T extends { readonly name: string }>(items: Iterable<T>): T[] {
  const taken: T[] = [];
  const names = new Set<string>();
  let bytes = 0;
  for (const item of items) {
    const { name } = item;
    if (!names.has(name)) {
      if (names.size === SUBSCRIPTION_RANGES_MAX || bytes >= BOUNDS_BYTES_MAX) break;
      names.add(name);
      bytes += name.length;
    }
    taken.push(item);
  }
  return taken;
}
