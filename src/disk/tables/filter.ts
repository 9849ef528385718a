/**
 * Queries the Bloom filters in LevelDB's tables, which can prove that a block does not contain a row key
 * (doc/table_format.md). It does no I/O.
 *
 *   block    filters | u32 offset of each filter | u32 offset of that offset array | u8 n
 *            Filter i covers the data blocks that begin in [i, i + 1) * 2^n.
 *   filter   bits | u8 number of probes
 */

/** Returns whether the data block at `offset` may contain a key with this hash. */
export function mayContain(filters: Buffer, offset: number, hash: number): boolean {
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
