/**
 * Implements consumer groups (docs/internals/queues.md). Start reading at consumer.ts, and at partition-reader.ts for
 * the way of a change to its handler.
 */
export { Consumer } from './consumer.ts';
export { ConsumerGroup, type GroupPartition, type GroupResetOptions, type GroupStats } from './group.ts';
export { writesOfEviction, writesOfPromotion } from './handover.ts';
export type { ChangeHandler, ConsumeArguments, ConsumeOptions, Gap, GroupChange } from './options.ts';
export { type GroupProgress, ProgressReader } from './progress.ts';
