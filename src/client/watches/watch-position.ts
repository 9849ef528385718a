/**
 * Represents the progress of a watch and encodes it as a token, from which any process can resume. For each
 * partition, the position is a log index plus the progress within a log entry or within the initial scan.
 * The code is pure, apart from the token codec.
 * INVARIANT: while `cursor` is set, the keys before it have been delivered as of `index`, and the keys from
 * the cursor onward have not been delivered at all.
 */

import { isUint8Array } from 'node:util/types';
import { pack } from 'msgpackr';
import { asBuffer } from '../../common/bytes/bytes.ts';
import { xxh64 } from '../../common/cluster/hash.ts';
import {
  isModulus,
  numberOfSlice,
  type PartitionMap,
  type Slice,
} from '../../common/cluster/partition-map.ts';
import { PARTITIONS_MAX } from '../../common/limits.ts';
import { isCount } from '../../common/text/json-shape.ts';
import { decodeToken, encodeToken, invalid } from '../calls/index.ts';
import type { Range } from '../ranges/index.ts';
import { baseSlicesIn, halvesIn } from '../ranges/index.ts';

/** A watch's position in one partition. */
export interface Position {
  /** All changes up to and including this log index have been delivered. */
  index: number;
  /** The number of changes of the next log entry that have already been delivered. */
  skip: number;
  /** The key from which the initial scan continues. Null if none is in progress. */
  cursor: Uint8Array | null;
}

const TOKEN_VERSION = 1;
/** A row has a modulus only if that is not the base. SDKs that know no splits refuse such a row. */
type TokenRow = [partition: number, index: number, skip: number, cursor: Uint8Array | null, modulus?: number];

/**
 * Returns a hash that identifies a watch, so that a token can only resume a watch of the same keys in the
 * same cluster.
 */
export function fingerprintOf(clusterId: string, keyspace: string, { from, to }: Range): string {
  return xxh64(pack([clusterId, keyspace, asBuffer(from), asBuffer(to)])).toString(36);
}

/** Encodes positions as a token of letters, digits, `-` and `_`, with about 10 characters per partition. */
export function tokenOf(
  fingerprint: string,
  positions: ReadonlyMap<Slice, Position>,
  basePartitions: number,
): string {
  const rows = [...positions].map(([{ partition, modulus }, { index, skip, cursor }]): TokenRow => {
    const row = [partition, index, skip, cursor === null ? null : asBuffer(cursor)] as const;
    return modulus === basePartitions ? [...row] : [...row, modulus];
  });
  return encodeToken([TOKEN_VERSION, fingerprint, rows]);
}

function isRow(row: unknown): row is TokenRow {
  if (!Array.isArray(row) || (row.length !== 4 && row.length !== 5)) return false;
  const [partition, index, skip, cursor, modulus = 0] = row;
  return (
    isCount(partition) &&
    partition < PARTITIONS_MAX &&
    isCount(index) &&
    isCount(skip) &&
    isCount(modulus) &&
    (cursor === null || isUint8Array(cursor))
  );
}

/**
 * Decodes the positions in a watch token.
 * @throws RingkeepError INVALID_ARGUMENT if the token is malformed or belongs to a different watch
 */
export function positionsOf(
  token: string,
  fingerprint: string,
  basePartitions: number,
): Map<Slice, Position> {
  const [version, watched, rows] = decodeToken(token);
  if (version !== TOKEN_VERSION || !Array.isArray(rows) || !rows.every(isRow))
    throw invalid('the watch token is not valid');
  if (watched !== fingerprint) throw invalid('the watch token belongs to different keys or another cluster');
  return new Map(
    rows.map(([partition, index, skip, cursor, modulus = basePartitions]) => [
      { partition, modulus },
      { index, skip, cursor: cursor === null ? null : Uint8Array.from(cursor) },
    ]),
  );
}

/**
 * Returns those of a token's slices that contain each key of a range exactly once.
 * @throws RingkeepError INVALID_ARGUMENT if the slices leave keys out
 */
export function coverOf(range: Range, slices: Iterable<Slice>, map: PartitionMap): Slice[] {
  const byNumber = new Map([...slices].map((slice) => [numberOfSlice(slice), slice]));
  const cover = (slice: Slice): Slice | Slice[] => {
    if (!isModulus(slice.modulus, map.basePartitions))
      throw invalid('the watch token does not cover all partitions');
    return byNumber.get(numberOfSlice(slice)) ?? halvesIn(range, slice).flatMap(cover);
  };
  return baseSlicesIn(range, map).flatMap(cover);
}
