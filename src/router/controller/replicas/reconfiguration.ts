/**
 * Changes the voters of one partition, to repair a lost replica or for a move: names a learner, waits until it has caught up,
 * and begins the planned change that makes it a voter.
 * INVARIANT: a replacement adds a learner first and reserves only after the leader has called it level.
 */
import type { PartitionRecord, Replica } from '../../../common/topology.ts';
import { bestTarget, countChanges, findStrayReplica, startChange } from '../leaders/index.ts';
import {
  type Context,
  emit,
  hasReplica,
  nextVoterSets,
  type PartitionState,
  type PlannedChange,
  type VoterMove,
  withLearners,
  writeRecord,
} from '../state/index.ts';

/** Brings a fresh learner up where a voter is to be replaced, drops learners nobody needs, and starts the change. */
export function stepReconfiguration(context: Context, state: PartitionState, now: number): void {
  const record = state.record!;
  const wanted = nextVoterChange(context, state, now);
  const useful = record.learners.filter((learner) => {
    if (context.nodes.health(state.partition, learner) === 'lost') return false;
    if (wanted !== null) return learner.node === wanted.node;
    // Nobody can say whether it is needed while its node is away. What it has copied so far would be lost.
    return context.nodes.live(learner.node) === null;
  });
  if (useful.length !== record.learners.length)
    return writeRecord(context, state, withLearners(record, useful));
  if (wanted === null) return;
  if (wanted.node === null) return removeVoter(context, state, now, wanted.outgoing!);
  const stray = findStrayReplica(context, record, wanted.node);
  if (stray !== null) return writeRecord(context, state, withLearners(record, [stray]));
  const learner = useful[0];
  if (learner === undefined) {
    if (context.nodes.live(wanted.node) === null) return;
    const fresh = context.nodes.allocateReplica(wanted.node, context.random);
    emit(context, 'info', 'learner_added', {
      partition: state.partition,
      replica: fresh.id,
      instead: wanted.outgoing?.id ?? '',
    });
    writeRecord(context, state, withLearners(record, [fresh]));
    return;
  }
  const report = context.nodes.reportOf(state.partition, record.leader!);
  if (report?.ledEpoch !== record.epoch || !report.levelLearners.includes(learner.id)) return;
  if (context.nodes.health(state.partition, learner) !== 'healthy') return;
  const { outgoing } = wanted;
  const voters =
    outgoing === null
      ? [...record.voters, learner]
      : record.voters.map((replica) => (replica.id === outgoing.id ? learner : replica));
  if (!mayReconfigure(record, voters) || isAtChangeLimit(context, now)) return;
  startChange(context, state, now, wanted.reason, learner.id, voters);
}

/** Goes on without a voter: what its leader holds is level with itself, or another one has to be. */
function removeVoter(context: Context, state: PartitionState, now: number, outgoing: Replica): void {
  const record = state.record!;
  const voters = record.voters.filter((replica) => replica.id !== outgoing.id);
  // Chosen a while ago, maybe.
  if (unhealthyVoter(context, state, outgoing.node) !== null) return;
  if (!mayReconfigure(record, voters) || isAtChangeLimit(context, now)) return;
  const leaderStays = hasReplica(voters, record.leader!.replica);
  const target = leaderStays ? record.leader!.replica : bestTarget(context, state)?.id;
  if (target !== undefined) startChange(context, state, now, 'move', target, voters);
}

/** What is to change about the voters: who goes, and which node gets a new one; not both null. */
interface VoterChange {
  readonly outgoing: Replica | null;
  readonly node: string | null;
  readonly reason: 'repair' | 'move';
}

/** A voter that was lost comes back on its own node first: nothing else may take a quorum's place before. */
function nextVoterChange(context: Context, state: PartitionState, now: number): VoterChange | null {
  const record = state.record!;
  const { move } = state;
  const lost = lostVoter(context, state, move, now);
  if (lost !== null) return { outgoing: lost, node: lost.node, reason: 'repair' };
  if (move === null) return null;
  if (!isMovePossible(record, move)) {
    state.move = null;
    return null;
  }
  const outgoing = record.voters.find(({ node }) => node === move.from) ?? null;
  return { outgoing, node: move.to, reason: 'move' };
}

/** Whether a move still makes sense: its voter is there, and its target has none. */
export function isMovePossible({ voters }: PartitionRecord, { from, to }: VoterMove): boolean {
  if (from !== null && !voters.some(({ node }) => node === from)) return false;
  if (to !== null) return !voters.some(({ node }) => node === to);
  return voters.length > 1;
}

/** Returns a voter that is lost, other than the one that a move takes away; null: there is none. */
export function lostVoter(
  context: Context,
  state: PartitionState,
  move: VoterMove | null,
  now: number,
): Replica | null {
  const isLost = (replica: Replica): boolean =>
    replica.node !== move?.from && isLostVoter(context, state, replica, now);
  return state.record!.voters.find(isLost) ?? null;
}

/** Returns a voter that is not well, other than the one that is given up: with one voter less, each of the others counts more. */
export function unhealthyVoter(
  { nodes }: Context,
  state: PartitionState,
  outgoing: string | null,
): Replica | null {
  const isUnhealthy = (replica: Replica): boolean =>
    nodes.live(replica.node) === null || nodes.health(state.partition, replica) !== 'healthy';
  return state.record!.voters.find((replica) => replica.node !== outgoing && isUnhealthy(replica)) ?? null;
}

/** A node creates a voter only before the first leader: one that is still missing later was not created in time. */
function isLostVoter(context: Context, state: PartitionState, replica: Replica, now: number): boolean {
  if (context.nodes.live(replica.node) === null) return false;
  const health = context.nodes.health(state.partition, replica);
  return (
    health === 'lost' || (health === 'pending' && now - state.recordSince >= context.options.leadTimeoutMs)
  );
}

/** Whether enough partitions are being changed. One that has lost its quorum amid its change may stay so: it keeps nobody waiting. */
function isAtChangeLimit(context: Context, now: number): boolean {
  const { plannedMax, reconfigureMs } = context.options;
  const isCounted = ({ reason, startedAt }: PlannedChange): boolean =>
    reason !== 'drain' && now - startedAt < reconfigureMs;
  return countChanges(context, isCounted) >= plannedMax;
}

/** Returns whether `voters` could be the next voters; asked before anything is promised. */
function mayReconfigure(record: PartitionRecord, voters: readonly Replica[]): boolean {
  return typeof nextVoterSets(record, voters) !== 'string';
}
