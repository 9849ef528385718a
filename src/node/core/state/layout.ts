/**
 * Defines how the replicas of a node are laid out in its single ordered store. Every value has an
 * application-level CRC, which accompanies it through memory and snapshots. This file does no I/O; the
 * store's interface is in `store/contract.ts`.
 *
 *   key     u32 BE partition | u32 BE generation | u8 table | row key
 *   tables  0 times     row key empty: the first timestamp of each recent epoch (epoch-starts.ts).
 *                       Snapshots carry it, and scrubs exclude it
 *           1 values    row key = user key: u8 keyspace length, keyspace, key. Internal keys start with
 *                       0xff and sort last: archived dedup sessions (session-archive.ts), idempotency
 *                       records (idempotency.ts), the record of lost commit decisions, the future values
 *                       of prepared transactions (apply-transactions.ts) and sub-counters
 *                       (sub-counter-rows.ts)
 *           2 results   row key = client id (16), u64 BE sequence: the result of a non-blind write
 *           3 meta      row key empty: applied index, its epoch, log time, and any locks, commit decisions
 *                       and salt sets (applied-trailer.ts)
 *           4 dedup     row key empty: the dedup table as of an index
 *           5 expiries  row key = u64 BE expiry time, user key; no payload. Every expiring value has a row.
 *                       A write that does not read the old value leaves that value's row until it is due
 *                       (apply-expiry.ts)
 *           6 epochs    row key empty: the first index of each recent epoch (epoch-starts.ts)
 *           7 outcomes  row key = u64 BE index: the effects of an entry, if its command does not imply them
 *                       (outcomes.ts). Snapshots contain only the tables before this one
 *
 * A generation is one complete set of a partition's rows. A snapshot is installed under a new generation, to
 * which the replica then switches atomically.
 *
 *   value   u8 format (1) | u8 kind (1 value, 2 counter) | u8 codec | u8 0 | u32 CRC32C
 *           | u64 version | u64 epoch | u64 expires at | bytes (a counter: i64)
 *
 * The CRC covers all other fields and the row key, so that it also detects a value stored under the wrong
 * key.
 */

import {
  allocateLike,
  asBuffer,
  copyBytes,
  NO_BYTES,
  readU32,
  readU64,
  writeU32,
  writeU64,
} from '../../../common/bytes/bytes.ts';
import { copyWithCrc32c, crc32c, crc32cBetween } from '../../../common/bytes/crc32c.ts';
import { assert } from '../../../common/errors.ts';

export const TABLE_EPOCH_TIMES = 0;
export const TABLE_VALUES = 1;
export const TABLE_RESULTS = 2;
export const TABLE_META = 3;
export const TABLE_DEDUP = 4;
export const TABLE_EXPIRIES = 5;
export const TABLE_EPOCHS = 6;
export const TABLE_OUTCOMES = 7;
/**
 * The first byte of internal keys, such as idempotency records and sub-counters. A client's key starts with
 * the length of its keyspace name, which is always less than 0xff.
 */
export const INTERNAL_KEY_PREFIX = 0xff;
/** The size of a store key's partition, generation and table. */
export const KEY_PREFIX_BYTES = 9;
/** The store renews a large value without rewriting it only if this is at most its `HEAD_BYTES`. */
export const VALUE_HEADER_BYTES = 32;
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

/** Thrown when a stored row fails its checksum or has an invalid format. */
export class DamagedRowError extends Error {}

/** Caches the last encoded keyspace prefix, because consecutive keys usually share a keyspace. */
let lastKeyspace = { keyspace: '', prefix: Uint8Array.of(0) };

/**
 * Builds a user key, the form in which log entries and the store name a client's key: u8 keyspace length,
 * keyspace, key.
 */
export function userKey(keyspace: string, key: Uint8Array): Uint8Array {
  if (keyspace !== lastKeyspace.keyspace) {
    const name = Buffer.from(keyspace);
    lastKeyspace = { keyspace, prefix: new Uint8Array([name.length, ...name]) };
  }
  const { prefix } = lastKeyspace;
  const buffer = allocateLike(key, prefix.length + key.length);
  buffer.set(prefix);
  buffer.set(key, prefix.length);
  return buffer;
}

/** Splits a user key into its keyspace and key. */
export function splitUserKey(bytes: Uint8Array): { keyspace: string; key: Uint8Array } {
  const buffer = asBuffer(bytes);
  const end = 1 + (buffer[0] ?? 0);
  return { keyspace: buffer.toString('utf8', 1, end), key: buffer.subarray(end) };
}

/** Builds a store key. */
export function storeKey(partition: number, generation: number, table: number, row: Uint8Array): Buffer {
  const buffer = Buffer.allocUnsafe(KEY_PREFIX_BYTES + row.length);
  buffer.set(row, writeKeyPrefix(buffer, 0, partition, generation, table));
  return buffer;
}

/** Writes the start of a store key at offset `at`, and returns the offset of its row key. */
export function writeKeyPrefix(
  bytes: Uint8Array,
  at: number,
  partition: number,
  generation: number,
  table: number,
): number {
  writeBigEndian(bytes, at, partition);
  writeBigEndian(bytes, at + 4, generation);
  bytes[at + 8] = table;
  return at + KEY_PREFIX_BYTES;
}

/** Writes the low 32 bits of an integer, most significant byte first, so that keys sort by it. */
function writeBigEndian(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

/** Returns a store key without its partition and generation, which is the form that snapshots contain. */
export function relativeKey(key: Uint8Array): Uint8Array {
  return key.subarray(8);
}

/** Returns the generation number in a store key. A generation is one complete set of a partition's rows. */
export function generationOf(key: Uint8Array): number {
  return asBuffer(key).readUInt32BE(4);
}

/** Returns the table that a store key belongs to. The key begins at offset `at`. */
export function tableOf(key: Uint8Array, at = 0): number | undefined {
  return key[at + 8];
}

/** Returns the row key of a store key, which is the part after the table number. */
export function rowKey(key: Uint8Array): Uint8Array {
  return key.subarray(KEY_PREFIX_BYTES);
}

/** Builds a store key by prefixing a relative key with a partition and a generation. */
export function absoluteKey(partition: number, generation: number, relative: Uint8Array): Buffer {
  const buffer = Buffer.allocUnsafe(8 + relative.length);
  buffer.writeUInt32BE(partition, 0);
  buffer.writeUInt32BE(generation, 4);
  buffer.set(relative, 8);
  return buffer;
}

/** Returns the store key range `[from, to)` of one generation of a partition, or of one table in it. */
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

/** Returns the row key under which the results table stores the result of a client's write, for retries. */
export function resultRow(client: string, sequence: number): Buffer {
  const buffer = Buffer.allocUnsafe(24);
  buffer.write(client, 0, 16, 'latin1');
  buffer.writeBigUInt64BE(BigInt(sequence), 16);
  return buffer;
}

/** The range of the user keys of all archived dedup sessions (session-archive.ts). */
export const SESSION_ARCHIVE_RANGE = {
  from: Buffer.of(INTERNAL_KEY_PREFIX, 0),
  to: Buffer.of(INTERNAL_KEY_PREFIX, 1),
} as const;

/** Returns the user key under which a client's dedup session is archived. */
export function archivedSessionKey(client: string): Buffer {
  return Buffer.concat([SESSION_ARCHIVE_RANGE.from, Buffer.from(client, 'latin1')]);
}

/** Returns true if a user key belongs to an archived dedup session. */
export function isArchivedSessionKey(key: Uint8Array): boolean {
  return key[0] === INTERNAL_KEY_PREFIX && key[1] === 0;
}

/**
 * The user key of an empty value that a salvage or a recovery writes if it may have lost commit decisions. Its
 * version is the index of the state that remained. Snapshots carry it to other replicas, and builds without transactions ignore it.
 */
export const LOST_DECISIONS_KEY: Uint8Array = Buffer.of(INTERNAL_KEY_PREFIX, 0xfd);

/** The range of the user keys under which the future values of prepared transactions are stored. */
export const PREPARED_ROWS_RANGE = {
  from: Buffer.of(INTERNAL_KEY_PREFIX, 0xfe),
  to: Buffer.of(INTERNAL_KEY_PREFIX, 0xff),
} as const;

/** Returns the user key under which the future values of a transaction's prepared part are stored. */
export function preparedRowKey(id: string): Buffer {
  const prefix = PREPARED_ROWS_RANGE.from;
  const key = Buffer.allocUnsafe(prefix.length + id.length);
  key.set(prefix);
  // An id has a few characters, for which a loop is faster than a native call.
  for (let at = 0; at < id.length; at++) key[prefix.length + at] = id.charCodeAt(at);
  return key;
}

/** Returns true if a user key holds a copy of other data: an archived session or future values. */
export function isBookkeepingKey(key: Uint8Array): boolean {
  return key[0] === INTERNAL_KEY_PREFIX && (key[1] === 0 || key[1] === PREPARED_ROWS_RANGE.from[1]);
}

/** Identifies a value that is to be removed if its expiry time is still `expiresAt`. */
export interface DueKey {
  readonly key: Uint8Array;
  readonly expiresAt: number;
}

/** The size of the time that precedes the user key in the key of an expiry row. */
export const EXPIRY_TIME_BYTES = 8;

/** Returns the key of a value's row in the expiry table. These keys sort by expiry time. */
export function expiryRow(expiresAt: number, key: Uint8Array): Buffer {
  const buffer = Buffer.allocUnsafe(EXPIRY_TIME_BYTES + key.length);
  buffer.set(key, writeExpiryTime(buffer, 0, expiresAt));
  return buffer;
}

/** Writes the start of an expiry row's key at offset `at`, and returns the offset of its user key. */
export function writeExpiryTime(bytes: Uint8Array, at: number, expiresAt: number): number {
  assert(Number.isInteger(expiresAt) && expiresAt >= 0, 'an expiry time is a non-negative integer');
  writeBigEndian(bytes, at, (expiresAt / 0x1_0000_0000) | 0);
  writeBigEndian(bytes, at + 4, expiresAt | 0);
  return at + EXPIRY_TIME_BYTES;
}

/** Splits the key of an expiry row into the expiry time and the user key. */
export function splitExpiryRow(row: Uint8Array): DueKey {
  const buffer = asBuffer(row);
  if (buffer.length < 9) throw new DamagedRowError('an expiry row has no key');
  return { expiresAt: Number(buffer.readBigUInt64BE(0)), key: buffer.subarray(8) };
}

/** Encodes a value for storage. The checksum also covers `row`, the row key under which it is stored. */
export function encodeValue(row: Uint8Array, stored: StoredValue): Buffer {
  const buffer = Buffer.allocUnsafe(VALUE_HEADER_BYTES + stored.value.length);
  const { kind, codec, version, epoch, expiresAt, value } = stored;
  buffer.set(value, writeValueHeader(buffer, 0, kind, codec, version, epoch, expiresAt));
  buffer.writeUInt32LE(crc32c(buffer, crc32c(row)), 4);
  return buffer;
}

/** Writes the header of a value at offset `at`, with a checksum of 0. Returns the offset of the value's bytes. */
export function writeValueHeader(
  bytes: Uint8Array,
  at: number,
  kind: StoredValue['kind'],
  codec: number,
  version: number,
  epoch: number,
  expiresAt: number,
): number {
  bytes[at] = VALUE_FORMAT;
  bytes[at + 1] = kind === 'value' ? 1 : 2;
  bytes[at + 2] = codec;
  bytes[at + 3] = 0;
  writeU32(bytes, at + 4, 0);
  writeU64(bytes, at + 8, version);
  writeU64(bytes, at + 16, epoch);
  writeU64(bytes, at + 24, expiresAt);
  return at + VALUE_HEADER_BYTES;
}

/**
 * Completes the value whose header is at offset `at`, behind its row key in `[keyAt, at)`: copies its bytes from
 * `[start, end)` of `source`, and sets its checksum.
 */
export function fillValue(
  bytes: Uint8Array,
  keyAt: number,
  at: number,
  source: Uint8Array,
  start: number,
  end: number,
): void {
  const valueAt = at + VALUE_HEADER_BYTES;
  const headerCrc = crc32cBetween(bytes, keyAt, valueAt) | 0;
  writeU32(bytes, at + 4, copyWithCrc32c(source, start, end, bytes, valueAt, headerCrc));
}

/** Returns a copy of the value in `[at, end)`, which this process has just encoded. Does not verify it. */
export function readValue(bytes: Uint8Array, at: number, end: number): StoredValue {
  const value = Buffer.allocUnsafe(end - at - VALUE_HEADER_BYTES);
  copyBytes(bytes, at + VALUE_HEADER_BYTES, end, value, 0);
  return {
    kind: bytes[at + 1] === 1 ? 'value' : 'counter',
    codec: bytes[at + 2]!,
    version: readU64(bytes, at + 8),
    epoch: readU64(bytes, at + 16),
    expiresAt: readValueExpiry(bytes, at),
    value,
  };
}

/** Returns the expiry time of the value at offset `at`, without verifying its checksum. */
export function readValueExpiry(bytes: Uint8Array, at: number): number {
  return readU64(bytes, at + 24);
}

/** Decodes and verifies a value; throws `DamagedRowError`. `value` is a view on `bytes`. */
export function decodeValue(row: Uint8Array, bytes: Uint8Array): StoredValue {
  const buffer = asBuffer(bytes);
  verifyValue(row, 0, buffer);
  return {
    kind: KINDS[buffer[1]!] as StoredValue['kind'],
    codec: buffer.readUInt8(2),
    version: readU64(buffer, 8),
    epoch: readU64(buffer, 16),
    expiresAt: readU64(buffer, 24),
    value: buffer.subarray(VALUE_HEADER_BYTES),
  };
}

/** Returns the version of an encoded value without verifying its checksum. */
export function versionOf(bytes: Uint8Array): number {
  return bytes.length < VALUE_HEADER_BYTES ? 0 : readU64(asBuffer(bytes), 8);
}

/** Returns the expiry time of an encoded value without verifying its checksum. */
export function uncheckedExpiryOf(bytes: Uint8Array): number {
  return bytes.length < VALUE_HEADER_BYTES ? 0 : readValueExpiry(bytes, 0);
}

/** Returns the checksum of an encoded value, which covers its key, version, epoch and content. */
export function checksumOf(bytes: Uint8Array): number {
  return asBuffer(bytes).readUInt32LE(4);
}

/** The size of the checksum that `addRowChecksum` puts before a row. */
export const ROW_CHECKSUM_BYTES = 4;
const NO_CHECKSUM = Buffer.alloc(4);

/** Verifies an encoded value, whose row key is `key` from offset `rowAt` on. Throws `DamagedRowError`. */
function verifyValue(key: Uint8Array, rowAt: number, value: Uint8Array): void {
  if (value.length < VALUE_HEADER_BYTES || value[0] !== VALUE_FORMAT || !KINDS[value[1]!])
    throw new DamagedRowError('a value row has no valid header');
  // The checksum treats its own field as zero.
  const headerCrc = crc32c(NO_CHECKSUM, crc32cBetween(value, 0, 4, crc32cBetween(key, rowAt, key.length)));
  const expected = readU32(value, 4);
  const actual = crc32cBetween(value, 8, value.length, headerCrc);
  if (actual !== expected) throw new DamagedRowError('a value row fails its checksum');
}

/** Verifies the value that is stored under a store key, and returns its expiry time. Throws `DamagedRowError`. */
export function decodeValueExpiry(key: Uint8Array, bytes: Uint8Array): number {
  verifyValue(key, KEY_PREFIX_BYTES, bytes);
  return readValueExpiry(bytes, 0);
}

/**
 * Prefixes `bytes` with a u32 CRC32C of the row key and the bytes. All tables except values use this format.
 */
export function addRowChecksum(row: Uint8Array, bytes: Uint8Array): Buffer {
  const buffer = Buffer.allocUnsafe(4 + bytes.length);
  buffer.set(bytes, 4);
  buffer.writeUInt32LE(crc32c(bytes, crc32c(row)), 0);
  return buffer;
}

/** Writes the result of `addRowChecksum` at offset `at`, for the row key in `[keyAt, at)`. */
export function sealRow(bytes: Uint8Array, keyAt: number, at: number, content = NO_BYTES): void {
  const keyCrc = crc32cBetween(bytes, keyAt, at);
  writeU32(bytes, at, (content.length === 0 ? keyCrc : crc32c(content, keyCrc)) | 0);
  if (content.length > 0) bytes.set(content, at + ROW_CHECKSUM_BYTES);
}

/** Verifies and removes the checksum added by `addRowChecksum`. Throws `DamagedRowError`. */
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

/** Identifies the last log entry of a partition that the store has applied. */
export interface AppliedMark {
  readonly index: number;
  readonly epoch: number;
  /** The timestamp of that entry, in ms. It serves as the partition's replicated clock, the log time. */
  readonly logTime: number;
}

/**
 * Encodes the index, epoch and timestamp of the last applied entry as three u64 values. They are followed by
 * `trailer` (applied-trailer.ts).
 */
export function encodeApplied(mark: AppliedMark, trailer: Uint8Array = NO_BYTES): Buffer {
  const buffer = Buffer.allocUnsafe(MARK_BYTES + trailer.length);
  buffer.set(trailer, MARK_BYTES);
  writeU64(buffer, 0, mark.index);
  writeU64(buffer, 8, mark.epoch);
  writeU64(buffer, 16, mark.logTime);
  return buffer;
}

/** Returns the trailer that `encodeApplied` has put after the position of the last applied entry. */
export function appliedMarkTrailer(bytes: Uint8Array): Uint8Array {
  return bytes.subarray(MARK_BYTES);
}

/** Decodes the index, epoch and timestamp of the last applied entry from the output of `encodeApplied`. */
export function decodeApplied(bytes: Uint8Array): AppliedMark {
  const buffer = asBuffer(bytes);
  if (buffer.length < MARK_BYTES)
    throw new DamagedRowError('the row with the applied index has the wrong size');
  return { index: readU64(buffer, 0), epoch: readU64(buffer, 8), logTime: readU64(buffer, 16) };
}
