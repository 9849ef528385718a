/**
 * The summary of a cluster that `status --json` prints, built from the status replies of its processes. It
 * shows what was last reported; it decides nothing.
 * The JSON is a contract for scripts (test/e2e/cli.test.ts): fields are added, never renamed or removed.
 */
import type { NodeRecord, PartitionRecord } from '../../common/topology.ts';
import type { StorageStats } from '../../node/store/index.ts';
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
