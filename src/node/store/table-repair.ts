/**
 * Makes a whole table of what is left of a damaged one, and tells which keys it may have had besides. Blocks are taken as they are
 * stored, or not at all; index and filter hold nothing that the rows do not say. No I/O.
 * INVARIANT: every row whose newest version in the table is not in the new one lies in a lost range.
 */

import { keyAfter } from '../../common/bytes.ts';
import { crc32c } from '../../common/crc32c.ts';
import {
  type BlockHandle,
  BlockReader,
  decodeFooter,
  decompressBlock,
  digestOf,
  encodeTable,
  FOOTER_BYTES,
  maskCrc,
  TAG_BYTES,
  type TableEntry,
  TRAILER_BYTES,
  verifyBlockChecksum,
} from '../../common/tables/index.ts';
import type { RowRange } from './contract.ts';

/** What disks lose, or give back as it was earlier. */
export const PAGE_BYTES = 4096;

/** A block of rows that matches its checksum, with its first and last key. */
interface Block extends BlockHandle {
  readonly stored: Buffer;
  readonly first: Buffer;
  readonly last: Buffer;
}

/** What has come of a table. */
export interface RepairedTable {
  /** Null: nothing is left of it. */
  readonly table: { readonly entry: TableEntry; readonly bytes: Buffer } | null;
  readonly lost: RowRange[];
}

function readVerifiedBytes(file: Buffer, { offset, bytes }: BlockHandle): Buffer | null {
  const stored = file.subarray(offset, offset + bytes);
  return stored.length === bytes && verifyBlockChecksum(stored) !== null ? stored : null;
}

/** Null also for what has a right checksum and no rows, as a filter has. */
function readDataBlock(file: Buffer, handle: BlockHandle): Block | null {
  const stored = readVerifiedBytes(file, handle);
  const contents = stored && decompressBlock(stored);
  if (stored === null || contents === null || contents.length < 8) return null;
  const entries = new BlockReader(contents);
  if (!entries.next()) return null;
  const first = entries.key(TAG_BYTES);
  while (entries.next());
  return { ...handle, stored, first, last: entries.key(TAG_BYTES) };
}

function findBlocksByIndex(file: Buffer): Block[] {
  const footer = decodeFooter(file.subarray(-FOOTER_BYTES));
  const index = footer && readVerifiedBytes(file, footer.index);
  const handles = index === null ? [] : new BlockReader(decompressBlock(index)).handles();
  return handles.flatMap((handle) => readDataBlock(file, handle) ?? []);
}

/** Without an index: a block ends where four bytes are the checksum of all since its start. Nothing is found behind a bad one. */
function findBlocksByChecksums(file: Buffer, largest: Buffer): Block[] {
  const blocks: Block[] = [];
  let [offset, summed, crc] = [0, 0, 0];
  for (let at = 0; at + TRAILER_BYTES <= file.length; at++) {
    if (file[at]! > 1 || at < offset) continue;
    crc = crc32c(file.subarray(summed, at + 1), crc);
    summed = at + 1;
    if (maskCrc(crc) !== file.readUInt32LE(summed)) continue;
    const block = readDataBlock(file, { offset, bytes: at + TRAILER_BYTES - offset });
    if (block === null) break;
    blocks.push(block);
    if (block.last.equals(largest)) break;
    [offset, summed, crc] = [at + TRAILER_BYTES, at + TRAILER_BYTES, 0];
  }
  return blocks;
}

/**
 * Leaves out what may be another table's: an old page can hold whole blocks. A page is this table's if a block that reaches over
 * one of its ends matches its checksum.
 */
function dropForeignBlocks(blocks: readonly Block[], entry: TableEntry): readonly Block[] {
  const checksums = Uint32Array.from(blocks, ({ stored }) => stored.readUInt32LE(stored.length - 4));
  if (digestOf(checksums) === entry.digest) return blocks;
  const pageOf = (offset: number): number => Math.floor(offset / PAGE_BYTES);
  const ends = blocks.map(({ offset, bytes }) => [pageOf(offset), pageOf(offset + bytes - 1)]);
  const pages = new Set(ends.filter(([first, last]) => first !== last).flat());
  const own = blocks.filter(({ offset }) => pages.has(pageOf(offset)));
  // The whole file is another one, if it begins with another row, or lacks nothing and has another digest.
  const hasOtherFirstKey = own[0]?.offset === 0 && !own[0].first.equals(entry.smallest);
  return hasOtherFirstKey || (entry.digest !== undefined && findLostRanges(own, entry).length === 0)
    ? []
    : own;
}

/** A row's versions come newest first: the key before a gap has lost only older ones, the key behind it perhaps its newest. */
function findLostRanges(blocks: readonly Block[], { smallest, largest }: TableEntry): RowRange[] {
  const after = (tagged: Buffer): Uint8Array => keyAfter(tagged.subarray(0, -TAG_BYTES));
  const gaps: RowRange[] = [];
  let from: Uint8Array = smallest.subarray(0, -TAG_BYTES);
  let end = 0;
  for (const { offset, bytes, first, last } of blocks) {
    if (offset !== end) gaps.push({ from, to: after(first) });
    from = after(last);
    end = offset + bytes;
  }
  if (blocks.at(-1)?.last.equals(largest) !== true) gaps.push({ from, to: after(largest) });
  return gaps;
}

/** Mends a table of which `file` is left. */
export function repairTable(file: Buffer, entry: TableEntry): RepairedTable {
  const indexed = findBlocksByIndex(file);
  const blocks = dropForeignBlocks(
    indexed.length > 0 ? indexed : findBlocksByChecksums(file, entry.largest),
    entry,
  );
  const lost = findLostRanges(blocks, entry).filter(({ from, to }) => Buffer.compare(from, to) < 0);
  if (blocks.length === 0) return { table: null, lost };
  const bytes = encodeTable(blocks);
  const bounds = { smallest: blocks[0]!.first, largest: blocks.at(-1)!.last };
  return {
    table: { entry: { number: entry.number, level: entry.level, bytes: bytes.length, ...bounds }, bytes },
    lost,
  };
}
