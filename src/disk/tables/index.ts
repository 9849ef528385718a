/**
 * This module reads and verifies LevelDB's files without LevelDB: tables, their blocks and filters, and the
 * MANIFEST.
 */
export {
  type BlockHandle,
  BlockReader,
  compareTagged,
  decodeFooter,
  decompressBlock,
  encodeBlock,
  encodeTable,
  FOOTER_BYTES,
  LONG_KEY_BYTES,
  lowerBound,
  maskCrc,
  TAG_BYTES,
  TRAILER_BYTES,
  taggedKey,
  VarintReader,
  verifyBlockChecksum,
} from './block.ts';
export * from './checked.ts';
export * from './file-cache.ts';
export * from './files.ts';
export * from './index-size.ts';
export * from './manifest.ts';
export * from './merged-blocks.ts';
export * from './table-check.ts';
export * from './table-index.ts';
