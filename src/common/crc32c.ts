/**
 * Computes CRC-32C (Castagnoli), the checksum of all stored data: WAL records, store values, snapshot chunks
 * and the FORMAT file. This is the only module that imports the native CRC library; short inputs such as
 * headers are computed in JavaScript. The checksum detects accidental corruption, not tampering: at the
 * lengths used here, it finds every error of one to three bits and every burst of up to 32 bits. Source: RFC
 * 3720 appendix B.4 (test vectors).
 */
import { crc32c as native } from '@node-rs/crc32';

/** Inputs up to this size are faster to checksum in JavaScript than through a call to the native library. */
const SHORT_BYTES = 192;
/**
 * Slicing-by-4 lookup table. Entry `256 * n + byte` is the CRC remainder of that byte followed by `n` zero
 * bytes.
 */
const TABLE = Int32Array.from(
  { length: 1024 },
  (_, at) => ~native(Buffer.concat([Buffer.of(at)], 1 + (at >> 8)), 0xffff_ffff),
);

/**
 * Returns the CRC-32C of `bytes` as an unsigned 32-bit integer. `initial` is the checksum of the preceding
 * bytes, so `crc32c(b, crc32c(a))` is the checksum of `a` followed by `b`. Pass 0 to start a new checksum.
 */
export function crc32c(bytes: Uint8Array, initial = 0): number {
  return crc32cBetween(bytes, 0, bytes.length, initial);
}

/** Returns the CRC-32C of the bytes in `[from, to)`. The range must lie within `bytes`. */
export function crc32cBetween(bytes: Uint8Array, from: number, to: number, initial = 0): number {
  if (to - from > SHORT_BYTES)
    return native(to - from === bytes.length ? bytes : bytes.subarray(from, to), initial);
  let sum = ~initial;
  let at = from;
  for (; at + 4 <= to; at += 4) {
    sum =
      TABLE[768 + ((sum ^ bytes[at]!) & 255)]! ^
      TABLE[512 + (((sum >>> 8) ^ bytes[at + 1]!) & 255)]! ^
      TABLE[256 + (((sum >>> 16) ^ bytes[at + 2]!) & 255)]! ^
      TABLE[(sum >>> 24) ^ bytes[at + 3]!]!;
  }
  for (; at < to; at++) sum = TABLE[(sum ^ bytes[at]!) & 255]! ^ (sum >>> 8);
  return ~sum >>> 0;
}
