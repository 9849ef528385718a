/**
 * Lists the blocks to which LevelDB's index of a table leads. It decompresses the index piece by piece, because that of a
 * table of 8 MiB can have 170 MiB (index-size.ts). It does no I/O.
 */
import { decompress } from '../snappy.ts';
import { type BlockHandle, encodeVarints, isCompressed, TRAILER_BYTES, VarintReader } from './block.ts';

/** Snappy compresses each fragment of this many bytes on its own, so that no copy refers to an earlier fragment. */
const FRAGMENT_BYTES = 64 * 1024;
const PIECE_BYTES = 4 * FRAGMENT_BYTES;

/** Returns the length of the element at `at`, a literal or a copy, and of its output (format_description.txt of Snappy). */
function measureElement(bytes: Buffer, at: number): [bytes: number, outputBytes: number] {
  const [type, size] = [bytes[at]! & 3, bytes[at]! >>> 2];
  if (type === 1) return [2, 4 + (size & 7)];
  if (type > 1) return [type === 2 ? 3 : 5, size + 1];
  const lengthBytes = Math.max(0, size - 59);
  const length = 1 + (lengthBytes === 0 ? size : bytes.readUIntLE(at + 1, lengthBytes));
  return [1 + lengthBytes + length, length];
}

/**
 * Yields the result of `decompress` in pieces of up to 256 KiB, because the library cannot stream the raw format. Throws
 * unless the bytes come from Snappy's own compressor.
 */
function* decompressInPieces(bytes: Buffer): Generator<Buffer> {
  const header = new VarintReader(bytes);
  if (header.next() <= PIECE_BYTES) return yield decompress(bytes);
  for (let { at } = header; at < bytes.length;) {
    const from = at;
    let pieceBytes = 0;
    while (at < bytes.length && pieceBytes < PIECE_BYTES) {
      const [elementBytes, outputBytes] = measureElement(bytes, at);
      at += elementBytes;
      pieceBytes += outputBytes;
    }
    yield decompress(Buffer.concat([encodeVarints(pieceBytes), bytes.subarray(from, at)]));
  }
}

/** Returns the handles in a verified index block or metaindex block, as it is stored. */
export function handlesIn(stored: Buffer): BlockHandle[] {
  const contents = stored.subarray(0, -TRAILER_BYTES);
  const handles: BlockHandle[] = [];
  let rest: Buffer | null = null;
  for (const piece of isCompressed(stored) ? decompressInPieces(contents) : [contents]) {
    const entries: VarintReader = new VarintReader(rest === null ? piece : Buffer.concat([rest, piece]));
    for (;;) {
      const from = entries.at;
      // No entry shares a prefix with the previous key.
      entries.next();
      const keyBytes = entries.next();
      const valueBytes = entries.next();
      const end = entries.at + keyBytes + valueBytes;
      if (end > entries.bytes.length) {
        rest = entries.bytes.subarray(from);
        break;
      }
      // The list of restarts follows the entries. It begins with four zeroes, and no key is empty.
      if (keyBytes === 0) return handles;
      entries.at += keyBytes;
      handles.push(entries.handle());
      entries.at = end;
    }
  }
  return handles;
}
