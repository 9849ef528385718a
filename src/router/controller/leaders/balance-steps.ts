/**
 * Starts leadership handovers. Leaders are moved off nodes that are shutting down or sick at once. After the cluster
 * has been stable for a while, they are moved into the leader zone (the zone in which the operator prefers
 * leaders) and balanced, first by count and then by request load. `balance-rule.ts` chooses the handovers.
 * INVARIANT: the nodes inside and outside the leader zone are balanced as separate groups, so balancing never
 * moves a leader out of the zone.
 */
import type { Replica } from '../../../common/topology.ts';
import { FITNESS } from '../sickness/index.ts';
import { type Context, lacksArchiveLog, type PartitionState, updateLeaderCount } from '../state/index.ts';
import {
  balanceByCount,
  balanceByLoad,
  balanceByZone,
  type Handover,
  type LoadedLeadership,
} from './balance-rule.ts';
import { isInLeaderZone } from './leader-zone.ts';
import { bestTarget, canLead, countChanges, isLagging, startChange } from './planned-change.ts';
import { fitnessOf, logReplacement } from './sick-leaders.ts';

/**
 * The interval in ms between checks of the leaders' request load. Nodes report their load every few seconds.
 */
const LOAD_CHECK_MS = 1_000;

/** Performs one step of leader balancing, which starts at most two handovers. */
export function balanceLeaders(context: Context, now: number): void {
  const { options, nodes, store } = context;
  if (now - context.stableSince < options.balanceAfterMs) return;
  if (countChanges(context, () => true) >= options.plannedMax) return;
  const trusted = nodes.leaderCandidates().filter((node) => !context.sickness.isAvoided(node));
  const counts = new Map(trusted.map((node) => [node, 0]));
  if (counts.size < 2) return;
  const leaderships: LoadedLeadership[] = [];
  const transferring = new Set<number>();
  let newestLeaderAt = 0;
  for (const state of context.partitions.values()) {
    const { record, partition } = state;
    if (record === null || record.leader === null) return;
    // A partition with a handover in progress counts for its future leader and cannot be handed over again
    // meanwhile.
    const nextLeader = record.voters.find((replica) => replica.id === state.change?.preferred);
    const leader = nextLeader?.node ?? record.leader.node;
    if (counts.has(leader)) counts.set(leader, counts.get(leader)! + 1);
    newestLeaderAt = Math.max(newestLeaderAt, state.recordSince);
    if ([...record.learners, ...(record.child?.replicas ?? [])].some(({ node }) => nodes.live(node) !== null))
      transferring.add(partition);
    // Writers would experience a handover right after a split as one long pause.
    const hasJustSplit = now - state.cutOverAt < options.balanceAfterMs;
    // A new leader would restart a voter's snapshot.
    const mustStay = hasJustSplit || nodes.reportOf(partition, record.leader)?.sendsSnapshot === true;
    const isMovable = !mustStay && canHandOver(state, now) && !store.isBusy(`partition/${partition}`);
    const candidates = isMovable ? balanceCandidates(context, state) : [];
    const load = nodes.loadOf(partition, record.leader.node);
    leaderships.push({ partition, leader, load, candidates: candidates.map(({ node }) => node) });
  }
  const inside = new Map([...counts].filter(([node]) => isInLeaderZone(context, node)));
  const outside = new Map([...counts].filter(([node]) => !inside.has(node)));
  const [intoZone] = inside.size === 0 ? [] : balanceByZone(inside, leaderships);
  if (intoZone !== undefined) return handOver(context, intoZone, now);
  const groups = [inside, outside].filter(({ size }) => size > 1);
  // Skip partitions that have a live learner or child. A new leader would restart the learner's transfer, which
  // balancing does not justify.
  const eligible = leaderships.map((one) =>
    transferring.has(one.partition) ? { ...one, candidates: [] } : one,
  );
  const [byCount] = groups.flatMap((group) => balanceByCount(group, eligible));
  if (byCount !== undefined) return handOver(context, byCount, now);
  // A new leader's load is known only after some time, so wait for the effect of one handover before starting
  // the next.
  if (now - newestLeaderAt < options.loadSteadyMs || now - context.loadCheckedAt < LOAD_CHECK_MS) return;
  if (countChanges(context, () => true) > 0) return;
  context.loadCheckedAt = now;
  const byLoad = groups.map((group) => balanceByLoad(group, eligible, options.loadGainMin));
  for (const handover of byLoad.find(({ length }) => length > 0) ?? []) handOver(context, handover, now);
}

/**
 * Returns the voters that may take over a partition. Balancing justifies neither a gap in a backup's archive, nor a
 * pause for a voter that is behind, nor a node or link that may be sick.
 */
function balanceCandidates(context: Context, state: PartitionState): Replica[] {
  const { voters, leader } = state.record!;
  const lacksLog = (replica: Replica): boolean => lacksArchiveLog(context, state.partition, replica);
  const isLogLost = lacksLog({ id: leader!.replica, node: leader!.node });
  const isWell = ({ node }: Replica): boolean =>
    fitnessOf(context, state, node) === FITNESS.well &&
    context.sickness.transferFitness(leader!.node, node) === FITNESS.well;
  return voters.filter(
    (voter) =>
      canLead(context, state, voter) &&
      !isLagging(context, state, voter) &&
      isWell(voter) &&
      (isLogLost || !lacksLog(voter)),
  );
}

function handOver(context: Context, { partition, to }: Handover, now: number): void {
  const state = context.partitions.get(partition)!;
  const target = state.record!.voters.find(({ node }) => node === to)!;
  startChange(context, state, now, 'balance', target.id, null);
}

/**
 * Starts handovers for the partitions led by nodes that are shutting down, up to `drainMax` at a time. A
 * partition keeps its leader if no other voter is eligible.
 */
export function drainLeaders(context: Context, now: number): void {
  if (!context.nodes.watchedIds().some((id) => context.nodes.isDraining(id))) return;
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

/**
 * Starts a handover if a partition's leader is slow or refuses writes, and another voter is fitter. The number of
 * such handovers is not limited, since their partitions suffer until they are done. Returns whether one was started.
 */
export function handOverIfSick(context: Context, state: PartitionState, now: number): boolean {
  const fitness = fitnessOf(context, state, state.record!.leader!.node);
  if (fitness < FITNESS.slow || fitness === FITNESS.stuck || now < state.avoidNotBefore) return false;
  const target = bestTarget(context, state);
  if (target === null || fitnessOf(context, state, target.node) >= fitness) return false;
  logReplacement(context, state, 'handover');
  startChange(context, state, now, 'avoid', target.id, null);
  // Count the partition for its target now, so that the node's other partitions go to other nodes.
  updateLeaderCount(context, state, target.node);
  return true;
}

/**
 * Returns whether a partition's leadership may be handed over now: the leader has committed an entry of its
 * epoch, no planned change is in progress, and the delay after a failed change has passed.
 */
function canHandOver(state: PartitionState, now: number): boolean {
  return state.record?.established === true && state.change === null && now >= state.changeNotBefore;
}
