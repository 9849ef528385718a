/**
 * Builds the cluster summary that `status --json` prints from the status replies of the cluster's processes.
 * It presents the latest reports, and leaves the verdict on them to `judgeHealth`. Scripts depend on the
 * JSON output (see test/e2e/cli.test.ts), so fields may be added but never renamed or removed.
 */
import { type BackupStatus, type HealthReport, judgeHealth } from '../../admin/health/index.ts';
import { healthFactsOf } from '../../admin/model/index.ts';
import { countReplicas } from '../../admin/reports/index.ts';
import type { NodeRecord, PartitionRecord } from '../../common/topology.ts';
import type { StorageStats } from '../../disk/storage-stats.ts';
import type { RouterStats } from '../../router/index.ts';
import type { StatusReply } from '../../wire/protocol/index.ts';
import { statsFromStatus } from '../shared/index.ts';
import { type AcksSummary, summarizeAcks } from './ack.ts';
import {
  type ControlSummary,
  lacksController,
  type RouterSummary,
  routersIn,
  summarizeControl,
} from './format-routers.ts';
import { type ProcessSecurity, summarizeSecurity } from './format-security.ts';

/** A node in the output of `status --json`. */
export interface NodeSummary
  extends Pick<NodeRecord, 'id' | 'address' | 'clientAddress' | 'zone' | 'pid' | 'boot'>,
    ProcessSecurity {
  /**
   * The highest wire protocol version that the node supports. Null if the node is not connected to the
   * controller, or the router does not report the version.
   */
  readonly protocol: number | null;
  /**
   * The node's package version. Null if the node was not queried, did not reply, or is too old to report it.
   */
  readonly version: string | null;
  /**
   * Whether the controller considers the node alive. While there is no controller, this is the state last
   * recorded in the topology.
   */
  readonly alive: boolean;
  /** True if the node is being drained or has been drained, and receives no new replicas. */
  readonly leaving: boolean;
  /** The reason why the node is considered down. Empty while it is alive. */
  readonly reason: string;
  /** The node's disk usage in bytes. Null if there is no controller and the node does not reply. */
  readonly diskBytes: number | null;
  /** The free space and the size of the node's file system, in bytes. Null if the node has not reported them. */
  readonly diskFreeBytes: number | null;
  readonly diskTotalBytes: number | null;
  readonly diskFull: boolean;
  readonly draining: boolean;
  /** The number of partitions that the node leads. `votes` is the number in which it is a voter. */
  readonly leads: number;
  readonly votes: number;
  /** The storage stats that the node itself reported. Null if it was not queried or did not reply. */
  readonly storage: StorageStats | null;
}

/** A partition in the output of `status --json`. Nodes are named by id. */
export interface PartitionSummary {
  readonly partition: number;
  readonly epoch: number;
  /** The id of the leader's node. Null while the partition has no leader. */
  readonly leader: string | null;
  /** True once the partition's leader has committed an entry in the current epoch. */
  readonly established: boolean;
  readonly voters: readonly string[];
  readonly previousVoters: readonly string[];
  readonly learners: readonly string[];
  /**
   * The commit index that the partition's leader last reported, or 0 if it has not reported yet. Null if
   * there is no controller to collect the reports, and the leader's node did not send the index to this
   * command either.
   */
  readonly commitIndex: number | null;
  /** The reason why the partition is unavailable. Empty if it is available or the router gave no reason. */
  readonly reason: string;
}

/**
 * The output of `status --json`, except for the damage reports, replica moves, salted keys and transactions,
 * which status.ts adds.
 */
export interface StatusSummary extends HealthReport, ControlSummary {
  readonly clusterId: string;
  readonly replicationFactor: number;
  /**
   * The highest wire protocol version that the responding router supports. Null if the router does not report
   * it.
   */
  readonly protocol: number | null;
  /**
   * The highest wire protocol version that all nodes and the controller support. Leaders append only log
   * entries that this version defines. Null if the router does not report it.
   */
  readonly protocolGate: number | null;
  /**
   * A description of what the controller is waiting for, such as the nodes needed to form the cluster. Empty
   * if it is not waiting.
   */
  readonly waitingFor: string;
  /** The default acknowledgement levels, for writes that do not specify one. */
  readonly acks: AcksSummary;
  readonly nodes: readonly NodeSummary[];
  readonly partitions: readonly PartitionSummary[];
  /**
   * The nodes that are connected to the controller, but that the router cannot reach at their advertised
   * address, each with a description of the failure.
   */
  readonly addressTroubles: RouterStats['addressTroubles'];
  /** The backup targets, the newest backup first. Null if there is no controller, or it is too old to know any. */
  readonly backups: readonly BackupStatus[] | null;
}

/**
 * The status replies that individual nodes and routers sent to this command. They supplement the cluster-wide
 * status, which comes from a single process.
 */
export interface DirectReplies {
  /** The nodes' own status replies, by node id. */
  readonly nodes?: ReadonlyMap<string, StatusReply>;
  readonly routers?: readonly RouterSummary[];
}

type NodeReplies = NonNullable<DirectReplies['nodes']>;

/**
 * The fields that commands read from the JSON stats in a node's status reply. Older builds omit some of them.
 */
export interface NodeStatusFields {
  readonly version: string;
  readonly pid: number;
  readonly protocol: number;
  readonly controllerAttached: boolean;
}

/**
 * Returns the storage stats in a node's own status reply. Returns null for the reply of a router or an older
 * node.
 */
export function storageIn(status: StatusReply): StorageStats | null {
  return statsFromStatus<{ storage: StorageStats }>(status).storage ?? null;
}

function summarizeNodes(status: StatusReply, replies: NodeReplies): NodeSummary[] {
  const { nodes = [], records = [] } = status.topology ?? {};
  const { protocols } = statsFromStatus<RouterStats>(status);
  const hasNoController = lacksController(status);
  // Filter out removed nodes: if the status came from a node, its topology may still list them.
  const members = nodes.filter(({ membership }) => membership !== 'NODE_GONE');
  return members.map(({ id, address, clientAddress, zone, pid, boot, alive, reason, membership }) => {
    const nodeReply = replies.get(id);
    const own = nodeReply === undefined ? {} : statsFromStatus<NodeStatusFields>(nodeReply);
    const stats = (hasNoController ? nodeReply : status)?.nodes.find((node) => node.id === id);
    const protocol = (hasNoController ? own : protocols?.find(({ node }) => node === id))?.protocol ?? null;
    const ownStats = nodeReply?.nodes.find((node) => node.id === id);
    const vitals = ownStats?.vitals ?? stats?.vitals;
    return {
      id,
      address,
      clientAddress,
      zone,
      pid: (hasNoController && own.pid) || pid,
      boot,
      protocol,
      version: own.version ?? null,
      alive,
      reason: alive ? '' : reason,
      leaving: membership === 'NODE_LEAVING',
      diskBytes: stats?.diskBytes ?? (hasNoController ? null : 0),
      diskFreeBytes: vitals?.diskTotalBytes ? vitals.diskFreeBytes : null,
      diskTotalBytes: vitals?.diskTotalBytes || null,
      diskFull: stats?.diskFull ?? false,
      draining: stats?.draining ?? false,
      ...countReplicas(records, id),
      storage: nodeReply === undefined ? null : storageIn(nodeReply),
      // Prefer the TLS state that the node itself reported, which is more recent than the router's copy.
      ...summarizeSecurity((ownStats ?? stats)?.security),
    };
  });
}

/**
 * Returns a router's reasons why partitions are unavailable, by partition. Empty if the status did not come
 * from a router.
 */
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

/**
 * Builds the cluster summary from the cluster-wide `status`, and from the `replies` that individual nodes and
 * routers sent to this command.
 */
export function summarizeStatus(status: StatusReply, replies: DirectReplies = {}): StatusSummary {
  const { nodes = new Map(), routers = routersIn(status) } = replies;
  const { clusterId = '', replicationFactor = 0, acks } = status.topology ?? {};
  const {
    protocol = null,
    waitingFor = '',
    addressTroubles = [],
    backups = null,
  } = statsFromStatus<RouterStats>(status);
  const routerFacts = routers.map(({ id, store, storeTrouble, security }) => ({
    id,
    store,
    storeTrouble,
    certificateExpiresAt: security?.expiresAt ?? null,
  }));
  const silentRouters = (replies.routers ?? []).filter(
    ({ answers, clientAddress }) => !answers && clientAddress !== '',
  );
  return {
    ...judgeHealth(healthFactsOf(status, { nodes, routers: routerFacts, silentRouters }, Date.now())),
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
    backups,
  };
}
