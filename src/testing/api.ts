/**
 * Declares the public types of the test cluster. These declarations are published, so this file contains only
 * types and must not refer to the servers' internal types.
 */
import type { Ack, ConnectOptions, Key, RingkeepClient } from '../client/index.ts';

/** The options of `startCluster`. */
export interface ClusterOptions {
  /** The number of storage nodes, from 1 to 16. Default: 1. */
  readonly nodes?: number | undefined;
  /** The number of nodes that hold a replica of each partition. Default: 3, or the number of nodes as long as that is smaller. */
  readonly replicationFactor?: number | undefined;
  /** The number of partitions. Default: 3, or `nodes` if that is larger. */
  readonly partitions?: number | undefined;
  /**
   * Where the cluster keeps its data. `memory`, the default, uses no files. `disk` uses LevelDB and fsync in
   * a temporary directory, which `close` removes.
   */
  readonly storage?: 'memory' | 'disk' | undefined;
  /**
   * The seed for the random choices of the router and the nodes. The order of events still depends on real
   * time, so a seed does not make a test deterministic.
   */
  readonly seed?: number | undefined;
  /** The acknowledgement level of writes that do not specify one. Default: `quorum`. */
  readonly ack?: Ack | undefined;
  /** The port of the router, which appears in the cluster's `url`. Default: any free port. */
  readonly port?: number | undefined;
  /**
   * The minimum level of the log lines that the router and the nodes write to standard output. Default:
   * `silent`.
   */
  readonly logLevel?: 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal' | 'silent' | undefined;
  /**
   * If true, the router and the nodes serve `/metrics` and `/healthz` at their `httpAddress`. Default: false.
   */
  readonly metrics?: boolean | undefined;
}

/** The options of `loseNextReply`: which write loses its reply, and whether the client's retry succeeds. */
export interface LossOptions {
  /**
   * Drops only the reply to a write of this key, sent alone, in a batch or in a transaction. By default any write matches,
   * including the acquisition of a lock.
   */
  readonly key?: Key | undefined;
  /**
   * If true, the client retries the write automatically and the retry is answered, so the call succeeds.
   * Default: false.
   */
  readonly retried?: boolean | undefined;
}

/**
 * A storage node of a test cluster. Methods that inject a fault resolve as soon as the fault is active,
 * before any failover. Methods that end a fault resolve when the cluster is stable again (see
 * {@link TestCluster.settle}).
 */
export interface TestNode {
  /** The node's id: `n1`, `n2` and so on. */
  readonly id: string;
  /** The address on which the node listens, as HOST:PORT. */
  readonly address: string;
  /** The address of the node's HTTP server, as HOST:PORT. Null unless the option `metrics` is set. */
  readonly httpAddress: string | null;
  /** The node's data directory. Null if the cluster uses `memory` storage. */
  readonly directory: string | null;
  /** Stops the node abruptly, as SIGKILL does. The node's data is kept. */
  kill(): Promise<void>;
  /** Starts the node again with its existing data. If the node is running, it is killed first. */
  restart(): Promise<void>;
  /**
   * Stops the node from receiving and sending messages, including those of clients. Its connections stay
   * open.
   */
  pause(): Promise<void>;
  /** Ends a pause. Messages that were sent during the pause are then delivered. */
  resume(): Promise<void>;
  /** Simulates a full disk. This form can be a callback. */
  fillDisk(): Promise<void>;
  /**
   * Simulates a full disk: the node accepts no new values, but reads, deletes and expiry go on. With `includingReserve`,
   * the disk has no free byte, and only reads go on.
   */
  fillDisk(options?: { readonly includingReserve?: boolean | undefined }): Promise<void>;
  /** Ends the simulated full disk, so that the node accepts writes again. */
  freeDisk(): Promise<void>;
  /**
   * Makes each fsync of the node's log take `ms` milliseconds longer, until `healDisk` is called. The fault
   * outlasts a restart.
   */
  slowDisk(ms: number): Promise<void>;
  /**
   * Makes the node's disk hang: no fsync of its log returns until `healDisk` is called. The node keeps running
   * and answering. The fault outlasts a restart.
   */
  hangDisk(): Promise<void>;
  /** Ends `slowDisk` and `hangDisk`. The fsyncs that were waiting then complete. */
  healDisk(): Promise<void>;
}

/**
 * A router and its nodes, running in this process. After `close`, calls that need the router or the nodes
 * fail with RingkeepError CLOSED.
 */
export interface TestCluster extends AsyncDisposable {
  /**
   * The cluster's URL, `ringkeep://127.0.0.1:PORT`. It works with `connect`, with the command line and from
   * other processes.
   */
  readonly url: string;
  /** The address of the router's HTTP server, as HOST:PORT. Null unless the option `metrics` is set. */
  readonly httpAddress: string | null;
  /** The value of the option `seed`, or the seed that was chosen at random if the option was omitted. */
  readonly seed: number;
  /** All nodes of the cluster, including killed ones. */
  readonly nodes: readonly TestNode[];
  /** Returns a new client of this cluster. Closing the cluster also closes the client. */
  connect(options?: Partial<Omit<ConnectOptions, 'endpoints'>>): RingkeepClient;
  /** Returns the node with this `id`. */
  node(id: string): TestNode;
  /**
   * Returns the node that was most recently made the leader of the key's partition. The result is the same
   * for all keyspaces.
   */
  leaderOf(key: Key): TestNode;
  /** Starts an additional node. The cluster then begins to move replicas to it automatically. */
  addNode(): Promise<TestNode>;
  /**
   * Splits the network: no message passes between different `groups` until `heal` or the next `split`. Each
   * group lists nodes or node ids. The router joins the largest group (the first, in a tie), unless a group
   * contains `'router'`. Clients, and nodes that are in no group, can still reach every server.
   */
  split(...groups: readonly (readonly (TestNode | string)[])[]): Promise<void>;
  /** Delays every message to and from the node by `ms` milliseconds, until `heal` is called. */
  slow(node: TestNode | string, ms: number): Promise<void>;
  /**
   * Ends the network split and removes all delays, then waits until the cluster is stable, as `settle` does.
   */
  heal(): Promise<void>;
  /**
   * Drops the acknowledgement of the next write that takes effect. The client's call rejects immediately with
   * DEADLINE_EXCEEDED and the outcome `unknown`. Lease renewals and the writes of links are not affected.
   */
  loseNextReply(options?: LossOptions): Promise<void>;
  /**
   * Waits until the router has detected which nodes are up and which are down, and every partition that can
   * have a leader has one.
   */
  settle(): Promise<void>;
  /**
   * Returns the cluster's current time in milliseconds since the Unix epoch. The `expiresAt` of entries
   * refers to this clock.
   */
  now(): number;
  /**
   * Moves the clock forward by `ms` milliseconds instantly, for the nodes and for their clients in this
   * process. The effect is as if all of them had been suspended: a lease with less than `ms` left is lost.
   * Resolves when expired keys have been removed from every partition that accepts writes. The jump causes no
   * request timeouts and no failovers.
   */
  advance(ms: number): Promise<void>;
  /**
   * Ends all faults, then deletes all keys of all keyspaces, including locks and idempotency keys. Clients
   * stay connected.
   */
  clear(): Promise<void>;
  /**
   * Stops the router, the nodes and the clients from `connect`, and removes the cluster's files. It is safe
   * to call more than once. Rejects if a node or the router failed unexpectedly while the cluster ran.
   */
  close(): Promise<void>;
}
