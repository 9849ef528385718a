/** What is built on single operations: scans, watches, read views, the near cache, leases, locks, updates, calls for many keys, histories. */
export * from './bulk.ts';
export { mapBounded } from './concurrency.ts';
export type { KeyspaceContext } from './context.ts';
export { HistoryRecorder } from './history.ts';
export { Lease } from './lease.ts';
export { type LeaseClock, leaseClockAt, processLeaseClock, steeredClocks } from './lease-clock.ts';
export { Loader } from './loader.ts';
export { type Lock, takeLease, takeLock, tryLock } from './lock.ts';
export { type CacheFigures, type CacheOptions, checkCache, NearCache } from './near-cache.ts';
export {
  behind,
  hasOneTag,
  isEmpty,
  isWithin,
  partitionsOf,
  type Range,
  type RangeOptions,
  rangeOf,
  rangeOfKey,
} from './range.ts';
export { ReadView } from './read-view.ts';
export {
  type CountOptions,
  countPartition,
  countRows,
  entryOf,
  keyOf,
  type PageQuery,
  partitionPages,
  readPage,
  type ScannedEntry,
  type ScannedKey,
  type ScanOptions,
  scanned,
  scanQuery,
  scanRows,
} from './scan.ts';
export * from './stored.ts';
export { runUpdate, type UpdateResult } from './update.ts';
export { type Change, Watch, type WatchOptions } from './watch.ts';
export { WatchSlots } from './watch-slots.ts';
