/**
 * Defines the events that routers record about their cluster. Scripts depend on the kinds, so they may be added
 * to but never renamed or removed.
 */

/**
 * The effect of a problem on the cluster's state. `critical` makes it `unavailable`, `warning` makes it
 * `degraded`, and `notice` leaves it `healthy`.
 */
export type ProblemSeverity = 'critical' | 'warning' | 'notice';

/** The stable name of a kind of event. docs/reference/http.md describes each. Later versions may add kinds. */
export type ClusterEventKind =
  | 'node_joined'
  | 'node_down'
  | 'node_stopped'
  | 'node_back'
  | 'node_draining'
  | 'node_left'
  | 'leaders_lost'
  | 'leaders_elected'
  | 'leaders_moved'
  | 'moves_started'
  | 'moves_finished'
  | 'controller_changed'
  | 'router_joined'
  | 'router_left'
  | 'partitions_recovered'
  | 'transaction_settled';

/** The severity of each kind of event. */
export const EVENT_SEVERITIES: Readonly<Record<ClusterEventKind, ProblemSeverity>> = {
  node_joined: 'notice',
  node_down: 'warning',
  node_stopped: 'notice',
  node_back: 'notice',
  node_draining: 'notice',
  node_left: 'notice',
  leaders_lost: 'critical',
  leaders_elected: 'notice',
  leaders_moved: 'notice',
  moves_started: 'notice',
  moves_finished: 'notice',
  controller_changed: 'warning',
  router_joined: 'notice',
  router_left: 'warning',
  partitions_recovered: 'warning',
  transaction_settled: 'warning',
};

/** Something that happened to a cluster, as one router saw it. */
export interface ClusterEvent {
  /** Increases with each event. It follows the router's clock, so the ids of different routers are comparable. */
  readonly id: number;
  /** When it happened, in ms since the Unix epoch. For an event that sums up many changes, the last of them. */
  readonly time: number;
  /** The stable name of this kind of event. Programs should test it rather than `message`. */
  readonly kind: ClusterEventKind;
  /** `critical` if writes were interrupted, `warning` if a process, an outcome or a quorum was lost, and otherwise `notice`. */
  readonly severity: ProblemSeverity;
  /** The id of the node or router that the event is about. Empty if there is no single one. */
  readonly subject: string;
  /** What happened, in plain text. */
  readonly message: string;
  /** The number of partitions that the event sums up. 0 for other events. */
  readonly partitionCount: number;
}
