/**
 * Begins hand-overs of leaders: away from nodes that drain, and, when all has been quiet for a while, into the leader zone and to balance
 * the nodes, by number first, then by the requests that they take. Which ones do that, `balance-rule.ts` says.
 * INVARIANT: the nodes in the leader zone and the others are balanced each among themselves, so no balance takes a leader out of it.
 */
import type { Context, PartitionState } from '../state/index.ts';
import {
  balanceByCount,
  balanceByLoad,
  gatherLeaders,
  type Handover,
  type LoadedLeadership,
} from './balance-rule.ts';
import { isInLeaderZone } from './leader-zone.ts';
import { bestTarget, canLead, countChanges, startChange } from './planned-change.ts';

/** How often it is looked at what leaders take: their nodes tell it every few seconds. */
const LOOK_MS = 1_000;

/** One step: hands at most two leaderships over. */
export function balanceLeaders(context: Context, now: number): void {
  const { options, nodes, store } = context;
  if (now - context.quietSince < options.balanceAfterMs) return;
  if (countChanges(context, () => true) >= options.plannedMax) return;
  const counts = new Map(nodes.leadable().map((node) => [node, 0]));
  if (counts.size < 2) return;
  const leaderships: LoadedLeadership[] = [];
  const copied = new Set<number>();
  let youngest = 0;
  for (const state of context.partitions.values()) {
    const { record, partition } = state;
    if (record === null || record.leader === null) return;
    // A hand-over under way counts where it leads to, and cannot be handed over again meanwhile.
    const heading = record.voters.find((replica) => replica.id === state.change?.preferred);
    const leader = heading?.node ?? record.leader.node;
    if (counts.has(leader)) counts.set(leader, counts.get(leader)! + 1);
    youngest = Math.max(youngest, state.recordSince);
    if (record.learners.some(({ node }) => nodes.live(node) !== null)) copied.add(partition);
    const isMovable = isSteady(state, now) && !store.busy(`partition/${partition}`);
    const candidates = isMovable ? record.voters.filter((voter) => canLead(context, state, voter)) : [];
    const load = nodes.loadOf(partition, record.leader.node);
    leaderships.push({ partition, leader, load, candidates: candidates.map(({ node }) => node) });
  }
  const inside = new Map([...counts].filter(([node]) => isInLeaderZone(context, node)));
  const outside = new Map([...counts].filter(([node]) => !inside.has(node)));
  const [homeward] = inside.size === 0 ? [] : gatherLeaders(inside, leaderships);
  if (homeward !== undefined) return handOver(context, homeward, now);
  const groups = [inside, outside].filter(({ size }) => size > 1);
  // Another leader would begin a learner's transfer anew, which balance is not worth.
  const balanced = leaderships.map((one) => (copied.has(one.partition) ? { ...one, candidates: [] } : one));
  const [byCount] = groups.flatMap((group) => balanceByCount(group, balanced));
  if (byCount !== undefined) return handOver(context, byCount, now);
  // What leaders take is known some time after they have begun: a hand-over is judged before the next one.
  if (now - youngest < options.loadSteadyMs || now - context.loadLookedAt < LOOK_MS) return;
  if (countChanges(context, () => true) > 0) return;
  context.loadLookedAt = now;
  const reliefs = groups.map((group) => balanceByLoad(group, balanced, options.loadLeast));
  for (const handover of reliefs.find(({ length }) => length > 0) ?? []) handOver(context, handover, now);
}

function handOver(context: Context, { partition, to }: Handover, now: number): void {
  const state = context.partitions.get(partition)!;
  const target = state.record!.voters.find(({ node }) => node === to)!;
  startChange(context, state, now, 'balance', target.id, null);
}

/** Hands every leadership of draining nodes over, several at once. Without another level voter it stays. */
export function drainLeaders(context: Context, now: number): void {
  let active = countChanges(context, (change) => change.reason === 'drain');
  for (const state of context.partitions.values()) {
    if (active >= context.options.drainMax) return;
    if (!isSteady(state, now) || context.store.busy(`partition/${state.partition}`)) continue;
    if (!context.nodes.isDraining(state.record!.leader!.node)) continue;
    const target = bestTarget(context, state);
    if (target === null) continue;
    startChange(context, state, now, 'drain', target.id, null);
    active += 1;
  }
}

/** Whether a partition may be handed over. */
function isSteady(state: PartitionState, now: number): boolean {
  return state.record?.established === true && state.change === null && now >= state.changeNotBefore;
}
