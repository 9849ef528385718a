/** LevelDB's files, read and checked by us: tables, their blocks and filters, the MANIFEST. */
export {
  BlockReader,
  checksumOf,
  compareTagged,
  decodeFooter,
  encodeBlock,
  encodeTable,
  FOOTER_BYTES,
  firstNotBefore,
  type Handle,
  masked,
  TAG_BYTES,
  TRAILER_BYTES,
  taggedKey,
  unpack,
  Varints,
} from './block.ts';
export * from './files.ts';
export { mayHave } from './filter.ts';
export * from './manifest.ts';
export * from './table-check.ts';
