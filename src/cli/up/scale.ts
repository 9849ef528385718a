/**
 * Implements `ringkeep scale`, which adds nodes to or removes nodes from the cluster of a running
 * `ringkeep up`. It passes the new node count to that `up` in a file (see layout.ts), and tells the
 * controller which nodes are to leave. The controller moves the replicas.
 * INVARIANT: A node is stopped, and then removed from the cluster, only after it holds no more replicas.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import type { MovesSummary } from '../../admin/reports/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { commandFor, findCluster } from '../../tools/up/data-directory.ts';
import { isInUse, readRunning, requestScale } from '../../tools/up/layout.ts';
import { routerEndpoint } from '../../tools/up/secure.ts';
import { NODES_MAX, nodeNames } from '../../tools/up/settings.ts';
import { parseUrlAccess } from '../../wire/dial/index.ts';
import { drainNode, formatDrainResult } from '../admin/members.ts';
import { moveAll, requestMoves } from '../admin/moves.ts';
import {
  announceCluster,
  type ClusterEndpoint,
  type ClusterOptions,
  clusterStatus,
  declareCommand,
  type Effects,
  integerParser,
  invalidArgument,
  plainEndpoint,
  plural,
  printNote,
  printResult,
  withJson,
} from '../shared/index.ts';
import { withDataOption } from './data-option.ts';

const POLL_MS = 100;
const START_MS = 60_000;
const REQUEST_TIMEOUT_MS = 3_000;

interface ScaleFlags {
  readonly nodes: number;
  readonly data: string;
  readonly json: boolean;
}

/** The connection options and data directory of a running `up` cluster. */
type Target = ClusterOptions & { readonly directory: string; readonly endpoint: ClusterEndpoint };

/** Asks `up` to run the given number of nodes, and waits until exactly those nodes are alive. */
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

/**
 * Moves all replicas to their target nodes. Rejects with RingkeepError NOT_READY if a replica cannot be moved
 * or the moves are aborted.
 */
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

/**
 * Removes stopped, drained nodes whose number is above `nodes` (n4 and later if `nodes` is 3) from the
 * cluster's membership. A `ringkeep scale` that was interrupted just before it finished leaves such nodes
 * behind.
 */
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
    if (result.replicasLeft > 0)
      throw new RingkeepError('NOT_READY', `${formatDrainResult(node, result)} The node keeps running.`);
    plans.push(result.summary);
  }
  await runNodes(options, nodes);
  for (const node of leaving) await requestMoves(options, { order: 'MOVES_FORGET', node });
  return plans.find(({ plan }) => plan !== '') ?? plans[0]!;
}

/**
 * Warns about running nodes that are marked as leaving, and so get no replicas. The mark is not removed
 * automatically, because only the user knows whether it was set by a deliberate `ringkeep drain` or by an
 * interrupted scale-down.
 */
async function warnAboutDrained(options: Target): Promise<void> {
  for (const { id, alive, membership } of (await clusterStatus(options)).topology?.nodes ?? [])
    if (alive && membership === 'NODE_LEAVING')
      printNote(`${id} is drained, and gets no replicas before \`ringkeep drain ${id} --undo\``);
}

function targetOf(directory: string): Target {
  const { url } = readRunning(directory);
  const endpoint = parseUrlAccess(url).isSecure ? routerEndpoint(directory, url) : plainEndpoint(url);
  return { url, endpoint, timeout: REQUEST_TIMEOUT_MS, json: false, directory };
}

/**
 * Scales the `up` cluster in `directory` to the given number of nodes. Resolves with a summary of the moves
 * when every replica is on its target node. Rejects with RingkeepError NOT_READY if a step cannot complete or
 * the moves are aborted, or with INVALID_ARGUMENT.
 */
export async function scaleTo(directory: string, nodes: number): Promise<MovesSummary> {
  const { nodes: before } = readRunning(directory);
  const options = targetOf(directory);
  if (nodes === before) return forgetStopped(options, nodes).then(() => rebalanceAll(options));
  return (nodes > before ? grow : shrink)(options, before, nodes);
}

/** The command finds its cluster in a data directory, and names it itself. */
const EFFECTS: Effects = { changesCluster: false, removes: true };

/** Adds the command `scale`. */
export function addScaleCommand(program: Command): void {
  withDataOption(
    withJson(
      declareCommand(program, 'scale', EFFECTS).description('add nodes to a running `up`, or remove some'),
    ),
  )
    .requiredOption('--nodes <n>', 'number of nodes afterwards', integerParser(1, NODES_MAX))
    .addHelpText(
      'after',
      '\nExamples:\n  ringkeep scale --nodes 5\n  ringkeep scale --nodes 3 --data ./five\n',
    )
    .action(async (flags: ScaleFlags) => {
      const directory = findCluster(flags.data);
      // Check that an `up` holds the data directory's lock before connecting: if this cluster has stopped,
      // another cluster may now use its address.
      if (!(await isInUse(directory))) {
        const text = `the cluster in ${directory} is not running; start it with \`${commandFor('up', directory)}\``;
        throw new RingkeepError('UNAVAILABLE', text, 'not_applied');
      }
      announceCluster(flags.json, () => readRunning(directory));
      const { nodes } = flags;
      const { nodes: before } = readRunning(directory);
      if (!flags.json && nodes !== before) printNote(`scaling from ${before} nodes to ${nodes}`);
      const summary = await scaleTo(directory, nodes);
      if (!flags.json) await warnAboutDrained(targetOf(directory));
      const text = `${plural(nodes, 'node runs', 'nodes run')}, and every replica is where it belongs.`;
      await printResult(flags, { nodes, moves: summary }, text);
    });
}
