/**
 * Defines the record of a conflicting value that a put or a delete has overwritten. It is a stored format, in the keyspace of the
 * overwriting region:
 *
 *   NAME!KEY 0x00 REGION 0x00 ID      the loser's row without its `seen`; ID is that row's, in 14 hexadecimal digits
 *
 * INVARIANT: the key depends only on the loser, so a value that two regions overwrite is listed once.
 */
import { ownCopy } from '../../common/bytes/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { SHARED_CONFLICT_MS } from '../../common/limits.ts';
import type { TransactionItem } from '../../wire/protocol/index.ts';
import { CODEC_TAGS, type ScanRow } from '../calls/index.ts';
import { valueIn } from './entries.ts';
import { callerKey, type SharedContext, storedKey } from './layout.ts';
import { decodeRow, encodeRow, type SharedRow } from './rows.ts';

const ID_DIGITS = 14;

/** A value that had lost a conflict when a put or a delete overwrote it. */
export interface SharedConflict<T = unknown> {
  /** The key as a string. Invalid UTF-8 appears as replacement characters; use `keyBytes` for binary keys. */
  readonly key: string;
  /** The exact bytes of the key. */
  readonly keyBytes: Uint8Array;
  /** The value that was lost. */
  readonly value: T;
  /** The region that has written it. */
  readonly region: string;
  /** The time of that write, in ms since 1970 by the writer's clock. */
  readonly writtenAt: number;
  /** The time at which this record expires, 7 days after the value was overwritten. */
  readonly keptUntil: number;
  /** Identifies the record in every region. Pass it as `after` to continue the list. */
  readonly cursor: string;
}

/** Returns the write that records a loser of the caller's `key` in a region's `keyspace`. */
export function recordOf(
  context: SharedContext,
  keyspace: string,
  key: Uint8Array,
  loser: SharedRow,
): TransactionItem {
  const suffix = Buffer.from(`\0${loser.region}\0${loser.id.toString(16).padStart(ID_DIGITS, '0')}`);
  const value = encodeRow({ ...loser, seen: new Map() });
  return {
    keyspace,
    key: storedKey(context, 'conflict', Buffer.concat([key, suffix])),
    operation: 'put',
    put: { value, codec: CODEC_TAGS.msgpack, ttlMs: SHARED_CONFLICT_MS },
  };
}

/** Decodes a record. @throws RingkeepError FORMAT_TOO_NEW, DAMAGED */
export function toConflict<T>(context: SharedContext, record: ScanRow): SharedConflict<T> {
  const name = callerKey(context, record.key);
  const head = name.subarray(0, -ID_DIGITS - 1);
  const keyEnd = head.lastIndexOf(0);
  const row = keyEnd > 0 ? decodeRow(head.subarray(keyEnd + 1).toString(), record) : null;
  if (!row?.content)
    throw new RingkeepError('DAMAGED', `the record of a conflict in ${record.keyspace} is malformed`);
  const keyBytes = ownCopy(head.subarray(0, keyEnd));
  return {
    key: keyBytes.toString(),
    keyBytes,
    value: valueIn<T>(context, row),
    region: row.region,
    writtenAt: row.time,
    keptUntil: record.expiresAt,
    cursor: name.toString('base64url'),
  };
}
