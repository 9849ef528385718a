/**
 * Exports the client features that are built on single operations: scans, watches, read views, the near
 * cache, leases, locks, updates, multi-key calls and history recording.
 */
export { acquire, type LeaseTarget } from './acquire.ts';
export * from './bulk.ts';
export { BulkLoader } from './bulk-loader.ts';
export { CallDeadline, cancelled } from './call-deadline.ts';
export { CallLimit, runLimited } from './call-limit.ts';
export { type TurnKeys, WHOLE_RUN } from './call-turns.ts';
export { mapBounded } from './concurrency.ts';
export type { KeyspaceContext } from './context.ts';
export { type PageOptions, scanPages } from './export-scan.ts';
export { checkOneKey, refuseOptions } from './extra-arguments.ts';
export { type PutEntry, takeEntries } from './given-entries.ts';
export { HistoryRecorder } from './history.ts';
export { interruptible, prepareIterator } from './iterators.ts';
export { nameOf, type WrittenKey } from './key-name.ts';
export { type KeyspacesOptions, listKeyspaces, listVisibleKeyspaces } from './keyspace-list.ts';
export { ignoreRingkeepError, Lease } from './lease.ts';
export { type LeaseClock, leaseClockFor, processLeaseClock, testClocks } from './lease-clock.ts';
export { holderName, type Lock, leaseTarget, takeLease, takeLock, tryLock } from './lock.ts';
export { type CacheFigures, type CacheOptions, NearCache, resolveCacheOptions } from './near-cache.ts';
export { type Access, admitted, closedError, PendingCalls } from './pending-calls.ts';
export { forBulkCall, forBulkCommand, repeatWhileShed, withPriority } from './priority.ts';
export {
  hasOneTag,
  isEmpty,
  isWithin,
  keyAfter,
  type Range,
  type RangeOptions,
  rangeOf,
  rangeOfKey,
  visibleRangeOf,
} from './range.ts';
export { readTopology, recentTopologyOf } from './read-topology.ts';
export { ReadView } from './read-view.ts';
export { forSalvage } from './salvage.ts';
export {
  type CountOptions,
  countPartition,
  countRows,
  type PageQuery,
  partitionPages,
  readPage,
  type ScannedEntry,
  type ScannedKey,
  type ScanOptions,
  scanMapped,
  scanQuery,
  scanRows,
  TRANSACTION_SCAN_NAMES,
  toScannedEntry,
  toScannedKey,
  withPageReader,
} from './scan.ts';
export { type Queueing, ScheduledCall } from './scheduled-call.ts';
export { Scheduler } from './scheduler.ts';
export { openCursor, sealCursor } from './sealed-cursor.ts';
export { askOwner, baseSlicesIn, halvesIn, isSplit, overlaps, slicesIn, unlessSplit } from './slices.ts';
export { waitForSession } from './standby-wait.ts';
export * from './stored-values.ts';
export {
  type Compute,
  computeFrom,
  computeValue,
  expiryOfUpdate,
  runUpdate,
  storedValue,
  type UpdateResult,
} from './update.ts';
export {
  checkClosingOptions,
  checkWaitOptions,
  limitWait,
  WAIT_NAMES,
  type WaitOptions,
  whenConnected,
} from './wait-limit.ts';
export {
  type Change,
  type ChangeValue,
  toChange,
  Watch,
  type WatchItem,
  type WatchOptions,
} from './watch.ts';
export { type FeedItem, type FeedOptions, WatchFeed } from './watch-feed.ts';
export type { Position } from './watch-position.ts';
export { WatchSlots } from './watch-slots.ts';
export { WatchSubscriptions } from './watch-subscriptions.ts';
export { WriteWindow } from './write-window.ts';
