/** How the moves stand, for operators: which are done, what the others wait for, how much is transferred and how fast. */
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

/**
 * How large a replica is, in tables on disk, and how many bytes of its rows a node has copied so far, 0 again once the copy is
 * installed; 0: not known.
 */
export interface TransferSizes {
  bytesOf(partition: number, node: string): number;
  copiedOf(partition: number, node: string): number;
}

/** What has been copied for the moves of one plan: of each the most that was ever told, since after it a learner only catches up. */
export class TransferProgress {
  #plan = '';
  #copiedMax = new Map<string, number>();

  /** Takes what is told now of the moves of a plan; forgets those of others. */
  sample(plan: string, moves: readonly VoterMove[], copiedOf: TransferSizes['copiedOf']): void {
    const before = plan === this.#plan ? this.#copiedMax : new Map<string, number>();
    this.#plan = plan;
    this.#copiedMax = new Map();
    for (const move of moves) {
      if (move.to === null) continue;
      const key = keyOf(move);
      this.#copiedMax.set(key, Math.max(before.get(key) ?? 0, copiedOf(move.partition, move.to)));
    }
  }

  /** Bytes of rows. */
  copiedBytes(move: VoterMove): number {
    return this.#copiedMax.get(keyOf(move)) ?? 0;
  }

  /** Bytes of rows, of all moves: it only grows while the plan is the same. */
  get totalBytes(): number {
    return [...this.#copiedMax.values()].reduce((sum, bytes) => sum + bytes, 0);
  }
}

function keyOf({ partition, to }: VoterMove): string {
  return `${partition} ${to}`;
}

/** The rate is that of about so long. */
const RATE_WINDOW_MS = 10_000;
const SAMPLE_INTERVAL_MS = 1_000;

/** How fast a number grows, over the last seconds. */
export class RateMeter {
  #samples: { readonly at: number; readonly value: number }[] = [];
  #plan = '';

  /** Takes a sample of a plan, unless the last one is from just now. `read` is called then only. */
  sample(now: number, plan: string, read: () => number): void {
    const last = this.#samples.at(-1);
    if (last !== undefined && now - last.at < SAMPLE_INTERVAL_MS) return;
    const value = read();
    // What belongs to another plan, or moves that are not part of it any more, is nothing that was copied or lost just now.
    if (plan !== this.#plan || (last !== undefined && value < last.value)) this.#samples = [];
    this.#plan = plan;
    this.#samples.push({ at: now, value });
    while (now - this.#samples[0]!.at > RATE_WINDOW_MS) this.#samples.shift();
  }

  /** Per second; 0: it does not grow, or is not known yet. */
  get rate(): number {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)];
    if (first === undefined || last === undefined || last.at === first.at) return 0;
    return ((last.value - first.value) * 1_000) / (last.at - first.at);
  }
}
