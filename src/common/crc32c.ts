/**
 * CRC-32C (Castagnoli), the checksum of every stored byte: WAL records, store values, snapshot chunks,
 * FORMAT. The one import of the native library; headers and short rows are summed here. It
 * detects accidents, not attacks: every flip of one to three bits and every burst up to 32 bits is found in
 * the lengths used here. Source: RFC 3720 appendix B.4 (test vectors).
 */
import { crc32c as native } from '@node-rs/crc32';

/** Up to so many bytes are summed up sooner than the library is called. */
const SHORT_BYTES = 192;
/** At `256 * n + byte`: the remainder of that byte with `n` zeroes behind it. */
const TABLE = Int32Array.from(
  { length: 1024 },
  (_, at) => ~native(Buffer.concat([Buffer.of(at)], 1 + (at >> 8)), 0xffff_ffff),
);

/**
 * Returns the CRC-32C of `bytes` as an unsigned 32-bit integer. `initial` is the result for the bytes before
 * these, so that `crc32c(b, crc32c(a))` is the checksum of `a` followed by `b`; 0 starts anew.
 */
export function crc32c(bytes: Uint8Array, initial = 0): number {
  return crc32cBetween(bytes, 0, bytes.length, initial);
}

/** The same of the bytes in `[from, to)`, which must be there. */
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
