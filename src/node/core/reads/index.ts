/** Gets at every level, scans and watches. */
export type { LeaderContext } from './at-leader.ts';
export { LocalReads } from './local-reads.ts';
export { QuorumReads } from './quorum-reads.ts';
export { ReadViews } from './read-views.ts';
export { readCoalescedGets } from './run-gets.ts';
export { pageBytes, scan, scanView } from './scans.ts';
export { SharedGets } from './shared-gets.ts';
export { WatchLimiter } from './watch-load.ts';
export { Watches } from './watches.ts';
