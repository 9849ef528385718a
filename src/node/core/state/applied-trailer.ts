/**
 * Encodes the small replicated tables that follow the applied index in its store row (layout.ts):
 *
 *   u32 0xffffffff, u32 length, locks and decisions (transaction-state.ts)    only if there are any
 *   salt sets (salt-sets.ts)
 *
 * A build without transactions reads 0xffffffff as the length of a salted key, and treats the row as damaged.
 * It therefore never serves a partition whose locks it would ignore.
 */

import { asBuffer, NO_BYTES } from '../../../common/bytes.ts';
import { DamagedRowError } from './layout.ts';
import { SaltSets } from './salt-sets.ts';
import { TransactionState } from './transaction-state.ts';

const MARKER = 0xffff_ffff;
const HEADER_BYTES = 8;

/** The tables that are stored together with the applied index. */
export interface AppliedTrailer {
  readonly salts: SaltSets;
  readonly transactions: TransactionState;
}

/** Encodes the tables. The result is empty if all of them are empty. */
export function encodeTrailer({ salts, transactions }: AppliedTrailer): Uint8Array {
  const { encoded } = transactions;
  if (encoded.length === 0) return salts.encoded;
  const header = Buffer.allocUnsafe(HEADER_BYTES);
  header.writeUInt32LE(MARKER, 0);
  header.writeUInt32LE(encoded.length, 4);
  return Buffer.concat([header, encoded, salts.encoded]);
}

/** Decodes the output of `encodeTrailer`. Throws `DamagedRowError`. */
export function decodeTrailer(bytes: Uint8Array = NO_BYTES): AppliedTrailer {
  const buffer = asBuffer(bytes);
  const hasTransactions = buffer.length >= HEADER_BYTES && buffer.readUInt32LE(0) === MARKER;
  const end = hasTransactions ? HEADER_BYTES + buffer.readUInt32LE(4) : 0;
  if (end > buffer.length) throw new DamagedRowError('the locks and decisions of transactions are cut short');
  return {
    transactions: TransactionState.decode(buffer.subarray(Math.min(HEADER_BYTES, end), end)),
    salts: SaltSets.decode(buffer.subarray(end)),
  };
}
