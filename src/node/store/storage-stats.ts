/**
 * What a node's storage costs: how often a byte of a client is written, how much more is on the disk than the data needs, and
 * how often writers had to wait for compaction. Plain arithmetic over counters that the WAL, the store and the core keep; it
 * reads no disk. All counters begin with the process.
 */

import type { LevelStats } from '../../common/disk/leveldb.ts';
import type { BatchStats } from './level-store.ts';
import type { ViewStats } from './views.ts';

/** Below that much of clients' writes the WAL, whose file grows ahead, says nothing about their amplification. */
const AMPLIFICATION_BYTES_MIN = 1024 * 1024;

/** Bytes, files and ms of one node; a field of the figures that its Status call returns as JSON. */
export interface StorageStats extends BatchStats, ViewStats {
  /** Keys and values of all writes of clients that took effect in the replicas of this node. */
  readonly clientBytes: number;
  /** Written to the WAL. */
  readonly walBytesWritten: number;
  /** Written to tables by flushes and compactions, to the MiB per level. LevelDB's own log is not among them. */
  readonly tableBytesWritten: number;
  /** In all tables now, to the MiB per level. */
  readonly tableBytes: number;
  /** In the tables of the deepest level that has any, to the MiB. */
  readonly deepestBytes: number;
  /** Files in level 0 now: LevelDB slows writes down at 8 and stops them at 12. */
  readonly level0Files: number;
  /** (`walBytesWritten` + `tableBytesWritten`) / `clientBytes`; null before clients have written a MiB. */
  readonly writeAmplification: number | null;
  /**
   * `tableBytes` / `deepestBytes`: the usual estimate of an LSM tree. The deepest level holds each key once and nearly all of
   * the data; what is above it replaces or deletes something there, or is new. Null while the deepest level has less than
   * half a MiB. Too high while a store is loaded with new keys, too low for what is deleted in the deepest level only.
   */
  readonly spaceAmplification: number | null;
}

/** Returns the figures that follow from the counters. */
export function computeStorageStats(
  clientBytes: number,
  walBytesWritten: number,
  store: LevelStats & BatchStats & ViewStats,
): StorageStats {
  const { tableBytesWritten, tableBytes, deepestBytes, level0Files } = store;
  const { batches, batchBytes, slowBatches, slowBatchMs, longestBatchMs } = store;
  const { views, oldestViewMs, viewMemoryBytes, viewDiskBytes, revokedViews } = store;
  return {
    ...{ clientBytes, walBytesWritten, tableBytesWritten, tableBytes, deepestBytes, level0Files },
    ...{ batches, batchBytes, slowBatches, slowBatchMs, longestBatchMs },
    ...{ views, oldestViewMs, viewMemoryBytes, viewDiskBytes, revokedViews },
    writeAmplification:
      clientBytes < AMPLIFICATION_BYTES_MIN ? null : (walBytesWritten + tableBytesWritten) / clientBytes,
    spaceAmplification: deepestBytes > 0 ? tableBytes / deepestBytes : null,
  };
}
