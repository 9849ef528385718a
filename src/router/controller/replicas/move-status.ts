/**
 * Reports the status of moves to operators: which moves are done, and what the others are waiting for.
 * `transfer-progress.ts` measures the bytes copied and the rate.
 */
import type { OverfullNode } from '../../../wire/protocol/index.ts';
import { type Context, isMember, type MovePlan, type VoterMove } from '../state/index.ts';
import { currentGoal, isLost, knownVoters, planningKey, previewMoves } from './move-plan.ts';
import { isDone } from './move-steps.ts';
import { overfullNodes, type PlacementPlan } from './placement-rule.ts';

/** How one move of the plan stands. */
export interface MoveStatus extends VoterMove {
  readonly state: 'done' | 'active' | 'waiting';
  /** What it waits for. */
  readonly reason: string;
}

/** How the moves stand, for operators. */
export interface PlanStatus {
  readonly state: MovePlan['state'] | 'none';
  readonly reason: string;
  readonly moves: readonly MoveStatus[];
  /** Voters that should not stay where they are and have nowhere to go. */
  readonly stuck: PlacementPlan['stuck'];
}

/** Returns how the moves stand. */
export function planStatus(context: Context, now: number): PlanStatus {
  const record = context.store.movePlan();
  const { waiting } = context.moves;
  const stuck = stuckVoters(context, now);
  if (record === null) return { state: 'none', reason: '', moves: [], stuck };
  const moves = record.moves.map((move): MoveStatus => {
    const partitionRecord = context.partitions.get(move.partition)?.record;
    // A later change of the leader alone undoes no move.
    const established = partitionRecord?.previousVoters.length === 0;
    if (record.state === 'done' || (partitionRecord && isDone({ ...partitionRecord, established }, move)))
      return { ...move, state: 'done', reason: '' };
    const reason = record.state === 'running' ? (waiting.get(move) ?? '') : 'the plan was aborted';
    return { ...move, state: reason === '' ? 'active' : 'waiting', reason };
  });
  return { state: record.state, reason: record.reason, moves, stuck };
}

/** Voters that have nowhere to go, as of now: also where nothing is planned, since moves wait, or have to be asked for. */
function stuckVoters(context: Context, now: number): PlacementPlan['stuck'] {
  const { moves: planner, store } = context;
  if (store.cluster() === null) return [];
  const key = planningKey(context, currentGoal(context, now));
  if (key !== planner.stuckKey) {
    planner.stuck = previewMoves(context, now).stuck;
    planner.stuckKey = key;
  }
  return planner.stuck;
}

/** Returns the nodes that have more voters than their share allows once these moves are done; none while a record is not known. */
export function findOverfullNodes(
  context: Context,
  now: number,
  moves: readonly VoterMove[],
): OverfullNode[] {
  const { store, partitions } = context;
  const nodes = store.nodes().filter((node) => isMember(node) && !isLost(context, now, node.id));
  if (nodes.length === 0 || [...partitions.values()].some(({ record }) => record === null)) return [];
  const known = knownVoters(context, moves);
  const { replicationFactor } = store.cluster()!;
  return overfullNodes(known, { replicationFactor, nodes, partitions: known.length });
}
