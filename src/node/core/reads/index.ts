/** This module serves gets at every consistency level, scans and watches. */

export { readCoalescedGets } from './coalesced-gets.ts';
export type { LeaderContext } from './leader-context.ts';
export { LocalReads } from './local-reads.ts';
export { QuorumReads } from './quorum-reads.ts';
export { ReadViews } from './read-views.ts';
export { pageBytes, scan, scanView } from './scans.ts';
export { SharedGets } from './shared-gets.ts';
export { WatchLimiter } from './watch-limiter.ts';
export { Watches } from './watches.ts';
