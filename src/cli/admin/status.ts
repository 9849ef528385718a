/**
 * The command `status`: routers, nodes and partitions as the controller sees them, as a table or as JSON. Without a controller the nodes
 * tell their own figures.
 * The JSON is a contract for scripts (test/e2e/cli.test.ts): fields are added, never renamed or removed. It shows what
 * was last reported; it decides nothing.
 */
import type { Command } from 'commander';
import { RingkeepError } from '../../common/errors.ts';
import { formatBytes } from '../../common/format.ts';
import { SLOW_BATCH_MS } from '../../common/limits.ts';
import type { NodeRecord, PartitionRecord } from '../../common/topology.ts';
import type { StorageStats } from '../../node/store/index.ts';
import type { RouterStats } from '../../router/index.ts';
import type { Connector, StatusReply } from '../../wire/protocol/index.ts';
import {
  type ClusterOptions,
  callCluster,
  formatTable,
  integerParser,
  pinToAddress,
  print,
  printJson,
  resolveCluster,
  statsFromStatus,
  statusAt,
  withCluster,
} from '../shared/index.ts';
import { type AcksSummary, summarizeAcks } from './ack.ts';
import { damageIn, damageLines } from './format-damage.ts';
import { type MovesSummary, movesLines, openMoveText, summarizeMoves } from './format-moves.ts';
import {
  type ControlSummary,
  explainNoController,
  isMultiRouterSetup,
  lacksController,
  queryRouters,
  type RouterSummary,
  routersIn,
  routerTable,
  storeText,
  summarizeControl,
} from './format-routers.ts';
import { fetchSalts, saltsTable, summarizeSalts } from './format-salts.ts';
import {
  highlightExposed,
  type ProcessSecurity,
  securityLines,
  summarizeSecurity,
} from './format-security.ts';
import { requestMoves } from './moves.ts';

/** A node is asked for its figures for no longer than this. */
const NODE_TIMEOUT_MS = 1_000;
/** Findings of damage, and ranges of lost keys, that are shown of a node. */
const DAMAGE_LINES_MAX = 3;

const COLUMNS_HELP = `
Of each node since its start: WRITTEN, bytes written to the WAL and to tables per byte of clients, from 1 MiB of these on;
SPACE, bytes in all tables per byte in the deepest level; LEVEL0, files there (8 slow writes, 12 stop them); SLOW, batches
over ${SLOW_BATCH_MS} ms and their time.
`;

interface StatusFlags extends ClusterOptions {
  readonly partitions: boolean;
  readonly explain?: number;
}

/** A node in the output of `status --json`. */
export interface NodeSummary
  extends Pick<NodeRecord, 'id' | 'address' | 'clientAddress' | 'zone' | 'pid' | 'boot'>,
    ProcessSecurity {
  /** The highest protocol version that it speaks; null if it is not attached, or the router does not say. */
  readonly protocol: number | null;
  /** Of its package; null if it was not asked, did not answer, or is of an earlier build. */
  readonly version: string | null;
  /** Without a controller: as the last one knew. */
  readonly alive: boolean;
  /** It gives its replicas away, or has done so, and gets none. */
  readonly leaving: boolean;
  /** Why it is thought dead; empty while it is alive. */
  readonly reason: string;
  /** Null if there is no controller, and it does not answer. */
  readonly diskBytes: number | null;
  readonly diskFull: boolean;
  readonly draining: boolean;
  /** Partitions that it leads, and those it votes on. */
  readonly leads: number;
  readonly votes: number;
  /** What the node itself says of its storage; null if it was not asked or did not answer. */
  readonly storage: StorageStats | null;
}

/** A partition in the output of `status --json`. Nodes are named by id. */
export interface PartitionSummary {
  readonly partition: number;
  readonly epoch: number;
  /** Null while there is none. */
  readonly leader: string | null;
  /** The leader has shown that it can commit. */
  readonly established: boolean;
  readonly voters: readonly string[];
  readonly previousVoters: readonly string[];
  readonly learners: readonly string[];
  /** As the leader told last; 0 if it has told nothing yet; null if there is no controller, and the leader does not tell. */
  readonly commitIndex: number | null;
  /** Why it is not served; empty while it is, and if the router did not say. */
  readonly reason: string;
}

/** The output of `status --json`, without damage, moves and salts. */
export interface StatusSummary extends ControlSummary {
  readonly clusterId: string;
  readonly replicationFactor: number;
  /** The highest protocol version that the router speaks; null if it does not say. */
  readonly protocol: number | null;
  /** The highest protocol version whose log entries leaders may append; null if the router does not say. */
  readonly protocolGate: number | null;
  /** What the controller waits for; empty when it waits for nothing. */
  readonly waitingFor: string;
  /** At which level writes are acknowledged that name none. */
  readonly acks: AcksSummary;
  readonly nodes: readonly NodeSummary[];
  readonly partitions: readonly PartitionSummary[];
  /** Attached nodes that the router does not reach at the address that they advertise, and what happens there instead. */
  readonly addressTroubles: RouterStats['addressTroubles'];
}

/** What nodes say of their storage, by id. */
export type StorageByNode = ReadonlyMap<string, StorageStats>;

/** What processes have answered themselves, beside the one that tells of the cluster. */
export interface DirectReplies {
  /** By id. */
  readonly nodes?: ReadonlyMap<string, StatusReply>;
  readonly routers?: readonly RouterSummary[];
}

type NodeReplies = NonNullable<DirectReplies['nodes']>;

/** What a node of any build may have among its figures. */
export interface NodeStatusFields {
  readonly version: string;
  readonly pid: number;
  readonly protocol: number;
  readonly controllerAttached: boolean;
}

/** Returns the figures of the storage in a node's own status; null in one of a router, or of an older node. */
export function storageIn(status: StatusReply): StorageStats | null {
  return statsFromStatus<{ storage: StorageStats }>(status).storage ?? null;
}

/** Asks every node that is alive for its status, and `takes` something of it; one that does not answer in time is left out. Never rejects. */
export async function queryNodes<T>(
  nodes: readonly Pick<NodeRecord, 'id' | 'clientAddress' | 'alive'>[],
  timeoutMs: number,
  extract: (status: StatusReply) => T | null,
  connector?: Connector,
): Promise<ReadonlyMap<string, T>> {
  const answers = new Map<string, T>();
  const query = async ({ id, clientAddress }: Pick<NodeRecord, 'id' | 'clientAddress'>): Promise<void> => {
    try {
      const answer = extract(await statusAt(clientAddress, timeoutMs, connector));
      if (answer !== null) answers.set(id, answer);
    } catch {
      // The router knows the rest; what only the node can tell is shown as not known.
    }
  };
  await Promise.all(nodes.filter(({ alive }) => alive).map(query));
  return answers;
}

/** The same for the figures of their storage. */
export function queryStorage(
  nodes: Parameters<typeof queryNodes>[0],
  timeoutMs: number,
  connector?: Connector,
): Promise<StorageByNode> {
  return queryNodes(nodes, Math.min(timeoutMs, NODE_TIMEOUT_MS), storageIn, connector);
}

function summarizeNodes(status: StatusReply, replies: NodeReplies): NodeSummary[] {
  const { nodes = [], records = [] } = status.topology ?? {};
  const { protocols } = statsFromStatus<RouterStats>(status);
  const hasNoController = lacksController(status);
  // A node that is asked may still remember who was forgotten.
  const members = nodes.filter(({ membership }) => membership !== 'NODE_GONE');
  return members.map(({ id, address, clientAddress, zone, pid, boot, alive, reason, membership }) => {
    const nodeReply = replies.get(id);
    const own = nodeReply === undefined ? {} : statsFromStatus<NodeStatusFields>(nodeReply);
    const stats = (hasNoController ? nodeReply : status)?.nodes.find((node) => node.id === id);
    const protocol = (hasNoController ? own : protocols?.find(({ node }) => node === id))?.protocol ?? null;
    return {
      ...{ id, address, clientAddress, zone, pid: (hasNoController && own.pid) || pid, boot },
      ...{ protocol, version: own.version ?? null, alive, reason },
      leaving: membership === 'NODE_LEAVING',
      diskBytes: stats?.diskBytes ?? (hasNoController ? null : 0),
      diskFull: stats?.diskFull ?? false,
      draining: stats?.draining ?? false,
      leads: records.filter(({ leader }) => leader?.node === id).length,
      votes: records.filter(({ voters }) => voters.some((voter) => voter.node === id)).length,
      storage: nodeReply === undefined ? null : storageIn(nodeReply),
      // The node's own word is the later one.
      ...summarizeSecurity((nodeReply?.nodes.find((node) => node.id === id) ?? stats)?.security),
    };
  });
}

/** Returns why partitions are not served, as a router says; nothing of a status that is not a router's. */
export function unavailableIn(status: StatusReply): ReadonlyMap<number, string> {
  const { unavailable = [] } = statsFromStatus<RouterStats>(status);
  return new Map(unavailable.map(({ partition, reason }) => [partition, reason]));
}

function summarizePartitions(status: StatusReply, replies: NodeReplies): PartitionSummary[] {
  const hasNoController = lacksController(status);
  const reasons = unavailableIn(status);
  const replicaReports = hasNoController
    ? [...replies.values()].flatMap(({ replicas }) => replicas.filter(({ state }) => state === 'leader'))
    : status.replicas;
  const reports = new Map(replicaReports.map((report) => [`${report.partition}/${report.replica}`, report]));
  const nodes = (replicas: PartitionRecord['voters']) => replicas.map(({ node }) => node);
  const records = status.topology?.records ?? [];
  return records.map(({ partition, epoch, leader, established, voters, previousVoters, learners }) => ({
    partition,
    epoch,
    leader: leader?.node ?? null,
    established,
    voters: nodes(voters),
    previousVoters: nodes(previousVoters),
    learners: nodes(learners),
    commitIndex: reports.get(`${partition}/${leader?.replica}`)?.commitIndex ?? (hasNoController ? null : 0),
    reason: reasons.get(partition) ?? '',
  }));
}

/** Returns what is shown of a status, and of what the processes say themselves. */
export function summarizeStatus(status: StatusReply, replies: DirectReplies = {}): StatusSummary {
  const { nodes = new Map(), routers = routersIn(status) } = replies;
  const { clusterId = '', replicationFactor = 0, acks } = status.topology ?? {};
  const { protocol = null, waitingFor = '', addressTroubles = [] } = statsFromStatus<RouterStats>(status);
  return {
    clusterId,
    replicationFactor,
    protocol,
    protocolGate: status.topology?.protocolGate || null,
    waitingFor,
    acks: summarizeAcks(acks),
    ...summarizeControl(status, routers),
    nodes: summarizeNodes(status, nodes).sort((a, b) => a.id.localeCompare(b.id, 'en', { numeric: true })),
    partitions: summarizePartitions(status, nodes).sort((a, b) => a.partition - b.partition),
    addressTroubles,
  };
}

function nodeState(node: NodeSummary): string {
  // Only a controller would notice that it is back.
  if (!node.alive && node.storage !== null) return 'answers, counts as down';
  if (!node.alive) return node.reason === '' ? 'down' : `down: ${node.reason}`;
  if (node.diskBytes === null) return 'does not answer';
  const states = node.leaving ? [node.votes === 0 ? 'drained' : 'leaving'] : [];
  if (node.draining) states.push('draining');
  if (node.diskFull) states.push('disk full');
  return states.join(', ') || 'up';
}

/** Returns write and space amplification, files in level 0, and slow batches with their time, as cells. */
export function storageCells(storage: StorageStats | null): string[] {
  if (storage === null) return ['-', '-', '-', '-'];
  const { writeAmplification, spaceAmplification, level0Files, slowBatches, slowBatchMs } = storage;
  const times = (ratio: number | null) => (ratio === null ? '-' : `${ratio.toFixed(1)}x`);
  const slow = slowBatches === 0 ? '0' : `${slowBatches} in ${(slowBatchMs / 1_000).toFixed(1)} s`;
  return [times(writeAmplification), times(spaceAmplification), `${level0Files}`, slow];
}

const NODE_COLUMNS = ['PID', 'LEADS', 'VOTES', 'DISK', 'WRITTEN', 'SPACE', 'LEVEL0', 'SLOW'];

function nodeTable(nodes: readonly NodeSummary[]): string {
  const hasZones = nodes.some(({ zone }) => zone !== '');
  const rows = nodes.map((node) => [
    ...[node.id, node.address, ...(hasZones ? [node.zone || '-'] : [])],
    ...[`${node.pid}`, `${node.leads}`, `${node.votes}`],
    node.diskBytes === null ? '-' : formatBytes(node.diskBytes),
    ...storageCells(node.storage),
    nodeState(node),
  ]);
  return highlightExposed(
    formatTable([['NODE', 'ADDRESS', ...(hasZones ? ['ZONE'] : []), ...NODE_COLUMNS, 'STATE'], ...rows]),
    nodes,
  );
}

function isWritable({ established, commitIndex }: PartitionSummary): boolean {
  return established && commitIndex !== null;
}

function partitionState({ reason, established, commitIndex }: PartitionSummary): string {
  if (reason !== '' || !established) return reason || 'no leader yet';
  return commitIndex === null ? 'its leader is away, or has restarted' : 'ok';
}

function partitionTable(partitions: readonly PartitionSummary[]): string {
  const rows = partitions.map((each) => [
    ...[`${each.partition}`, `${each.epoch}`, each.leader ?? '-', each.voters.join(' ')],
    ...[`${each.commitIndex ?? '-'}`, partitionState(each)],
  ]);
  return formatTable([['PARTITION', 'EPOCH', 'LEADER', 'VOTERS', 'COMMIT', 'STATE'], ...rows]);
}

/** Which protocol versions are spoken: of one process after the other while they differ, as they do during an upgrade. */
export function protocolText({ protocol, routers, nodes }: StatusSummary): string {
  const all = [...(routers.length > 1 ? routers : [{ id: routers[0]?.id ?? 'router', protocol }]), ...nodes];
  const highest = all.map((each) => each.protocol);
  if (protocol !== null && highest.every((each) => each === protocol))
    return `All processes speak protocol ${protocol}.`;
  const versionsText = all.map((each) => `${each.id} ${each.protocol ?? 'not known'}`).join(', ');
  return `They speak protocols up to: ${versionsText}.`;
}

/** What is wrong between the routers and the topology, which is told before all else. */
function controlLines(status: StatusSummary): string[] {
  const { routers, controller, clusterId, waitingFor } = status;
  if (controller !== null) {
    const disconnected = routers.filter(({ storeTrouble }) => storeTrouble !== '');
    return disconnected.map(
      ({ id, store, storeTrouble }) => `Router ${id} does not reach ${store}: ${storeTrouble}`,
    );
  }
  if (waitingFor === '') return [];
  const effect = 'Reads and writes go on, but nothing fails over and no replica moves.';
  return [
    `There is no controller: ${explainNoController(status, waitingFor)}.`,
    ...(clusterId === '' ? [] : [effect]),
  ];
}

/** Returns a status for people. */
export function statusText(status: StatusSummary, withPartitions: boolean): string {
  const { clusterId, replicationFactor, waitingFor, nodes, partitions, addressTroubles } = status;
  const control = controlLines(status);
  const waits = waitingFor === '' || status.controller === null ? '' : ` It waits for ${waitingFor}.`;
  const addressErrors = addressTroubles.map(
    ({ node, address, trouble }) =>
      `Node ${node} cannot be reached at the address that it advertises, ${address}: ${trouble}`,
  );
  const security = securityLines([...status.routers, ...nodes]);
  if (clusterId === '') {
    const state =
      status.controller === null && control.length > 0
        ? 'This router knows no cluster yet.'
        : `The cluster is not formed yet.${waits}`;
    return [...control, state, ...security, ...addressErrors].join('\n');
  }
  const ready = partitions.filter(isWritable).length;
  const summary = `Cluster ${clusterId}: ${ready} of ${partitions.length} partitions take writes, each on ${replicationFactor} nodes.${waits}`;
  const listedPartitions = withPartitions ? partitions : partitions.filter((each) => !isWritable(each));
  const isMultiRouter = isMultiRouterSetup(status);
  const parts = [
    control.join('\n'),
    [summary, ...(isMultiRouter ? [storeText(status)] : []), protocolText(status)].join('\n'),
    security.join('\n'),
    addressErrors.join('\n'),
    isMultiRouter ? routerTable(status.routers) : '',
    nodeTable(nodes),
    listedPartitions.length > 0 ? partitionTable(listedPartitions) : '',
  ];
  return parts.filter((part) => part !== '').join('\n\n');
}

async function printStatus(givenFlags: StatusFlags): Promise<void> {
  const { connector } = resolveCluster(givenFlags);
  const [address, reply] = await callCluster(
    givenFlags,
    async (at, ms) => [at, await statusAt(at, ms, connector)] as const,
  );
  // Addresses before this one have had their time.
  const flags = pinToAddress(givenFlags, address);
  const hasNoController = lacksController(reply);
  const records = (reply.topology?.nodes ?? []).map((node) => ({
    ...node,
    alive: node.alive || hasNoController,
  }));
  const [replies, routers] = await Promise.all([
    queryNodes(records, Math.min(flags.timeout, NODE_TIMEOUT_MS), (nodeReply) => nodeReply, connector),
    queryRouters(routersIn(reply, address), flags.timeout, connector),
  ]);
  const status = summarizeStatus(reply, { nodes: replies, routers });
  const nodes = status.nodes.map((node) => {
    const nodeReply = replies.get(node.id);
    return { ...node, damage: nodeReply === undefined ? null : damageIn(nodeReply) };
  });
  const damage = nodes.flatMap((node) => damageLines(node.id, node.damage, DAMAGE_LINES_MAX));
  const [moves, salts] = await Promise.all([hasNoController ? null : fetchMoves(flags), fetchSalts(flags)]);
  if (flags.json) return printJson({ ...status, nodes, moves, salts: summarizeSalts(salts) });
  const lines = [statusText(status, flags.partitions)];
  if (damage.length > 0) lines.push('', ...damage);
  if (salts.length > 0) lines.push('', saltsTable(salts));
  if (moves !== null) lines.push(...movesLines(moves));
  return print(lines.join('\n'));
}

/** How the moves stand; null: a node was asked, a router of an earlier version, or the cluster is not formed. */
async function fetchMoves(flags: StatusFlags): Promise<MovesSummary | null> {
  try {
    return summarizeMoves(await requestMoves(flags, { order: 'MOVES_TELL' }));
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    return null;
  }
}

/** Tells the nodes in the order in which the ring offers them to a partition, and why each votes or does not. */
async function explain(flags: StatusFlags, partition: number): Promise<void> {
  const { choices, moves } = await requestMoves(flags, { order: 'MOVES_EXPLAIN', partition });
  const open = moves.filter((move) => move.partition === partition && move.state !== 'done');
  if (flags.json) return printJson({ partition, choices, moves: open });
  const rows = choices.map(({ node, votes, learns, reason }) => [
    ...[node, votes ? 'votes' : learns ? 'learns' : '-', reason],
  ]);
  const text = `Partition ${partition}, in the order of the ring:\n\n${formatTable([['NODE', '', 'WHY'], ...rows])}`;
  return print(open.length === 0 ? text : [text, '', ...open.map(openMoveText)].join('\n'));
}

/** Adds the command `status`. */
export function addStatusCommand(program: Command): void {
  withCluster(program.command('status').description('show routers, nodes and partitions'))
    .option('--partitions', 'list every partition, not only those without a leader', false)
    .option(
      '--explain <partition>',
      'say why the replicas of a partition are where they are',
      integerParser(0, 2 ** 31),
    )
    .addHelpText(
      'after',
      `${COLUMNS_HELP}\nExamples:\n  ringkeep status --partitions\n  ringkeep status --json | jq .nodes\n`,
    )
    .action(async (flags: StatusFlags) => {
      if (flags.explain === undefined) await printStatus(flags);
      else await explain(flags, flags.explain);
    });
}
