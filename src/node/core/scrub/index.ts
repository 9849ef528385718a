/** Compares the rows of the replicas of a partition, to find what has rotted or diverged. */
export { ScrubRound } from './round.ts';
export { ScrubScheduler } from './scheduler.ts';
export { ReplicaScrubs } from './scrubber.ts';
