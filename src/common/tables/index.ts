/** LevelDB's files, read and checked by us: tables, their blocks and filters, the MANIFEST. */
export {
  BlockReader,
  checksumOf,
  compareTagged,
  decodeFooter,
  encodeTable,
  FOOTER_BYTES,
  firstNotBefore,
  type Handle,
  masked,
  TAG_BYTES,
  TRAILER_BYTES,
  unpack,
  Varints,
} from './block.ts';
export * from './files.ts';
export { mayHave } from './filter.ts';
export * from './manifest.ts';
export * from './table-check.ts';
