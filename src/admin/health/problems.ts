/**
 * Defines the result of a health check: the states, and the kinds of problems. Scripts and alerts depend on
 * these names, so they may be added to but never renamed or removed.
 */
import type { ProblemSeverity } from '../../common/cluster-event.ts';

/** The states of a cluster, from best to worst. */
export const HEALTH_STATES = ['healthy', 'degraded', 'unavailable'] as const;

/**
 * The state of a cluster. `unavailable`: at least some keys cannot be written. `degraded`: all keys can be
 * read and written, but the cluster has lost redundancy or will soon fail without action. Otherwise `healthy`.
 */
export type HealthState = 'healthy' | 'degraded' | 'unavailable';

export type { ProblemSeverity };

/** The stable name of a kind of problem. docs/operate/health.md describes each. Later versions may add kinds. */
export type ProblemKind =
  | 'cluster_unreachable'
  | 'cluster_not_formed'
  | 'partitions_unavailable'
  | 'data_lost'
  | 'transactions_waiting'
  | 'no_controller'
  | 'node_down'
  | 'partitions_under_replicated'
  | 'router_missing'
  | 'router_address_unreachable'
  | 'router_not_answering'
  | 'store_unreachable'
  | 'etcd_member_down'
  | 'node_address_unreachable'
  | 'follower_unreachable'
  | 'replication_lag'
  | 'disk_stalled'
  | 'disk_full'
  | 'disk_low'
  | 'disk_filling'
  | 'clock_disagrees'
  | 'log_time_ahead'
  | 'replicas_damaged'
  | 'damage_repaired'
  | 'certificate_expiring'
  | 'token_expiring'
  | 'archive_lagging'
  | 'backup_late'
  | 'backup_not_running'
  | 'archive_failing'
  | 'backup_failing'
  | 'prune_failing'
  | 'verify_failing'
  | 'backup_unverified'
  | 'backup_damaged'
  | 'backup_clock_wrong';

/** The position of each kind among problems of the same severity. The type makes the table complete. */
const KIND_ORDER: Readonly<Record<ProblemKind, number>> = {
  cluster_unreachable: 0,
  cluster_not_formed: 1,
  partitions_unavailable: 2,
  data_lost: 3,
  transactions_waiting: 4,
  no_controller: 5,
  node_down: 6,
  partitions_under_replicated: 7,
  router_missing: 8,
  router_address_unreachable: 9,
  router_not_answering: 10,
  store_unreachable: 11,
  etcd_member_down: 12,
  node_address_unreachable: 13,
  follower_unreachable: 14,
  replication_lag: 15,
  disk_stalled: 16,
  disk_full: 17,
  disk_low: 18,
  disk_filling: 19,
  clock_disagrees: 20,
  log_time_ahead: 21,
  replicas_damaged: 22,
  damage_repaired: 23,
  certificate_expiring: 24,
  token_expiring: 25,
  archive_lagging: 26,
  backup_late: 27,
  backup_not_running: 28,
  archive_failing: 29,
  backup_failing: 30,
  prune_failing: 31,
  verify_failing: 32,
  backup_unverified: 33,
  backup_damaged: 34,
  backup_clock_wrong: 35,
};

/** All kinds of problems. They are also the label values of the metric `ringkeep_router_problems`. */
export const PROBLEM_KINDS = Object.keys(KIND_ORDER) as readonly ProblemKind[];

/** One thing that is wrong with a cluster. */
export interface HealthProblem {
  /** The stable name of this kind of problem. Programs should test it rather than `message`. */
  readonly kind: ProblemKind;
  /** The effect of the problem on the cluster's state. */
  readonly severity: ProblemSeverity;
  /** What is wrong, in plain text. It may quote errors of other processes, so escape it for display. */
  readonly message: string;
  /** What the operator should do, in plain text. */
  readonly action: string;
  /** The id of the node, router, token or backup target, or the address of the etcd member, that has the problem. */
  readonly subject?: string;
  /** The affected partitions, in ascending order. */
  readonly partitions?: readonly number[];
  /** When the disk will be full, or the certificate or token expires, in ms since the Unix epoch. */
  readonly dueAt?: number;
}

/** The health of a cluster, and the reasons for it. */
export interface HealthReport {
  /** The state that the most severe problem causes. */
  readonly health: HealthState;
  /** All problems, the most severe first. A healthy cluster has none, or only notices. */
  readonly problems: readonly HealthProblem[];
}

const SEVERITY_ORDER: Readonly<Record<ProblemSeverity, number>> = { critical: 0, warning: 1, notice: 2 };
const STATE_BY_SEVERITY: Readonly<Record<ProblemSeverity, HealthState>> = {
  critical: 'unavailable',
  warning: 'degraded',
  notice: 'healthy',
};

/** Sorts problems by severity, kind and subject, and derives the cluster's state from the first. */
export function reportOf(found: readonly HealthProblem[]): HealthReport {
  // Give every problem the same order of fields, for people who read the JSON.
  const uniform = found.map(({ kind, severity, message, action, ...rest }) => ({
    kind,
    severity,
    message,
    action,
    ...rest,
  }));
  const problems = uniform.sort(
    (a, b) =>
      SEVERITY_ORDER[a.severity] - SEVERITY_ORDER[b.severity] ||
      KIND_ORDER[a.kind] - KIND_ORDER[b.kind] ||
      (a.subject ?? '').localeCompare(b.subject ?? '', 'en', { numeric: true }),
  );
  return { health: STATE_BY_SEVERITY[problems[0]?.severity ?? 'notice'], problems };
}

/** Returns the partitions that are affected by the problems of one kind. */
export function partitionsWith({ problems }: HealthReport, kind: ProblemKind): ReadonlySet<number> {
  return new Set(problems.flatMap((problem) => (problem.kind === kind ? (problem.partitions ?? []) : [])));
}
