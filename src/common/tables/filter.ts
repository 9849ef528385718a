/**
 * The Bloom filters in LevelDB's tables, which tell that a block does not have a row key (doc/table_format.md). No I/O.
 *
 *   block    filters | u32 offset of each | u32 offset of these | u8 n: filter i is of the blocks that begin in [i, i + 1) * 2^n
 *   filter   bits | u8 probes
 */

const SEED = 0xbc9f1d34;
const FACTOR = 0xc6a4a793;

/** Returns the hash that filters are made with, as a signed 32-bit integer. */
export function hashOfKey(key: Uint8Array): number {
  const { length } = key;
  let hash = SEED ^ Math.imul(length, FACTOR);
  let at = 0;
  for (; at + 4 <= length; at += 4) {
    const word = key[at]! | (key[at + 1]! << 8) | (key[at + 2]! << 16) | (key[at + 3]! << 24);
    hash = Math.imul((hash + word) | 0, FACTOR);
    hash ^= hash >>> 16;
  }
  if (at === length) return hash;
  for (let shift = 0; at < length; at++, shift += 8) hash = (hash + (key[at]! << shift)) | 0;
  hash = Math.imul(hash, FACTOR);
  return hash ^ (hash >>> 24);
}

/** Tells whether the block of rows at `offset` may have a key with this hash. */
export function mayHave(filters: Buffer, offset: number, hash: number): boolean {
  const end = filters.length - 5;
  const at = filters.readUInt32LE(end) + 4 * (offset >>> filters[end + 4]!);
  const from = filters.readUInt32LE(at);
  const to = filters.readUInt32LE(at + 4) - 1;
  const bits = (to - from) * 8;
  const step = (hash >>> 17) | (hash << 15);
  for (let probes = filters[to]!, probe = hash; probes > 0; probes--, probe = (probe + step) | 0) {
    const bit = (probe >>> 0) % bits;
    if ((filters[from + (bit >>> 3)]! & (1 << (bit & 7))) === 0) return false;
  }
  return true;
}
