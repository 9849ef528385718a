/**
 * Defines the interface through which a replica uses its node: the clock, the WAL and store queues, and the
 * sending of messages and replies. `NodeCore` implements it. Replicas have no other access to each other.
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

/** An open client request on this node. Handles are compared by object identity. */
export interface RequestHandle {
  readonly connection: number;
  readonly id: number;
  /** The memory in bytes that the request can occupy on this node until it is answered. */
  readonly bytes: number;
  /** The time at which the request times out, in ms on the core's monotonic clock. */
  readonly deadline: number;
  /**
   * The arrival time in ms on the core's monotonic clock. Null for a watch, because the time that a watch
   * stays open is not latency.
   */
  readonly receivedAt: number | null;
  /** The number of client calls that the request represents: more than one for a coalesced request. */
  readonly calls: number;
}

/** A peer message without the addressing fields, which `Host.send` adds. */
export type PeerBody = Omit<PeerMessage, 'partition' | 'from' | 'to' | 'epoch'>;

/** The services that a node provides to its replicas. */
export interface Host {
  readonly options: NodeCoreOptions;
  /** The monotonic time of the current event in ms. `wallMs` is its wall-clock time. */
  readonly now: number;
  readonly wallMs: number;
  /**
   * True if the last tick was an idle heartbeat tick. These occur every `IDLE_HEARTBEAT_MS` and are the only
   * ticks that quiescent replicas receive.
   */
  readonly isIdleHeartbeatTick: boolean;
  /** All WAL records up to this LSN are fsynced. */
  readonly durableLsn: number;
  /** True if the disk is too full for further log entries. Epoch promises are still written. */
  readonly diskFull: boolean;
  /**
   * True if the unapplied entries of the partitions that this node leads exceed their memory limit. The node
   * then rejects client writes.
   */
  readonly overloaded: boolean;
  /** True if the dedup tables exceed their memory limit. The node then opens no sessions for new clients. */
  readonly dedupFull: boolean;
  /**
   * True if the node's committed but unapplied entries exceed their memory limit. Its followers then accept
   * no further writes.
   */
  readonly applyBehind: boolean;
  /** Bytes of applied entries that one replica may keep in memory for followers. */
  readonly logCacheBytes: number;
  readonly protocols: PeerProtocols;
  /**
   * The highest protocol version whose entries a leader may append, as last pushed by the controller. It can
   * decrease. Never use it when deciding an entry, because replicas receive updates of it at different times.
   */
  readonly protocolGate: number;
  appendWal(record: WalAppend): number;
  readWal(effect: WalReadEffect): void;
  store(effect: StoreEffect): void;
  /**
   * Queues a store read, which is dropped if `isWanted` returns false when its turn comes. A read without
   * `isWanted` is urgent and runs before the others (store-queue.ts).
   */
  read(read: StoreRead, isWanted?: () => boolean): void;
  send(partition: number, epoch: number, from: string, to: ReplicaName, body: PeerBody): void;
  /** Forwards another replica's message to `node`. */
  relay(node: string, message: PeerMessage): void;
  sendSealReply(reply: SealReply): void;
  /** Adds the size of a client write that took effect on this node to the node's total. */
  countClientBytes(bytes: number): void;
  /** Schedules a flush of the partition's replica before the next effects are taken. */
  markDirty(partition: number): void;
  event(event: CoreEvent): void;
  /** Returns a generation number that has never been used for any partition on this node. */
  nextGeneration(): number;
  /** Returns a new random id, which is unique with overwhelming probability. */
  uniqueId(): string;
  /** The node's bandwidth budget for sending and receiving replica transfers. */
  readonly transfers: TransferBudget;
  /** Tracks whether the disk has enough free space for incoming replica transfers. */
  readonly diskHeadroom: DiskHeadroom;
  /** Tracks the WAL data that is retained for replicas to which this node sends a snapshot. */
  readonly walHolds: WalHolds;
  /** Stops retaining WAL data for a replica that no longer needs it. */
  releaseWalHold(replica: string): void;
  /** Returns all partition records that this node has received. */
  records(): Iterable<PartitionRecord>;
  /** The number of partitions in the cluster. */
  readonly partitionCount: number;
  /** Returns this node's cached record of a partition, or undefined if it has received none. */
  recordOf(partition: number): PartitionRecord | undefined;

  /** Returns the cluster's default acknowledgement level for writes to a keyspace that specify no level. */
  defaultAck(keyspace: string): AckLevel;
  /** Returns true if the request is still waiting for its reply. */
  isOpen(handle: RequestHandle): boolean;
  /** Sends the final reply to a request. Does nothing if the request has been cancelled. */
  reply(handle: RequestHandle, result: Omit<Reply, 'id' | 'end'>): void;
  succeed(handle: RequestHandle, receipt: Receipt): void;
  fail(handle: RequestHandle, error: RingkeepError): void;
}
