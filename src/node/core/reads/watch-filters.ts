/** Decides which changes of a log a watch request gets, for one key range or for a list of them. */

import { toLatin1 } from '../../../common/bytes/bytes.ts';
import { RangeIndex } from '../../../common/structures/range-index.ts';
import type { WatchedRange } from '../../../wire/protocol/index.ts';
import { isWithin, type KeyRange, rangeOf } from './key-range.ts';

/** What a request gets of a change. */
export type Wanted = 'nothing' | 'key' | 'value';

/** Returns what a request gets of the change that the log entry `index` has made to a user key. */
export type WatchFilter = (key: Uint8Array, index: number) => Wanted;

/** Returns the filter for one range. */
export function rangeFilter(range: KeyRange, keysOnly: boolean): WatchFilter {
  const wanted = keysOnly ? 'key' : 'value';
  return (key) => (isWithin(key, range) ? wanted : 'nothing');
}

/** Returns the bounds of a range as user keys with one character for each byte. */
export function boundsOf({ keyspace, from, to }: WatchedRange): [from: string, to: string] {
  const keys = rangeOf(keyspace, { allKeyspaces: false, from, to });
  return [toLatin1(keys.from), toLatin1(keys.to)];
}

/** Returns what a request gets that wants `wanted` already, and has another range that contains the key. */
export function widen(wanted: Wanted, keysOnly: boolean): Wanted {
  return keysOnly && wanted !== 'value' ? 'key' : 'value';
}

/** Returns the filter for a list of ranges. It indexes them at its first call, because many requests find no entry. */
export function listFilter(ranges: readonly WatchedRange[]): WatchFilter {
  let indexed: RangeIndex<WatchedRange> | null = null;
  return (key, index) => {
    if (indexed === null) {
      indexed = new RangeIndex();
      for (const range of ranges) indexed.add(...boundsOf(range), range);
    }
    let wanted: Wanted = 'nothing';
    indexed.find(toLatin1(key), ({ after = 0, keysOnly }) => {
      if (index > after) wanted = widen(wanted, keysOnly);
    });
    return wanted;
  };
}
