/**
 * Defines the cluster events that are marked on the timeline of a run. Times are seconds since the start of
 * the measured period.
 */

/**
 * The kinds of event on a run's timeline:
 * - `kill`: the benchmark killed a node.
 * - `first success`: the first of the partitions that the node led served an operation again.
 * - `all served`: the last of those partitions served an operation again.
 * - `leader back`: the router reports an established leader for all of those partitions.
 * - `node back`: a node was restarted.
 * - `ended`: a server process other than the killed node exited.
 * - `fault`: the benchmark injected a fault other than a kill.
 * - `healed`: it ended the fault of `--fault`.
 */
export const EVENTS = [
  'kill',
  'first success',
  'all served',
  'leader back',
  'node back',
  'ended',
  'fault',
  'healed',
] as const;

export interface RunEvent {
  readonly event: (typeof EVENTS)[number];
  readonly second: number;
  /** A human-readable description of the event. */
  readonly detail: string;
}

/** The impact on clients of the failover after a node was killed. */
export interface Failover {
  readonly node: string;
  readonly killSecond: number;
  /** The number of partitions that the killed node led. `used` counts those that the workload used. */
  readonly led: number;
  readonly used: number;
  /**
   * The ms from the node kill until one of the partitions that the node led served an operation again.
   * `allServedMs` runs until all of them had served one, and `leaderBackMs` until all had an established
   * leader. Each is null if that did not happen during the run.
   */
  readonly firstSuccessMs: number | null;
  readonly allServedMs: number | null;
  readonly leaderBackMs: number | null;
  /** The longest period without a successful operation on any partition that the killed node led. */
  readonly longestGapMs: number;
  readonly longestGapPartition: number | null;
}
