/** This module compares the rows of a partition's replicas to detect corrupted data and diverged replicas. */
export { ScrubRound } from './round.ts';
export { ScrubScheduler } from './scheduler.ts';
export { ReplicaScrubs } from './scrubber.ts';
