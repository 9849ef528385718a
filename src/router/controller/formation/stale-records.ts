/**
 * Decides whether a stored partition record is current, or whether nodes know a later one, in which case it
 * is rebuilt (`rebuild.ts`). This matters most for records loaded at startup: the store may have been
 * restored from a backup, and the record may list voter sets that have since been replaced. The replicas'
 * promises reveal that. Each epoch reserved without checking them brings the record closer to an epoch above
 * those promises, at which nothing contradicts it and the obsolete voters would seal it.
 * INVARIANT: a loaded record is not overwritten until, for each of its voter sets, enough replicas have
 * reported and been compared to intersect every quorum of the set. Permanently lost replicas cannot report. A
 * set that has lost too many to reach that number can never elect a leader again, so reports from its
 * remaining replicas are enough.
 * The safety argument is in docs/internals/controller.md ("Rebuild").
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

/**
 * Checks whether enough replicas have reported to trust a record loaded at startup. Returns a message that
 * lists the nodes still awaited, or an empty string.
 */
export function checkLoadedRecord(context: Context, state: PartitionState): string {
  const record = state.record!;
  if (!state.needsQuorumCheck) return '';
  const missing = missingReports(context, record);
  if (missing === '') state.needsQuorumCheck = false;
  return missing;
}

function missingReports(context: Context, record: PartitionRecord): string {
  const health = (replica: Replica) => context.nodes.health(record.partition, replica);
  // Do not wait for replicas that were never created because all processes stopped during cluster formation.
  if (neverLed(record) && record.voters.every((voter) => ['healthy', 'lost'].includes(health(voter))))
    return '';
  for (const [name, set] of quorumSets(record.voters, record.previousVoters)) {
    const have = set.filter((replica) => health(replica) === 'healthy').length;
    const remaining = set.filter((replica) => health(replica) !== 'lost');
    // This many replicas intersect every quorum of the set. The number is capped at the replicas that are not
    // lost.
    const needed = Math.min(set.length - quorumSize(set.length) + 1, remaining.length);
    if (have >= needed) continue;
    const silent = remaining.filter((replica) => health(replica) !== 'healthy');
    const nodes = silent.map(({ node }) => node).join(', ');
    return `${have} of ${needed} ${name} have reported since startup; waiting for ${nodes}`;
  }
  return '';
}

/**
 * Returns whether a replica's promise or log shows that a record loaded at startup is missing a reservation
 * or a leader.
 */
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

/**
 * Returns whether `other`, a record that the store held at some time, is newer than `record` or conflicts
 * with it.
 */
export function contradicts(other: PartitionRecord, record: PartitionRecord): boolean {
  if (other.epoch !== record.epoch) return other.epoch > record.epoch;
  if (other.reservationId !== record.reservationId) return true;
  if (other.leader !== null && !sameLeader(other.leader, record.leader)) return true;
  // A node that has `other` ignores records of the same epoch unless their revision is higher. It would never
  // learn of new learners, and the controller would wait for them forever.
  if (other.revision !== record.revision) return other.revision > record.revision;
  return !sameRecord(other, record);
}

/**
 * Returns whether a known promise, Seal refusal or unverified record contradicts the partition's record. If
 * so, either the controller's copy is stale or the store has lost updates.
 */
export function isContradicted(state: PartitionState): boolean {
  const record = state.record!;
  if (state.highestPromise > record.epoch) return true;
  if (record.leader === null && state.refusedReservation === `${record.epoch}/${record.reservationId}`)
    return true;
  return state.unverifiedRecords.some((other) => contradicts(other, record));
}
