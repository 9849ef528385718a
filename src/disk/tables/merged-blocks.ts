/**
 * Rewrites a table with larger data blocks, and thus with a smaller index. It does no I/O.
 * INVARIANT: the new table has the same row versions in the same order.
 */
import { compress } from '../snappy.ts';
import { BlockReader, decompressBlock, encodeTable, TAG_BYTES, withTrailer } from './block.ts';

/** The most that an entry of LevelDB's index has beside its key. */
const INDEX_ENTRY_BYTES = 20;

/** Joins the contents of blocks. Each begins with a restart point, so their entries need no change. */
function joinBlocks(blocks: readonly Buffer[]): Buffer {
  const entries: Buffer[] = [];
  const restarts: number[] = [];
  let offset = 0;
  for (const contents of blocks) {
    const count = contents.readUInt32LE(contents.length - 4);
    const end = contents.length - 4 * count - 4;
    for (let at = 0; at < count; at++) restarts.push(offset + contents.readUInt32LE(end + 4 * at));
    entries.push(contents.subarray(0, end));
    offset += end;
  }
  const joined = Buffer.concat(entries, offset + 4 * restarts.length + 4);
  for (const restart of restarts) offset = joined.writeUInt32LE(restart, offset);
  joined.writeUInt32LE(restarts.length, offset);
  return joined;
}

function lastKeyOf(contents: Buffer): Buffer {
  const entries = new BlockReader(contents);
  while (entries.next());
  return entries.key(TAG_BYTES);
}

/**
 * Returns a table without a Bloom filter. `stored` has all verified blocks of a table. A new block has at least `blockBytesMin`,
 * and is so large that its entry in the index has at most `indexShare` of its uncompressed size. The last block may be smaller.
 */
export function mergeBlocks(stored: readonly Buffer[], blockBytesMin: number, indexShare: number): Buffer {
  const merged: { stored: Buffer; last: Buffer }[] = [];
  let group: Buffer[] = [];
  let groupBytes = 0;
  for (const [at, block] of stored.entries()) {
    const contents = decompressBlock(block, true);
    group.push(contents);
    groupBytes += contents.length;
    const hasMore = at + 1 < stored.length;
    if (hasMore && groupBytes < blockBytesMin) continue;
    // The new index has this whole key, even where LevelDB's has a shortened one.
    const last = lastKeyOf(contents);
    if (hasMore && last.length + INDEX_ENTRY_BYTES > indexShare * groupBytes) continue;
    merged.push({ stored: withTrailer(compress(joinBlocks(group)), true), last });
    [group, groupBytes] = [[], 0];
  }
  return encodeTable(merged);
}
