/**
 * The rows of a page of one keyspace as one string of bytes (`Rows.packed`), which a router passes on without looking into it.
 *
 *   row   u16 bytes of the key | u8 codec | u32 bytes of the value | u64 version | u64 expires at | key | value      little-endian
 */
import { asBuffer, readU64, writeU64 } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { Row } from './messages.ts';

const HEAD_BYTES = 23;

/** Packs rows; their keyspace is left out. */
export function packRows(rows: readonly Row[]): Uint8Array {
  let length = 0;
  for (const { key, value } of rows) length += HEAD_BYTES + key.length + value.length;
  const packed = Buffer.allocUnsafe(length);
  let at = 0;
  for (const { key, value, codec, version, expiresAt = 0 } of rows) {
    packed.writeUInt16LE(key.length, at);
    packed[at + 2] = codec;
    packed.writeUInt32LE(value.length, at + 3);
    writeU64(packed, at + 7, version);
    writeU64(packed, at + 15, expiresAt);
    packed.set(key, at + HEAD_BYTES);
    packed.set(value, at + HEAD_BYTES + key.length);
    at += HEAD_BYTES + key.length + value.length;
  }
  return packed;
}

/**
 * Returns the rows, whose keys and values are views of `bytes`.
 * @throws RingkeepError INTERNAL if they end within a row
 */
export function unpackRows(bytes: Uint8Array, keyspace: string): Required<Row>[] {
  const packed = asBuffer(bytes);
  const rows: Required<Row>[] = [];
  let at = 0;
  while (at + HEAD_BYTES <= packed.length) {
    const valueAt = at + HEAD_BYTES + packed.readUInt16LE(at);
    const end = valueAt + packed.readUInt32LE(at + 3);
    rows.push({
      keyspace,
      key: packed.subarray(at + HEAD_BYTES, valueAt),
      value: packed.subarray(valueAt, end),
      codec: packed[at + 2]!,
      version: readU64(packed, at + 7),
      expiresAt: readU64(packed, at + 15),
    });
    at = end;
  }
  if (at !== packed.length)
    throw new RingkeepError('INTERNAL', 'packed rows end within a row', 'not_applied');
  return rows;
}
