/**
 * Defines the conditions under which the read levels are measured: a healthy cluster, a saturated cluster, a
 * slow follower and a paused leader. It also defines the requirements for quorum reads during the pause. This
 * file performs no measurements.
 */
import type { ReadLevel } from '#src/client/index.ts';
import type { Pace, Size } from '../study/index.ts';

/** The conditions, in their order within a round. `paused` is last because it changes the leader. */
export const CONDITIONS = ['healthy', 'full', 'slow', 'paused'] as const;

export type Condition = (typeof CONDITIONS)[number];

/** The schedule of a slow follower: it is paused for `stoppedMs` out of every `periodMs`. */
export interface DutyCycle {
  readonly stoppedMs: number;
  readonly periodMs: number;
}

/** The settings of the read-level study. */
export interface ReadPace extends Pace {
  readonly rounds: number;
  readonly levels: readonly ReadLevel[];
  readonly mode: 'routed' | 'direct';
  /** The target rate of the open loops, in reads per second. */
  readonly rate: number;
  readonly records: number;
  readonly quick: boolean;
}

/** The duty cycle of the slow follower. */
export const SLOW: DutyCycle = { stoppedMs: 80, periodMs: 100 };
/** The number of reads in flight in the `full` condition, which is a closed loop. */
export const FULL_IN_FLIGHT = 256;
/** The number of keys that are being written when the leader is paused. Each has one write in flight. */
export const PENDING_KEYS = 16;

/** The limits for quorum reads of keys without a pending write while the leader is paused. */
export const REQUIRED = { p99MsMax: 50, gapMsMax: 200 } as const;
/**
 * A read of a key with a pending write that takes longer than this counts as having waited for a new leader.
 */
export const WAITED_MS_MIN = REQUIRED.gapMsMax;

/** Returns the cluster size for the study. It has one partition, so that all keys have the same leader. */
export function sizeOf({ records }: ReadPace): Size {
  return { records, valueBytes: 100, partitions: 1, nodes: 3, inFlight: FULL_IN_FLIGHT };
}

/** Returns a human-readable description of a condition. */
export function describeCondition(condition: Condition, { rate, seconds }: ReadPace): string {
  switch (condition) {
    case 'healthy':
      return `healthy, ${rate} reads/s`;
    case 'full':
      return `healthy, ${FULL_IN_FLIGHT} in flight`;
    case 'slow':
      return `a follower stopped for ${SLOW.stoppedMs} of each ${SLOW.periodMs} ms, ${rate} reads/s`;
    case 'paused':
      return `the leader stopped for ${seconds} s, ${rate} reads/s`;
  }
}
