/**
 * The topology store inside a router, durable on this machine's disk: for clusters that live on one machine.
 * Owns its row format and what damage it can detect; the semantics are `TopologyTable`'s.
 * INVARIANT: every batch is written with `sync: true` before anybody hears of it, so no memtable switch
 * leaves an unsynced log behind: `level-store.ts` has to flush, this does not. The directory is fsynced
 * after it: that keeps the name of a new log, and on macOS LevelDB's own fsync ends in the drive's cache.
 * INVARIANT: after a failed write no other is tried and nothing is answered from memory: LevelDB would go on
 * in a log that is torn in the middle, whose reader skips what follows the tear. It has to be opened again.
 * INVARIANT: that reader drops damaged blocks in silence, so the header sums up all rows: a lost or stale row
 * is found. Only the loss of the newest batches together cannot be told from a power cut before them.
 */
import { randomBytes } from 'node:crypto';
import { Packr } from 'msgpackr';
import { readU64, writeU64 } from '../../common/bytes.ts';
import { crc32c } from '../../common/crc32c.ts';
import type { DiskErrorCode } from '../../common/disk/disk.ts';
import { isCorruption, type LevelDatabase, openLevel, toDiskError } from '../../common/disk/leveldb.ts';
import { openDirectory } from '../../common/disk/node-disk.ts';
import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { hashBytes } from '../../common/native-hash.ts';
import { checkDatabase, StoreDamage } from '../../common/tables/index.ts';
import type { StoreEntry, StoreKey } from '../controller/index.ts';
import { decideAll, type Job, newestEntries, QueuedStore } from './queued-store.ts';
import { isValidEntry, type StoreCommit, type StoreState, TopologyTable } from './topology-store.ts';

const FORMAT = 1;
const ROW_HEAD_BYTES = 16;
const HEADER_KEY = 'store';
const ENTRY_PREFIX = 'entry/';
const SIZES = {
  cacheBytes: 1024 * 1024,
  writeBufferBytes: 4 * 1024 * 1024,
  tableBytesMax: 2 * 1024 * 1024,
  openFilesMax: 100,
};

interface Header {
  readonly storeId: string;
  readonly digest: string;
}

/** Told by the store. */
export interface EmbeddedTopologyStoreOptions {
  /**
   * A write has failed. The store answers no more; the process must exit, or close the store and open it
   * again.
   */
  readonly onFailed?: (error: RingkeepError) => void;
}

// Plain maps without private extensions. Numbers are safe integers: above 32 bits they travel as doubles.
const packr = new Packr({ useRecords: false, copyBuffers: true, int64AsType: 'number', moreTypes: false });

/**
 *   key    "store" (the header)  |  "entry/" then the StoreKey                     UTF-8
 *   value   0  u8   format version, 1
 *           1  3 B  zero
 *           4  u32  CRC-32C of the key, then bytes 0 to 3, then all from byte 8 on
 *           8  u64  revision: the entry's; in the header the store's
 *          16       msgpack of the value; in the header {storeId, digest}
 *   digest: sum modulo 2^64 of xxHash64(key, value) over all entry rows, as 16 hexadecimal digits
 */
function encodeRow(key: string, revision: number, value: unknown): Buffer {
  const packed = packr.pack(value);
  const row = Buffer.alloc(ROW_HEAD_BYTES + packed.length);
  row.writeUInt8(FORMAT, 0);
  writeU64(row, 8, revision);
  // Copied, since `packed` is a view on a slab that the next pack writes over.
  row.set(packed, ROW_HEAD_BYTES);
  row.writeUInt32LE(rowChecksum(key, row), 4);
  return row;
}

function rowChecksum(key: string, row: Buffer): number {
  return crc32c(row.subarray(8), crc32c(row.subarray(0, 4), crc32c(Buffer.from(key))));
}

function decodeRow(key: string, row: Buffer): { revision: number; value: unknown } {
  if (row.length < ROW_HEAD_BYTES || row.readUInt32LE(4) !== rowChecksum(key, row)) {
    throw damagedError(`the row "${key}" fails its checksum`);
  }
  const version = row.readUInt8(0);
  if (version !== FORMAT) {
    throw new RingkeepError('FORMAT_TOO_NEW', `the topology store has format ${version}, expected ${FORMAT}`);
  }
  return { revision: readU64(row, 8), value: packr.unpack(row.subarray(ROW_HEAD_BYTES)) };
}

function rowHash(key: string, row: Buffer): bigint {
  return hashBytes(Buffer.concat([Buffer.from(key), row]));
}

function toHex(digest: bigint): string {
  return digest.toString(16).padStart(16, '0');
}

function damagedError(detail: string): RingkeepError {
  return new RingkeepError('DAMAGED', `topology store: ${detail}`);
}

/** Tells whether a store was not opened for its bytes: LevelDB calls a lack of permission or of descriptors an I/O error too. */
export function isDamage(error: unknown): error is RingkeepError {
  if (!(error instanceof RingkeepError) || error.code !== 'DAMAGED') return false;
  return error.cause === undefined || error.cause instanceof StoreDamage || isCorruption(error);
}

const OPEN_CODES: Partial<Record<DiskErrorCode, ErrorCode>> = {
  ELOCKED: 'DIRECTORY_IN_USE',
  ENOSPC: 'DISK_FULL',
  EIO: 'DAMAGED',
};

function toOpenError(error: unknown): RingkeepError {
  if (error instanceof RingkeepError) return error;
  const disk = toDiskError(error, 'topology store');
  return new RingkeepError(OPEN_CODES[disk.code] ?? 'INTERNAL', disk.message, 'not_applied', { cause: disk });
}

function toWriteError(error: unknown, operation: string): RingkeepError {
  const disk = toDiskError(error, `topology store: ${operation}`);
  return new RingkeepError(disk.code === 'ENOSPC' ? 'DISK_FULL' : 'INTERNAL', disk.message, 'unknown', {
    cause: disk,
  });
}

/**
 * Opens or creates the store in `directory`. Rejects with a RingkeepError: DIRECTORY_IN_USE when another
 * process has it, DAMAGED when a row or LevelDB's own files fail their checks, FORMAT_TOO_NEW, DISK_FULL,
 * INTERNAL.
 */
export async function openEmbeddedTopologyStore(
  directory: string,
  options: EmbeddedTopologyStoreOptions = {},
): Promise<EmbeddedTopologyStore> {
  let opened: Pick<RowWriter, 'close'> | null = null;
  try {
    // LevelDB may end the process where it reads a damaged table, and drops a log that it cannot read.
    await checkDatabase(directory);
    const level = await openLevel(directory, SIZES);
    opened = level;
    // Its snapshot ends before the first write. One that is older than a write could bring old rows back
    // (docs/internals/leveldb.md).
    const rows = await level.iterator().all();
    const database = await openRowWriter(level, directory);
    opened = database;
    if (rows.length === 0) {
      const header = { storeId: randomBytes(8).toString('hex'), digest: toHex(0n) } satisfies Header;
      const row = encodeRow(HEADER_KEY, 0, header);
      await database.write([{ type: 'put', key: Buffer.from(HEADER_KEY), value: row }]);
      rows.push([Buffer.from(HEADER_KEY), row]);
    }
    return new EmbeddedTopologyStore(database, restore(rows), options);
  } catch (error) {
    // The first error counts; one of closing would only hide it.
    await opened?.close().catch(() => undefined);
    throw toOpenError(error);
  }
}

/** The directory stays open, so that a write needs no descriptor when clients have taken them all. */
async function openRowWriter(level: LevelDatabase, path: string): Promise<RowWriter> {
  const directory = await openDirectory(path);
  return {
    write: (rows) => level.batch(rows, { sync: true }).then(() => directory.sync()),
    close: () => level.close().finally(() => directory.close()),
  };
}

/** Returns an empty store that ends with its router. */
export function createInMemoryTopologyStore(): EmbeddedTopologyStore {
  const state = { storeId: randomBytes(8).toString('hex'), revision: 0, entries: new Map() };
  const noop = async (): Promise<void> => {};
  return new EmbeddedTopologyStore({ write: noop, close: noop }, { state, hashes: new Map() }, {});
}

type Put = { type: 'put'; key: Uint8Array; value: Uint8Array };

/** Where an open store writes; it reads from memory. */
interface RowWriter {
  /** Resolves when they are durable. */
  write(rows: Put[]): Promise<void>;
  close(): Promise<void>;
}

interface LoadedRows {
  readonly state: StoreState;
  readonly hashes: Map<StoreKey, bigint>;
}

/** Checks every row and the digest over them. */
function restore(rows: readonly (readonly [Uint8Array, Uint8Array])[]): LoadedRows {
  const entries = new Map<StoreKey, StoreEntry>();
  const hashes = new Map<StoreKey, bigint>();
  let header: { revision: number; value: Header } | null = null;
  let digest = 0n;
  for (const [keyBytes, rowBytes] of rows) {
    const rowKey = Buffer.from(keyBytes).toString();
    const row = Buffer.from(rowBytes);
    const { revision, value } = decodeRow(rowKey, row);
    if (rowKey === HEADER_KEY) {
      header = { revision, value: value as Header };
      continue;
    }
    if (!rowKey.startsWith(ENTRY_PREFIX)) throw damagedError(`unknown row "${rowKey}"`);
    const key = rowKey.slice(ENTRY_PREFIX.length) as StoreKey;
    // The checksum says that this is what `compareAndSwap` was given; `isEntry` that it was given that under
    // this key.
    const entry = { key, revision, value } as StoreEntry;
    if (!isValidEntry(entry)) throw damagedError(`the row "${rowKey}" holds an invalid entry`);
    entries.set(key, entry);
    const hash = rowHash(rowKey, row);
    hashes.set(key, hash);
    digest = BigInt.asUintN(64, digest + hash);
  }
  if (header === null) throw damagedError('the header is missing');
  if (header.value.digest !== toHex(digest)) throw damagedError('rows are missing or out of date');
  return { state: { storeId: header.value.storeId, revision: header.revision, entries }, hashes };
}

/** See the head of this file; made by `openEmbeddedTopologyStore`. */
export class EmbeddedTopologyStore extends QueuedStore {
  readonly #database: RowWriter;
  readonly #options: EmbeddedTopologyStoreOptions;
  /** Ahead of the disk by the group in flight; what a job reads from it is told after that group. */
  readonly #table: TopologyTable;
  readonly #hashes: Map<StoreKey, bigint>;
  #digest = 0n;
  #failure: RingkeepError | null = null;

  constructor(database: RowWriter, restored: LoadedRows, options: EmbeddedTopologyStoreOptions) {
    super();
    this.#database = database;
    this.#options = options;
    this.#table = new TopologyTable(restored.state);
    this.#hashes = restored.hashes;
    for (const hash of this.#hashes.values()) this.#digest = BigInt.asUintN(64, this.#digest + hash);
  }

  get storeId(): string {
    return this.#table.storeId;
  }

  /** Writes the commits of a group as one synced batch. */
  protected async commitGroup(group: readonly Job[]): Promise<readonly StoreCommit[]> {
    if (this.#failure !== null) throw this.#failure;
    const commits = decideAll(group, this.#table);
    if (commits.length === 0) return commits;
    await this.#database.write(this.#encode(commits)).catch((error: unknown) => {
      this.#failure = toWriteError(error, 'write');
      this.#options.onFailed?.(this.#failure);
      throw this.#failure;
    });
    return commits;
  }

  protected release(): Promise<void> {
    return this.#database.close().catch((error: unknown) => {
      throw toWriteError(error, 'close');
    });
  }

  /**
   * Returns the rows that bring the disk to the state after `commits`: each key's newest row, and the header.
   */
  #encode(commits: readonly StoreCommit[]): Put[] {
    const rows = newestEntries(commits).map((entry) => {
      const rowKey = ENTRY_PREFIX + entry.key;
      const row = encodeRow(rowKey, entry.revision, entry.value);
      const hash = rowHash(rowKey, row);
      this.#digest = BigInt.asUintN(64, this.#digest - (this.#hashes.get(entry.key) ?? 0n) + hash);
      this.#hashes.set(entry.key, hash);
      return { type: 'put' as const, key: Buffer.from(rowKey), value: row };
    });
    const header = { storeId: this.storeId, digest: toHex(this.#digest) } satisfies Header;
    const row = encodeRow(HEADER_KEY, commits.at(-1)!.revision, header);
    return [...rows, { type: 'put', key: Buffer.from(HEADER_KEY), value: row }];
  }
}
