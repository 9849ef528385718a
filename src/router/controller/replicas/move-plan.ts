/**
 * When replicas move: finds the nodes that are to have them, asks `placement-rule.ts` for the moves, and keeps those in the
 * topology store as one plan, which `move-steps.ts` carries out. How far a plan is, is read off the partitions' records: a
 * controller that takes over goes on where the last one stopped.
 * INVARIANT: a plan that runs fits its goal: when nodes come, leave or are lost, it is made anew, and keeps what is under way.
 */
import type { NodeRecord, PartitionRecord } from '../../../common/topology.ts';
import { type Context, emit, type Goal, isMember, type MovePlan, type VoterMove } from '../state/index.ts';
import {
  groupByPartition,
  isInProgress,
  isOutdated,
  pendingMoves,
  stepAbort,
  stepMoves,
} from './move-steps.ts';
import { composeMoves, type PlacementPlan, planMoves } from './placement-rule.ts';
import { isMovePossible } from './reconfiguration.ts';

// ---------------------------------------------------------------- what is wanted

/** Whether a node was not heard of for longer than others wait for it. */
export function isLost(context: Context, now: number, id: string): boolean {
  const { lostAfterSeconds } = context.store.moveSettings();
  return lostAfterSeconds > 0 && context.nodes.deadForMs(now, id) >= lostAfterSeconds * 1_000;
}

/**
 * The nodes that are to have voters. Of those that do not answer, the ones that were to have some before, until they are lost: a controller
 * that takes over has not heard of anybody yet, and does not know how long a node has been away. What the last plan left out, as lost, stays
 * out until it is heard of again.
 */
export function currentGoal(context: Context, now: number): Goal {
  const before = new Set((context.store.movePlan()?.goal ?? inferGoal(context)).nodes.map(({ id }) => id));
  const isEligible = ({ id }: NodeRecord): boolean =>
    context.nodes.live(id) !== null || (before.has(id) && !isLost(context, now, id));
  const nodes = context.store
    .nodes()
    .filter((node) => isMember(node) && isEligible(node))
    .map(({ id, zone }) => ({ id, zone }))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
  return { replicationFactor: context.store.cluster()!.replicationFactor, nodes };
}

function sameGoal(a: Goal, b: Goal): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}

/** The goal that the voters look as if they had been placed for: before the first plan. */
function inferGoal({ partitions, store }: Context): Goal {
  const voting = new Set<string>();
  for (const { record } of partitions.values()) for (const { node } of record?.voters ?? []) voting.add(node);
  const nodes = [...voting].sort().map((id) => ({ id, zone: store.node(id)?.zone ?? '' }));
  return { replicationFactor: store.cluster()!.replicationFactor, nodes };
}

/** What has changed between two goals, for people. */
function describeGoalChange(before: Goal, after: Goal): string {
  const zones = new Map(before.nodes.map(({ id, zone }) => [id, zone]));
  const ids = new Set(after.nodes.map(({ id }) => id));
  const added = after.nodes.filter(({ id }) => !zones.has(id)).map(({ id }) => `${id} has come`);
  const removed = before.nodes.filter(({ id }) => !ids.has(id)).map(({ id }) => `${id} leaves or is lost`);
  const moved = after.nodes
    .filter(({ id, zone }) => zones.has(id) && zones.get(id) !== zone)
    .map(({ id, zone }) => `${id} is in zone ${zone} now`);
  const factor =
    before.replicationFactor === after.replicationFactor
      ? []
      : [`replication factor ${before.replicationFactor} to ${after.replicationFactor}`];
  return [...added, ...removed, ...moved, ...factor].join(', ') || 'the load of the nodes';
}

// ---------------------------------------------------------------- the plan

/** Partitions whose record is lost, and is being rebuilt. */
function unconfirmedPartitions({ partitions }: Context): Set<number> {
  const unconfirmed = new Set<number>();
  for (const { partition, record, rebuilding } of partitions.values())
    if (record === null || rebuilding) unconfirmed.add(partition);
  return unconfirmed;
}

/** Returns a text that changes whenever planning for a goal may come to something else. */
export function planningKey(context: Context, goal: Goal): string {
  return `${context.moves.configurationChanges} ${unconfirmedPartitions(context).size} ${JSON.stringify(goal)}`;
}

/** Returns the voters by partition, as far as they are known, once `moves` are done. */
export function knownVoters({ partitions }: Context, moves: readonly VoterMove[] = []): string[][] {
  const voters: string[][] = [];
  for (const { record, unverifiedRecords } of partitions.values()) {
    const candidates = record === null ? unverifiedRecords : [record];
    const newest = candidates.reduce<PartitionRecord | null>(
      (best, one) => (best === null || one.epoch > best.epoch ? one : best),
      null,
    );
    voters.push((newest?.voters ?? []).map(({ node }) => node));
  }
  for (const { partition, from, to } of moves) {
    const nodes = voters[partition]!;
    if (from !== null) nodes.splice(nodes.indexOf(from), 1);
    if (to !== null) nodes.push(to);
  }
  return voters;
}

/**
 * Returns what would have to be done now for a goal. While some records are not known, only what the others need whatever those say:
 * nothing is levelled by half of the picture.
 */
function planFor(context: Context, goal: Goal, kept: readonly VoterMove[] = []): PlacementPlan {
  if (goal.nodes.length === 0) return { moves: [], stuck: [] };
  const current = knownVoters(context, kept);
  const { moves, stuck } = planMoves(current, { ...goal, partitions: current.length });
  const unconfirmed = unconfirmedPartitions(context);
  if (unconfirmed.size === 0) return { moves: composeMoves([...kept, ...moves]), stuck };
  const goalNodes = new Set(goal.nodes.map(({ id }) => id));
  const isNeeded = ({ partition, from, to }: VoterMove): boolean =>
    !unconfirmed.has(partition) && (to === null || from === null || !goalNodes.has(from));
  return {
    moves: composeMoves([...kept, ...moves.filter(isNeeded)]),
    stuck: stuck.filter(({ partition }) => !unconfirmed.has(partition)),
  };
}

/** Of a plan, what is under way and leads to a goal. */
function movesToKeep(context: Context, plan: MovePlan, goal: Goal): VoterMove[] {
  const ids = new Set(goal.nodes.map(({ id }) => id));
  return pendingMoves(context, plan).filter((move) => {
    const state = context.partitions.get(move.partition)!;
    if (state.record === null || state.rebuilding) return false;
    if (!isInProgress(state, move) || !isMovePossible(state.record, move)) return false;
    // Not yet heard of is not dead: a controller that takes over throws nothing away.
    return move.to === null || (ids.has(move.to) && context.nodes.isAlive(move.to));
  });
}

function writePlan(context: Context, value: MovePlan): void {
  const { store } = context;
  const { state, reason, moves } = value;
  emit(context, 'info', 'rebalance', { state, reason, moves: moves.length });
  store.writeCluster({ ...store.cluster()!, rebalance: value });
}

/** Looks whether anything is to be moved, and makes a plan of it. */
function planIfNeeded(context: Context, now: number, last: MovePlan | null): void {
  const { pending, moves: planner, options } = context;
  const goal = currentGoal(context, now);
  const goalKey = JSON.stringify(goal);
  if (goalKey !== planner.goalKey) {
    planner.goalKey = goalKey;
    planner.goalSince = now;
  }
  const isRequested = pending.planRequested;
  if (!isRequested) {
    if (!context.store.moveSettings().automatic || now - planner.goalSince < options.settleMs) return;
    // What was ended by hand begins again by hand, or when the nodes are others.
    if (last?.state === 'aborted' && sameGoal(last.goal, goal)) return;
    const key = planningKey(context, goal);
    if (key === planner.checkedKey || now - planner.checkedAt < options.planEveryMs) return;
    planner.checkedKey = key;
    planner.checkedAt = now;
  }
  const found = planFor(context, goal);
  pending.planRequested = false;
  if (found.moves.length === 0) {
    planner.settledGoal = goal;
    return;
  }
  const moves = found.moves.slice(0, options.planMovesMax);
  const reason = isRequested
    ? 'asked for'
    : describeGoalChange(planner.settledGoal ?? last?.goal ?? inferGoal(context), goal);
  writePlan(context, { id: context.random.id(), state: 'running', reason, goal, moves });
}

/** The nodes are others than those that a plan was made for: it is made anew, around what is under way. */
function replan(context: Context, now: number, last: MovePlan, goal: Goal): void {
  if (now - context.moves.checkedAt < context.options.planEveryMs) return;
  context.moves.checkedAt = now;
  // What was looked at before is another plan: the same nodes may come back, and need one again.
  context.moves.checkedKey = '';
  const found = planFor(context, goal, movesToKeep(context, last, goal));
  const moves = found.moves.slice(0, context.options.planMovesMax);
  const state = moves.length === 0 ? 'done' : 'running';
  writePlan(context, { ...last, state, reason: describeGoalChange(last.goal, goal), goal, moves });
}

/**
 * A stored plan is known, ours or another controller's: what is under way by it goes on, and is not taken for a learner that
 * nobody needs.
 */
export function adoptMovePlan(context: Context): void {
  const record = context.store.movePlan();
  if (record === null) return;
  const open = groupByPartition(record.state === 'running' ? pendingMoves(context, record) : []);
  for (const state of context.partitions.values()) {
    const move = open.get(state.partition)?.find((one) => isInProgress(state, one));
    if (move !== undefined) state.move = move;
    else if (state.change === null) state.move = null;
  }
}

// ---------------------------------------------------------------- what is due

/** Everything about moves that may be due. */
export function stepMovePlan(context: Context, now: number): void {
  const { store, pending } = context;
  if (store.isBusy('cluster') || store.cluster() === null) return;
  const last = store.movePlan();
  if (last === null || last.state === 'done' || last.state === 'aborted') {
    pending.abortRequested = false;
    planIfNeeded(context, now, last);
    return;
  }
  if (last.state === 'aborting') {
    pending.abortRequested = false;
    if (stepAbort(context, last, now)) writePlan(context, { ...last, state: 'aborted' });
    return;
  }
  if (pending.abortRequested) return writePlan(context, { ...last, state: 'aborting' });
  const goal = currentGoal(context, now);
  if (!sameGoal(goal, last.goal) || isOutdated(context, last)) return replan(context, now, last, goal);
  pending.planRequested = false;
  if (pendingMoves(context, last).length === 0) {
    for (const state of context.partitions.values()) state.move = null;
    writePlan(context, { ...last, state: 'done' });
    return;
  }
  stepMoves(context, last, now);
}

/** Returns what would be moved if that began now. */
export function previewMoves(context: Context, now: number): PlacementPlan {
  const goal = currentGoal(context, now);
  const last = context.store.movePlan();
  return planFor(context, goal, last?.state === 'running' ? movesToKeep(context, last, goal) : []);
}
