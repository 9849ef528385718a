/**
 * The state machine of one partition, which derives the next step from the confirmed record. In order of
 * priority: a lost or stale record is rebuilt, an epoch without a leader gets one, a leader that cannot
 * continue is failed over, and planned changes are carried out.
 */
import {
  checkLoadedRecord,
  isContradicted,
  isContradictedByReplicas,
  stepRebuild,
} from './formation/index.ts';
import {
  bestTarget,
  confirmIfQuorumHolds,
  confirmWhenEstablished,
  failOver,
  handOverIfSick,
  hasOneOfTwoVotersLeft,
  leaderProblem,
  reserveEpoch,
  startChange,
  stepPrepare,
  stepSealing,
} from './leaders/index.ts';
import { stepReconfiguration } from './replicas/index.ts';
import { type Context, emit, hasReplica, lacksKey, type PartitionState } from './state/index.ts';

/** Returns true if a partition serves and nothing about it is changing, so that it has no short timeouts. */
export function isSettled({
  record,
  rebuilding,
  change,
  move,
  pausedSince,
  unavailableReason,
}: PartitionState): boolean {
  if (record === null || !record.established || record.learners.length + record.previousVoters.length > 0)
    return false;
  return !rebuilding && !change && !move && pausedSince === null && unavailableReason === '';
}

/** Performs the next step for a partition. No store request for its record may be outstanding. */
export function stepPartition(context: Context, state: PartitionState, now: number): void {
  const { record } = state;
  if (record === null || state.rebuilding) return stepRebuild(context, state, now);
  if (isContradicted(state) || isContradictedByReplicas(context, state)) {
    if (state.verifiedRevision !== record.revision)
      return context.store.read([`partition/${state.partition}`]);
    emit(context, 'error', 'store_has_forgotten', { partition: state.partition, epoch: record.epoch });
    // The restore that lost this record may have replaced the cluster's record too, without a watch event.
    context.store.refresh('cluster');
    state.rebuilding = true;
    stepRebuild(context, state, now);
    return;
  }
  const problem = record.leader === null ? '' : leaderProblem(context, state, now);
  // A leader that was only slow to report causes no write of the partition's record, which would normally
  // clear `unavailableReason`. Clear it here instead.
  if (record.established && problem === '') state.unavailableReason = '';
  const waitReason = checkLoadedRecord(context, state);
  if (waitReason !== '') {
    if (record.leader === null || problem !== '') state.unavailableReason = waitReason;
    return;
  }
  if (record.leader === null) return stepSealing(context, state, now);
  if (problem !== '') {
    if (!confirmIfQuorumHolds(context, state)) failOver(context, state, now, problem);
    return;
  }
  if (record.established) return stepPlanned(context, state, now);
  if (confirmWhenEstablished(context, state)) return;
  if (hasOneOfTwoVotersLeft(context, record)) {
    const keyless = record.voters.find(({ node }) => lacksKey(context, node));
    state.unavailableReason = keyless
      ? `one of two voters is lost, and ${keyless.node} gets no new replica without a master key`
      : `one of two voters is lost; ${record.leader.node} is copying its data to a new replica`;
    stepPlanned(context, state, now);
  } else {
    state.unavailableReason = `waiting for ${record.leader.node} to commit in epoch ${record.epoch}`;
  }
}

/**
 * Continues or starts a handover or a change of voters. Called for a partition whose leader has committed an
 * entry of its epoch, or that has two voters of which one is lost and the other leads.
 */
function stepPlanned(context: Context, state: PartitionState, now: number): void {
  if (state.change !== null) return stepPrepare(context, state, state.change, now);
  const record = state.record!;
  const report = context.nodes.reportOf(state.partition, record.leader!);
  if (report?.paused === true && report.ledEpoch === record.epoch) {
    // The leader has paused its writes because of another controller's Prepare. That controller's planned
    // change may still be in progress. If it was abandoned, the leader stays paused until a new epoch starts,
    // so reserve one after `resumeMs`.
    state.pausedSince ??= now;
    if (now - state.pausedSince < context.options.resumeMs) return;
    startChange(context, state, now, 'resume', record.leader!.replica, null);
    reserveEpoch(context, state, 'the leader is paused and no change is under way');
    return;
  }
  state.pausedSince = null;
  if (handOverIfSick(context, state, now) || now < state.changeNotBefore) return;
  if (!hasReplica(record.voters, record.leader!.replica)) {
    const target = bestTarget(context, state);
    if (target !== null) startChange(context, state, now, 'outside', target.id, null);
    return;
  }
  stepReconfiguration(context, state, now);
}
