/** Ranges of user keys (layout.ts), as scans and watches ask for them: half-open, in the order of the keys' bytes. */

import { asBuffer, NO_BYTES } from '../../../common/bytes.ts';
import type { RowRange } from '../../store/index.ts';
import { INTERNAL_KEY_PREFIX, userKey } from '../state/index.ts';

/** User keys with `from <= key < to`. */
export type KeyRange = RowRange;

/** What a scan or a watch says of its keys. */
export interface RequestedRange {
  readonly allKeyspaces: boolean;
  /** Keys of the keyspace; empty or absent: no bound on that side. */
  readonly from?: Uint8Array;
  readonly to?: Uint8Array;
}

/** Returns the user keys that are asked for, never records. */
export function rangeOf(
  keyspace: string,
  { allKeyspaces, from = NO_BYTES, to = NO_BYTES }: RequestedRange,
): KeyRange {
  if (allKeyspaces) return { from: NO_BYTES, to: Buffer.of(INTERNAL_KEY_PREFIX) };
  return {
    from: userKey(keyspace, from),
    to: to.byteLength > 0 ? userKey(keyspace, to) : keyspaceEnd(keyspace),
  };
}

/** The first user key behind all of a keyspace: neither its length nor a byte of its name is ever 0xff. */
function keyspaceEnd(keyspace: string): Buffer {
  const end = Buffer.from(userKey(keyspace, NO_BYTES));
  end[end.byteLength - 1]! += 1;
  return end;
}

/** Whether a user key is in a range. */
export function isWithin(key: Uint8Array, { from, to }: KeyRange): boolean {
  const buffer = asBuffer(key);
  return buffer.compare(from) >= 0 && buffer.compare(to) < 0;
}
