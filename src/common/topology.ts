/**
 * The topology: which replicas vote on a partition, who leads it in which epoch, and where the nodes are.
 * It is written by the controller alone, by compare-and-swap on a record's revision, and pushed to everybody.
 * INVARIANT: `leader` is written once per epoch and never cleared within it (docs/internals/protocol.md, "The record").
 * These shapes are also the wire messages of proto/ringkeep.proto (`Topology`, `PartitionRecord`, `NodeRecord`).
 */

/** A replica: `id` is fresh for every join, wipe or damage and never reused; `node` is where it lives. */
export interface Replica {
  readonly id: string;
  readonly node: string;
}

/** The process run that leads: a restarted process (another `boot`) is another leader. */
export interface Leader {
  readonly replica: string;
  readonly node: string;
  readonly boot: number;
}

/** The configuration record of one partition. `configuration` names `voters`; see docs/internals/protocol.md for the rules. */
export interface PartitionRecord {
  readonly partition: number;
  /** Compare-and-swap version, from 1. */
  readonly revision: number;
  readonly epoch: number;
  readonly reservationId: string;
  readonly configuration: number;
  readonly voters: readonly Replica[];
  /** Empty when there are none. */
  readonly previousVoters: readonly Replica[];
  /** Whether a leader was ever recorded for `voters`. */
  readonly led: boolean;
  readonly learners: readonly Replica[];
  readonly leader: Leader | null;
  /** The recorded leader has committed an entry of `epoch`. */
  readonly established: boolean;
}

/** A storage node as the controller knows it. `boot` counts process starts on one data directory (`incarnation`). */
export interface NodeRecord {
  readonly id: string;
  readonly incarnation: string;
  readonly boot: number;
  /** HOST:PORT for other nodes and routers. */
  readonly address: string;
  /** HOST:PORT for clients. */
  readonly clientAddress: string;
  readonly zone: string;
  readonly alive: boolean;
  /** Why the failure detector thinks so; empty while alive. */
  readonly reason: string;
  readonly pid: number;
  /** Random id of the process run: no two share one, also where an old copy of a directory counts its boots again. */
  readonly run: string;
  /** The last runs of other data directories that this node has used, newest first; FORMER_RUNS_MAX at most. */
  readonly formerRuns: readonly FormerRun[];
  /** Absent: NODE_MEMBER. */
  readonly membership?: Membership;
  /** The highest protocol version that this run speaks. Absent or 0: it was admitted by a router that does not record it. */
  readonly protocol?: number;
}

/** Whether a node is given replicas: a member is, a leaving one gives all of its own away, one that is gone was forgotten. */
export type Membership = 'NODE_MEMBER' | 'NODE_LEAVING' | 'NODE_GONE';

/** Takes a node's record over into what is known of nodes; one that was forgotten is dropped. */
export function applyNodeRecord(nodes: Map<string, NodeRecord>, node: NodeRecord): void {
  if (node.membership === 'NODE_GONE') nodes.delete(node.id);
  else nodes.set(node.id, node);
}

/** A router, as long as it runs. Not stored: the controller tells who is there. */
export interface RouterRecord {
  readonly id: string;
  /** HOST:PORT for nodes and other routers. */
  readonly address: string;
  /** HOST:PORT for clients. */
  readonly clientAddress: string;
  readonly zone: string;
  readonly pid: number;
  readonly controller: boolean;
  /** Where it has the topology from, as `--topology` says it. */
  readonly store: string;
  /** The highest protocol version that it speaks. */
  readonly protocol: number;
}

/** Whether a router keeps the topology in etcd, and so may become the controller. */
export function usesEtcd({ store }: Pick<RouterRecord, 'store'>): boolean {
  return store.startsWith('etcd');
}

/** How replicas are moved: part of the cluster's configuration, changeable at any time. */
export interface MoveSettings {
  /** What a node sends, and what it takes, for copies of replicas at most. */
  readonly bytesPerSecond: number;
  /** Moves that a node takes part in at a time, as the one that sends a replica, its partition's leader, or the one that gets it. */
  readonly perNode: number;
  /** A node that was not heard of for so long is lost: others take its replicas over, s; 0: never. */
  readonly lostAfterSeconds: number;
  /** Whether moves begin by themselves once nodes have come, leave or are lost. */
  readonly automatic: boolean;
  /** Partitions are led from this zone wherever a voter is there; absent or empty: from anywhere. */
  readonly leaderZone?: string;
}

/** What holds where nobody has set anything. */
export const MOVE_SETTINGS: MoveSettings = {
  // More than a node copies: what holds moves back is that they give way to clients.
  bytesPerSecond: 256 * 1024 * 1024,
  perNode: 2,
  lostAfterSeconds: 300,
  automatic: true,
};

/** The last run of a data directory that its node does not use at present. */
export interface FormerRun {
  readonly incarnation: string;
  readonly boot: number;
  readonly run: string;
}

/** An acknowledgement level by its wire name (`Ack`). */
export type AckLevel = 'ACK_QUORUM' | 'ACK_LEADER' | 'ACK_ALL';

/** Part of the cluster's configuration: at which level writes are acknowledged that name none. */
export interface AckDefaults {
  readonly cluster: AckLevel;
  /** Keyspaces with a default of their own, sorted by name; ACK_KEYSPACES_MAX at most. */
  readonly keyspaces: readonly KeyspaceAck[];
}

/** The default of one keyspace. */
export interface KeyspaceAck {
  readonly keyspace: string;
  readonly ack: AckLevel;
}

/** What holds where nobody has set anything. */
export const ACK_DEFAULTS: AckDefaults = { cluster: 'ACK_QUORUM', keyspaces: [] };

/** Users, roles, tokens and rates of a secure cluster. */
export interface StoredAccess {
  /** The higher one counts. It is at least the time of the change, so that it also grows beyond what a restored store has forgotten. */
  readonly revision: number;
  /** A `Policy` of access/policy.ts, as JSON. */
  readonly policy: string;
}

/** Returns the later of two; null if there is neither. */
export function laterAccess(one?: StoredAccess | null, other?: StoredAccess | null): StoredAccess | null {
  return ((other?.revision ?? 0) > (one?.revision ?? 0) ? other : one) ?? null;
}

/** Returns a topology as it may be told to anybody. */
export function stripAccess<T extends Topology | null | undefined>(topology: T): T {
  return topology?.access ? { ...topology, access: null } : topology;
}

/** Returns a change that tells nothing but `news`. */
export function makeTopologyChange(
  topology: Topology,
  update: Pick<Topology, 'routers' | 'access'>,
): Topology {
  const nothing = { nodes: [], records: [], acks: null, moves: null, routers: [], protocolGate: 0 };
  return { ...stripAccess(topology), full: false, ...nothing, ...update };
}

/** A whole topology (`full`) or the records that changed. `revision` grows with every change of any record. */
export interface Topology {
  readonly clusterId: string;
  readonly revision: number;
  readonly partitions: number;
  readonly replicationFactor: number;
  readonly full: boolean;
  readonly nodes: readonly NodeRecord[];
  readonly records: readonly PartitionRecord[];
  /** None: in a change, as before; in a full topology, those of `ACK_DEFAULTS`. */
  readonly acks?: AckDefaults | null;
  /** None: in a change, as before; in a full topology, `MOVE_SETTINGS`. */
  readonly moves?: MoveSettings | null;
  /** All of them. None: in a change, as before; in a full topology, there is only one. */
  readonly routers?: readonly RouterRecord[];
  /** None: as before. It has hashes of secrets: only nodes and routers are told it, and only by TLS. */
  readonly access?: StoredAccess | null;
  /**
   * The highest protocol version whose log entries leaders may append, because every node speaks it. None or 0: in a change, as before; in
   * a full topology, `UNGATED_PROTOCOL`.
   */
  readonly protocolGate?: number;
}

/** Returns the number of replicas that make a quorum of `voters` voters. */
export function quorumSize(voters: number): number {
  return Math.floor(voters / 2) + 1;
}
