/** Defines the options for opening a LevelDB store, with their defaults and the reasons for them. */

import type { RowBatch } from '../../common/bytes/row-batch.ts';
import {
  NODE_MEMORY_BYTES,
  VALUE_LOG_BYTES_MIN,
  VIEW_DISK_BYTES,
  VIEW_MEMORY_BYTES_MAX,
} from '../../common/limits.ts';
import type { Disk } from '../../disk/disk.ts';
import type { RecordCipher } from '../../disk/encryption/index.ts';
import type { StoreDamage } from '../../disk/tables/index.ts';

const THREAD_POOL_SIZE = Math.max(1, Number.parseInt(process.env.UV_THREADPOOL_SIZE ?? '4', 10) || 1);

/** The default store options, sized for a node with two cores and a few GiB of data. */
export const LEVEL_STORE_DEFAULTS = {
  /**
   * The size of the cache for data blocks. The next option sizes the cache for the tables' indexes, which
   * make up about 3% of a table. It shrinks by what the store needs for its files otherwise (`StoreReader`).
   */
  cacheBytes: 64 * 1024 * 1024,
  indexCacheBytes: 256 * 1024 * 1024,
  /**
   * A start verifies about this many bytes of the newest tables, and of the newest files of the value log. The others are
   * verified when they are read, and in the background.
   */
  startTableBytes: 256 * 1024 * 1024,
  startValueBytes: 128 * 1024 * 1024,
  /** The pause between two searches for indexes that should move to files. */
  indexPauseMs: 1_000,
  /** If the store crashes within this time of a start that followed a crash, the next start verifies all files. */
  trialMs: 600_000,
  /** The interval between checks for new tables that LevelDB has written. */
  refreshMs: 100,
  /**
   * The pause between two background verifications of all store files. The next option limits their read
   * rate.
   */
  checkIntervalMs: 10_000,
  checkBytesPerSecond: 4 * 1024 * 1024,
  /**
   * The size of LevelDB's memtable. After a crash, up to two memtables' worth of writes are replayed from the
   * WAL. A checkpoint (every 64 MiB of WAL) writes a few tables.
   */
  writeBufferBytes: 16 * 1024 * 1024,
  tableBytesMax: 8 * 1024 * 1024,
  /** The memory that the index of a table of that size may take. All limits on indexes in memory are multiples of it. */
  tableIndexBytes: 1024 * 1024,
  /** The files that LevelDB keeps open. It opens tables only to write or compact them, so this is the least that it accepts. */
  openFilesMax: 74,
  /** The descriptors that the store keeps for its own reads. */
  cachedFilesMax: 1_024,
  /** A store with more tables than this writes its whole list of them only after this many have changed. */
  checkedEditsMax: 1_024,
  /** LevelDB is reopened with a short MANIFEST at the first `sync` after that file has reached this length. */
  manifestBytesMax: 48 * 1024 * 1024,
  /** A longer MANIFEST is replaced before LevelDB opens. */
  manifestReadBytesMax: 1024 * 1024,
  /** The reads of blocks and values that may occupy threads of libuv's pool at a time. The others serve writes. */
  threadReadsMax: Math.ceil(THREAD_POOL_SIZE / 2),
  /** Queued batches are merged into one up to this size. A write with large values costs an fsync. */
  mergeBytesMax: 4 * 1024 * 1024,
  /** The bytes of batches that may wait in memory for disk space. This covers a replay of the WAL since a checkpoint. */
  heldBytesMax: 128 * 1024 * 1024,
  /**
   * The number of rows that a range deletion (`Store.clear`) deletes per batch, and the pause after each
   * batch. Together they limit it to 100,000 rows per second.
   */
  clearRowsMax: 500,
  clearPauseMs: 5,
  /** The maximum rate at which a range deletion (`Store.clear`) deletes data, in table bytes per second. */
  clearBytesPerSecond: 64 * 1024 * 1024,
  /**
   * The table bytes that a range deletion (`Store.clear`) reclaims with one compaction. `reclaimBytesMin` is
   * the smallest amount that is worth a compaction.
   */
  reclaimBytes: 8 * 1024 * 1024,
  reclaimBytesMin: 1024 * 1024,
  /**
   * A range deletion (`Store.clear`) waits while level 0 holds this many files. LevelDB slows all writes at
   * 8.
   */
  clearLevel0FilesMax: 6,
  /**
   * The maximum time for which a range deletion (`Store.clear`) is postponed in favour of other work, counted
   * from the call. The `shouldDeferClear` callback says whether there is such work.
   */
  clearDeferMs: 30_000,
  /** Limits on the memory and disk space that long-lived read views retain. See views.ts. */
  viewMemoryBytesMax: VIEW_MEMORY_BYTES_MAX,
  viewDiskBytes: VIEW_DISK_BYTES,
  /** The smallest value that goes to the value log. */
  valueLogBytesMin: VALUE_LOG_BYTES_MIN,
  /** The bounds of the size at which a file of the value log ends. It grows with the value log. */
  valueFileBytesMin: 4 * 1024 * 1024,
  valueFileBytesMax: 32 * 1024 * 1024,
  /** The value log keeps about this many samples in memory, or fewer with long keys, but at least a few for each file (values/samples.ts). */
  valueSamplesMax: 65_536,
  /** The pause between two steps of the value log's garbage collection, unless it has more work. */
  collectPauseMs: 250,
  /** The pause between two searches for garbage in the tables (reclaimer.ts). */
  reclaimPauseMs: 1_000,
} as const;

type Numbers<T> = { readonly [name in keyof T]: number };

/** The location of the store's files and its tuning options (defaults: `LEVEL_STORE_DEFAULTS`). */
export interface LevelStoreOptions extends Numbers<typeof LEVEL_STORE_DEFAULTS> {
  readonly disk: Pick<Disk, 'removeSync'>;
  /** The path of the store's directory, relative to the root of `disk`. */
  readonly path: string;
  /** Encrypts all values, after their compression. A store is encrypted from its creation, or never. */
  readonly cipher?: RecordCipher | undefined;
  /**
   * If true, opening the store repairs damage or drops the damaged rows instead of failing. The caller must
   * then handle the lost ranges in `checked.lost`.
   */
  readonly repairsDamage?: boolean;
  /** If true, opening the store verifies all of its files. That is needed after damage, which it may have failed to record. */
  readonly verifiesAll?: boolean;
  /** Returns whether the large value of this row belongs in the value log. Without it, none does. */
  readonly maySeparate?: (batch: RowBatch, row: number) => boolean;
  /**
   * Returns true while other work should take priority over range deletions, which cost as much as writing
   * the rows did.
   */
  readonly shouldDeferClear?: () => boolean;
  /**
   * Returns the free disk space, and the amount of free space below which the node refuses writes. The store
   * uses them to limit the size of the obsolete tables that open views keep on disk, and to avoid filling the disk.
   */
  readonly diskSpace?: () => { readonly freeBytes: number; readonly reserveBytes: number };
  /** Called when the store begins to hold its writes in memory because the disk is full, and when it has written them. */
  readonly onHolding?: (isHolding: boolean) => void;
  /**
   * Called before the one-time scan for old key versions that shadow newer ones, which a store can have
   * until it has been checked (version-order.ts). `bytes` is the size of the tables that the scan will read.
   */
  readonly onVersionCheck?: (bytes: number) => void;
  /**
   * Called once, when damage is first detected in the open store, before any call fails because of it.
   * Reopening the store repairs the damage.
   */
  readonly onDamage?: (damage: StoreDamage) => void;
}

/** Returns the free disk space below which the store writes nothing. It is little more than a flush of the memtable needs. */
export function flushRoomBytes({ writeBufferBytes }: LevelStoreOptions, reserveBytes: number): number {
  return Math.min(reserveBytes / 8, 1.25 * writeBufferBytes);
}

/** The share of additional memory that goes to the caches. The rest covers fragmentation and blocks that await collection. */
const CACHE_SHARE = 3 / 4;

/** Returns the sizes of the caches for a node's memory budget, which must lie within `NODE_MEMORY_BYTES`. */
export function cachesFor(memoryBytes: number): Pick<LevelStoreOptions, 'cacheBytes' | 'indexCacheBytes'> {
  const { cacheBytes, indexCacheBytes } = LEVEL_STORE_DEFAULTS;
  const extraBytes = memoryBytes - NODE_MEMORY_BYTES.default;
  const factor =
    1 + (extraBytes > 0 ? CACHE_SHARE * extraBytes : extraBytes) / (cacheBytes + indexCacheBytes);
  return {
    cacheBytes: Math.round(factor * cacheBytes),
    indexCacheBytes: Math.round(factor * indexCacheBytes),
  };
}
