/**
 * Ranges of keys as callers name them, a prefix and bounds, and as the servers take them: half-open, in the order of the keys' bytes, which for
 * text is that of its UTF-8. A range whose keys all have one hash tag lies in one partition.
 */

import { NO_BYTES } from '../../common/bytes.ts';
import { hashTag, partitionOf } from '../../common/hash.ts';
import { encodeKey, invalid, type Key } from '../calls/index.ts';

/** Bounds of a range, besides its prefix. */
export interface RangeOptions {
  /** Keys behind this one only. */
  readonly gt?: Key;
  /** This key and those behind it only. */
  readonly gte?: Key;
  /** Keys before this one only. */
  readonly lt?: Key;
  /** This key and those before it only. */
  readonly lte?: Key;
}

/** Names of the bounds. */
export const RANGE_NAMES = ['gt', 'gte', 'lt', 'lte'] as const;

/** Keys with `from <= key < to`; an empty `to` is no bound. */
export interface Range {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  /** What all its keys begin with. */
  readonly prefix: Uint8Array;
}

const ZERO = Uint8Array.of(0);

/** The first key behind one. */
export function keyAfter(key: Uint8Array): Uint8Array {
  return Buffer.concat([key, ZERO]);
}

/** The first key behind all that begin with `prefix`; empty: there is none. */
function prefixEnd(prefix: Uint8Array): Uint8Array {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  if (length === 0) return NO_BYTES;
  const end = Uint8Array.prototype.slice.call(prefix, 0, length);
  end[length - 1]! += 1;
  return end;
}

function maxKey(one: Uint8Array, other: Uint8Array): Uint8Array {
  return Buffer.compare(one, other) >= 0 ? one : other;
}

function minEnd(one: Uint8Array, other: Uint8Array): Uint8Array {
  if (one.length === 0 || other.length === 0) return one.length === 0 ? other : one;
  return Buffer.compare(one, other) <= 0 ? one : other;
}

/**
 * Returns the keys that begin with `prefix` and are within the bounds.
 * @throws RingkeepError INVALID_ARGUMENT, KEY_TOO_LARGE
 */
export function rangeOf(prefix: Key, { gt, gte, lt, lte }: RangeOptions): Range {
  if ((gt !== undefined && gte !== undefined) || (lt !== undefined && lte !== undefined))
    throw invalid('gt and gte are mutually exclusive, as are lt and lte');
  const begin = prefix.length === 0 ? NO_BYTES : encodeKey(prefix);
  let from = begin;
  let to = prefixEnd(begin);
  if (gte !== undefined) from = maxKey(from, encodeKey(gte));
  if (gt !== undefined) from = maxKey(from, keyAfter(encodeKey(gt)));
  if (lt !== undefined) to = minEnd(to, encodeKey(lt));
  if (lte !== undefined) to = minEnd(to, keyAfter(encodeKey(lte)));
  return { from, to, prefix: begin };
}

/** Whether there can be a key in it. */
export function isEmpty({ from, to }: Range): boolean {
  return to.length > 0 && Buffer.compare(from, to) >= 0;
}

/** Returns the range of one key. */
export function rangeOfKey(key: Uint8Array): Range {
  return { from: key, to: keyAfter(key), prefix: key };
}

/** Whether a key is in a range. */
export function isWithin({ from, to }: Range, key: Uint8Array): boolean {
  return Buffer.compare(key, from) >= 0 && (to.length === 0 || Buffer.compare(key, to) < 0);
}

/** Whether all keys of a range have one hash tag. */
export function hasOneTag({ prefix }: Range): boolean {
  return hashTag(prefix).length < prefix.length;
}

/** Returns the partitions that keys of a range may lie in: one, if its prefix has a whole hash tag. */
export function partitionsOf(range: Range, partitions: number): number[] {
  if (hasOneTag(range)) return [partitionOf(range.prefix, partitions)];
  return Array.from({ length: partitions }, (_, partition) => partition);
}
