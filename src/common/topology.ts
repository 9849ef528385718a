/**
 * Defines the cluster topology: which replicas vote in each partition, which replica leads it in which epoch,
 * and the addresses of the nodes. Only the controller writes the topology, by compare-and-swap on a record's
 * revision, and it is pushed to all nodes, routers and clients.
 * INVARIANT: `leader` is written once per epoch and never cleared within that epoch
 * (docs/internals/protocol.md, "The record").
 * These types are also the wire messages of proto/ringkeep.proto (`Topology`, `PartitionRecord`,
 * `NodeRecord`).
 */

/**
 * Identifies a replica. `id` is new after every join, wipe or damage and is never reused. `node` is the id of
 * the node that hosts the replica.
 */
export interface Replica {
  readonly id: string;
  readonly node: string;
}

/**
 * Identifies a partition's leader, including its process start: a restarted process has a new `boot` and
 * counts as a different leader.
 */
export interface Leader {
  readonly replica: string;
  readonly node: string;
  readonly boot: number;
}

/**
 * The configuration record of one partition. `configuration` is a number that identifies the set of `voters`;
 * see docs/internals/protocol.md for the rules.
 */
export interface PartitionRecord {
  readonly partition: number;
  /** Compare-and-swap version, from 1. */
  readonly revision: number;
  readonly epoch: number;
  readonly reservationId: string;
  readonly configuration: number;
  readonly voters: readonly Replica[];
  /** The voters of the previous configuration, while a change of voters is in progress. Otherwise empty. */
  readonly previousVoters: readonly Replica[];
  /** Whether a leader was ever recorded for `voters`. */
  readonly led: boolean;
  readonly learners: readonly Replica[];
  readonly leader: Leader | null;
  /** True once the recorded leader has committed an entry of `epoch`. */
  readonly established: boolean;
}

/** A storage node as the controller knows it. `boot` counts process starts on one data directory (`incarnation`). */
export interface NodeRecord {
  readonly id: string;
  readonly incarnation: string;
  readonly boot: number;
  /** The HOST:PORT at which other nodes and routers reach this node. */
  readonly address: string;
  /** The HOST:PORT at which clients reach this node. */
  readonly clientAddress: string;
  readonly zone: string;
  readonly alive: boolean;
  /** The failure detector's reason for considering the node dead. Empty while the node is alive. */
  readonly reason: string;
  readonly pid: number;
  /**
   * Random id of the node's process start. It is unique even if an old copy of a data directory repeats a
   * boot number.
   */
  readonly run: string;
  /**
   * The last process start on each of the other data directories that this node has used, newest first. At
   * most FORMER_RUNS_MAX are kept.
   */
  readonly formerRuns: readonly FormerRun[];
  /** The node's membership state. Absent means `NODE_MEMBER`. */
  readonly membership?: Membership;
  /**
   * The highest protocol version that the node's process supports. Absent or 0 if the node was admitted by a
   * router that does not record the version.
   */
  readonly protocol?: number;
}

/**
 * A node's membership state. A member is assigned replicas, a leaving node hands all its replicas over, and a
 * gone node has been removed from the cluster.
 */
export type Membership = 'NODE_MEMBER' | 'NODE_LEAVING' | 'NODE_GONE';

/** Stores a node's record in a map of nodes, or deletes the node from the map if it is `NODE_GONE`. */
export function applyNodeRecord(nodes: Map<string, NodeRecord>, node: NodeRecord): void {
  if (node.membership === 'NODE_GONE') nodes.delete(node.id);
  else nodes.set(node.id, node);
}

/**
 * A running router. Router records are not stored; the controller announces the routers that are currently
 * present.
 */
export interface RouterRecord {
  readonly id: string;
  /** The HOST:PORT at which nodes and other routers reach this router. */
  readonly address: string;
  /** The HOST:PORT at which clients reach this router. */
  readonly clientAddress: string;
  readonly zone: string;
  readonly pid: number;
  readonly controller: boolean;
  /** The location of the router's topology store, in the syntax of `--topology`. */
  readonly store: string;
  /** The highest protocol version that the router supports. */
  readonly protocol: number;
}

/** Whether a router keeps the topology in etcd, and so may become the controller. */
export function usesEtcd({ store }: Pick<RouterRecord, 'store'>): boolean {
  return store.startsWith('etcd');
}

/**
 * The settings for replica moves. They are part of the cluster's configuration and can be changed at any
 * time.
 */
export interface MoveSettings {
  /** Maximum rate at which a node sends, and separately receives, data for replica moves. */
  readonly bytesPerSecond: number;
  /**
   * Maximum number of moves that a node takes part in at a time, either as the sender (the partition's
   * leader) or as the receiver.
   */
  readonly perNode: number;
  /**
   * A node that has been unresponsive for this many seconds counts as lost, and other nodes take over its
   * replicas. 0 means never.
   */
  readonly lostAfterSeconds: number;
  /** Whether moves start automatically when nodes join, leave or are lost. */
  readonly automatic: boolean;
  /**
   * The preferred zone for leaders, used for each partition that has a voter there. Absent or empty if there
   * is no preference.
   */
  readonly leaderZone?: string;
}

/** The default settings for replica moves. */
export const MOVE_SETTINGS: MoveSettings = {
  // This is more than a node can transfer. In practice, moves are limited by slowing down when clients are
  // delayed.
  bytesPerSecond: 256 * 1024 * 1024,
  perNode: 2,
  lostAfterSeconds: 300,
  automatic: true,
};

/** The last process start on a data directory that the node no longer uses. */
export interface FormerRun {
  readonly incarnation: string;
  readonly boot: number;
  readonly run: string;
}

/** An acknowledgement level by its wire name (`Ack`). */
export type AckLevel = 'ACK_QUORUM' | 'ACK_LEADER' | 'ACK_ALL';

/**
 * The acknowledgement levels for writes that do not specify one. They are part of the cluster's
 * configuration.
 */
export interface AckDefaults {
  readonly cluster: AckLevel;
  /**
   * The keyspaces that override the cluster's default level, sorted by name. There are at most
   * ACK_KEYSPACES_MAX.
   */
  readonly keyspaces: readonly KeyspaceAck[];
}

/** The default acknowledgement level of one keyspace. */
export interface KeyspaceAck {
  readonly keyspace: string;
  readonly ack: AckLevel;
}

/** The default acknowledgement levels of a cluster in which none have been configured. */
export const ACK_DEFAULTS: AckDefaults = { cluster: 'ACK_QUORUM', keyspaces: [] };

/** The stored access policy of a secure cluster: its users, roles, tokens and rate limits. */
export interface StoredAccess {
  /**
   * The policy's revision; the higher one wins. It is at least the timestamp of the change, so a new revision
   * also exceeds any that were lost when the store was restored.
   */
  readonly revision: number;
  /** A `Policy` of access/policy.ts, as JSON. */
  readonly policy: string;
}

/** Returns the access policy with the higher revision, or null if both are missing. */
export function laterAccess(one?: StoredAccess | null, other?: StoredAccess | null): StoredAccess | null {
  return ((other?.revision ?? 0) > (one?.revision ?? 0) ? other : one) ?? null;
}

/** Returns a topology without its access policy, so that it can be sent to any client. */
export function stripAccess<T extends Topology | null | undefined>(topology: T): T {
  return topology?.access ? { ...topology, access: null } : topology;
}

/** Returns a topology change that contains only the fields in `update`. */
export function makeTopologyChange(
  topology: Topology,
  update: Pick<Topology, 'routers' | 'access'>,
): Topology {
  const nothing = { nodes: [], records: [], acks: null, moves: null, routers: [], protocolGate: 0 };
  return { ...stripAccess(topology), full: false, ...nothing, ...update };
}

/**
 * A complete topology (if `full` is true) or only the records that changed. `revision` increases with every
 * change to any record.
 */
export interface Topology {
  readonly clusterId: string;
  readonly revision: number;
  readonly partitions: number;
  readonly replicationFactor: number;
  readonly full: boolean;
  readonly nodes: readonly NodeRecord[];
  readonly records: readonly PartitionRecord[];
  /**
   * The default acknowledgement levels. If absent, they are unchanged in a change, and `ACK_DEFAULTS` in a
   * full topology.
   */
  readonly acks?: AckDefaults | null;
  /**
   * The settings for replica moves. If absent, they are unchanged in a change, and `MOVE_SETTINGS` in a full
   * topology.
   */
  readonly moves?: MoveSettings | null;
  /**
   * The complete list of routers. Absent or empty means unchanged in a change, and a single router in a full
   * topology.
   */
  readonly routers?: readonly RouterRecord[];
  /**
   * The access policy; absent means unchanged. It contains hashes of secrets, so it is sent only to nodes and
   * routers, and only over TLS.
   */
  readonly access?: StoredAccess | null;
  /**
   * The highest protocol version whose log entries leaders may append, because every node supports it. Absent
   * or 0 means unchanged in a change, and `UNGATED_PROTOCOL` in a full topology.
   */
  readonly protocolGate?: number;
}

/** Returns the number of replicas that make a quorum of `voters` voters. */
export function quorumSize(voters: number): number {
  return Math.floor(voters / 2) + 1;
}
