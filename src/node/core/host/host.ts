/**
 * What a replica needs from its node: time, the WAL's and the store's queues, a way out for messages and replies. The
 * node core implements it; replicas know nothing else of each other.
 */
import type { RingkeepError } from '../../../common/errors.ts';
import type { AckLevel, PartitionRecord, Replica as ReplicaName } from '../../../common/topology.ts';
import type { PeerMessage, Receipt, Reply, SealReply } from '../../../wire/protocol/index.ts';
import type { WalAppend } from '../../wal/index.ts';
import type { StoreEffect, StoreRead } from '../state/index.ts';
import type { DiskHeadroom, TransferBudget, WalHolds } from '../transfers/index.ts';
import type { CoreEvent, WalReadEffect } from './effects.ts';
import type { NodeCoreOptions } from './options.ts';
import type { PeerProtocols } from './peer-protocols.ts';

/** An open client request on this node; its identity is that of the object. */
export interface RequestHandle {
  readonly connection: number;
  readonly id: number;
  /** What it may make this node hold until it is answered, bytes. */
  readonly bytes: number;
  /** On the core's monotonic clock, ms. */
  readonly deadline: number;
  /** When it came, on the same clock; null for a watch, whose waiting is no delay. */
  readonly receivedAt: number | null;
  /** Of the client that it stands for: several, if it is a run. */
  readonly calls: number;
}

/** The body of a peer message: what `Host.send` puts into its envelope. */
export type PeerBody = Omit<PeerMessage, 'partition' | 'from' | 'to' | 'epoch'>;

/** The node, as its replicas see it. */
export interface Host {
  readonly options: NodeCoreOptions;
  /** Monotonic and wall time of the current event, ms. */
  readonly now: number;
  readonly wallMs: number;
  /** The last tick was a beat: one of those, BEAT_MS apart, at which replicas at rest do what is due. */
  readonly isIdleHeartbeatTick: boolean;
  /** Every record up to this lsn is fsynced. */
  readonly durableLsn: number;
  /** The disk takes no further entries; promises still go through. */
  readonly diskFull: boolean;
  /** What is led here and not applied yet holds as much memory as it may: no more writes are taken from clients. */
  readonly overloaded: boolean;
  /** The deduplication tables hold as much memory as they may: no further client gets a session. */
  readonly dedupFull: boolean;
  /** What is committed and not applied here yet holds as much memory as it may: followers take no more writes. */
  readonly applyBehind: boolean;
  /** Bytes of applied entries that one replica may keep in memory for followers. */
  readonly logCacheBytes: number;
  readonly protocols: PeerProtocols;
  /**
   * The highest protocol version whose entries a leader may append, as the controller last pushed it. It can fall again. Never use it to
   * decide an entry: replicas hear of it at different times.
   */
  readonly protocolGate: number;
  appendWal(record: WalAppend): number;
  readWal(effect: WalReadEffect): void;
  store(effect: StoreEffect): void;
  /** Reads a value in its turn, if it is still `wanted` then; without `wanted`, before those (store-queue.ts). */
  read(read: StoreRead, isWanted?: () => boolean): void;
  send(partition: number, epoch: number, from: string, to: ReplicaName, body: PeerBody): void;
  /** Passes a message of another replica on to a node. */
  relay(node: string, message: PeerMessage): void;
  sendSealReply(reply: SealReply): void;
  /** Counts the bytes of a client's write that took effect here. */
  countClientBytes(bytes: number): void;
  /** Asks for `flush` of a replica before the effects are taken. */
  markDirty(partition: number): void;
  event(event: CoreEvent): void;
  /** A generation number that no copy of a partition on this node ever had. */
  nextGeneration(): number;
  /** A fresh id, unique with overwhelming probability. */
  uniqueId(): string;
  /** What may be sent and taken to fill replicas. */
  readonly transfers: TransferBudget;
  /** Whether there is room for those. */
  readonly diskHeadroom: DiskHeadroom;
  /** What of the WAL is kept for those who are sent a snapshot from here. */
  readonly walHolds: WalHolds;
  /** A replica does not need what was held for it any more. */
  releaseWalHold(replica: string): void;
  /** The records of all partitions that this node has heard of. */
  records(): Iterable<PartitionRecord>;
  /** Partitions of the cluster. */
  readonly partitionCount: number;
  /** A partition's record as this node has heard it; undefined: it has not. */
  recordOf(partition: number): PartitionRecord | undefined;

  /** The level at which writes to a keyspace are acknowledged that name none, as the cluster has it. */
  defaultAck(keyspace: string): AckLevel;
  /** Whether anybody still waits for the answer. */
  isOpen(handle: RequestHandle): boolean;
  /** Ends a request. A request that was cancelled meanwhile is skipped silently. */
  reply(handle: RequestHandle, result: Omit<Reply, 'id' | 'end'>): void;
  succeed(handle: RequestHandle, receipt: Receipt): void;
  fail(handle: RequestHandle, error: RingkeepError): void;
}
