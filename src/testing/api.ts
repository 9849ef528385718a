/** What a test sees of its cluster. Types only, and none of the servers': they are published. */
import type { Ack, ConnectOptions, Key, RingkeepClient } from '../client/index.ts';

/** What a cluster is made of. */
export interface ClusterOptions {
  /** Storage nodes, 1 to 16; default 1. */
  readonly nodes?: number | undefined;
  /** Nodes that hold each partition; default 3, or as many as there are. */
  readonly replicationFactor?: number | undefined;
  /** Default: 3, or one for each node if they are more. */
  readonly partitions?: number | undefined;
  /** `memory`, the default, touches no file; `disk` is LevelDB and fsync in a temporary folder that `close` removes. */
  readonly storage?: 'memory' | 'disk' | undefined;
  /** Of the random choices of router and nodes. The order of events still depends on real time. */
  readonly seed?: number | undefined;
  /** When writes are acknowledged that name no level; default `quorum`. */
  readonly ack?: Ack | undefined;
  /** Of `url`; default: a free one. */
  readonly port?: number | undefined;
  /** What router and nodes write to standard output; default `silent`. */
  readonly logLevel?: 'trace' | 'debug' | 'info' | 'warn' | 'error' | 'fatal' | 'silent' | undefined;
  /** Router and nodes serve `/metrics` and `/healthz` at their `httpAddress`; default false. */
  readonly metrics?: boolean | undefined;
}

/** Which reply is lost, and how. */
export interface LossOptions {
  /** Only a write of this key counts, by itself or in a batch; default: any, taking a lock too. */
  readonly key?: Key;
  /** The client's own second attempt is answered, so its call succeeds; default false. */
  readonly retried?: boolean;
}

/** A storage node. What breaks it resolves as soon as it is broken, before any failover; what mends it, when the cluster has settled. */
export interface TestNode {
  /** `n1`, `n2` and so on. */
  readonly id: string;
  /** HOST:PORT. */
  readonly address: string;
  /** HOST:PORT with the option `metrics`, else null. */
  readonly httpAddress: string | null;
  /** Its data directory; null in memory. */
  readonly directory: string | null;
  /** Ends it without a word, as SIGKILL does. Its data stays. */
  kill(): Promise<void>;
  /** Starts it on its data; one that runs is killed first. */
  restart(): Promise<void>;
  /** It hears and says nothing, to clients neither, while its connections stay open. */
  pause(): Promise<void>;
  /** Ends a pause: what was sent meanwhile arrives. */
  resume(): Promise<void>;
  /** It finds no free space, and takes no writes; reads go on. */
  fillDisk(): Promise<void>;
  /** It finds space again. */
  freeDisk(): Promise<void>;
}

/** A router and its nodes in this process. After `close`, what would use them fails with RingkeepError CLOSED. */
export interface TestCluster extends AsyncDisposable {
  /** `ringkeep://127.0.0.1:PORT`, for `connect`, the command line and other processes. */
  readonly url: string;
  /** Of the router: HOST:PORT with the option `metrics`, else null. */
  readonly httpAddress: string | null;
  /** As it was given, or chosen. */
  readonly seed: number;
  /** All of them, killed ones too. */
  readonly nodes: readonly TestNode[];
  /** Returns a client that ends with the cluster. */
  connect(options?: Partial<Omit<ConnectOptions, 'endpoints'>>): RingkeepClient;
  /** Returns the node with this `id`. */
  node(id: string): TestNode;
  /** Returns the node that was last made the leader of a key, in any keyspace. */
  leaderOf(key: Key): TestNode;
  /** Starts one more node. Replicas begin to move to it by themselves. */
  addNode(): Promise<TestNode>;
  /**
   * Nothing passes between `groups` of nodes, or their ids, until `heal` or another split. The router is with the first of the largest
   * groups, unless one names `'router'`. Clients, and nodes that are in no group, reach everybody.
   */
  split(...groups: readonly (readonly (TestNode | string)[])[]): Promise<void>;
  /** Every message to and from a node takes `ms` longer, until `heal`. */
  slow(node: TestNode | string, ms: number): Promise<void>;
  /** Ends a split and all slowness, and lets the cluster settle. */
  heal(): Promise<void>;
  /**
   * The next write that takes effect is not acknowledged: its call rejects at once with DEADLINE_EXCEEDED and the outcome `unknown`.
   * Renewals of leases do not count.
   */
  loseNextReply(options?: LossOptions): Promise<void>;
  /** Resolves when the router knows who is there, and every partition that can have a leader has one. */
  settle(): Promise<void>;
  /** Returns the time of the cluster in ms since 1970, which `expiresAt` of entries is in. */
  now(): number;
  /**
   * Lets `ms` pass at once, for the nodes and for their clients in this process, as if all had slept: a lease with less time left is lost.
   * Resolves when what has run out is gone, wherever writes are possible. No request times out by it, and no failover comes of it.
   */
  advance(ms: number): Promise<void>;
  /** Ends all faults, then removes all keys of all keyspaces, locks and idempotency keys too. Clients stay connected. */
  clear(): Promise<void>;
  /** Ends everything, and removes its files. Can be called again. Rejects if a node or the router had failed by itself. */
  close(): Promise<void>;
}
