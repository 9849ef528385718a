/**
 * Implements the recurring jobs of a queue (docs/internals/queues.md#schedules). Start reading at schedules.ts for
 * the methods, and at scheduler.ts for the way of an occurrence into the queue.
 */
export { CATCH_UP_POLICIES, type CatchUp } from './occurrences.ts';
export { SCHEDULE_SHARD } from './rows.ts';
export { Scheduler } from './scheduler.ts';
export { type Schedule, type ScheduleListOptions, type ScheduleOptions, Schedules } from './schedules.ts';
