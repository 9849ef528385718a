/**
 * Keeps the indexes of a store's tables (disk/tables/table-index.ts). A new table's index is in memory. Once the store has
 * many tables or large indexes, the indexes of the oldest move to files, which spares both the memory and their verification
 * at a start.
 * INVARIANT: an index file is complete and synced before it gets its name, and that name has the digest of its table.
 * INVARIANT: an index file exists only for a table that has passed its verification.
 */
import {
  type CheckedBlock,
  catchDamage,
  decodeIndexHeader,
  encodeIndex,
  INDEX_HEADER_BYTES,
  type IndexSize,
  isIntactIndex,
  type OpenFile,
  type ReadableFile,
  StoreDamage,
  type StoreFiles,
  type TableEntry,
  type TableLayout,
  TRAILER_BYTES,
  tableName,
} from '../../disk/tables/index.ts';
import type { BlockLoader } from './block-cache.ts';
import type { LevelStoreOptions } from './options.ts';

/** Returns whether index files may be written. They must not take the space that the WAL or a repair needs. */
export function hasRoomForIndexes({ diskSpace }: Pick<LevelStoreOptions, 'diskSpace'>): boolean {
  const space = diskSpace?.();
  return space === undefined || space.freeBytes > space.reserveBytes;
}

/** The size of the indexes that stay in memory, in multiples of `tableIndexBytes`. */
const MEMORY_INDEXES_MAX = 16;

/** Decides which indexes stay in memory. It is asked about tables from the newest to the oldest. */
export class IndexMemory {
  #tableBytesLeft: number;
  #indexBytesLeft: number;

  constructor(options: Pick<LevelStoreOptions, 'startTableBytes' | 'tableIndexBytes'>) {
    this.#tableBytesLeft = options.startTableBytes;
    this.#indexBytesLeft = MEMORY_INDEXES_MAX * options.tableIndexBytes;
  }

  /** Counts an index that is in memory, and returns whether it may stay there. */
  admits(table: TableEntry, index: TableIndex): boolean {
    this.#tableBytesLeft -= table.bytes;
    this.#indexBytesLeft -= index.memoryBytes;
    return this.#tableBytesLeft >= 0 && this.#indexBytesLeft >= 0;
  }
}

/** Returns whether a name is that of an index file, or of one that is being written. */
export function isIndexFile(name: string): boolean {
  return /^\d+\.[\da-f]{8}\.index(\.tmp)?$/.test(name);
}

/**
 * Returns the names that a table's index file can have. That of an index with long pieces begins with another zero. The
 * previous release takes such pieces for damage under the usual name, but under this one it deletes the file and builds its own.
 */
export function indexFileNames(table: TableEntry, digest: number): [withLongPieces: string, usual: string] {
  const usual = tableName(table).replace('ldb', `${digest.toString(16).padStart(8, '0')}.index`);
  return [`0${usual}`, usual];
}

/** Returns the index of a verified table from an intact file, whatever the size of its pieces, or null. Rejects with DiskError. */
export async function findIntactIndex(
  files: StoreFiles,
  table: TableEntry,
  { digest, largeIndex }: TableLayout,
): Promise<TableIndex | null> {
  for (const fileName of indexFileNames(table, digest)) {
    const found = files.stat(fileName) && (await catchDamage(files.read(fileName)));
    if (found instanceof Buffer && isIntactIndex(found, digest))
      return new TableIndex(files, table, { digest, largeIndex, fileName });
  }
  return null;
}

/** Describes an index that is not in memory. */
type StoredIndex = Pick<TableIndex, 'digest' | 'largeIndex' | 'fileName'>;

/** The index of one table. Methods that read its file fail with StoreDamage if that is damaged. */
export class TableIndex {
  /** A checksum of the checksums of the table's data blocks. */
  readonly digest: number;
  /** The size of LevelDB's own index of the table, if that is large. */
  readonly largeIndex: IndexSize | undefined;
  readonly fileName: string;
  readonly #files: StoreFiles;
  /** Null once the index is in its file. */
  #bytes: Buffer | null = null;
  #root: CheckedBlock | null = null;
  /** The read of the header that is in progress. Concurrent gets share it. */
  #readingRoot: Promise<CheckedBlock> | null = null;

  /** Creates the index of a table that has just been verified, or one that is read from its file. */
  constructor(files: StoreFiles, table: TableEntry, source: TableLayout | StoredIndex) {
    this.#files = files;
    this.digest = source.digest;
    this.largeIndex = source.largeIndex;
    if ('fileName' in source) {
      this.fileName = source.fileName;
      return;
    }
    const { bytes, hasLongPieces } = encodeIndex(source);
    this.fileName = indexFileNames(table, this.digest)[hasLongPieces ? 0 : 1];
    this.#bytes = bytes;
    this.#root = decodeIndexHeader(this.#bytes, this.digest, this.#bytes.length);
  }

  get isInMemory(): boolean {
    return this.#bytes !== null;
  }

  get memoryBytes(): number {
    return this.#bytes?.length ?? 0;
  }

  /** Returns a table's metadata, with what its verification has found. */
  describe({ level, number, bytes, smallest, largest }: TableEntry): TableEntry {
    const { digest, largeIndex } = this;
    const entry = { level, number, bytes, smallest, largest, digest };
    return largeIndex === undefined ? entry : { ...entry, largeIndex };
  }

  /** Returns the contents of a piece or of the root if the index is in memory, and otherwise undefined. */
  inMemory({ offset, bytes }: CheckedBlock): Buffer | undefined {
    return this.#bytes?.subarray(offset, offset + bytes - TRAILER_BYTES);
  }

  /** Returns where the root lies. */
  root(loader: BlockLoader, blocking: boolean): CheckedBlock | Promise<CheckedBlock> {
    if (this.#root !== null) return this.#root;
    if (this.#readingRoot !== null && !blocking) return this.#readingRoot;
    const decode = (header: Buffer): CheckedBlock => {
      // A wrong checksum or place is found when the root is read.
      this.#root = decodeIndexHeader(header, this.digest, this.file.stat().size);
      if (this.#root === null) throw new StoreDamage(this.fileName, 'its header is wrong');
      return this.#root;
    };
    const header = loader.read(this.file, 0, INDEX_HEADER_BYTES, blocking);
    const root = header instanceof Promise ? header.then(decode) : decode(header);
    if (!(root instanceof Promise)) return root;
    this.#readingRoot = root.finally(() => {
      this.#readingRoot = null;
    });
    return this.#readingRoot;
  }

  /** The file, which is open only while a read runs. Reads are rare beside the cache, and many may wait for a thread. */
  get file(): ReadableFile {
    return {
      name: this.fileName,
      stat: () => this.#withFile((file) => file.stat()),
      readSync: (into, offset) => this.#withFile((file) => file.readSync(into, offset)),
      read: async (into, offset) => {
        const file = this.#files.open(this.fileName);
        return file.read(into, offset).finally(() => file.closeSync());
      },
    };
  }

  #withFile<T>(use: (file: OpenFile) => T): T {
    const file = this.#files.open(this.fileName);
    try {
      return use(file);
    } finally {
      file.closeSync();
    }
  }

  /** Moves the index from memory to its file. Rejects with DiskError, and then keeps it in memory. */
  async store(): Promise<void> {
    if (this.#bytes === null) return;
    await this.#files.add(this.fileName, this.#bytes);
    this.#bytes = null;
  }

  /** Verifies the file, if there is one. */
  async check(): Promise<void> {
    if (this.#bytes === null && !isIntactIndex(await this.#files.read(this.fileName), this.digest))
      throw new StoreDamage(this.fileName, 'its content differs from what was written');
  }

  /** Deletes the file, if there is one. The next start deletes it if this fails. */
  remove(): void {
    if (this.#bytes === null) this.#files.remove([this.fileName]).catch(() => {});
  }
}
