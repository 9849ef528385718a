/**
 * How a node's replicas lie in the one ordered store: keys and values as bytes, with our own CRC on every value, which
 * goes with it through memory and snapshots. Pure: the store itself is `store/contract.ts`.
 *
 *   key     u32 BE partition | u32 BE generation | u8 table | row key
 *   tables  1 values    row key = user key: u8 keyspace length, keyspace, key; behind all of these, from 0xff on, records of
 *                       idempotency keys (idempotency.ts) and sub-counters (sub-counter-rows.ts)
 *           2 results   row key = client id (16), u64 BE sequence: outcome of a write that was not blind
 *           3 meta      row key empty: applied index, its epoch, log time; where keys are salted, these (salt-sets.ts)
 *           4 dedup     row key empty: the deduplication table as of an index
 *           5 expiries  row key = u64 BE expires at, user key; no bytes. One for every value that expires, and for some that
 *                       were overwritten by a write that did not read them (apply-expiry.ts): these go when their time has come
 *           6 epochs    row key empty: where each of the last epochs begins (epoch-starts.ts)
 *           7 outcomes  row key = u64 BE index: what an entry has done, where it does not say so by itself (outcomes.ts). Behind all that
 *                       snapshots carry
 *   A generation is one copy of a partition; a snapshot is installed under the next one and switched to atomically.
 *
 *   value   u8 format (1) | u8 kind (1 value, 2 counter) | u8 codec | u8 0 | u32 CRC32C
 *           | u64 version | u64 epoch | u64 expires at | bytes (a counter: i64)
 *   The CRC covers everything else and the row key, so that a value under a wrong key is found too.
 */

import { asBuffer, NO_BYTES, readU64, writeU64 } from '../../../common/bytes.ts';
import { crc32c, crc32cBetween } from '../../../common/crc32c.ts';

export const TABLE_VALUES = 1;
export const TABLE_RESULTS = 2;
export const TABLE_META = 3;
export const TABLE_DEDUP = 4;
export const TABLE_EXPIRIES = 5;
export const TABLE_EPOCHS = 6;
export const TABLE_OUTCOMES = 7;
/** First byte of the keys of records: longer than the name of any keyspace. */
export const INTERNAL_KEY_PREFIX = 0xff;
const PREFIX_BYTES = 9;
const VALUE_HEADER_BYTES = 32;
const VALUE_FORMAT = 1;
const KINDS = ['', 'value', 'counter'] as const;

/** A stored value. For a counter, `value` is its 8 bytes. */
export interface StoredValue {
  readonly kind: 'value' | 'counter';
  readonly codec: number;
  readonly version: number;
  readonly epoch: number;
  readonly expiresAt: number;
  readonly value: Uint8Array;
}

/** Bytes that fail their checksum or format. */
export class DamagedRowError extends Error {}

/** The keyspace that was encoded last: mostly the next one, too. */
let lastKeyspace = { keyspace: '', prefix: Uint8Array.of(0) };

/** Builds a user key from keyspace and key. */
export function userKey(keyspace: string, key: Uint8Array): Uint8Array {
  if (keyspace !== lastKeyspace.keyspace) {
    const name = Buffer.from(keyspace);
    lastKeyspace = { keyspace, prefix: Uint8Array.of(name.length, ...name) };
  }
  const { prefix } = lastKeyspace;
  const buffer = Buffer.allocUnsafe(prefix.length + key.length);
  buffer.set(prefix);
  buffer.set(key, prefix.length);
  return buffer;
}

/** Splits a user key. */
export function splitUserKey(bytes: Uint8Array): { keyspace: string; key: Uint8Array } {
  const buffer = asBuffer(bytes);
  const end = 1 + (buffer[0] ?? 0);
  return { keyspace: buffer.toString('utf8', 1, end), key: buffer.subarray(end) };
}

/** Builds a store key. */
export function storeKey(partition: number, generation: number, table: number, row: Uint8Array): Buffer {
  const buffer = Buffer.allocUnsafe(PREFIX_BYTES + row.length);
  buffer.writeUInt32BE(partition, 0);
  buffer.writeUInt32BE(generation, 4);
  buffer[8] = table;
  buffer.set(row, PREFIX_BYTES);
  return buffer;
}

/** The part of a store key behind partition and generation: table and row key. What a snapshot carries. */
export function relativeKey(key: Uint8Array): Uint8Array {
  return key.subarray(8);
}

/** The copy of its partition that a store key belongs to. */
export function generationOf(key: Uint8Array): number {
  return asBuffer(key).readUInt32BE(4);
}

/** The part of a store key behind its table. */
export function rowKey(key: Uint8Array): Uint8Array {
  return key.subarray(PREFIX_BYTES);
}

/** Puts a relative key under another partition copy. */
export function absoluteKey(partition: number, generation: number, relative: Uint8Array): Buffer {
  const buffer = Buffer.allocUnsafe(8 + relative.length);
  buffer.writeUInt32BE(partition, 0);
  buffer.writeUInt32BE(generation, 4);
  buffer.set(relative, 8);
  return buffer;
}

/** The range `[from, to)` of one copy of a partition, or of one of its tables. */
export function storeRange(
  partition: number,
  generation: number,
  table?: number,
): { from: Buffer; to: Buffer } {
  if (table === undefined)
    return {
      from: absoluteKey(partition, generation, NO_BYTES),
      to: absoluteKey(partition, generation + 1, NO_BYTES),
    };
  return {
    from: storeKey(partition, generation, table, NO_BYTES),
    to: storeKey(partition, generation, table + 1, NO_BYTES),
  };
}

/** Row key of a write's stored result. */
export function resultRow(client: string, sequence: number): Buffer {
  const buffer = Buffer.allocUnsafe(24);
  buffer.write(client, 0, 16, 'latin1');
  buffer.writeBigUInt64BE(BigInt(sequence), 16);
  return buffer;
}

/** A key whose value is to go if it still expires at that time. */
export interface DueKey {
  readonly key: Uint8Array;
  readonly expiresAt: number;
}

/** Row key of a value's time to expire: in the order of these times. */
export function expiryRow(expiresAt: number, key: Uint8Array): Buffer {
  const buffer = Buffer.allocUnsafe(8 + key.length);
  buffer.writeBigUInt64BE(BigInt(expiresAt), 0);
  buffer.set(key, 8);
  return buffer;
}

/** Splits what `expiryRow` made. */
export function splitExpiryRow(row: Uint8Array): DueKey {
  const buffer = asBuffer(row);
  if (buffer.length < 9) throw new DamagedRowError('an expiry row has no key');
  return { expiresAt: Number(buffer.readBigUInt64BE(0)), key: buffer.subarray(8) };
}

/** Encodes a value for the row `row`. */
export function encodeValue(row: Uint8Array, stored: StoredValue): Buffer {
  const buffer = Buffer.allocUnsafe(VALUE_HEADER_BYTES + stored.value.length);
  buffer[0] = VALUE_FORMAT;
  buffer[1] = KINDS.indexOf(stored.kind);
  buffer[2] = stored.codec;
  buffer[3] = 0;
  buffer.writeUInt32LE(0, 4);
  writeU64(buffer, 8, stored.version);
  writeU64(buffer, 16, stored.epoch);
  writeU64(buffer, 24, stored.expiresAt);
  buffer.set(stored.value, VALUE_HEADER_BYTES);
  buffer.writeUInt32LE(crc32c(buffer, crc32c(row)), 4);
  return buffer;
}

/** Decodes and verifies a value; throws `DamagedRowError`. `value` is a view on `bytes`. */
export function decodeValue(row: Uint8Array, bytes: Uint8Array): StoredValue {
  const buffer = asBuffer(bytes);
  const kind = KINDS[buffer[1] ?? 0];
  if (buffer.length < VALUE_HEADER_BYTES || buffer[0] !== VALUE_FORMAT || !kind) {
    throw new DamagedRowError('a value row has no valid header');
  }
  const expected = buffer.readUInt32LE(4);
  const actual = crcOfValue(row, buffer);
  if (actual !== expected) throw new DamagedRowError('a value row fails its checksum');
  return {
    kind,
    codec: buffer.readUInt8(2),
    version: readU64(buffer, 8),
    epoch: readU64(buffer, 16),
    expiresAt: readU64(buffer, 24),
    value: buffer.subarray(VALUE_HEADER_BYTES),
  };
}

/** The version of an encoded value, not verified. */
export function versionOf(bytes: Uint8Array): number {
  return bytes.length < VALUE_HEADER_BYTES ? 0 : readU64(asBuffer(bytes), 8);
}

const NO_CHECKSUM = Buffer.alloc(4);

/** With zeroes in the place of the checksum. */
function crcOfValue(row: Uint8Array, value: Buffer): number {
  const head = crc32c(NO_CHECKSUM, crc32cBetween(value, 0, 4, crc32c(row)));
  return crc32cBetween(value, 8, value.length, head);
}

/** Puts a checksum before opaque bytes (rows of all tables but that of values): u32 CRC32C over row key and bytes. */
export function addRowChecksum(row: Uint8Array, bytes: Uint8Array): Buffer {
  const buffer = Buffer.allocUnsafe(4 + bytes.length);
  buffer.set(bytes, 4);
  buffer.writeUInt32LE(crc32c(bytes, crc32c(row)), 0);
  return buffer;
}

/** Verifies and strips the checksum of `sealRow`; throws `DamagedRowError`. */
export function stripRowChecksum(row: Uint8Array, checksummed: Uint8Array): Buffer {
  const buffer = asBuffer(checksummed);
  const bytes = buffer.subarray(4);
  if (buffer.length < 4 || crc32c(bytes, crc32c(row)) !== buffer.readUInt32LE(0)) {
    throw new DamagedRowError('a row fails its checksum');
  }
  return bytes;
}

/** Verifies the checksum of any row; `relative` is its table and row key. Throws `DamagedRowError`. */
export function verifyRow(relative: Uint8Array, bytes: Uint8Array): void {
  const row = relative.subarray(1);
  if (relative[0] === TABLE_VALUES) decodeValue(row, bytes);
  else stripRowChecksum(row, bytes);
}

const MARK_BYTES = 24;

/** What the store has applied of a partition. */
export interface AppliedMark {
  readonly index: number;
  readonly epoch: number;
  /** Timestamp of that entry: the partition's log time. */
  readonly logTime: number;
}

/** Encodes an applied mark as three u64, and what stands behind it: the salted keys, if there are any (salt-sets.ts). */
export function encodeApplied(mark: AppliedMark, salts: Uint8Array = NO_BYTES): Buffer {
  const buffer = Buffer.allocUnsafe(MARK_BYTES + salts.length);
  buffer.set(salts, MARK_BYTES);
  writeU64(buffer, 0, mark.index);
  writeU64(buffer, 8, mark.epoch);
  writeU64(buffer, 16, mark.logTime);
  return buffer;
}

/** What stands behind an applied mark. */
export function appliedMarkTrailer(bytes: Uint8Array): Uint8Array {
  return bytes.subarray(MARK_BYTES);
}

/** Decodes an applied mark. */
export function decodeApplied(bytes: Uint8Array): AppliedMark {
  const buffer = asBuffer(bytes);
  if (buffer.length < MARK_BYTES) throw new DamagedRowError('the applied mark has the wrong size');
  return { index: readU64(buffer, 0), epoch: readU64(buffer, 8), logTime: readU64(buffer, 16) };
}
