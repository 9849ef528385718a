/**
 * The command `scale`: more or fewer nodes in the cluster of a running `ringkeep up`. It tells that `up` how many to run (layout.ts), and
 * the cluster which nodes are to leave; the moves are the controller's.
 * INVARIANT: a node is ended, and then forgotten, only when nothing is left on it.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import { RingkeepError } from '../../common/errors.ts';
import { parseUrlAccess } from '../../wire/dial/index.ts';
import type { MovesSummary } from '../admin/format-moves.ts';
import { drainNode, formatDrainResult } from '../admin/members.ts';
import { moveAll, requestMoves } from '../admin/moves.ts';
import {
  type ClusterEndpoint,
  type ClusterOptions,
  clusterStatus,
  integerParser,
  invalidArgument,
  plainEndpoint,
  plural,
  printNote,
  printResult,
  withJson,
} from '../shared/index.ts';
import { commandFor, findCluster, withDataOption } from './data-directory.ts';
import { isInUse, NODES_MAX, nodeNames, readRunning, requestScale } from './layout.ts';
import { routerEndpoint } from './secure.ts';

const POLL_MS = 100;
const START_MS = 60_000;
const REQUEST_TIMEOUT_MS = 3_000;

interface ScaleFlags {
  readonly nodes: number;
  readonly data: string;
  readonly json: boolean;
}

/** The cluster of a running `up`. */
type Target = ClusterOptions & { readonly directory: string; readonly reach: ClusterEndpoint };

/** Asks `up` for so many nodes, and waits until exactly these run. */
async function runNodes(options: Target, nodes: number): Promise<void> {
  requestScale(options.directory, nodes);
  const deadline = performance.now() + START_MS;
  for (;;) {
    const { topology } = await clusterStatus(options);
    const alive = new Set((topology?.nodes ?? []).filter((node) => node.alive).map(({ id }) => id));
    if (nodeNames(nodes).every((id) => alive.has(id)) && alive.size === nodes) return;
    if (performance.now() > deadline) {
      const text = `the cluster does not have ${nodes} running nodes after ${START_MS / 1_000} s; see \`ringkeep logs\``;
      throw new RingkeepError('NOT_READY', text);
    }
    await delay(POLL_MS);
  }
}

async function grow(options: Target, before: number, nodes: number): Promise<MovesSummary> {
  await runNodes(options, nodes);
  for (const node of nodeNames(nodes).slice(before))
    await requestMoves(options, { order: 'MOVES_MEMBERSHIP', node, membership: 'NODE_MEMBER' });
  return rebalanceAll(options);
}

/** Moves everything to where it belongs. Rejects with RingkeepError NOT_READY if that cannot be, or somebody aborts it. */
async function rebalanceAll(options: ClusterOptions): Promise<MovesSummary> {
  const summary = await moveAll(options);
  const { done, total, stuck } = summary;
  if (summary.state === 'aborted') {
    const text =
      `the moves were aborted when ${done} of ${total} were done; ` +
      'run `ringkeep rebalance` to resume them';
    throw new RingkeepError('NOT_READY', text);
  }
  if (stuck.length > 0) {
    const text = `${stuck.length} replicas should move and no other node can take them: see \`ringkeep status\``;
    throw new RingkeepError('NOT_READY', text);
  }
  return summary;
}

/** A `scale` that was interrupted at its very end has left the nodes that it has taken away in the cluster's list. */
async function forgetStopped(options: Target, nodes: number): Promise<void> {
  const { nodes: known = [], records = [] } = (await clusterStatus(options)).topology ?? {};
  const beyond = nodeNames(NODES_MAX).slice(nodes);
  const holders = records.flatMap(({ voters, previousVoters, learners }) => [
    ...voters,
    ...previousVoters,
    ...learners,
  ]);
  for (const { id, alive, membership } of known) {
    const isStopped = beyond.includes(id) && !alive && membership === 'NODE_LEAVING';
    if (isStopped && !holders.some(({ node }) => node === id))
      await requestMoves(options, { order: 'MOVES_FORGET', node: id });
  }
}

async function shrink(options: Target, before: number, nodes: number): Promise<MovesSummary> {
  const { replicationFactor } = await requestMoves(options, { order: 'MOVES_TELL' });
  if (replicationFactor > nodes) {
    const text =
      `each partition is on ${replicationFactor} nodes: ` +
      `lower that first with ringkeep rebalance --replication-factor`;
    throw invalidArgument(text);
  }
  const leaving = nodeNames(before).slice(nodes);
  for (const node of leaving)
    await requestMoves(options, { order: 'MOVES_MEMBERSHIP', node, membership: 'NODE_LEAVING' });
  const plans: MovesSummary[] = [];
  for (const node of leaving) {
    const result = await drainNode(options, node);
    if (result.left > 0)
      throw new RingkeepError('NOT_READY', `${formatDrainResult(node, result)} The node keeps running.`);
    plans.push(result.shown);
  }
  await runNodes(options, nodes);
  for (const node of leaving) await requestMoves(options, { order: 'MOVES_FORGET', node });
  return plans.find(({ plan }) => plan !== '') ?? plans[0]!;
}

/** A `scale` to fewer nodes that was interrupted leaves such nodes, and so does `drain`: which it was, only a person knows. */
async function warnAboutDrained(options: Target): Promise<void> {
  for (const { id, alive, membership } of (await clusterStatus(options)).topology?.nodes ?? [])
    if (alive && membership === 'NODE_LEAVING')
      printNote(`${id} is drained, and gets no replicas before \`ringkeep drain ${id} --undo\``);
}

function targetOf(directory: string): Target {
  const { url } = readRunning(directory);
  const endpoint = parseUrlAccess(url).isSecure ? routerEndpoint(directory, url) : plainEndpoint(url);
  return { url, reach: endpoint, timeout: REQUEST_TIMEOUT_MS, json: false, directory };
}

/**
 * Makes the `up` that runs in a directory run so many nodes, and resolves when every replica is where it belongs, with the plan that has
 * brought it there. Rejects with RingkeepError NOT_READY when something cannot be, or somebody aborts it, INVALID_ARGUMENT.
 */
export async function scaleTo(directory: string, nodes: number): Promise<MovesSummary> {
  const { nodes: before } = readRunning(directory);
  const options = targetOf(directory);
  if (nodes === before) return forgetStopped(options, nodes).then(() => rebalanceAll(options));
  return (nodes > before ? grow : shrink)(options, before, nodes);
}

/** Adds the command `scale`. */
export function addScaleCommand(program: Command): void {
  withDataOption(
    withJson(program.command('scale').description('add nodes to a running `up`, or remove some')),
  )
    .requiredOption('--nodes <n>', 'number of nodes afterwards', integerParser(1, NODES_MAX))
    .addHelpText(
      'after',
      '\nExamples:\n  ringkeep scale --nodes 5\n  ringkeep scale --nodes 3 --data ./five\n',
    )
    .action(async (flags: ScaleFlags) => {
      const directory = findCluster(flags.data);
      // Another cluster may listen at the address that this one had.
      if (!(await isInUse(directory))) {
        const text = `the cluster in ${directory} is not running; start it with \`${commandFor('up', directory)}\``;
        throw new RingkeepError('UNAVAILABLE', text, 'not_applied');
      }
      const { nodes } = flags;
      const { nodes: before } = readRunning(directory);
      if (!flags.json && nodes !== before) printNote(`scaling from ${before} nodes to ${nodes}`);
      const summary = await scaleTo(directory, nodes);
      if (!flags.json) await warnAboutDrained(targetOf(directory));
      const text = `${plural(nodes, 'node runs', 'nodes run')}, and every replica is where it belongs.`;
      await printResult(flags, { nodes, moves: summary }, text);
    });
}
