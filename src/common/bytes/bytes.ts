/**
 * Compares and hashes byte strings, and reads and writes integers in them. Integers are little-endian. 64-bit
 * fields are written as two 32-bit halves and hold only safe integers (below 2^53), which covers all indexes,
 * epochs, times and LSNs.
 *
 * A view keeps its whole buffer in memory. Received messages, the output of msgpackr, and the small results of `Buffer.from`,
 * `Buffer.concat` and `Buffer.allocUnsafe` are all views, the latter of slabs of 64 KiB.
 * INVARIANT: bytes that outlive a request, or can wait long, have come from `ownCopy`, `detached` or `detachFields`, or were
 * allocated outside the pool (docs/internals/architecture.md, "Owning bytes").
 */
import { assert } from '../errors.ts';

/** An empty byte string. */
export const NO_BYTES: Uint8Array = new Uint8Array(0);

/** Writes the low 32 bits of an integer as 4 bytes. */
export function writeU32(bytes: Uint8Array, offset: number, value: number): void {
  assert(offset >= 0 && offset + 4 <= bytes.length, 'a number is written within its buffer');
  bytes[offset] = value;
  bytes[offset + 1] = value >>> 8;
  bytes[offset + 2] = value >>> 16;
  bytes[offset + 3] = value >>> 24;
}

/** Reads a 4-byte unsigned integer. Throws a `RangeError` if it does not lie within `bytes`. */
export function readU32(bytes: Uint8Array, offset: number): number {
  const first = bytes[offset];
  const last = bytes[offset + 3];
  if (first === undefined || last === undefined) throw new RangeError('a number lies outside its buffer');
  return (first | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16) | (last << 24)) >>> 0;
}

/** Writes a safe non-negative integer as 8 bytes. */
export function writeU64(bytes: Uint8Array, offset: number, value: number): void {
  // Build the assertion message only on failure, because each put calls this function about a dozen times.
  if (!Number.isSafeInteger(value) || value < 0) assert(false, `not a safe non-negative integer: ${value}`);
  writeU32(bytes, offset + 4, (value / 0x1_0000_0000) | 0);
  writeU32(bytes, offset, value | 0);
}

/**
 * Reads an 8-byte unsigned integer. Returns NaN if it exceeds the safe integer range, so that later checks on
 * it fail. Throws a `RangeError` if it does not lie within `bytes`.
 */
export function readU64(bytes: Uint8Array, offset: number): number {
  const high = readU32(bytes, offset + 4);
  const low = readU32(bytes, offset);
  if (high === 0) return low;
  return high > 0x1f_ffff ? Number.NaN : high * 0x1_0000_0000 + low;
}

/** Up to this length, a loop copies faster than the view that a native copy of a part needs is created. */
const LOOP_COPY_BYTES_MAX = 64;

/**
 * Copies the bytes in `[start, end)` of `source` to offset `at` of `target`, and returns the offset behind the copy.
 * The two ranges must not overlap.
 */
export function copyBytes(
  source: Uint8Array,
  start: number,
  end: number,
  target: Uint8Array,
  at: number,
): number {
  const length = end - start;
  assert(length >= 0 && end <= source.length && at + length <= target.length, 'a copy stays within bounds');
  if (length === source.length) target.set(source, at);
  else if (length > LOOP_COPY_BYTES_MAX)
    target.set(new Uint8Array(source.buffer, source.byteOffset + start, length), at);
  else for (let done = 0; done < length; done++) target[at + done] = source[start + done]!;
  return at + length;
}

/** Returns whether the `length` bytes at `at` in `one` equal those at `otherAt` in `other`. */
export function equalAt(
  one: Uint8Array,
  at: number,
  other: Uint8Array,
  otherAt: number,
  length: number,
): boolean {
  for (let done = 0; done < length; done++) if (one[at + done] !== other[otherAt + done]) return false;
  return true;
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

/** Returns a copy that shares its memory with nothing. That of a Buffer is a Buffer, and that of another realm's array is of this realm. */
export function ownCopy<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
  const isOurs = bytes instanceof Uint8Array || Buffer.isBuffer(bytes);
  return (isOurs ? Uint8Array.prototype.slice.call(bytes) : new Uint8Array(bytes)) as Bytes;
}

/** Returns the bytes if they fill at least seven eighths of their buffer, and otherwise an `ownCopy`. They must not change later. */
export function detached<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
  return bytes.byteOffset > bytes.length || 7 * bytes.buffer.byteLength > 8 * bytes.length
    ? ownCopy(bytes)
    : bytes;
}

/** Makes all bytes in a message `detached`, in place. The message must consist of plain objects and arrays, without cycles. */
export function detachFields(message: object): void {
  const fields = message as Record<string, unknown>;
  for (const name of Array.isArray(message) ? message.keys() : Object.keys(message)) {
    const field = fields[name];
    if (typeof field !== 'object' || field === null) continue;
    if (!ArrayBuffer.isView(field)) detachFields(field);
    else {
      const own = detached(field as Uint8Array);
      if (own !== field) fields[name] = own;
    }
  }
}

/**
 * Returns uninitialized memory for bytes that are derived from `source` and live as long. It is from Node's pool, which is faster,
 * only if `source` lies within a larger buffer anyway.
 */
export function allocateLike(source: Uint8Array, length: number): Buffer {
  return source.byteOffset === 0 ? Buffer.allocUnsafeSlow(length) : Buffer.allocUnsafe(length);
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
  return hashBetween(key, 0, key.length);
}

/** Returns `hashOfKey` of the bytes in `[start, end)`. */
export function hashBetween(bytes: Uint8Array, start: number, end: number): number {
  let hash = HASH_SEED ^ Math.imul(end - start, HASH_FACTOR);
  let at = start;
  for (; at + 4 <= end; at += 4) {
    const word = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
    hash = Math.imul((hash + word) | 0, HASH_FACTOR);
    hash ^= hash >>> 16;
  }
  if (at === end) return hash;
  for (let shift = 0; at < end; at++, shift += 8) hash = (hash + (bytes[at]! << shift)) | 0;
  hash = Math.imul(hash, HASH_FACTOR);
  return hash ^ (hash >>> 24);
}

/** Returns the smallest key that sorts after `key`, which is `key` followed by a zero byte. */
export function keyAfter(key: Uint8Array): Uint8Array {
  const after = Buffer.alloc(key.length + 1);
  after.set(key);
  return after;
}
