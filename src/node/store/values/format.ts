/**
 * Encodes the records of the value log, the pointers to them, and the rows that list its files (docs/internals/value-log.md).
 *
 *   record   u32 key length | u32 stored length | u32 CRC-32C of the rest | key | value, raw or Snappy
 *   pointer  12 fixed bytes | u32 file | u32 offset of the record | u32 stored length | u32 CRC-32C
 *            | only if the record is compressed: u32 length of the value | only for a renewed value: its head
 *
 * A pointer's length tells which of the optional fields it has. One that has any is a *long pointer*.
 */
import { asBuffer, copyBytes, equalAt, readU32, writeU32 } from '../../../common/bytes.ts';
import { crc32cBetween } from '../../../common/crc32c.ts';
import type { RowBatch } from '../../../common/row-batch.ts';
import { HEAD_BYTES, type RowRange, type StoreWrite } from '../contract.ts';

/** The size of a record without its key and value. */
export const RECORD_HEADER_BYTES = 12;
const POINTER_MAGIC = Buffer.from('f7a1c0de9b3e52d1ff00fe64', 'hex');
const POINTER_BYTES = POINTER_MAGIC.length + 16;
/** The pointer to a compressed record also has the value's own length. */
const COMPRESSED_POINTER_BYTES = POINTER_BYTES + 4;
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
  /** The length of the value in its record. It is less than `valueBytes` if the record is compressed. */
  readonly storedBytes: number;
  /** The checksum of the record, which does not cover `head`. */
  readonly checksum: number;
  /** The bytes that replace the head of the record's value. Null unless the value has been renewed. */
  readonly head: Uint8Array | null;
}

/** Returns whether the pointer from `from` to `to` has a head. */
export function hasHead(from: number, to: number): boolean {
  return to - from > COMPRESSED_POINTER_BYTES;
}

/** Returns the length of the pointer from `from` to `to` without its head. */
function bytesBeforeHead(from: number, to: number): number {
  return to - from - (hasHead(from, to) ? HEAD_BYTES : 0);
}

/** Returns the length of the value to which the bytes from `from` to `to` point, or -1 if they are no pointer. */
export function pointedBytes(bytes: Uint8Array, from = 0, to = bytes.length): number {
  const length = bytesBeforeHead(from, to);
  if (length !== POINTER_BYTES && length !== COMPRESSED_POINTER_BYTES) return -1;
  if (!equalAt(bytes, from, POINTER_MAGIC, 0, POINTER_MAGIC.length)) return -1;
  return length === POINTER_BYTES ? storedBytesAt(bytes, from) : readU32(bytes, from + POINTER_BYTES);
}

/** Returns `storedBytes` of the pointer that begins at `at`. */
export function storedBytesAt(bytes: Uint8Array, at: number): number {
  return readU32(bytes, at + 20);
}

/** Decodes what LevelDB holds for a key. Returns null if it is the value itself. */
export function decodePointer(stored: Uint8Array): Pointer | null {
  const valueBytes = pointedBytes(stored);
  if (valueBytes < 0) return null;
  return {
    file: readU32(stored, 12),
    offset: readU32(stored, 16),
    valueBytes,
    storedBytes: storedBytesAt(stored, 0),
    checksum: readU32(stored, 24),
    head: hasHead(0, stored.length) ? stored.subarray(-HEAD_BYTES) : null,
  };
}

/** Returns whether LevelDB holds a pointer for a key that only builds with data format 5 can read. */
export function isLongPointer(stored: Uint8Array): boolean {
  return stored.length > POINTER_BYTES && pointedBytes(stored) >= 0;
}

/** Returns a pointer to the same record as the pointer `stored`, with the head of `value`. */
export function pointerWithHead(stored: Uint8Array, value: Uint8Array): Buffer {
  return Buffer.concat([
    stored.subarray(0, bytesBeforeHead(0, stored.length)),
    value.subarray(0, HEAD_BYTES),
  ]);
}

/** Turns the uncompressed value of a record into the value that its pointer stands for, in place, and returns it. */
export function applyHead(value: Buffer, { head }: Pointer): Buffer {
  if (head !== null) value.set(head);
  return value;
}

/** Returns the size of a value's record. */
export function recordBytes(key: Uint8Array, storedBytes: number): number {
  return RECORD_HEADER_BYTES + key.length + storedBytes;
}

/** Encodes records that follow each other in a file, and the pointers to them. */
export class RecordWriter {
  /** The bytes of the records so far. */
  bytes = 0;
  readonly #target: Buffer;
  readonly #file: number;
  readonly #offset: number;

  /** `target` must have room for all records. The first one will be at `offset` of the file with the number `file`. */
  constructor(target: Buffer, file: number, offset: number) {
    this.#target = target;
    this.#file = file;
    this.#offset = offset;
  }

  get records(): Buffer {
    return this.#target.subarray(0, this.bytes);
  }

  /**
   * Adds the record of a row of `source`, and adds a row with the pointer to it to `pointers`. If `compressed` is given,
   * the record holds it in place of the value, which must be longer.
   */
  add(source: RowBatch, row: number, compressed: Uint8Array | null, pointers: RowBatch): void {
    const target = this.#target;
    const at = this.bytes;
    const keyAt = source.keyAt(row);
    const valueAt = source.valueAt(row);
    const keyBytes = valueAt - keyAt;
    const valueBytes = source.endAt(row) - valueAt;
    const storedBytes = compressed?.length ?? valueBytes;
    const bodyAt = at + RECORD_HEADER_BYTES;
    copyBytes(source.bytes, keyAt, compressed === null ? source.endAt(row) : valueAt, target, bodyAt);
    if (compressed !== null) target.set(compressed, bodyAt + keyBytes);
    this.bytes = bodyAt + keyBytes + storedBytes;
    const checksum = crc32cBetween(target, bodyAt, this.bytes);
    writeU32(target, at, keyBytes);
    writeU32(target, at + 4, storedBytes);
    writeU32(target, at + 8, checksum);

    const added = pointers.addPut(keyBytes, compressed === null ? POINTER_BYTES : COMPRESSED_POINTER_BYTES);
    const { bytes } = pointers;
    const pointerAt = copyBytes(source.bytes, keyAt, valueAt, bytes, pointers.keyAt(added));
    bytes.set(POINTER_MAGIC, pointerAt);
    writeU32(bytes, pointerAt + 12, this.#file);
    writeU32(bytes, pointerAt + 16, this.#offset + at);
    writeU32(bytes, pointerAt + 20, storedBytes);
    writeU32(bytes, pointerAt + 24, checksum);
    if (compressed !== null) writeU32(bytes, pointerAt + POINTER_BYTES, valueBytes);
  }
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
