/**
 * Computes a node's storage statistics: write amplification, space amplification, and how often writes waited
 * for compaction. It only does arithmetic on counters kept by the WAL, the store and the core, and does not
 * read the disk. All counters start at zero when the node starts.
 */

import type { BatchStats, LevelStoreStats } from './level-store.ts';
import type { ViewStats } from './views.ts';

/**
 * Write amplification is not reported until clients have written this many bytes. Below that, the WAL's
 * preallocation would dominate the ratio.
 */
const AMPLIFICATION_BYTES_MIN = 1024 * 1024;

/** The storage statistics of one node. They are part of the JSON that the node's Status call returns. */
export interface StorageStats extends BatchStats, ViewStats {
  /** The bytes of keys and values in all client writes that were applied to this node's replicas. */
  readonly clientBytes: number;
  /** The bytes written to the WAL. */
  readonly walBytesWritten: number;
  /**
   * The bytes written to tables by flushes and compactions, with a precision of 1 MiB per level. LevelDB's
   * own log is not included.
   */
  readonly tableBytesWritten: number;
  /** The size of the value log's files, and the bytes written to them, also by garbage collection. */
  readonly valueLogBytes: number;
  readonly valueLogBytesWritten: number;
  /** The current size of all tables in bytes, with a precision of 1 MiB per level. */
  readonly tableBytes: number;
  /** The size in bytes of the tables in LevelDB's deepest non-empty level, with a precision of 1 MiB. */
  readonly deepestBytes: number;
  /** The current number of files in level 0. LevelDB slows writes down at 8 files and stops them at 12. */
  readonly level0Files: number;
  /** (`walBytesWritten` + `tableBytesWritten` + `valueLogBytesWritten`) / `clientBytes`; null before clients have written a MiB. */
  readonly writeAmplification: number | null;
  /**
   * `tableBytes` / `deepestBytes`, the usual estimate of space amplification in an LSM tree. The deepest
   * level holds each key once and nearly all of the data, while higher levels hold updates, deletions and new
   * keys. Null while the deepest level has less than half a MiB. The estimate is too high while new keys are
   * being loaded, and too low if the deepest level holds much deleted data.
   */
  readonly spaceAmplification: number | null;
}

/** Computes the storage statistics from the raw counters. */
export function computeStorageStats(
  clientBytes: number,
  walBytesWritten: number,
  store: Omit<LevelStoreStats, 'queuedBytes' | 'valueLogFiles' | 'mayHaveHeads'>,
): StorageStats {
  const { tableBytesWritten, tableBytes, deepestBytes, level0Files } = store;
  const { valueLogBytes, valueLogBytesWritten } = store;
  const { batches, batchBytes, slowBatches, slowBatchMs, longestBatchMs } = store;
  const { views, oldestViewMs, viewMemoryBytes, viewDiskBytes, revokedViews } = store;
  return {
    clientBytes,
    walBytesWritten,
    tableBytesWritten,
    tableBytes,
    deepestBytes,
    level0Files,
    valueLogBytes,
    valueLogBytesWritten,
    batches,
    batchBytes,
    slowBatches,
    slowBatchMs,
    longestBatchMs,
    views,
    oldestViewMs,
    viewMemoryBytes,
    viewDiskBytes,
    revokedViews,
    writeAmplification:
      clientBytes < AMPLIFICATION_BYTES_MIN
        ? null
        : (walBytesWritten + tableBytesWritten + valueLogBytesWritten) / clientBytes,
    spaceAmplification: deepestBytes > 0 ? tableBytes / deepestBytes : null,
  };
}
