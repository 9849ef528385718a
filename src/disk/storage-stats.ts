/** Defines the storage statistics in a node's status. The store counts them, and `ringkeep status` shows them. */

/**
 * Statistics of the store's write batches, timed from the call to LevelDB until its callback. LevelDB delays
 * a write by 1 ms when level 0 has 8 files, and blocks it at 12 files or while both memtables are full. The
 * times also include waiting for a pool thread and for the event loop to run the callback.
 */
export interface BatchStats {
  readonly batches: number;
  /**
   * The bytes of keys and values in all batches, including the node's internal rows. This approximates the
   * bytes written to LevelDB's log.
   */
  readonly batchBytes: number;
  /**
   * The number of batches that took longer than `SLOW_BATCH_MS`. The next two fields hold their total
   * duration and the duration of the longest batch.
   */
  readonly slowBatches: number;
  readonly slowBatchMs: number;
  readonly longestBatchMs: number;
}

/** Statistics of the long-lived views, which are those opened with a `ViewScope`. */
export interface ViewStats {
  readonly views: number;
  /** The age of the oldest view; 0 without views. */
  readonly oldestViewMs: number;
  /**
   * The bytes of memory (slabs of recent writes) that are retained only for open views. The next field is the
   * same for disk space (tables).
   */
  readonly viewMemoryBytes: number;
  readonly viewDiskBytes: number;
  /**
   * The number of views that the store has closed early to free memory or disk space, since it was opened.
   */
  readonly revokedViews: number;
}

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
