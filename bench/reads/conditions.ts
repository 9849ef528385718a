/**
 * Defines the conditions under which the read levels are measured: a healthy cluster, a saturated cluster, a
 * slow follower and a paused leader.
 */
import type { ReadLevel } from '#src/client/index.ts';
import type { Size, StudyOptions } from '../study/index.ts';

/**
 * The states of the cluster in which reads are measured, in the order of their sections. `full` means saturated
 * with reads, `slow` has a slow follower, and `paused` a paused leader. `pending` is like `paused`, but some keys
 * have a write in flight. These two come last because they change the leader.
 */
export const CONDITIONS = ['healthy', 'full', 'slow', 'paused', 'pending'] as const;

export type Condition = (typeof CONDITIONS)[number];

/** The schedule of a slow follower: it is paused for `stoppedMs` out of every `periodMs`. */
export interface DutyCycle {
  readonly stoppedMs: number;
  readonly periodMs: number;
}

/** The settings of the read-level study. */
export interface ReadStudyOptions extends StudyOptions {
  readonly rounds: number;
  readonly levels: readonly ReadLevel[];
  readonly mode: 'routed' | 'direct';
  /**
   * The target rate in reads per second. It applies to every measurement except that of the saturated
   * cluster.
   */
  readonly rate: number;
  readonly records: number;
}

/** How long and how often a follower is paused with SIGSTOP to simulate a slow follower. */
export const SLOW_FOLLOWER_CYCLE: DutyCycle = { stoppedMs: 80, periodMs: 100 };
/** The number of reads that are kept in flight to saturate the cluster (the condition named `full`). */
export const SATURATED_IN_FLIGHT = 256;
/** The number of keys that are being written when the leader is paused. Each has one write in flight. */
export const PENDING_KEYS = 16;

/**
 * A read counts as having waited for a new leader if it takes longer than this. It applies to keys that had a
 * write in flight when the leader was paused.
 */
export const WAITED_MS_MIN = 200;

/** Returns the cluster size for the study. It has one partition, so that all keys have the same leader. */
export function sizeOf({ records }: ReadStudyOptions): Size {
  return { records, valueBytes: 100, partitions: 1, nodes: 3, inFlight: SATURATED_IN_FLIGHT };
}

/** Returns a human-readable description of the cluster state and load under which reads are measured. */
export function describeCondition(condition: Condition, { rate, seconds }: ReadStudyOptions): string {
  switch (condition) {
    case 'healthy':
      return `healthy, ${rate} reads/s`;
    case 'full':
      return `healthy, ${SATURATED_IN_FLIGHT} in flight`;
    case 'slow':
      return `a follower paused for ${SLOW_FOLLOWER_CYCLE.stoppedMs} of every ${SLOW_FOLLOWER_CYCLE.periodMs} ms, ${rate} reads/s`;
    case 'paused':
      return `the leader paused for ${seconds} s, ${rate} reads/s`;
    case 'pending':
      return `the leader paused for ${seconds} s while ${PENDING_KEYS} keys were being written, ${rate} reads/s of other keys`;
  }
}
