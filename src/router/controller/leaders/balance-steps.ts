/**
 * Begins hand-overs of leaders: away from nodes that drain, and, when all has been quiet for a while, into the leader zone and to balance
 * the nodes, by number first, then by the requests that they take. Which ones do that, `balance-rule.ts` says.
 * INVARIANT: the nodes in the leader zone and the others are balanced each among themselves, so no balance takes a leader out of it.
 */
import type { Context, PartitionState } from '../state/index.ts';
import {
  balanceByCount,
  balanceByLoad,
  balanceByZone,
  type Handover,
  type LoadedLeadership,
} from './balance-rule.ts';
import { isInLeaderZone } from './leader-zone.ts';
import { bestTarget, canLead, countChanges, startChange } from './planned-change.ts';

/** How often it is looked at what leaders take: their nodes tell it every few seconds. */
const LOAD_CHECK_MS = 1_000;

/** One step: hands at most two leaderships over. */
export function balanceLeaders(context: Context, now: number): void {
  const { options, nodes, store } = context;
  if (now - context.stableSince < options.balanceAfterMs) return;
  if (countChanges(context, () => true) >= options.plannedMax) return;
  const counts = new Map(nodes.leaderCandidates().map((node) => [node, 0]));
  if (counts.size < 2) return;
  const leaderships: LoadedLeadership[] = [];
  const transferring = new Set<number>();
  let newestLeaderAt = 0;
  for (const state of context.partitions.values()) {
    const { record, partition } = state;
    if (record === null || record.leader === null) return;
    // A hand-over under way counts where it leads to, and cannot be handed over again meanwhile.
    const nextLeader = record.voters.find((replica) => replica.id === state.change?.preferred);
    const leader = nextLeader?.node ?? record.leader.node;
    if (counts.has(leader)) counts.set(leader, counts.get(leader)! + 1);
    newestLeaderAt = Math.max(newestLeaderAt, state.recordSince);
    if (record.learners.some(({ node }) => nodes.live(node) !== null)) transferring.add(partition);
    const isMovable = canHandOver(state, now) && !store.isBusy(`partition/${partition}`);
    const candidates = isMovable ? record.voters.filter((voter) => canLead(context, state, voter)) : [];
    const load = nodes.loadOf(partition, record.leader.node);
    leaderships.push({ partition, leader, load, candidates: candidates.map(({ node }) => node) });
  }
  const inside = new Map([...counts].filter(([node]) => isInLeaderZone(context, node)));
  const outside = new Map([...counts].filter(([node]) => !inside.has(node)));
  const [intoZone] = inside.size === 0 ? [] : balanceByZone(inside, leaderships);
  if (intoZone !== undefined) return handOver(context, intoZone, now);
  const groups = [inside, outside].filter(({ size }) => size > 1);
  // Another leader would begin a learner's transfer anew, which balance is not worth.
  const eligible = leaderships.map((one) =>
    transferring.has(one.partition) ? { ...one, candidates: [] } : one,
  );
  const [byCount] = groups.flatMap((group) => balanceByCount(group, eligible));
  if (byCount !== undefined) return handOver(context, byCount, now);
  // What leaders take is known some time after they have begun: a hand-over is judged before the next one.
  if (now - newestLeaderAt < options.loadSteadyMs || now - context.loadCheckedAt < LOAD_CHECK_MS) return;
  if (countChanges(context, () => true) > 0) return;
  context.loadCheckedAt = now;
  const byLoad = groups.map((group) => balanceByLoad(group, eligible, options.loadGainMin));
  for (const handover of byLoad.find(({ length }) => length > 0) ?? []) handOver(context, handover, now);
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
    if (!canHandOver(state, now) || context.store.isBusy(`partition/${state.partition}`)) continue;
    if (!context.nodes.isDraining(state.record!.leader!.node)) continue;
    const target = bestTarget(context, state);
    if (target === null) continue;
    startChange(context, state, now, 'drain', target.id, null);
    active += 1;
  }
}

/** Whether a partition may be handed over. */
function canHandOver(state: PartitionState, now: number): boolean {
  return state.record?.established === true && state.change === null && now >= state.changeNotBefore;
}
