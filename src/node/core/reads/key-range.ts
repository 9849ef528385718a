/**
 * Converts the bounds of scan and watch requests to ranges of user keys (layout.ts). Ranges are half-open and
 * ordered by the keys' bytes.
 */

import { compareAt, detached, NO_BYTES } from '../../../common/bytes/bytes.ts';
import { keyspaceEnd } from '../../../wire/protocol/index.ts';
import type { RowRange } from '../../store/index.ts';
import { INTERNAL_KEY_PREFIX, userKey } from '../state/index.ts';

/** User keys with `from <= key < to`. */
export type KeyRange = RowRange;

/** The key bounds given in a scan or watch request. */
export interface RequestedRange {
  readonly allKeyspaces: boolean;
  /**
   * Bounds within the keyspace: `from` is inclusive, `to` is exclusive. An empty or absent bound leaves that
   * side open.
   */
  readonly from?: Uint8Array;
  readonly to?: Uint8Array;
}

/**
 * Returns the range of user keys that a request covers. The range never includes internal keys, such as
 * idempotency records and sub-counters.
 */
export function rangeOf(
  keyspace: string,
  { allKeyspaces, from = NO_BYTES, to = NO_BYTES }: RequestedRange,
): KeyRange {
  if (allKeyspaces) return { from: NO_BYTES, to: Buffer.alloc(1, INTERNAL_KEY_PREFIX) };
  return {
    from: userKey(keyspace, from),
    to: to.byteLength > 0 ? userKey(keyspace, to) : detached(keyspaceEnd(keyspace)),
  };
}

/** Returns whether a user key lies within a range. */
export function isWithin(key: Uint8Array, { from, to }: KeyRange): boolean {
  return compareAt(key, 0, key.length, from) >= 0 && compareAt(key, 0, key.length, to) < 0;
}
