/**
 * How far a watch has come: for each partition an index of its log, and where it is in the middle of an entry or of the state that it began with.
 * Pure, but for the codec of the token that says the same to another process.
 * INVARIANT: while there is a `cursor`, keys before it have been told as of `index`, and those from it on not at all.
 */
import { isUint8Array } from 'node:util/types';
import { pack } from 'msgpackr';
import { asBuffer } from '../../common/bytes.ts';
import { xxh64 } from '../../common/hash.ts';
import { isCount } from '../../common/json-shape.ts';
import { PARTITIONS_MAX } from '../../common/limits.ts';
import { decodeToken, invalid } from '../calls/index.ts';
import type { Range } from './range.ts';

/** Of one partition. */
export interface Position {
  /** Everything up to this entry has been told. */
  index: number;
  /** Changes of the next entry that have been told, too. */
  skip: number;
  /** The state that it began with is told from this key on; null: that is over. */
  cursor: Uint8Array | null;
}

const TOKEN_VERSION = 1;
type TokenRow = [partition: number, index: number, skip: number, cursor: Uint8Array | null];

/** Tells one watch from others: a token goes on with the same keys of the same cluster only. */
export function fingerprintOf(clusterId: string, keyspace: string, { from, to }: Range): string {
  return xxh64(pack([clusterId, keyspace, asBuffer(from), asBuffer(to)])).toString(36);
}

/** Returns positions as text of letters, digits, `-` and `_`; some 10 characters for each partition. */
export function tokenOf(fingerprint: string, positions: ReadonlyMap<number, Position>): string {
  const rows = [...positions].map(([partition, { index, skip, cursor }]): TokenRow => {
    return [partition, index, skip, cursor === null ? null : asBuffer(cursor)];
  });
  return Buffer.from(pack([TOKEN_VERSION, fingerprint, rows])).toString('base64url');
}

function isRow(row: unknown): row is TokenRow {
  if (!Array.isArray(row) || row.length !== 4) return false;
  const [partition, index, skip, cursor] = row;
  return (
    isCount(partition) &&
    partition < PARTITIONS_MAX &&
    isCount(index) &&
    isCount(skip) &&
    (cursor === null || isUint8Array(cursor))
  );
}

/**
 * Returns the positions that a token speaks of.
 * @throws RingkeepError INVALID_ARGUMENT if it is none, or of another watch
 */
export function positionsOf(token: string, fingerprint: string): Map<number, Position> {
  const [version, watched, rows] = decodeToken(token);
  if (version !== TOKEN_VERSION || !Array.isArray(rows) || !rows.every(isRow))
    throw invalid('the watch token is not valid');
  if (watched !== fingerprint) throw invalid('the watch token belongs to different keys or another cluster');
  return new Map(
    rows.map(([partition, index, skip, cursor]) => [
      partition,
      { index, skip, cursor: cursor === null ? null : Uint8Array.from(cursor) },
    ]),
  );
}
