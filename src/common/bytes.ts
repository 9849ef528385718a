/**
 * Compares and hashes byte strings, and reads and writes integers in them. Integers are little-endian. 64-bit
 * fields are written as two 32-bit halves and hold only safe integers (below 2^53), which covers all indexes,
 * epochs, times and LSNs.
 */
import { assert } from './errors.ts';

/** An empty byte string. */
export const NO_BYTES: Uint8Array = new Uint8Array(0);

/** Writes a safe non-negative integer as 8 bytes. */
export function writeU64(buffer: Buffer, offset: number, value: number): void {
  // Build the assertion message only on failure, because each put calls this function about a dozen times.
  if (!Number.isSafeInteger(value) || value < 0) assert(false, `not a safe non-negative integer: ${value}`);
  const high = Math.floor(value / 0x1_0000_0000);
  assert(offset >= 0 && offset + 8 <= buffer.length, 'a number is written within its buffer');
  for (let at = 0; at < 4; at++) {
    buffer[offset + at] = value >>> (8 * at);
    buffer[offset + 4 + at] = high >>> (8 * at);
  }
}

/**
 * Reads an 8-byte unsigned integer. Returns NaN if it exceeds the safe integer range, so that later checks on
 * it fail.
 */
export function readU64(buffer: Buffer, offset: number): number {
  const high = buffer.readUInt32LE(offset + 4);
  return high > 0x1f_ffff ? Number.NaN : high * 0x1_0000_0000 + buffer.readUInt32LE(offset);
}

/** Returns a Buffer over the same memory. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * Returns the bytes as a string with one character per byte, so that a binary key can be used as the key of a
 * `Map`.
 */
export function toLatin1(bytes: Uint8Array): string {
  return asBuffer(bytes).toString('latin1');
}

/** Reverses `toLatin1`. */
export function fromLatin1(text: string): Buffer {
  return Buffer.from(text, 'latin1');
}

/** `detached` leaves bytes in a buffer that is at most this much larger than twice their length. */
const SHARED_BUFFER_BYTES = 16 * 1024;

/** Returns the bytes, or a copy if they are a small part of a large buffer, which they would keep in memory. */
export function detached(bytes: Uint8Array): Uint8Array {
  return bytes.buffer.byteLength > SHARED_BUFFER_BYTES + 2 * bytes.length ? Buffer.from(bytes) : bytes;
}

/** Compares two byte strings for equality. */
export function bytesEqual(a: Uint8Array, b: Uint8Array): boolean {
  return a.byteLength === b.byteLength && asBuffer(a).equals(b);
}

/**
 * Compares the `length` bytes at offset `at` to a key. Keys are short, so this loop is faster than calling
 * `Buffer.compare`.
 */
export function compareAt(bytes: Uint8Array, at: number, length: number, key: Uint8Array): number {
  const common = Math.min(length, key.length);
  for (let i = 0; i < common; i++) {
    const difference = bytes[at + i]! - key[i]!;
    if (difference !== 0) return difference;
  }
  return length - key.length;
}

const HASH_SEED = 0xbc9f1d34;
const HASH_FACTOR = 0xc6a4a793;

/** Returns the hash of a row key that LevelDB uses for its Bloom filters, as a signed 32-bit integer. */
export function hashOfKey(key: Uint8Array): number {
  const { length } = key;
  let hash = HASH_SEED ^ Math.imul(length, HASH_FACTOR);
  let at = 0;
  for (; at + 4 <= length; at += 4) {
    const word = key[at]! | (key[at + 1]! << 8) | (key[at + 2]! << 16) | (key[at + 3]! << 24);
    hash = Math.imul((hash + word) | 0, HASH_FACTOR);
    hash ^= hash >>> 16;
  }
  if (at === length) return hash;
  for (let shift = 0; at < length; at++, shift += 8) hash = (hash + (key[at]! << shift)) | 0;
  hash = Math.imul(hash, HASH_FACTOR);
  return hash ^ (hash >>> 24);
}

/** Returns the smallest key that sorts after `key`, which is `key` followed by a zero byte. */
export function keyAfter(key: Uint8Array): Uint8Array {
  return Buffer.concat([key], key.length + 1);
}
