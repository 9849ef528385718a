/**
 * Whether a stored record may be gone on from, or nodes know of a later one: then it is rebuilt (`rebuild.ts`).
 * Above all one that was found at the start. The store may have been put back, and the
 * record name sets that were left since; the promises of its replicas tell. Every epoch that is reserved without having heard
 * them is a step towards one above those promises, where nothing contradicts it any more and the old sets seal it.
 * INVARIANT: nothing is written over a found record before of each of its sets so many have been heard and compared that every
 * quorum of it has one of them. Replicas that are lost for good cannot be heard; a set that has lost so many that this cannot
 * be reached can never elect again, so it is enough to hear those that are left.
 * The argument is in docs/internals/controller.md ("Rebuild").
 */
import { type PartitionRecord, quorumSize, type Replica } from '../../../common/topology.ts';
import type { ReplicaReport } from '../../../wire/protocol/index.ts';
import {
  type Context,
  neverLed,
  type PartitionState,
  quorumSets,
  replicasToSeal,
  sameLeader,
  sameRecord,
} from '../state/index.ts';

/** Returns who has still to be heard before a found record is gone on from, or the empty text. */
export function checkLoadedRecord(context: Context, state: PartitionState): string {
  const record = state.record!;
  if (!state.needsQuorumCheck) return '';
  const missing = missingReports(context, record);
  if (missing === '') state.needsQuorumCheck = false;
  return missing;
}

function missingReports(context: Context, record: PartitionRecord): string {
  const health = (replica: Replica) => context.nodes.health(record.partition, replica);
  // Replicas that were never made, because all processes ended in the middle of the formation, are not waited for.
  if (neverLed(record) && record.voters.every((voter) => ['healthy', 'lost'].includes(health(voter))))
    return '';
  for (const [name, set] of quorumSets(record.voters, record.previousVoters)) {
    const have = set.filter((replica) => health(replica) === 'healthy').length;
    const remaining = set.filter((replica) => health(replica) !== 'lost');
    // One more than a quorum can do without.
    const needed = Math.min(set.length - quorumSize(set.length) + 1, remaining.length);
    if (have >= needed) continue;
    const silent = remaining.filter((replica) => health(replica) !== 'healthy');
    const nodes = silent.map(({ node }) => node).join(', ');
    return `${have} of ${needed} ${name} have reported since startup; waiting for ${nodes}`;
  }
  return '';
}

/** Returns whether a replica of a found record has sworn to, or holds, what the record would have to tell of. */
export function isContradictedByReplicas(context: Context, state: PartitionState): boolean {
  const record = state.record!;
  if (!state.needsQuorumCheck) return false;
  return replicasToSeal(record).some((replica) => {
    if (context.nodes.health(record.partition, replica) !== 'healthy') return false;
    return reportContradicts(context.nodes.reportOf(record.partition, replica)!, record);
  });
}

function reportContradicts(report: ReplicaReport, record: PartitionRecord): boolean {
  if (record.leader !== null || report.promiseEpoch !== record.epoch) return false;
  return report.lastEpoch === record.epoch || report.reservationId !== record.reservationId;
}

/** Returns whether `other`, a record that some store once held, says more than `record`. */
export function contradicts(other: PartitionRecord, record: PartitionRecord): boolean {
  if (other.epoch !== record.epoch) return other.epoch > record.epoch;
  if (other.reservationId !== record.reservationId) return true;
  if (other.leader !== null && !sameLeader(other.leader, record.leader)) return true;
  // Whoever knows it takes nothing of the same epoch that is not newer: learners that it never hears of would be waited for.
  if (other.revision !== record.revision) return other.revision > record.revision;
  return !sameRecord(other, record);
}

/** Returns whether something heard contradicts the record: our copy is old, or the store has forgotten. */
export function isContradicted(state: PartitionState): boolean {
  const record = state.record!;
  if (state.highestPromise > record.epoch) return true;
  if (record.leader === null && state.refusedReservation === `${record.epoch}/${record.reservationId}`)
    return true;
  return state.unverifiedRecords.some((other) => contradicts(other, record));
}
