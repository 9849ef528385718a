/**
 * What the node core is given at its start: its identity and bounds, and what recovery has found.
 */
import type { Topology } from '../../../common/topology.ts';
import type { Store } from '../../store/index.ts';
import type { RecoveredReplica, WalEntry } from '../../wal/index.ts';

/** Identity and bounds of a node; sizes in bytes, times in ms. */
export interface NodeCoreOptions {
  readonly nodeId: string;
  readonly incarnation: string;
  readonly boot: number;
  /** Random id of this process run: the node is silent until the topology names it (`topologyPushed`). */
  readonly run: string;
  readonly valueBytesMax: number;
  /** Seeded by the shell; used for ids and jitter only. */
  readonly random: () => number;
  readonly checkpointBytes: number;
  readonly walRetentionBytes: number;
  /** WAL bytes kept besides for replicas that are sent a snapshot (wal-holds.ts). */
  readonly walHeldBytes: number;
  /** Free disk space below which no copies of replicas are taken (disk-headroom.ts). */
  readonly copyReserveBytes: number;
  readonly sessionWindowMs: number;
  /** How long idempotency keys are kept. */
  readonly idempotencyMs: number;
  readonly logCacheBytes: number;
  /** Bounds of one append: entries, and bytes that close it (a longer entry goes alone). */
  readonly appendEntriesMax: number;
  readonly appendBytesTarget: number;
  readonly snapshotChunkBytes: number;
  readonly snapshotBytesPerSecond: number;
  /** Time between two scrubs of a partition. */
  readonly scrubIntervalMs: number;
  /** What all scrubs of the node read together. */
  readonly scrubBytesPerSecond: number;
  /** A key that is read more often than that, and is a fifth of what the node is asked for, gets copies; 0: none does by itself. */
  readonly saltReadsPerSecond: number;
  readonly requestsMax: number;
  readonly requestBytesMax: number;
}

/** What recovery found: the WAL's replicas, its reader, and the store opened for blocking reads. */
export interface RestoreInput {
  readonly replicas: readonly RecoveredReplica[];
  /** Entries of a partition from `from` on, in order. */
  readonly entries: (partition: number, from: number) => Iterable<WalEntry>;
  readonly store: Pick<Store, 'getSync'>;
  /** lsn of the last record in the WAL: the next append gets this plus 1. */
  readonly lastLsn: number;
  /** The last topology this node had persisted, or null. */
  readonly topology: Topology | null;
}
