/** Decides which values of the value log are compressed (docs/internals/value-log.md, "Compression"). */
import { COMPRESSED_VALUE_BYTES_MAX } from '../../../common/limits.ts';
import { compress } from '../../../disk/snappy.ts';
import { HEAD_BYTES } from '../contract.ts';

/** A value is stored compressed if that leaves at most this share of it. LevelDB has the same rule for its blocks. */
const KEPT_SHARE_MAX = 7 / 8;
/** The probe looks at this many stretches of a value, and at the 4-byte words that begin at each position of a stretch. */
const STRETCHES = 16;
const STRETCH_BYTES = 16;
/** Hexadecimal noise has this many repeated words once in 500 probes, and base64 or binary noise almost never. */
const REPEATS_MIN = 4;
const SLOT_BITS = 10;
/** The words that the current probe has seen, by their hash. */
const seen = new Int32Array(1 << SLOT_BITS);

/**
 * Returns whether the value in `[start, end)` is worth an attempt to compress it, because it repeats itself, which is all
 * that Snappy can exploit. It takes the same short time for any length.
 */
export function seemsCompressible(bytes: Uint8Array, start: number, end: number): boolean {
  // The head of a row has runs of zeroes, whatever its value is.
  const first = start + HEAD_BYTES;
  const stride = Math.floor((end - first - 3) / STRETCHES);
  if (stride < STRETCH_BYTES || end - start > COMPRESSED_VALUE_BYTES_MAX) return false;
  seen.fill(0);
  let repeats = 0;
  for (let from = first; from < first + STRETCHES * stride; from += stride) {
    let word = (bytes[from]! << 16) | (bytes[from + 1]! << 8) | bytes[from + 2]!;
    for (let at = from + 3; at < from + 3 + STRETCH_BYTES; at++) {
      word = (word << 8) | bytes[at]!;
      const slot = Math.imul(word, 0x9e3779b1) >>> (32 - SLOT_BITS);
      if (seen[slot] === word && ++repeats === REPEATS_MIN) return true;
      seen[slot] = word;
    }
  }
  return false;
}

/** Returns the compressed form of a value, or null if that saves too little. */
export function compressIfSmaller(value: Uint8Array): Buffer | null {
  const compressed = compress(value);
  return compressed.length <= KEPT_SHARE_MAX * value.length ? compressed : null;
}
