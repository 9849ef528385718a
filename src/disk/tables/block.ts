/**
 * Encodes and decodes the blocks of LevelDB's table files (doc/table_format.md of LevelDB 1.20). It does no
 * I/O.
 *
 *   table    data blocks | filter block | list of filters (metaindex) | index | footer
 *   stored   contents, raw or Snappy | u8 compression | u32 masked CRC32C of both
 *   block    entries | u32 offset of each restart | u32 number of restarts
 *   entry    varint key bytes shared with the previous key (0 at a restart) | varint unshared key bytes |
 *            varint value bytes | unshared part of the key | value
 *   key      row key | tag: u8 type (1 value, 0 deletion) | u56 sequence
 *            Sorted by row key, then newest first.
 *   index    one restart per data block: a key at or above the block's last key, and the block's handle
 *            (varint offset, varint bytes)
 *   footer   handles of the list of filters and of the index, zero-padded to 40 bytes | u64 magic
 */

import { compareAt } from '../../common/bytes/bytes.ts';
import { crc32c, crc32cBetween } from '../../common/bytes/crc32c.ts';
import { decompress } from '../snappy.ts';

export const TRAILER_BYTES = 5;
export const FOOTER_BYTES = 48;
export const TAG_BYTES = 8;
const MAGIC = 0xdb4775248b80fb57n;
const NO_COMPRESSION = 0;
const SNAPPY = 1;

/** The location of a block in a table file. `bytes` includes the block's trailer. */
export interface BlockHandle {
  readonly offset: number;
  readonly bytes: number;
}

/** Reads variable-length integers (varints) from a buffer. */
export class VarintReader {
  readonly bytes: Buffer;
  at: number;

  constructor(bytes: Buffer, at = 0) {
    this.bytes = bytes;
    this.at = at;
  }

  next(): number {
    let value = this.bytes[this.at++] ?? 0;
    if (value < 128) return value;
    value -= 128;
    for (let factor = 128; ; factor *= 128) {
      const byte = this.bytes[this.at++] ?? 0;
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
  }

  handle(): BlockHandle {
    return { offset: this.next(), bytes: this.next() + TRAILER_BYTES };
  }

  /** Reads a length-prefixed byte string and returns a copy of it. A table keeps its bounds for long, so the copy is not pooled. */
  lengthPrefixed(): Buffer {
    const length = this.next();
    const copy = Buffer.alloc(length);
    this.bytes.copy(copy, 0, this.at, this.at + length);
    this.at += length;
    return copy;
  }
}

/** Encodes numbers as varints, in the format that `VarintReader` reads. */
export function encodeVarints(...numbers: readonly number[]): Buffer {
  const bytes: number[] = [];
  for (let rest of numbers) {
    for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128);
    bytes.push(rest);
  }
  return Buffer.from(bytes);
}

/**
 * Compares `tagged`, a LevelDB internal key (a row key followed by 8 bytes of sequence number and type), to
 * the plain row key `key`. Those 8 bytes are ignored. Returns a negative number, zero or a positive number.
 */
export function compareTagged(tagged: Uint8Array, key: Uint8Array): number {
  return compareAt(tagged, 0, tagged.length - TAG_BYTES, key);
}

/**
 * Finds, by binary search, the first position below `count` for which `isBefore` is false. Returns `count` if
 * there is none.
 */
export function lowerBound(count: number, isBefore: (at: number) => boolean): number {
  let low = 0;
  for (let high = count; low < high;) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Masks a CRC for storage, as LevelDB does, because a CRC over data that contains plain CRCs is weak. */
export function maskCrc(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;
}

/**
 * Verifies the block, as stored on disk with its trailer, that occupies `[from, to)` of `bytes`. Returns its
 * checksum, or null if the checksum does not match.
 */
export function verifyBlockChecksum(bytes: Buffer, from = 0, to = bytes.length): number | null {
  const end = to - 4;
  if (end - from < 1 || to > bytes.length) return null;
  const checksum = bytes.readUInt32LE(end);
  return maskCrc(crc32cBetween(bytes, from, end)) === checksum ? checksum : null;
}

/**
 * Returns the uncompressed contents of a stored block whose checksum has been verified. The result has its
 * own memory unless `isTransient` is true, in which case it may be a view of `stored`.
 */
export function decompressBlock(stored: Buffer, isTransient = false): Buffer {
  const contents = stored.subarray(0, -TRAILER_BYTES);
  if (isCompressed(stored)) return decompress(contents);
  if (isTransient) return contents;
  const copy = Buffer.allocUnsafeSlow(contents.length);
  copy.set(contents);
  return copy;
}

/** Returns whether a stored block is compressed. */
export function isCompressed(stored: Buffer): boolean {
  return stored[stored.length - TRAILER_BYTES] !== NO_COMPRESSION;
}

/** Returns the length that `decompressBlock` would return for the verified block in `[from, to)` of `bytes`. */
export function contentBytesOf(bytes: Buffer, from: number, to: number): number {
  const end = to - TRAILER_BYTES;
  // Snappy's format begins with the uncompressed length.
  return bytes[end] === NO_COMPRESSION ? end - from : new VarintReader(bytes, from).next();
}

/** Returns a block as it is stored, given its raw or compressed contents. */
export function withTrailer(contents: Buffer, isSnappy: boolean): Buffer {
  const stored = Buffer.concat([contents], contents.length + TRAILER_BYTES);
  stored[contents.length] = isSnappy ? SNAPPY : NO_COMPRESSION;
  stored.writeUInt32LE(maskCrc(crc32c(stored.subarray(0, -4))), stored.length - 4);
  return stored;
}

/** Returns the block handles in a table footer, or null if the bytes are not a valid footer. */
export function decodeFooter(footer: Buffer): { filters: BlockHandle; index: BlockHandle } | null {
  if (footer.length !== FOOTER_BYTES || footer.readBigUInt64LE(FOOTER_BYTES - 8) !== MAGIC) return null;
  const reader = new VarintReader(footer);
  return { filters: reader.handle(), index: reader.handle() };
}

/**
 * Builds a table file without a Bloom filter from data blocks. For each block, `stored` is its on-disk bytes
 * and `last` is its last key, including LevelDB's sequence number and type.
 */
export function encodeTable(blocks: readonly { readonly stored: Buffer; readonly last: Buffer }[]): Buffer {
  let offset = 0;
  const allocateHandle = ({ length }: Buffer): Buffer => {
    offset += length;
    return encodeVarints(offset - length, length - TRAILER_BYTES);
  };
  const filters = encodeBlock([]);
  const index = encodeBlock(blocks.map(({ stored, last }) => [last, allocateHandle(stored)]));
  const footer = Buffer.concat([allocateHandle(filters), allocateHandle(index)], FOOTER_BYTES);
  footer.writeBigUInt64LE(MAGIC, FOOTER_BYTES - 8);
  return Buffer.concat([...blocks.map(({ stored }) => stored), filters, index, footer]);
}

/** Returns a row key followed by LevelDB's tag, which holds the entry type and sequence number. */
export function taggedKey(key: Uint8Array, sequence: number, isDeletion: boolean): Buffer {
  const tagged = Buffer.concat([key], key.length + TAG_BYTES);
  tagged.writeBigUInt64LE((BigInt(sequence) << 8n) | (isDeletion ? 0n : 1n), key.length);
  return tagged;
}

/**
 * Encodes keys and values as an uncompressed table block with its checksum trailer. Every entry is a restart
 * point, so keys are not prefix-compressed.
 */
export function encodeBlock(pairs: readonly (readonly [Buffer, Buffer])[]): Buffer {
  const entries = pairs.map(([key, value]) =>
    Buffer.concat([encodeVarints(0, key.length, value.length), key, value]),
  );
  const restarts = Math.max(1, entries.length);
  const end = Buffer.alloc(4 * restarts + 4);
  let offset = 0;
  for (const [at, { length }] of entries.entries()) {
    end.writeUInt32LE(offset, 4 * at);
    offset += length;
  }
  end.writeUInt32LE(restarts, 4 * restarts);
  return withTrailer(Buffer.concat([...entries, end]), false);
}

/** Keys above this length are copied and compared by native code, whose call costs as much as a loop over that many bytes. */
export const LONG_KEY_BYTES = 256;

function compareKeyAt(bytes: Buffer, at: number, length: number, key: Uint8Array): number {
  return length > LONG_KEY_BYTES
    ? bytes.compare(key, 0, key.length, at, at + length)
    : compareAt(bytes, at, length, key);
}

/** Buffer shared by all `BlockReader`s. It holds the key of the entry that any of them read most recently. */
let sharedKey = Buffer.alloc(256);

/**
 * Iterates over the entries of a block. All readers assemble keys in one shared buffer, so read only one
 * block at a time, without yielding to the event loop.
 */
export class BlockReader {
  readonly restarts: number;
  readonly #varints: VarintReader;
  readonly #end: number;
  /** The offset at which `next` stops. */
  #stopAt: number;
  /** Length of the current entry's key, including LevelDB's 8-byte tag (sequence number and type). */
  #keyBytes = 0;
  #valueAt = 0;

  constructor(contents: Buffer) {
    this.#varints = new VarintReader(contents);
    this.restarts = contents.readUInt32LE(contents.length - 4);
    this.#end = contents.length - 4 * this.restarts - 4;
    this.#stopAt = this.#end;
  }

  /** Moves to the next entry. Returns false at the end of the block. */
  next(): boolean {
    const reader = this.#varints;
    if (reader.at >= this.#stopAt) return false;
    const shared = reader.next();
    const unshared = reader.next();
    const valueBytes = reader.next();
    const { bytes, at } = reader;
    this.#keyBytes = shared + unshared;
    if (sharedKey.length < this.#keyBytes) sharedKey = Buffer.concat([sharedKey], 2 * this.#keyBytes);
    const key = sharedKey;
    if (unshared > LONG_KEY_BYTES) bytes.copy(key, shared, at, at + unshared);
    else for (let i = 0; i < unshared; i++) key[shared + i] = bytes[at + i]!;
    this.#valueAt = at + unshared;
    reader.at = at + unshared + valueBytes;
    return true;
  }

  /**
   * Returns the number of the first restart point whose row key is at or above `key`, or the count of restart
   * points if there is none. In an index block, this identifies the data block in which that row would begin.
   */
  findRestart(key: Uint8Array): number {
    const reader = this.#varints;
    let low = 0;
    for (let high = this.restarts; low < high;) {
      const middle = (low + high) >>> 1;
      const keyBytes = this.#keyAt(middle);
      if (compareKeyAt(reader.bytes, reader.at, keyBytes - TAG_BYTES, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * Returns the block handle (offset and size) that is stored as the value of the entry at a restart point.
   */
  handleAt(restart: number): BlockHandle {
    return this.valueOfRestart(restart).handle();
  }

  /** Returns a reader at the value of the entry at a restart point. It is valid until the next call on this block. */
  valueOfRestart(restart: number): VarintReader {
    const keyBytes = this.#keyAt(restart);
    this.#varints.at += keyBytes;
    return this.#varints;
  }

  /** Returns the key of the entry at a restart point, with LevelDB's tag, as a view into the block. */
  keyAt(restart: number): Buffer {
    const keyBytes = this.#keyAt(restart);
    const { bytes, at } = this.#varints;
    return bytes.subarray(at, at + keyBytes);
  }

  /** Returns all block handles (offset and size) in an index block or a metaindex block. */
  handles(): BlockHandle[] {
    return Array.from({ length: this.#end === 0 ? 0 : this.restarts }, (_, at) => this.handleAt(at));
  }

  /** Moves to the first entry whose row key is at or above `key`. Returns false if there is none. */
  seek(key: Uint8Array): boolean {
    this.#moveTo(Math.max(0, this.findRestart(key) - 1));
    while (this.next()) if (this.compare(key) >= 0) return true;
    return false;
  }

  /** Makes `next` return the entries from the restart point `from` up to the restart point `to`, which may lie beyond the last. */
  select(from: number, to: number): void {
    this.#moveTo(from);
    this.#stopAt = to < this.restarts ? this.#varints.bytes.readUInt32LE(this.#end + 4 * to) : this.#end;
  }

  /** Compares the current entry's row key to `key`. Returns a negative number, zero or a positive number. */
  compare(key: Uint8Array): number {
    return compareKeyAt(sharedKey, 0, this.#keyBytes - TAG_BYTES, key);
  }

  /**
   * Returns a copy of the current entry's row key, followed by the first `tagBytes` bytes of LevelDB's 8-byte
   * tag (sequence number and type).
   */
  key(tagBytes = 0): Buffer {
    const key = Buffer.allocUnsafe(this.#keyBytes - TAG_BYTES + tagBytes);
    this.copyKey(key, 0, key.length);
    return key;
  }

  /** Length of the current entry's row key, without LevelDB's 8-byte tag (sequence number and type). */
  get keyBytes(): number {
    return this.#keyBytes - TAG_BYTES;
  }

  copyKey(target: Buffer, at: number, length = this.keyBytes): void {
    const source = sharedKey;
    if (length > LONG_KEY_BYTES) source.copy(target, at, 0, length);
    else for (let i = 0; i < length; i++) target[at + i] = source[i]!;
  }

  get isDeletion(): boolean {
    return sharedKey[this.#keyBytes - TAG_BYTES] === 0;
  }

  /** Offset in the block at which the current entry's value begins. It ends at `valueEnd`. */
  get valueAt(): number {
    return this.#valueAt;
  }

  get valueEnd(): number {
    return this.#varints.at;
  }

  sequence(): number {
    const at = this.#keyBytes - TAG_BYTES + 1;
    return sharedKey.readUIntLE(at, 3) + sharedKey.readUInt32LE(at + 3) * 2 ** 24;
  }

  /** Returns the current entry's value as a view into the block, or null if the entry is a deletion. */
  value(): Buffer | null {
    return this.isDeletion ? null : this.#varints.bytes.subarray(this.#valueAt, this.valueEnd);
  }

  #moveTo(restart: number): void {
    this.#varints.at = this.#varints.bytes.readUInt32LE(this.#end + 4 * restart);
  }

  /**
   * Positions the reader at the key of the entry at a restart point, and returns the key's length in bytes.
   */
  #keyAt(restart: number): number {
    this.#moveTo(restart);
    const { bytes, at } = this.#varints;
    // Each of the three lengths usually has one byte. A lookup comes here a dozen times for every table.
    if ((bytes[at]! | bytes[at + 1]! | bytes[at + 2]!) < 128) {
      this.#varints.at = at + 3;
      return bytes[at + 1] ?? 0;
    }
    this.#varints.next();
    const keyBytes = this.#varints.next();
    this.#varints.next();
    return keyBytes;
  }
}
