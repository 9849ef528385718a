/**
 * Builds the controller status that operators see: the stage of cluster formation, the reason why a partition
 * is unavailable, and the liveness of each node.
 */
import type { Formation } from './formation/index.ts';
import type { AvoidanceStatus } from './sickness/index.ts';
import { type Context, isGone, type PartitionState } from './state/index.ts';

/**
 * The status of one partition. `unavailable` says why the partition has no leader that can serve requests,
 * and is empty if it has one.
 */
export interface PartitionStatus {
  readonly partition: number;
  readonly phase: 'reserving' | 'revoking' | 'propagating' | 'established' | 'preparing' | 'rebuilding';
  readonly unavailable: string;
}

/** The controller's status as used by /status, the CLI and the health checks. */
export interface ControllerStatus extends Formation {
  readonly partitions: readonly PartitionStatus[];
  readonly nodes: readonly {
    readonly id: string;
    readonly alive: boolean;
    readonly reason: string;
    readonly phi: number;
    readonly draining: boolean;
    readonly diskFull: boolean;
    readonly leaders: number;
    /** Why the node is avoided as sick, or null. */
    readonly avoided: AvoidanceStatus | null;
  }[];
}

/** A planned change of leader that takes longer than this counts as an outage of its partition. */
const HANDOVER_MS_MAX = 2_000;

/** Returns the partitions that lack a serving leader only because a planned change or a split has just begun an epoch. */
export function handoversOf({ partitions }: Context, now: number): number[] {
  return [...partitions.values()]
    .filter(({ record, handoverAt, splitAt }) => {
      const since = splitAt ?? (record?.established === false ? handoverAt : null);
      return since !== null && now - since < HANDOVER_MS_MAX;
    })
    .map(({ partition }) => partition);
}

function phaseOf(state: PartitionState): PartitionStatus['phase'] {
  const { record } = state;
  if (record === null || state.rebuilding) return 'rebuilding';
  if (record.epoch === 0) return 'reserving';
  if (record.leader === null) return 'revoking';
  if (!record.established) return 'propagating';
  return state.change === null ? 'established' : 'preparing';
}

function visibleNodeIds({ nodes, store }: Context): string[] {
  return nodes.watchedIds().filter((id) => !isGone(store.node(id)));
}

/**
 * Returns the controller's status. A partition's `unavailable` text is empty if its leader has committed an
 * entry of its epoch and has no known problem.
 */
export function statusOf(context: Context, formation: Formation): ControllerStatus {
  return {
    ...formation,
    partitions: [...context.partitions.values()].map((state) => ({
      partition: state.partition,
      phase: phaseOf(state),
      unavailable: state.unavailableReason,
    })),
    nodes: visibleNodeIds(context).map((id) => {
      const { alive, reason, phi } = context.nodes.verdict(id);
      const heartbeat = context.nodes.get(id)?.heartbeat;
      return {
        id,
        alive,
        reason,
        phi,
        draining: heartbeat?.draining === true,
        diskFull: heartbeat?.diskFull === true,
        leaders: context.leaderCounts.get(id) ?? 0,
        avoided: context.sickness.statusOf(id),
      };
    }),
  };
}
