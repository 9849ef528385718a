/** Encodes the records of the value log, the pointers to them, and the rows that list its files (docs/internals/value-log.md). */
import { asBuffer, copyBytes, readU32, writeU32 } from '../../../common/bytes.ts';
import { crc32c } from '../../../common/crc32c.ts';
import type { RowBatch } from '../../../common/row-batch.ts';
import { HEAD_BYTES, type RowRange, type StoreWrite } from '../contract.ts';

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
  return readU32(bytes, from + 20);
}

/** Returns whether the pointer from `from` to `to` has a head. */
export function hasHead(from: number, to: number): boolean {
  return to - from > POINTER_BYTES;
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

  /** Adds the record of a row of `source`, and adds a row with the pointer to it to `pointers`. */
  add(source: RowBatch, row: number, pointers: RowBatch): void {
    const keyAt = source.keyAt(row);
    const keyBytes = source.valueAt(row) - keyAt;
    const body = source.bytes.subarray(keyAt, source.endAt(row));
    const valueBytes = body.length - keyBytes;
    const checksum = crc32c(body);
    const at = this.bytes;
    writeU32(this.#target, at, keyBytes);
    writeU32(this.#target, at + 4, valueBytes);
    writeU32(this.#target, at + 8, checksum);
    this.#target.set(body, at + RECORD_HEADER_BYTES);
    this.bytes += RECORD_HEADER_BYTES + body.length;

    const pointerAt = pointers.valueAt(pointers.addPut(keyBytes, POINTER_BYTES));
    const { bytes } = pointers;
    copyBytes(body, 0, keyBytes, bytes, pointerAt - keyBytes);
    bytes.set(POINTER_MAGIC, pointerAt);
    writeU32(bytes, pointerAt + 12, this.#file);
    writeU32(bytes, pointerAt + 16, this.#offset + at);
    writeU32(bytes, pointerAt + 20, valueBytes);
    writeU32(bytes, pointerAt + 24, checksum);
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
