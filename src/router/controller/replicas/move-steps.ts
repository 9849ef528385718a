/**
 * Carries a stored plan of moves out, partition by partition: what begins now, what waits and why, what an abort takes back. How far a move
 * is, is read off its partition's record.
 * INVARIANT: a move that does not go on has a reason that is told (`waiting`), and holds none of another partition up.
 * INVARIANT: nothing is begun for a move while there is an obstacle, also when it was chosen before there was one.
 */
import type { PartitionRecord } from '../../../common/topology.ts';
import {
  backoff,
  type Context,
  emit,
  type MovePlan,
  type PartitionState,
  type VoterMove,
} from '../state/index.ts';
import { isMovePossible, lostVoter, unhealthyVoter } from './reconfiguration.ts';

/** A partition that has had no leader for longer than this is not about to get one. */
const SLOT_KEPT_MS = 2_000;

/** Of a move that has been begun there is a learner, or a change of voters is on its way. */
export function isInProgress({ record, change, move }: PartitionState, { from, to }: VoterMove): boolean {
  if (change?.reason === 'move') return move?.from === from && move.to === to;
  return to !== null && record?.learners.some(({ node }) => node === to) === true;
}

/** Whether the voters of a partition are as a move makes them. */
export function isDone({ voters, established }: PartitionRecord, { from, to }: VoterMove): boolean {
  if (!established) return false;
  const votes = (id: string | null): boolean => voters.some(({ node }) => node === id);
  return !votes(from) && (to === null || votes(to));
}

/** Returns the moves of a plan that are not known to be done. */
export function pendingMoves({ partitions }: Context, { moves }: MovePlan): VoterMove[] {
  return moves.filter((move) => {
    const record = partitions.get(move.partition)!.record;
    return record === null || !isDone(record, move);
  });
}

/** Returns moves by their partitions, in their order. */
export function groupByPartition(moves: readonly VoterMove[]): Map<number, VoterMove[]> {
  const found = new Map<number, VoterMove[]>();
  for (const move of moves) {
    const known = found.get(move.partition);
    if (known === undefined) found.set(move.partition, [move]);
    else known.push(move);
  }
  return found;
}

/** Whether voters are others than a plan goes by: of some partition no move is possible any more. */
export function isOutdated(context: Context, plan: MovePlan): boolean {
  return [...groupByPartition(pendingMoves(context, plan))].some(([partition, moves]) => {
    const { record, change } = context.partitions.get(partition)!;
    if (change !== null || record?.established !== true) return false;
    return !moves.some((move) => isMovePossible(record, move));
  });
}

/** Why a move cannot begin or go on now; empty: it can. */
function obstacleOf(context: Context, state: PartitionState, move: VoterMove, now: number): string {
  const { record } = state;
  if (record === null || state.rebuilding) return 'the partition’s record is being rebuilt';
  if (record.leader === null || !record.established)
    return state.unavailableReason || 'the partition has no leader now';
  if (!isMovePossible(record, move)) return 'its voters have changed since the move was planned';
  const lost = lostVoter(context, state, move, now);
  if (lost !== null) return `the lost replica of ${lost.node} is replaced first`;
  if (move.to === null) {
    const unhealthy = unhealthyVoter(context, state, move.from);
    if (unhealthy !== null) return `${unhealthy.node} must be healthy before a voter is removed`;
  } else {
    const target = context.nodes.live(move.to);
    if (target === null)
      return `${move.to} does not answer: ${context.nodes.verdict(move.to).reason || 'away'}`;
    if (isDiskFull(context, move.to)) return `the disk of ${move.to} is full`;
    const until = context.moves.full.get(move.to)?.until ?? now;
    if (now < until)
      return `the disk of ${move.to} was full; retrying in ${Math.ceil((until - now) / 1_000)} s`;
    if (context.nodes.isDraining(move.to)) return `${move.to} is being stopped`;
  }
  if (now < state.changeNotBefore)
    return 'the new replica did not catch up in time; the move will be retried';
  return '';
}

function isDiskFull({ nodes }: Context, node: string | null): boolean {
  return node !== null && nodes.live(node)?.heartbeat?.diskFull === true;
}

/** A target that got full while it was copied to is given its room back, and tried again later and later. */
function backOffFullDisk(
  context: Context,
  state: PartitionState,
  { to, partition }: VoterMove,
  now: number,
): void {
  if (state.move === null || to === null) return;
  const { full } = context.moves;
  const { planBackoffMs, fullBackoffMsMax } = context.options;
  const { until, times } = full.get(to) ?? { until: now, times: 0 };
  // Several copies to it may end at once.
  if (now >= until)
    full.set(to, { until: now + backoff(planBackoffMs, fullBackoffMsMax, times), times: times + 1 });
  emit(context, 'warn', 'move_rolled_back', { partition, target: to, reason: `the disk of ${to} is full` });
}

/** Nodes that bytes go from and to: the leader sends them, whoever gives its voter up. */
function nodesOf({ record }: PartitionState, { to }: VoterMove): string[] {
  const sender = record?.leader?.node ?? null;
  return to === null ? [] : [sender, to].filter((id) => id !== null);
}

/** What a partition's moves come to: one of them may begin, or goes on, and the others wait. */
function nextMove(
  context: Context,
  state: PartitionState,
  moves: readonly VoterMove[],
  now: number,
): { readonly move: VoterMove; readonly begun: boolean } | null {
  const { waiting } = context.moves;
  const { move: chosen } = state;
  if (chosen !== null && !moves.some(({ from, to }) => from === chosen.from && to === chosen.to)) {
    for (const move of moves) waiting.set(move, 'a voter of its partition is being moved manually');
    return null;
  }
  const obstacles = new Map(moves.map((move) => [move, obstacleOf(context, state, move, now)]));
  // What has been copied so far is not given up for another move: a target that is away comes back.
  const begun = moves.find((move) => isInProgress(state, move));
  const next = begun ?? moves.find((move) => obstacles.get(move) === '');
  for (const move of moves)
    if (move !== next) waiting.set(move, obstacles.get(move) || 'another move of its partition comes first');
  const isKept = begun !== undefined && (state.change !== null || !isDiskFull(context, begun.to));
  if (begun !== undefined && !isKept) backOffFullDisk(context, state, begun, now);
  // Chosen before there was an obstacle, maybe.
  if (state.change === null) state.move = isKept ? begun : null;
  if (next === undefined) return null;
  const obstacle = obstacles.get(next)!;
  if (obstacle === '') return { move: next, begun: begun !== undefined };
  waiting.set(next, obstacle);
  return null;
}

/** A move keeps its place while its partition changes leaders: it goes on in a moment, and would run beside whichever had taken that. */
function interruptedMove(
  state: PartitionState,
  moves: readonly VoterMove[],
  now: number,
): VoterMove | undefined {
  const { record, change, recordSince } = state;
  const changesLeaders =
    record?.established === false && now - recordSince < SLOT_KEPT_MS && change?.reason !== 'move';
  return changesLeaders ? moves.find((move) => isInProgress(state, move)) : undefined;
}

/** Begins and goes on with as many moves as the nodes may take part in; replicas of nodes that are away first. */
export function stepMoves(context: Context, plan: MovePlan, now: number): void {
  const { perNode } = context.store.moveSettings();
  const { nodes, partitions } = context;
  const { waiting } = context.moves;
  const busy = new Map<string, number>();
  const isFree = (id: string): boolean => (busy.get(id) ?? 0) < perNode;
  const occupy = (state: PartitionState, move: VoterMove): void => {
    for (const id of nodesOf(state, move)) busy.set(id, (busy.get(id) ?? 0) + 1);
  };
  waiting.clear();
  const ready: VoterMove[] = [];
  for (const [partition, moves] of groupByPartition(pendingMoves(context, plan))) {
    const state = partitions.get(partition)!;
    const found = nextMove(context, state, moves, now);
    if (found?.begun === false) ready.push(found.move);
    const begun = found?.begun ? found.move : interruptedMove(state, moves, now);
    if (begun !== undefined) occupy(state, begun);
  }
  const priority = ({ from }: VoterMove): number => (from !== null && nodes.live(from) === null ? 0 : 1);
  for (const move of ready.sort((a, b) => priority(a) - priority(b))) {
    const state = partitions.get(move.partition)!;
    if (nodesOf(state, move).every(isFree)) {
      state.move = move;
      occupy(state, move);
    } else {
      waiting.set(move, 'queued: its nodes are at their limit of concurrent moves');
    }
  }
}

/**
 * Takes back what can be of a plan: learners; a change of voters that has begun is ended. Returns whether nothing is left that can be: a
 * partition that has no leader keeps nobody waiting, its learner is dropped when it has one.
 */
export function stepAbort(context: Context, plan: MovePlan, now: number): boolean {
  let hasPendingWork = false;
  for (const partition of groupByPartition(plan.moves).keys()) {
    const state = context.partitions.get(partition)!;
    const { record, change } = state;
    if (change === null) state.move = null;
    if (change?.reason === 'move' && now - change.startedAt < context.options.reconfigureMs)
      hasPendingWork = true;
    if (record?.established !== true || state.rebuilding) continue;
    // One that replaces a lost voter stays, and is nothing of the plan's.
    const isNeeded = record.voters.some((voter) => context.nodes.health(partition, voter) === 'lost');
    const learns = record.learners.some(({ node }) => context.nodes.live(node) !== null);
    if (learns && !isNeeded) hasPendingWork = true;
  }
  return !hasPendingWork;
}
