/**
 * Encodes and reads a table's *index*: LevelDB's index and filters, and the checksum of every data block, cut into pieces. A
 * lookup reads the root and one piece, where LevelDB's own index and filter block have 3 % of the table's size. The
 * checksums tell an intact block of another table from one of this table. This file does no I/O.
 *
 *   index    header | pieces | root
 *   header   u32 digest of the table | u32 offset of the root | u32 bytes of the root | u32 checksum of the root
 *   piece    filters | the entries, restarts and trailer of a raw block (block.ts), with one restart per data block
 *   entry    key: at or above the data block's last key
 *            value: varints of its offset, its bytes without the trailer, its checksum, and the start and end of its filter
 *   root     like a piece without filters, whose entries lead to the pieces
 *   filter   LevelDB's Bloom filter: bits | u8 number of probes
 *
 * INVARIANT: the header names the checksum of the root, the root those of the pieces, and a piece those of its data blocks.
 */
import { crc32cBetween } from '../../common/bytes/crc32c.ts';
import {
  BlockReader,
  decompressBlock,
  maskCrc,
  TRAILER_BYTES,
  type VarintReader,
  verifyBlockChecksum,
} from './block.ts';
import type { CheckedBlock, TableLayout } from './table-check.ts';

export const INDEX_HEADER_BYTES = 16;
/** A piece ends once it has about this size. */
const PIECE_BYTES = 4_096;
/**
 * With long keys, a piece has the size of `keys` keys instead, because the root repeats one key of each piece. With its last
 * entry, a piece of `bytesMax` is still small enough to be read without a thread (node/store/block-cache.ts).
 */
const LONG_PIECE = { keys: 16, bytesMax: 48 * 1024 };
/** The typical size of an entry without its key, and the most. */
const ENTRY_BYTES = { typical: 22, max: 48 };

/** A block that an index leads to, with a key that is at or above its last one. */
interface Entry extends CheckedBlock {
  readonly key: Buffer;
  /** The bounds of its filter in LevelDB's filter block. They are equal if it has none. */
  readonly filterFrom: number;
  readonly filterTo: number;
}

/**
 * Returns the offset of a filter in LevelDB's filter block (doc/table_format.md). Filter i covers the data blocks that begin
 * in [i, i + 1) * 2^n. The block ends with the offset of each filter, the offset of that array, and n.
 */
function filterOffset(filters: Buffer | null, blockOffset: number, step: 0 | 1): number {
  if (filters === null) return 0;
  const end = filters.length - 5;
  return filters.readUInt32LE(filters.readUInt32LE(end) + 4 * ((blockOffset >>> filters[end + 4]!) + step));
}

function writeVarint(target: Buffer, start: number, value: number): number {
  let at = start;
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) target[at++] = (rest % 128) + 128;
  target[at] = rest;
  return at + 1;
}

function encodePiece(entries: readonly Entry[], filters: Buffer | null): Buffer {
  const base = entries[0]!.filterFrom;
  let at = entries.at(-1)!.filterTo - base;
  const bytesMax = entries.reduce(
    (sum, { key }) => sum + key.length + ENTRY_BYTES.max,
    at + 4 + TRAILER_BYTES,
  );
  const piece = Buffer.alloc(bytesMax);
  filters?.copy(piece, 0, base, base + at);
  const restarts: number[] = [];
  for (const { key, offset, bytes, checksum, filterFrom, filterTo } of entries) {
    restarts.push(at);
    const lengthAt = writeVarint(piece, at + 1, key.length);
    const valueAt = lengthAt + 1 + key.copy(piece, lengthAt + 1);
    at = valueAt;
    for (const number of [offset, bytes - TRAILER_BYTES, checksum, filterFrom - base, filterTo - base])
      at = writeVarint(piece, at, number);
    piece[lengthAt] = at - valueAt;
  }
  for (const restart of restarts) at = piece.writeUInt32LE(restart, at);
  at = piece.writeUInt32LE(restarts.length, at) + 1;
  return piece.subarray(0, piece.writeUInt32LE(maskCrc(crc32cBetween(piece, 0, at)), at));
}

/** The index of a table. */
export interface EncodedIndex {
  readonly bytes: Buffer;
  /** True if long keys have made a piece continue beyond the usual size. */
  readonly hasLongPieces: boolean;
}

/** Returns the index of a verified table. */
export function encodeIndex({ storedIndex, filters, checksums, digest }: TableLayout): EncodedIndex {
  const header = Buffer.alloc(INDEX_HEADER_BYTES);
  const parts: Buffer[] = [header];
  let offset = header.length;
  const add = (entries: readonly Entry[], source: Buffer | null): Entry => {
    const piece = encodePiece(entries, source);
    parts.push(piece);
    offset += piece.length;
    const place = { offset: offset - piece.length, bytes: piece.length };
    const checksum = piece.readUInt32LE(piece.length - 4);
    return { key: entries.at(-1)!.key, checksum, filterFrom: 0, filterTo: 0, ...place };
  };
  const blocks = new BlockReader(decompressBlock(storedIndex, true));
  const pieces: Entry[] = [];
  let entries: Entry[] = [];
  let entryBytes = 0;
  let hasLongPieces = false;
  for (let at = 0; at < checksums.length; at++) {
    const key = blocks.keyAt(at);
    const { offset, bytes } = blocks.handleAt(at);
    const filterFrom = filterOffset(filters, offset, 0);
    const filterTo = filterOffset(filters, offset, 1);
    entries.push({ key, offset, bytes, checksum: checksums[at]!, filterFrom, filterTo });
    entryBytes += key.length + ENTRY_BYTES.typical;
    const pieceBytes = entryBytes + filterTo - entries[0]!.filterFrom;
    const longBytes = Math.min(LONG_PIECE.bytesMax, LONG_PIECE.keys * key.length);
    if (pieceBytes < Math.max(PIECE_BYTES, longBytes) && at + 1 < checksums.length) {
      hasLongPieces ||= pieceBytes >= PIECE_BYTES;
      continue;
    }
    pieces.push(add(entries, filters));
    [entries, entryBytes] = [[], 0];
  }
  const root = add(pieces, null);
  for (const [at, number] of [digest, root.offset, root.bytes, root.checksum].entries())
    header.writeUInt32LE(number, 4 * at);
  // `Buffer.concat` would return a small index as a view of a pooled slab, which the table would keep in memory.
  const index = Buffer.allocUnsafeSlow(offset);
  parts.reduce((at, part) => at + part.copy(index, at), 0);
  return { bytes: index, hasLongPieces };
}

/** Returns where the root of an index of `indexBytes` lies, or null if the header is not that of the table with this digest. */
export function decodeIndexHeader(header: Buffer, digest: number, indexBytes: number): CheckedBlock | null {
  const root = {
    offset: header.readUInt32LE(4),
    bytes: header.readUInt32LE(8),
    checksum: header.readUInt32LE(12),
  };
  return header.readUInt32LE(0) === digest && root.offset + root.bytes === indexBytes ? root : null;
}

/** Returns whether `index` is the complete and undamaged index of the table with this digest. */
export function isIntactIndex(index: Buffer, digest: number): boolean {
  const isIntact = ({ offset, bytes, checksum }: CheckedBlock): boolean =>
    verifyBlockChecksum(index, offset, offset + bytes) === checksum;
  const root = index.length < INDEX_HEADER_BYTES ? null : decodeIndexHeader(index, digest, index.length);
  if (root === null || !isIntact(root)) return false;
  const pieces = new BlockReader(index.subarray(root.offset, -TRAILER_BYTES));
  for (let at = 0; at < pieces.restarts; at++) if (!isIntact(blockAt(pieces, at))) return false;
  return true;
}

function readBlock(value: VarintReader): CheckedBlock {
  return { offset: value.next(), bytes: value.next() + TRAILER_BYTES, checksum: value.next() };
}

/** Returns the block to which an entry of a piece or of the root leads. */
export function blockAt(piece: BlockReader, at: number): CheckedBlock {
  return readBlock(piece.valueOfRestart(at));
}

/** Returns the data block of a piece that may hold a key, or null if its filter rules that out. `hash` is the key's hash. */
export function findBlock(contents: Buffer, key: Uint8Array, hash: number): CheckedBlock | null {
  const piece = new BlockReader(contents);
  const value = piece.valueOfRestart(piece.findRestart(key));
  const block = readBlock(value);
  const from = value.next();
  const to = value.next() - 1;
  if (to < from) return block;
  const bits = (to - from) * 8;
  const step = (hash >>> 17) | (hash << 15);
  for (let probes = contents[to]!, probe = hash; probes > 0; probes--, probe = (probe + step) | 0) {
    const bit = (probe >>> 0) % bits;
    if ((contents[from + (bit >>> 3)]! & (1 << (bit & 7))) === 0) return null;
  }
  return block;
}
