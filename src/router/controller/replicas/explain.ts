/**
 * Explains to operators why a partition's replicas are on their nodes: the choice of voters by
 * `placement-rule.ts`, and any move or repair in progress.
 */
import type { NodeChoice } from '../../../wire/protocol/index.ts';
import { type Context, isGone, isMember, lacksKey } from '../state/index.ts';
import { currentGoal, knownVoters } from './move-plan.ts';
import { type MoveStatus, planStatus } from './move-status.ts';
import { type PlacementInput, ReplicaLayout } from './replica-layout.ts';

/** Whether a node holds a voter of a partition, with a human-readable reason. */
type VoterChoice = Omit<NodeChoice, 'learns'>;

function formatMoveState({ state, reason }: MoveStatus): string {
  return state === 'active' ? 'in progress' : `waiting: ${reason}`;
}

function formatLearnerReason(move: MoveStatus | undefined): string {
  if (move === undefined) return 'catching up for a repair, or left over from an ended plan';
  const purpose = move.from === null ? 'to become an additional voter' : `to replace ${move.from}`;
  return `catching up ${purpose} (${formatMoveState(move)})`;
}

/**
 * Returns, for each relevant node, why it does or does not hold a replica of the partition, including
 * learners and unfinished moves. The result is empty if no node is eligible for replicas.
 */
export function explainReplicas(context: Context, now: number, partition: number): NodeChoice[] {
  const learners = context.partitions.get(partition)?.record?.learners.map(({ node }) => node) ?? [];
  const moves = planStatus(context, now).moves.filter(
    (move) => move.partition === partition && move.state !== 'done',
  );
  const known = explainVoters(context, now, partition).filter(
    ({ node, votes }) => votes || !isGone(context.store.node(node)),
  );
  if (known.length === 0) return [];
  const others = learners
    .filter((id) => !known.some(({ node }) => node === id))
    .map((node): VoterChoice => ({ node, votes: false, reason: '' }));
  return [...known, ...others].map((choice): NodeChoice => {
    const { node, votes, reason } = choice;
    if (learners.includes(node)) {
      const text = formatLearnerReason(moves.find(({ to }) => to === node));
      return { node, votes, learns: true, reason: text };
    }
    const outgoingMove = moves.find(({ from }) => from === node);
    if (outgoingMove === undefined) return { ...choice, learns: false };
    const change = outgoingMove.to === null ? 'is being removed' : `is being replaced by ${outgoingMove.to}`;
    return { ...choice, learns: false, reason: `${reason}; ${change} (${formatMoveState(outgoingMove)})` };
  });
}

/**
 * Returns, for each relevant node, why it currently is or is not a voter of the partition, based on the known
 * records.
 */
function explainVoters(context: Context, now: number, partition: number): VoterChoice[] {
  const current = knownVoters(context);
  const goal = currentGoal(context, now);
  if (goal.nodes.length === 0) return [];
  const choices = explainPartition(partition, current, { ...goal, partitions: current.length });
  const goalNodes = new Set(goal.nodes.map(({ id }) => id));
  const others = context.store
    .nodes()
    .filter(({ id }) => !goalNodes.has(id) && !current[partition]!.includes(id));
  const absent = others.map((node): VoterChoice => {
    const cause = !isMember(node) ? 'drained' : lacksKey(context, node.id) ? 'not encrypted' : 'lost';
    return { node: node.id, votes: false, reason: `${cause}, so it gets no replicas` };
  });
  return [...choices, ...absent];
}

/**
 * Explains why a partition's voters are on their nodes. Lists the nodes in the order of the
 * consistent-hashing ring up to the last voter, each with the reason why it is or is not a voter, followed by
 * the voters on nodes that are not in `input`. The history of placement is not recorded, so for a voter that
 * the ring alone would not have chosen, the reason lists the possible causes.
 */
export function explainPartition(
  partition: number,
  current: readonly (readonly string[])[],
  input: PlacementInput,
): VoterChoice[] {
  const layout = new ReplicaLayout(input, current);
  const voters = layout.voters[partition]!;
  const ringVoters = ringChoice(layout, partition, layout.votersPerPartition);
  const open = new Set(voters);
  const choices: VoterChoice[] = [];
  for (const node of layout.order(partition)) {
    if (open.size === 0) break;
    const { id } = layout.nodes[node]!;
    const votes = open.delete(node);
    const reason = votes
      ? reasonToVote(layout, node, ringVoters.includes(node))
      : reasonNotToVote(layout, node, ringVoters.includes(node), voters);
    choices.push({ node: id, votes, reason });
  }
  const listed = new Set(input.nodes.map(({ id }) => id));
  for (const id of current[partition]!)
    if (!listed.has(id))
      choices.push({ node: id, votes: true, reason: 'to be replaced: the node is leaving or lost' });
  return choices;
}

/**
 * Returns the nodes that would hold a partition's voters if only the order of the consistent-hashing ring and
 * the hosts and zones counted, without the limit on voters per node.
 */
function ringChoice(layout: ReplicaLayout, partition: number, count: number): number[] {
  const chosen: number[] = [];
  while (chosen.length < count) {
    const use = (node: number): number =>
      chosen.filter((other) => layout.zone(other) === layout.zone(node)).length;
    const open = [...layout.order(partition)].filter((node) => layout.onHostOf(node, chosen) === undefined);
    chosen.push(open.reduce((best, node) => (use(node) < use(best) ? node : best)));
  }
  return chosen;
}

function formatLoad({ load, capacity }: ReplicaLayout, node: number): string {
  return `${load[node]} of at most ${capacity[node]} replicas`;
}

function formatZone(layout: ReplicaLayout, node: number): string {
  return `zone ${layout.zone(node) || '(none)'}`;
}

function reasonToVote(layout: ReplicaLayout, node: number, isRingChoice: boolean): string {
  const load = formatLoad(layout, node);
  if (isRingChoice) return `next on the ring in ${formatZone(layout, node)}, ${load}`;
  return `kept, no move is needed: placed by balancing, a repair or an earlier set of nodes; ${load}`;
}

function reasonNotToVote(
  layout: ReplicaLayout,
  node: number,
  isRingChoice: boolean,
  voters: readonly number[],
): string {
  const load = formatLoad(layout, node);
  const prefix = isRingChoice ? 'next on the ring, but ' : '';
  const onHost = layout.onHostOf(node, voters);
  if (onHost !== undefined) return `${prefix}${layout.id(onHost)} is already a voter on the same host`;
  const neighbour = voters.find((other) => layout.zone(other) === layout.zone(node));
  if (neighbour !== undefined)
    return `${prefix}${layout.nodes[neighbour]!.id} is already a voter in ${formatZone(layout, node)}`;
  if (!layout.hasCapacity(node)) return `${prefix}full: ${load}`;
  return `${prefix}no move is needed: the current voters are kept; ${load}`;
}
