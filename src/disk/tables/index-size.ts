/**
 * Describes how large LevelDB's index of a table is. That index has a whole key for each data block, and is decompressed in
 * memory. It usually has 2 % of the file's size. With long keys and rows that compress well, it can have twenty times that size.
 */

/** The uncompressed size at which LevelDB ends a data block by default. */
export const DEFAULT_BLOCK_BYTES = 4_096;
/** LevelDB repeats a whole key after this many rows of a block. The rows in between omit the prefix that they share. */
const RESTART_INTERVAL = 16;
/** An index is large if it exceeds both this share of its table's file and this size. */
const LARGE = { share: 1 / 8, bytes: 16 * 1024 };

/** The measurements of a table from which the size of its index follows. All sizes are uncompressed. */
export interface IndexSize {
  /** The size of LevelDB's index block. */
  readonly bytes: number;
  /** The number of data blocks, and their total size. */
  readonly blocks: number;
  readonly contentBytes: number;
}

/** Estimates the size of the index after a compaction has written a table's rows in blocks of `blockBytes`. */
export function indexBytesWith({ bytes, blocks, contentBytes }: IndexSize, blockBytes: number): number {
  const presentBlockBytes = contentBytes / blocks;
  if (presentBlockBytes < 3 * blockBytes) return bytes * Math.min(1, presentBlockBytes / blockBytes);
  // Each of the smaller blocks begins with a whole key, which may have shared its prefix until now.
  const keyBytes = bytes / blocks;
  return (bytes * presentBlockBytes) / Math.max(blockBytes - keyBytes, blockBytes / RESTART_INTERVAL);
}

/** Returns whether a table of `tableBytes` has a large index, or would have one with blocks of the default size. */
export function isLargeIndex(size: IndexSize, tableBytes: number): boolean {
  const bytes = Math.max(size.bytes, indexBytesWith(size, DEFAULT_BLOCK_BYTES));
  return bytes > Math.max(LARGE.bytes, LARGE.share * tableBytes);
}
