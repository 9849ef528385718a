/** Defines the inputs of the node core at startup: its identity, its limits and the results of recovery. */
import type { Topology } from '../../../common/topology.ts';
import type { Store } from '../../store/index.ts';
import type { RecoveredReplica, WalEntry } from '../../wal/index.ts';

/** The identity and the limits of a node. Sizes are in bytes and times in ms. */
export interface NodeCoreOptions {
  readonly nodeId: string;
  /** The random id of the node's data directory. */
  readonly incarnation: string;
  /** The number of times that the node has started from this data directory, counting from 1. */
  readonly boot: number;
  /**
   * The random id of this process start. The node ignores seals and peer messages until a topology contains
   * this id (`NodeCore.onTopology`).
   */
  readonly run: string;
  readonly valueBytesMax: number;
  /** The random number generator, which the shell seeds. It is used only for ids and jitter. */
  readonly random: () => number;
  /** The WAL growth that triggers a checkpoint. */
  readonly checkpointBytes: number;
  readonly walRetentionBytes: number;
  /** The additional WAL bytes that may be retained for replicas that receive a snapshot (wal-holds.ts). */
  readonly walHeldBytes: number;
  /** The node accepts no replica transfers while its free disk space is below this (disk-headroom.ts). */
  readonly copyReserveBytes: number;
  /** How long an idle client session stays in the dedup table. */
  readonly sessionWindowMs: number;
  /** How long idempotency keys are kept. */
  readonly idempotencyMs: number;
  readonly logCacheBytes: number;
  /**
   * The maximum number of entries in one append message. `appendBytesTarget` limits the size of the message,
   * but a larger entry is still sent on its own.
   */
  readonly appendEntriesMax: number;
  readonly appendBytesTarget: number;
  readonly snapshotChunkBytes: number;
  readonly snapshotBytesPerSecond: number;
  /** Time between two scrubs of a partition. */
  readonly scrubIntervalMs: number;
  /** The combined read rate limit of all scrubs on the node. */
  readonly scrubBytesPerSecond: number;
  /**
   * A key is salted automatically if its read rate exceeds this and it receives a fifth of the node's
   * requests. 0 disables automatic salting.
   */
  readonly saltReadsPerSecond: number;
  readonly requestsMax: number;
  readonly requestBytesMax: number;
}

/** The results of recovery: the replicas found in the WAL, a WAL reader, and the store for blocking reads. */
export interface RestoreInput {
  readonly replicas: readonly RecoveredReplica[];
  /** Returns a partition's log entries in order, starting at index `from`. */
  readonly entries: (partition: number, from: number) => Iterable<WalEntry>;
  readonly store: Pick<Store, 'getSync'>;
  /** The LSN of the last record in the WAL. The next append gets `lastLsn + 1`. */
  readonly lastLsn: number;
  /** The last topology this node had persisted, or null. */
  readonly topology: Topology | null;
}
