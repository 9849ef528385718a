/**
 * Converts the key ranges that callers specify (a prefix and bounds) into the half-open ranges that servers
 * accept. Keys are ordered by their bytes, which are UTF-8 for string keys. A range whose keys all share one
 * hash tag lies in a single partition.
 * INVARIANT: a range owns its bytes, because a watch or a scan keeps it for any time.
 */

import { isUint8Array } from 'node:util/types';
import { detached, keyAfter, NO_BYTES } from '../../common/bytes/bytes.ts';
import { hashTag } from '../../common/cluster/hash.ts';
import { INTERNAL_PREFIXES, isInternalKey } from '../../common/keyspaces/internal-keys.ts';
import { checkOptionsObject, encodeKey, invalid, type Key } from '../calls/index.ts';

/**
 * Bounds of a range, besides its prefix. A bound that is present must have a value. The exception is the bound after
 * which the next page begins, which is undefined for the first page: `gt`, or `lt` in a reverse scan.
 */
export interface RangeOptions {
  /** Includes only keys greater than this key. */
  readonly gt?: Key | undefined;
  /** Includes only keys greater than or equal to this key. */
  readonly gte?: Key;
  /** Includes only keys less than this key. */
  readonly lt?: Key | undefined;
  /** Includes only keys less than or equal to this key. */
  readonly lte?: Key;
}

/** The names of the options in `RangeOptions`. */
export const RANGE_NAMES = ['gt', 'gte', 'lt', 'lte'] as const;

/** The keys with `from <= key < to`. An empty `to` means that there is no upper bound. */
export interface Range {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  /** The prefix shared by all keys in the range. */
  readonly prefix: Uint8Array;
  /** True if scans, counts and watches leave out the internal keys (common/keyspaces/internal-keys.ts) between the ends. */
  readonly hidesInternalKeys?: boolean;
}

export { keyAfter };

/**
 * Returns the smallest key greater than all keys that begin with `prefix`, or an empty array if there is
 * none.
 */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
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
 * Returns the range of all stored keys that begin with `prefix` and are within the bounds, including internal keys.
 * @throws RingkeepError INVALID_ARGUMENT, KEY_TOO_LARGE
 */
export function rangeOf(prefix: Key, options: RangeOptions): Range {
  checkOptionsObject('key range', options);
  const { gt, gte, lt, lte } = options;
  const cursorName = (options as { reverse?: boolean }).reverse === true ? 'lt' : 'gt';
  for (const name of RANGE_NAMES) {
    if (isEmptyKey(options[name]))
      throw invalid(`${name} is empty, but a bound must be a key; omit the property to leave the range open`);
    if (name in options && options[name] === undefined && name !== cursorName)
      throw invalid(
        `${name} is undefined, which would leave the range open; give it a key, or omit the property`,
      );
  }
  if ((gt !== undefined && gte !== undefined) || (lt !== undefined && lte !== undefined))
    throw invalid('gt and gte are mutually exclusive, as are lt and lte');
  const begin = isEmptyKey(prefix) ? NO_BYTES : detached(encodeKey(prefix));
  let from = begin;
  let to = prefixEnd(begin);
  if (gte !== undefined) from = maxKey(from, encodeKey(gte));
  if (gt !== undefined) from = maxKey(from, keyAfter(encodeKey(gt)));
  if (lt !== undefined) to = minEnd(to, encodeKey(lt));
  if (lte !== undefined) to = minEnd(to, keyAfter(encodeKey(lte)));
  return { from: detached(from), to: detached(to), prefix: begin };
}

const INTERNAL_RANGES = INTERNAL_PREFIXES.map((prefix) => {
  const from = Buffer.from(prefix);
  return { from, to: prefixEnd(from) };
});

/**
 * Returns the range that an application sees. Unlike `rangeOf`, it has no internal keys, unless `prefix` names them.
 * @throws RingkeepError INVALID_ARGUMENT, KEY_TOO_LARGE
 */
export function visibleRangeOf(prefix: Key, options: RangeOptions): Range {
  const range = rangeOf(prefix, options);
  const isInside = ({ from }: Pick<Range, 'from'>): boolean =>
    range.prefix.every((byte, at) => byte === from[at]);
  const hidesInternalKeys = INTERNAL_RANGES.some(isInside) && !isInternalKey(range.prefix);
  return hidesInternalKeys ? { ...range, hidesInternalKeys } : range;
}

/** Returns whether a range leaves out a key that lies between its ends. */
export function isHidden({ hidesInternalKeys }: Range, key: Uint8Array): boolean {
  return hidesInternalKeys === true && isInternalKey(key);
}

/** Divides a range into the non-empty ranges that lie around its hidden keys. */
export function visiblePartsOf(range: Range): Range[] {
  if (!range.hidesInternalKeys) return [range];
  const parts: Range[] = [];
  let { from, to, prefix } = range;
  for (const hidden of INTERNAL_RANGES) {
    parts.push({ from, to: minEnd(to, hidden.from), prefix });
    from = maxKey(from, hidden.to);
  }
  return [...parts, { from, to, prefix }].filter((part) => !isEmpty(part));
}

/** Returns whether the range cannot contain any key. */
export function isEmpty({ from, to }: Range): boolean {
  return to.length > 0 && Buffer.compare(from, to) >= 0;
}

/** Returns the range of one key. */
export function rangeOfKey(key: Uint8Array): Range {
  const own = detached(key);
  return { from: own, to: keyAfter(key), prefix: own };
}

/** Returns whether a key is in a range. */
export function isWithin({ from, to }: Range, key: Uint8Array): boolean {
  return Buffer.compare(key, from) >= 0 && (to.length === 0 || Buffer.compare(key, to) < 0);
}

/** Returns whether all keys of a range share one hash tag. */
export function hasOneTag({ prefix }: Range): boolean {
  return hashTag(prefix).length < prefix.length;
}

function isEmptyKey(key: Key | undefined): boolean {
  return key === '' || (isUint8Array(key) && key.length === 0);
}
