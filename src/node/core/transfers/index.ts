/**
 * This module provides flow control for transfers that fill new replicas: it limits bandwidth, disk usage and
 * WAL retention, and throttles writes.
 */
export { isMove, TransferBudget } from './budget.ts';
export { CatchUpPace } from './catch-up-pace.ts';
export { DiskHeadroom } from './disk-headroom.ts';
export { SnapshotFit } from './snapshot-fit.ts';
export { SnapshotQueue, type SnapshotRequester } from './snapshot-queue.ts';
export { type WalHold, WalHolds } from './wal-holds.ts';
export { type LearnerMatch, NEARLY_CAUGHT_UP_ENTRIES, STALLED_MS, WriteThrottle } from './write-throttle.ts';
