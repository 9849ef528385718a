/**
 * Helpers for the scrub status (`PartitionScrub`) that nodes, routers and the CLI share, including the rule
 * for when bad replicas count as repaired. The scrub itself is in src/node/core/scrub/round.ts.
 */
import type { PartitionRecord, Replica, Topology } from '../../common/topology.ts';
import type { PartitionScrub } from './messages.ts';

/** Returns the initial status of a scrub that has no results yet. */
export function blankScrub(partition: number): PartitionScrub {
  return {
    partition,
    state: 'SCRUB_RUNNING',
    index: 0,
    hash: '',
    rows: 0,
    bytes: 0,
    voters: 0,
    differing: [],
    damaged: [],
    repaired: false,
    reason: '',
  };
}

/** Returns the replicas that a scrub found damaged or differing, which are rebuilt from the others. */
export function badReplicas({ damaged, differing }: PartitionScrub): readonly Replica[] {
  return [...damaged, ...differing];
}

/**
 * Returns whether none of `replicas` is a voter any more, and the partition is established with at least
 * `voters` voters and no reconfiguration in progress.
 */
function isReplaced(record: PartitionRecord, replicas: readonly Replica[], voters: number): boolean {
  if (!record.established || record.previousVoters.length > 0 || record.voters.length < voters) return false;
  return !record.voters.some((voter) => replicas.some(({ id }) => id === voter.id));
}

/** Returns the scrub status with `repaired` computed from the topology. */
export function addRepairStatus(scrub: PartitionScrub, topology: Topology | null): PartitionScrub {
  const bad = badReplicas(scrub);
  const record = topology?.records.find(({ partition }) => partition === scrub.partition);
  if (bad.length === 0 || record === undefined || topology === null) return { ...scrub, repaired: false };
  return { ...scrub, repaired: isReplaced(record, bad, topology.replicationFactor) };
}
