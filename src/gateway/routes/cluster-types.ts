/**
 * Declares the JSON responses of the operations that describe a cluster, for the gateway and the console. The
 * schemas in cluster-schemas.ts and load-schemas.ts describe each field. Times are ms since 1970.
 * INVARIANT: this file holds only types and imports nothing, so that browser code can import it.
 */

export type Health = 'healthy' | 'degraded' | 'unavailable';
export type Severity = 'critical' | 'warning' | 'notice';

/** One thing that is wrong with the cluster. docs/operate/health.md lists the kinds. */
export interface HealthProblem {
  readonly kind: string;
  readonly severity: Severity;
  readonly message: string;
  readonly action: string;
  readonly subject?: string;
  readonly partitions?: readonly number[];
  readonly dueAt?: number;
}

/** The disk space of a node. */
export interface Disk {
  readonly usedBytes: number;
  readonly freeBytes: number | null;
  readonly totalBytes: number | null;
}

/** The committed log entries that a replica lacks, and the age of the oldest. */
export interface Lag {
  readonly entries: number;
  readonly ms: number;
}

/** A node in `GET /v1/status`. */
export interface StatusNode {
  readonly id: string;
  readonly zone: string;
  readonly address: string;
  readonly state: 'up' | 'draining' | 'down';
  /** Why the node is down. Otherwise empty. */
  readonly reason: string;
  readonly leads: number;
  readonly votes: number;
  readonly disk: Disk | null;
  readonly lag: Lag | null;
}

/** A router in `GET /v1/status`. */
export interface StatusRouter {
  readonly id: string;
  readonly zone: string;
  readonly address: string;
  readonly state: 'up' | 'unreachable' | 'missing';
  readonly controller: boolean;
}

/** An unfinished move of a replica. `from` is empty if a replica is only added, and `to` if one is only removed. */
export interface ReplicaMove {
  readonly partition: number;
  readonly from: string;
  readonly to: string;
  readonly state: 'active' | 'waiting';
  readonly reason: string;
  readonly bytes: number;
  readonly copied: number;
}

/** The progress of the current or the last plan of replica moves. */
export interface Moves {
  readonly state: 'none' | 'running' | 'aborting' | 'done' | 'aborted';
  readonly reason: string;
  readonly total: number;
  readonly done: number;
  readonly active: number;
  readonly bytes: number;
  readonly copied: number;
  readonly bytesPerSecond: number;
  readonly secondsLeft: number | null;
  /** The active moves come first. */
  readonly unfinished: readonly ReplicaMove[];
}

/** A backup target in `GET /v1/status`. `service` is null unless `ringkeep backup run` has written to it. */
export interface BackupTarget {
  readonly target: string;
  readonly location: string;
  readonly lastBackupAt: number | null;
  readonly ageMs: number | null;
  readonly service: {
    readonly everyMs: number;
    readonly overdueMs: number;
    readonly archivedUntil: number | null;
    readonly lagMs: number | null;
    readonly silentMs: number | null;
    readonly problem: string;
    readonly failures?: Readonly<Record<string, string>>;
    readonly clockAheadMs?: number;
    readonly verification?: {
      readonly everyMs: number | null;
      readonly overdueMs: number;
      readonly backupAt: number | null;
      readonly ageMs: number | null;
      readonly damagedFiles: number;
      readonly damage: string;
      readonly isRepairing: boolean;
    };
  } | null;
  readonly startProblem?: string;
}

/** The response of `GET /v1/status`. If no router answers, the id is empty, the counts are 0 and the lists are empty. */
export interface StatusResponse {
  readonly health: Health;
  readonly problems: readonly HealthProblem[];
  readonly clusterId: string;
  readonly replicationFactor: number;
  readonly partitionCount: number;
  readonly nodes: readonly StatusNode[];
  readonly routers: readonly StatusRouter[];
  /** Null without a controller. */
  readonly moves: Moves | null;
  /** The newest backup first. Null without a controller. */
  readonly backups: readonly BackupTarget[] | null;
}

/** A partition in `GET /v1/partitions`. */
export interface Partition {
  readonly partition: number;
  readonly epoch: number;
  readonly leader: string | null;
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /** Why the partition takes no writes. Empty if it does. */
  readonly problem: string;
  /** The lag of the voter that is furthest behind, whose `node` is empty if none is. Null if unknown. */
  readonly lag: (Lag & { readonly node: string }) | null;
}

/** The response of `GET /v1/partitions`. */
export interface PartitionsResponse {
  readonly partitions: readonly Partition[];
}

/** Something that happened to the cluster. docs/reference/http.md lists the kinds. */
export interface ClusterEvent {
  /** Increases with each event. */
  readonly id: number;
  readonly time: number;
  readonly kind:
    | 'node_joined'
    | 'node_down'
    | 'node_stopped'
    | 'node_back'
    | 'node_draining'
    | 'node_left'
    | 'leaders_lost'
    | 'leaders_elected'
    | 'leaders_moved'
    | 'moves_started'
    | 'moves_finished'
    | 'controller_changed'
    | 'router_joined'
    | 'router_left'
    | 'partitions_recovered'
    | 'transaction_settled';
  readonly severity: Severity;
  /** The id of a node or router. Empty if the event has no single subject. */
  readonly subject: string;
  readonly message: string;
  readonly partitionCount: number;
}

/** The response of `GET /v1/events?after=ID&limit=N`. The oldest event comes first. */
export interface EventsResponse {
  readonly events: readonly ClusterEvent[];
}

/** The rate and the latency of calls. Latencies are null if no call succeeded. */
export interface CallRates {
  readonly perSecond: number;
  readonly errorsPerSecond: number;
  readonly meanMs: number | null;
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
  readonly p999Ms: number | null;
}

/** A router or node in a live frame. */
export interface LiveProcess {
  readonly id: string;
  readonly zone: string;
  readonly state: 'up' | 'draining' | 'disconnected' | 'unreachable' | 'down';
  /** Why the process reported no figures. Otherwise empty. */
  readonly problem: string;
  readonly memoryBytes: number | null;
  readonly rates: (CallRates & { readonly cpuPercent: number }) | null;
}

export interface LiveRouter extends LiveProcess {
  readonly controller: boolean;
}

export interface LiveNode extends LiveProcess {
  readonly leads: number;
  readonly disk: Disk | null;
  readonly lag: Lag | null;
}

/**
 * An unnamed event of `GET /v1/live?partitionRates=BOOLEAN`. The first comes at once and has no rates, and then one
 * comes every second. If the stream fails, its last event is named `problem`.
 */
export interface LiveFrame {
  readonly time: number;
  /** Why the cluster did not answer, or null. With an error, there are no rates and no processes. */
  readonly error: string | null;
  /** Null until the first health check has ended. */
  readonly health: Health | null;
  readonly problems: readonly HealthProblem[];
  readonly partitionCount: number;
  readonly total: CallRates | null;
  /** By operation, such as `get` or `put`. Operations without calls are omitted. */
  readonly operations: Readonly<Record<string, CallRates>>;
  readonly routers: readonly LiveRouter[];
  readonly nodes: readonly LiveNode[];
  /** The events since the previous frame, the oldest first. The first frame has the latest 100. */
  readonly events: readonly ClusterEvent[];
  /** Operations per second, indexed by partition. Null unless requested, and in a frame without rates. */
  readonly partitionRates: { readonly reads: readonly number[]; readonly writes: readonly number[] } | null;
}

/** A slow request. docs/operate/latency.md explains stages and causes. */
export interface SlowRequest {
  readonly time: number;
  readonly process: string;
  readonly role: 'router' | 'node';
  readonly operation: string;
  readonly partition: number;
  readonly node: string;
  readonly code: string;
  readonly durationMs: number;
  readonly stage: string;
  readonly stages: Readonly<Record<string, number>>;
  readonly causes: readonly string[];
  /** The causes in words, such as `slow fsync on n2`, or `unknown`. */
  readonly explanation: string;
  readonly stalledProcess: string;
  readonly follower: string;
  readonly traceId: string;
  readonly calls: number;
}

/** The response of `GET /v1/slow?limit=N`. The newest request comes first. */
export interface SlowResponse {
  readonly requests: readonly SlowRequest[];
  readonly missing: readonly { readonly process: string; readonly problem: string }[];
}

/** Operations per second, and their fraction of all operations. */
export interface HotRates {
  readonly reads: number;
  readonly writes: number;
  readonly share: number;
}

/** Names a key. It has either `key` or `keyBase64`. */
export interface NamedKey {
  readonly keyspace: string;
  readonly key?: string;
  readonly keyBase64?: string;
  readonly partition: number;
}

export interface HotKey extends NamedKey, HotRates {
  readonly error: number;
  /** True if the last counted write of the key was an increment. */
  readonly counter: boolean;
  readonly salted: boolean;
}

export interface SaltedKey extends NamedKey {
  readonly node: string;
  readonly copies: readonly { readonly partition: number; readonly node: string; readonly held: boolean }[];
  readonly waitingWrites: number;
  readonly automatic: boolean;
}

/** The response of `GET /v1/hot?limit=N&partition=P`. `partition` restricts only `keys`. */
export interface HotResponse {
  readonly seconds: number;
  readonly reads: number;
  readonly writes: number;
  readonly keys: readonly HotKey[];
  readonly partitions: readonly (HotRates & { readonly partition: number })[];
  readonly nodes: readonly (HotRates & { readonly node: string; readonly problem: string })[];
  readonly salts: readonly SaltedKey[];
}

/** A transaction that holds locks and does not finish. */
export interface WaitingTransaction {
  readonly id: string;
  readonly home: number;
  readonly ageMs: number;
  /** False means that the outcome is not known. */
  readonly isCommitted: boolean;
  readonly written: readonly number[];
  readonly participants: readonly {
    readonly partition: number;
    readonly state: 'locked' | 'released' | 'unknown';
  }[];
  readonly keys: readonly NamedKey[];
  readonly waitsFor: readonly {
    readonly partition: number;
    readonly reason: 'no_quorum' | 'no_leader' | 'no_answer' | 'decisions_lost' | 'slow';
  }[];
}

/** The response of `GET /v1/transactions?limit=N`. `limit` restricts only `keys`. */
export interface TransactionsResponse {
  readonly commits: number;
  readonly conflicts: Readonly<Record<string, number>>;
  readonly commitsPerSecond: number;
  readonly conflictsPerSecond: number;
  readonly keys: readonly (NamedKey & { readonly conflictsPerSecond: number })[];
  readonly waiting: readonly WaitingTransaction[];
  readonly isTruncated: boolean;
  readonly missing: SlowResponse['missing'];
}

/** The optional body of `PUT /v1/salts/{key}`. */
export interface SaltRequest {
  /** 1 to 8. Defaults to 2. */
  readonly copies?: number;
  /** Spreads increments instead of reads. Increments that return the new value are then refused. */
  readonly counter?: boolean;
  /** For a counter: the amount of every increment, or 0 for any amount. Defaults to 1. */
  readonly delta?: number;
}

/** The response of `PUT` and `DELETE /v1/salts/{key}`. */
export interface SaltResponse {
  readonly partition: number;
  readonly copies: readonly { readonly partition: number; readonly node: string | null }[];
}
