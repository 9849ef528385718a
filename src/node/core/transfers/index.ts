/** Flow control for replicas that are being filled: bytes per second, disk space, WAL that is kept, writers that are slowed down. */
export { isMove, TransferBudget } from './budget.ts';
export { DiskHeadroom } from './disk-headroom.ts';
export { type WalHold, WalHolds } from './wal-holds.ts';
export { type LearnerMatch, NEAR_ENTRIES, STALLED_MS, WriteThrottle } from './write-throttle.ts';
