/**
 * Reads a LevelDB table completely and verifies the checksum of every block, without decompressing the rows.
 * The result lists each block's checksum. Later reads compare against that list, so that an intact block from
 * another table is not mistaken for one of this table.
 */
import { crc32c } from '../../common/bytes/crc32c.ts';
import { diskError } from '../node-disk.ts';
import {
  type BlockHandle,
  contentBytesOf,
  decodeFooter,
  decompressBlock,
  FOOTER_BYTES,
  verifyBlockChecksum,
} from './block.ts';
import { type ReadableFile, StoreDamage, StoreFiles } from './files.ts';
import { handlesIn } from './index-handles.ts';
import { type IndexSize, isLargeIndex } from './index-size.ts';
import {
  CURRENT_NAME,
  decodeCurrent,
  emptyList,
  readManifest,
  type TableEntry,
  tableName,
} from './manifest.ts';

/** Bytes read and verified at a time. This blocks the event loop for a fraction of a millisecond. */
const WINDOW_BYTES = 1024 * 1024;

/**
 * The read buffer left over from verifying the previous table. It is kept for reuse, because every newly
 * allocated megabyte brings a full garbage collection closer.
 */
let spareWindow: Buffer | null = null;

/** The location and checksum of a block that passed verification. */
export interface CheckedBlock extends BlockHandle {
  readonly checksum: number;
}

/** The index, filters and checksums that the verification of a table has read. */
export interface TableLayout {
  /** LevelDB's index block as it is stored. Its contents can be twenty times as large, so they are not kept. */
  readonly storedIndex: Buffer;
  /** Undefined unless the index is large. */
  readonly largeIndex: IndexSize | undefined;
  /** The contents of LevelDB's filter block. */
  readonly filters: Buffer | null;
  /** The table's data blocks and their checksums, in file order. */
  readonly blocks: readonly BlockHandle[];
  readonly checksums: Uint32Array;
  readonly digest: number;
}

/** Returns a table's digest, computed from the checksums of its data blocks. */
export function digestOf(checksums: Uint32Array): number {
  return crc32c(new Uint8Array(checksums.buffer));
}

/** Verifies a table file and returns its layout. Rejects with StoreDamage. */
export async function checkTable(file: ReadableFile, entry: TableEntry): Promise<TableLayout> {
  const { size } = file.stat();
  if (size !== entry.bytes)
    throw new StoreDamage(file.name, `it has ${size} bytes instead of ${entry.bytes}`);
  const end = size - FOOTER_BYTES;
  const footer = decodeFooter(await file.read(Buffer.allocUnsafe(FOOTER_BYTES), end));
  if (footer === null) throw new StoreDamage(file.name, 'it has no footer');
  const readBlock = async (label: string, { offset, bytes }: BlockHandle) => {
    if (!(offset + bytes <= end)) throw new StoreDamage(file.name, `its ${label} lies beyond its end`);
    const stored = await file.read(Buffer.allocUnsafe(bytes), offset);
    if (verifyBlockChecksum(stored) === null)
      throw new StoreDamage(file.name, `its ${label} fails its checksum`);
    return stored;
  };
  const storedIndex = await readBlock('index', footer.index);
  const [handle] = handlesIn(await readBlock('metaindex block', footer.filters));
  const filters = handle === undefined ? null : decompressBlock(await readBlock('filter', handle), true);
  const blocks = handlesIn(storedIndex);
  const { checksums, contentBytes } = await checkDataBlocks(file, blocks, end);
  const digest = digestOf(checksums);
  if (digest !== (entry.digest ?? digest))
    throw new StoreDamage(file.name, 'it contains the rows of a different table');
  const bytes = contentBytesOf(storedIndex, 0, storedIndex.length);
  const indexSize = { bytes, blocks: blocks.length, contentBytes };
  const largeIndex = isLargeIndex(indexSize, size) ? indexSize : undefined;
  return { storedIndex, largeIndex, filters, blocks, checksums, digest };
}

async function checkDataBlocks(
  file: ReadableFile,
  blocks: readonly BlockHandle[],
  end: number,
): Promise<{ checksums: Uint32Array; contentBytes: number }> {
  const checksums = new Uint32Array(blocks.length);
  let contentBytes = 0;
  let window = spareWindow ?? Buffer.allocUnsafeSlow(WINDOW_BYTES);
  spareWindow = null;
  let from = 0;
  let to = 0;
  for (let at = 0; at < blocks.length; at++) {
    const { offset, bytes } = blocks[at]!;
    if (offset + bytes > to) {
      from = offset;
      to = offset + Math.max(bytes, Math.min(WINDOW_BYTES, end - offset));
      if (window.length < to - from) window = Buffer.allocUnsafeSlow(to - from);
      await file.read(window.subarray(0, to - from), from);
    }
    const checksum = verifyBlockChecksum(window, offset - from, offset - from + bytes);
    if (checksum === null) throw new StoreDamage(file.name, `the data block at ${offset} fails its checksum`);
    checksums[at] = checksum;
    contentBytes += contentBytesOf(window, offset - from, offset - from + bytes);
  }
  if (window.length === WINDOW_BYTES) spareWindow = window;
  return { checksums, contentBytes };
}

/** Opens the file of a table, verifies it and closes it. Rejects with StoreDamage. */
export async function openAndCheckTable(files: StoreFiles, entry: TableEntry): Promise<TableLayout> {
  const file = files.open(tableName(entry));
  return checkTable(file, entry).finally(() => file.close());
}

/**
 * Verifies the MANIFEST and all tables of a closed LevelDB, if the directory contains one. Also checks that
 * its log files are readable, because LevelDB treats a log that it cannot open or read as empty and deletes
 * it (db/db_impl.cc, RecoverLogFile). Rejects with a DiskError, which may be a StoreDamage.
 */
export async function checkDatabase(directory: string): Promise<void> {
  const files = new StoreFiles(directory);
  if (!files.hasDatabase()) return;
  const number = decodeCurrent(await files.read(CURRENT_NAME));
  const { tables, log } = await readManifest(files, emptyList(number));
  for (const table of tables) await openAndCheckTable(files, table);
  const logs = files.list().filter((name) => /^\d+\.log$/.test(name) && Number.parseInt(name, 10) >= log);
  for (const name of logs) await files.read(name).catch(ignoreMissingFile);
}

/**
 * Ignores the error for a LevelDB log file that has disappeared since the directory was listed, and rethrows
 * any other error. The file disappears if another process has the database open and has flushed its memtable.
 * That conflict is reported later, when this process fails to lock the database.
 */
function ignoreMissingFile(error: unknown): void {
  if (!(error instanceof StoreDamage) || diskError(error.cause).code !== 'ENOENT') throw error;
}
