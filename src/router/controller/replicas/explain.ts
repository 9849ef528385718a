/**
 * Why the replicas of one partition are where they are: the choice of voters (`placement-rule.ts`), and beside it what is under way by the
 * plan of moves or a repair.
 */
import type { NodeChoice } from '../../../wire/protocol/index.ts';
import { type Context, isGone, isMember } from '../state/index.ts';
import { goalOf, knownVoters } from './move-plan.ts';
import { type MoveStatus, planStatus } from './move-status.ts';
import { Board, type PlacementInput } from './placement-rule.ts';

/** Whether a node votes on a partition, and for people why. */
type VoterChoice = Omit<NodeChoice, 'learns'>;

function standOf({ state, reason }: MoveStatus): string {
  return state === 'active' ? 'under way' : `waits: ${reason}`;
}

function learnerText(move: MoveStatus | undefined): string {
  if (move === undefined) return 'catches up, for a repair or of a plan that has ended';
  const what = move.from === null ? 'to be one voter more' : `to take the place of ${move.from}`;
  return `catches up, ${what} (${standOf(move)})`;
}

/** Returns the choices of a partition, with its learners and the open moves of its plan; empty while a record is not known. */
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
      const text = learnerText(moves.find(({ to }) => to === node));
      return { node, votes, learns: true, reason: text };
    }
    const leaves = moves.find(({ from }) => from === node);
    if (leaves === undefined) return { ...choice, learns: false };
    const what = leaves.to === null ? 'is given up' : `is replaced by ${leaves.to}`;
    return { ...choice, learns: false, reason: `${reason}; ${what} (${standOf(leaves)})` };
  });
}

/** Returns why the voters of a partition are where they are, as of now, as far as they are known. */
function explainVoters(context: Context, now: number, partition: number): VoterChoice[] {
  const current = knownVoters(context);
  const goal = goalOf(context, now);
  if (goal.nodes.length === 0) return [];
  const choices = explainPartition(partition, current, { ...goal, partitions: current.length });
  const places = new Set(goal.nodes.map(({ id }) => id));
  const others = context.store
    .nodes()
    .filter(({ id }) => !places.has(id) && !current[partition]!.includes(id));
  const absent = others.map((node): VoterChoice => {
    const reason = isMember(node) ? 'lost, and gets no replicas' : 'leaves, and gets no replicas';
    return { node: node.id, votes: false, reason };
  });
  return [...choices, ...absent];
}

/**
 * Returns the nodes in the order in which the ring offers them to a partition, down to the last of its voters, and how each of
 * them stands to it as of now; then the voters on nodes that are not listed in `input`. Why a voter came to a node that the ring
 * does not offer first, nobody has written down: it is said what that can be.
 */
export function explainPartition(
  partition: number,
  current: readonly (readonly string[])[],
  input: PlacementInput,
): VoterChoice[] {
  const board = new Board(input, current);
  const voters = board.voters[partition]!;
  const offered = ringChoice(board, partition, board.votersEach);
  const open = new Set(voters);
  const choices: VoterChoice[] = [];
  for (const node of board.order(partition)) {
    if (open.size === 0) break;
    const { id } = board.nodes[node]!;
    const votes = open.delete(node);
    const reason = votes
      ? reasonToVote(board, node, offered.includes(node))
      : reasonNotTo(board, node, offered.includes(node), voters);
    choices.push({ node: id, votes, reason });
  }
  const listed = new Set(input.nodes.map(({ id }) => id));
  for (const id of current[partition]!)
    if (!listed.has(id))
      choices.push({ node: id, votes: true, reason: 'not to stay: it leaves, or is lost' });
  return choices;
}

/** The voters that the ring and the zones alone would choose, on nodes without a bound. */
function ringChoice(board: Board, partition: number, count: number): number[] {
  const chosen: number[] = [];
  while (chosen.length < count) {
    const use = (node: number): number =>
      chosen.filter((other) => board.zone(other) === board.zone(node)).length;
    const open = [...board.order(partition)].filter((node) => !chosen.includes(node));
    chosen.push(open.reduce((best, node) => (use(node) < use(best) ? node : best)));
  }
  return chosen;
}

function loadText({ load, capacity }: Board, node: number): string {
  return `${load[node]} of at most ${capacity[node]} replicas`;
}

function zoneText(board: Board, node: number): string {
  return `zone ${board.zone(node) || '(none)'}`;
}

function reasonToVote(board: Board, node: number, isOffered: boolean): string {
  const load = loadText(board, node);
  if (isOffered) return `next on the ring in ${zoneText(board, node)}, ${load}`;
  return `kept, since nothing asks for a move: put here to level the nodes, by a repair, or when the nodes were others; ${load}`;
}

function reasonNotTo(board: Board, node: number, isOffered: boolean, voters: readonly number[]): string {
  const load = loadText(board, node);
  const offer = isOffered ? 'next on the ring, but ' : '';
  const neighbour = voters.find((other) => board.zone(other) === board.zone(node));
  if (neighbour !== undefined)
    return `${offer}${board.nodes[neighbour]!.id} votes in its ${zoneText(board, node)}`;
  if (!board.hasRoom(node)) return `${offer}full: ${load}`;
  return `${offer}nothing asks for a move: the others are kept; ${load}`;
}
