/** Encodes the records of the value log, the pointers to them, and the rows that list its files (docs/internals/value-log.md). */
import { asBuffer } from '../../../common/bytes.ts';
import { crc32cBetween } from '../../../common/crc32c.ts';
import { HEAD_BYTES, type RowRange, type StoreRow, type StoreWrite } from '../contract.ts';

/** The size of a record without its key and value. */
export const RECORD_HEADER_BYTES = 12;
const POINTER_MAGIC = Buffer.from('f7a1c0de9b3e52d1ff00fe64', 'hex');
const POINTER_BYTES = POINTER_MAGIC.length + 16;
const FILE_ROW_PREFIX = Buffer.concat([Buffer.alloc(63, 0xff), Buffer.of(0xfe)]);

/** The keys of the rows that list the files. They sort after every key of the store's callers. */
export const FILE_ROWS: RowRange = { from: FILE_ROW_PREFIX, to: Buffer.alloc(64, 0xff) };

/** Returns the part of a caller's range that lies before the rows that list the files. */
export function withoutFileRows<T extends RowRange>(range: T): T {
  return Buffer.compare(range.to, FILE_ROWS.from) > 0 ? { ...range, to: FILE_ROWS.from } : range;
}

/** Locates a value. */
export interface Pointer {
  readonly file: number;
  /** Where the value's record begins. */
  readonly offset: number;
  readonly valueBytes: number;
  /** The checksum of the record, which does not cover `head`. */
  readonly checksum: number;
  /** The bytes that replace the head of the record's value. Null unless the value has been renewed. */
  readonly head: Uint8Array | null;
}

/** Returns the length of the value to which the bytes from `from` to `to` point, or -1 if they are no pointer. */
export function pointedBytes(bytes: Uint8Array, from = 0, to = bytes.length): number {
  if (to - from !== POINTER_BYTES && to - from !== POINTER_BYTES + HEAD_BYTES) return -1;
  for (let at = 0; at < POINTER_MAGIC.length; at++) if (bytes[from + at] !== POINTER_MAGIC[at]) return -1;
  return asBuffer(bytes).readUInt32LE(from + 20);
}

/** Decodes what LevelDB holds for a key. Returns null if it is the value itself. */
export function decodePointer(stored: Uint8Array): Pointer | null {
  const valueBytes = pointedBytes(stored);
  if (valueBytes < 0) return null;
  const bytes = asBuffer(stored);
  return {
    file: bytes.readUInt32LE(12),
    offset: bytes.readUInt32LE(16),
    valueBytes,
    checksum: bytes.readUInt32LE(24),
    head: bytes.length === POINTER_BYTES ? null : bytes.subarray(POINTER_BYTES),
  };
}

/** Returns a pointer to the same record as the pointer `stored`, with the head of `value`. */
export function pointerWithHead(stored: Uint8Array, value: Uint8Array): Buffer {
  return Buffer.concat([stored.subarray(0, POINTER_BYTES), value.subarray(0, HEAD_BYTES)]);
}

/** Turns the verified value of a record into the value that its pointer stands for, in place, and returns it. */
export function applyHead(value: Buffer, { head }: Pointer): Buffer {
  if (head !== null) value.set(head);
  return value;
}

/** Returns the size of a value's record. */
export function recordBytes(key: Uint8Array, valueBytes: number): number {
  return RECORD_HEADER_BYTES + key.length + valueBytes;
}

/** Writes a record into `target` at `at`, and returns the pointer to it, given its position in the value log. */
export function putRecord(
  target: Buffer,
  at: number,
  { key, value }: StoreRow,
  { file, offset }: Pick<Pointer, 'file' | 'offset'>,
): Buffer {
  const keyAt = at + RECORD_HEADER_BYTES;
  target.set(key, keyAt);
  target.set(value, keyAt + key.length);
  const checksum = crc32cBetween(target, keyAt, keyAt + key.length + value.length);
  target.writeUInt32LE(key.length, at);
  target.writeUInt32LE(value.length, at + 4);
  target.writeUInt32LE(checksum, at + 8);
  const pointer = Buffer.allocUnsafe(POINTER_BYTES);
  pointer.set(POINTER_MAGIC);
  pointer.writeUInt32LE(file, 12);
  pointer.writeUInt32LE(offset, 16);
  pointer.writeUInt32LE(value.length, 20);
  pointer.writeUInt32LE(checksum, 24);
  return pointer;
}

/** Returns the name of a file of the value log. */
export function valueFileName(number: number): string {
  return `${String(number).padStart(6, '0')}.values`;
}

/** Reverses `valueFileName`. Returns null for any other name. */
export function parseValueFileName(name: string): number | null {
  return /^(\d{6}|[1-9]\d{6,})\.values$/.test(name) ? Number.parseInt(name, 10) : null;
}

/** Returns the write that lists a file with its length, or that removes it from the list if `bytes` is null. */
export function fileRow(number: number, bytes: number | null): StoreWrite {
  const key = Buffer.concat([FILE_ROW_PREFIX, Buffer.alloc(4)]);
  key.writeUInt32BE(number, FILE_ROW_PREFIX.length);
  if (bytes === null) return { key, value: null };
  const value = Buffer.alloc(4);
  value.writeUInt32LE(bytes);
  return { key, value };
}

/** Reverses `fileRow`. */
export function decodeFileRow(key: Uint8Array, value: Uint8Array): { number: number; bytes: number } {
  return {
    number: asBuffer(key).readUInt32BE(FILE_ROW_PREFIX.length),
    bytes: asBuffer(value).readUInt32LE(0),
  };
}
