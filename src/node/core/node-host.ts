/**
 * Holds the components of a node's core, and offers them to its replicas as their `Host`. The replicas queue their
 * effects here. node-core.ts passes events to the components, and the shell reads their state for its reports.
 */

import type { PartitionMap } from '../../common/cluster/partition-map.ts';
import type {
  AckLevel,
  ClusterRole,
  PartitionRecord,
  Replica as ReplicaName,
  Topology,
} from '../../common/cluster/topology.ts';
import { TopologyCache } from '../../common/cluster/topology-cache.ts';
import { assert, type RingkeepError } from '../../common/errors.ts';
import { STORE_READS_MAX, WAL_READS_MAX } from '../../common/limits.ts';
import { hexId } from '../../common/random.ts';
import {
  type PeerBody,
  type PeerMessage,
  type Receipt,
  type Reply,
  type SealReply,
  toPeerMessage,
} from '../../wire/protocol/index.ts';
import type { WalAppend } from '../wal/index.ts';
import { ClientRequests } from './client-requests.ts';
import { ConditionMeter } from './condition/index.ts';
import {
  ClusterClock,
  ConfirmRounds,
  type CoreEvent,
  DiskStatus,
  EffectLists,
  type Host,
  type NodeCoreOptions,
  PeerActivity,
  type ReplyEffect,
  type RequestHandle,
  type WalReadEffect,
} from './host/index.ts';
import { HotKeyFinder } from './hot-keys/index.ts';
import type { Leadership, NodeResources } from './leadership.ts';
import { PartitionSet } from './partition-set.ts';
import { ReadLimiter, ReadViews, Subscriptions, WatchLimiter } from './reads/index.ts';
import { ReplicaSet } from './replica-set.ts';
import { ArchiveRetention, Checkpoints, VoterRetention, WalRelease } from './replication/index.ts';
import { ScrubScheduler } from './scrub/index.ts';
import { ExpiryCache, type StoreEffect, type StoreRead, StoreReadQueue, ValueBudget } from './state/index.ts';
import { TickSchedule } from './tick-schedule.ts';
import { ClusterSnapshots, TransactionInspector, TransactionUsage } from './transactions/index.ts';
import { SnapshotQueue, TransferBudget, WalHolds } from './transfers/index.ts';

/**
 * The number of generation numbers available to one process start (boot) of a node. A generation is one
 * complete set of a partition's rows in the store, and every attempt to install a snapshot uses a new one.
 * Its number is the u32 `boot * GENERATIONS_PER_BOOT + counter`, which allows 262,144 boots.
 */
export const GENERATIONS_PER_BOOT = 16_384;

/** A replica that appends this much at once gets the next tick, so that the node's memory limits count it soon. */
const LARGE_APPEND_BYTES = 16 * 1024;

/** The components of one node, and the services that its replicas use. */
export class NodeHost implements Host {
  readonly options: NodeCoreOptions;
  readonly replicas: ReplicaSet;
  readonly requests: ClientRequests;
  readonly scrubs: ScrubScheduler;
  readonly transactions: TransactionInspector;
  now = 0;
  readonly clock: ClusterClock = new ClusterClock(this);
  readonly condition: ConditionMeter = new ConditionMeter(this);
  isIdleHeartbeatTick = false;
  durableLsn = 0;
  appendedBytes = 0;
  /** The total key and value bytes of client writes that took effect on this node since process start. */
  clientBytes = 0;
  readonly disk: DiskStatus;
  overloaded = false;
  applyBehind = false;
  dedupFull = false;
  dedupShareBytes = Number.POSITIVE_INFINITY;
  /** The effects of the current turn. */
  effects = new EffectLists();
  /** The address of the message that is being sent. */
  readonly #address = { partition: 0, from: '', to: '', epoch: 0 };
  /** The LSN of the last record appended to the WAL, which may not be durable yet. The WAL must assign the same numbers. */
  appendedLsn = 0;
  #nextGenerationOffset = 1;
  readonly transfers: TransferBudget;
  readonly hotKeys: HotKeyFinder;
  readonly views: ReadViews = new ReadViews(this);
  readonly watchLimiter = new WatchLimiter();
  readonly subscriptions: Subscriptions = new Subscriptions(
    this,
    this.watchLimiter,
    (partition) => this.leadershipOf(partition)?.leader,
  );
  readonly clusterSnapshots = new ClusterSnapshots(this, this.views, () => this.leaderships());
  readonly resources: NodeResources;
  readonly walHolds: WalHolds;
  readonly snapshotQueue: SnapshotQueue = new SnapshotQueue(this);
  readonly archiveRetention: ArchiveRetention;
  readonly voterRetention: VoterRetention;
  /** True once a graceful stop has begun. */
  isDraining = false;
  /**
   * True once the node has received a topology that contains the id of this process start. Until then, it
   * ignores the controller's `Seal` requests and all messages from other nodes.
   */
  isAdmitted = false;
  /** Undelivered messages between replicas that are both on this node. */
  readonly localMessages: PeerMessage[] = [];
  /** The partitions whose replicas have pending work for `ReplicaDriver.flush`. */
  readonly dirty = new PartitionSet();
  /** The partitions that have WAL records waiting for an fsync. */
  readonly awaitingDurable = new PartitionSet();
  readonly ticks: TickSchedule;
  readonly confirmRounds = new ConfirmRounds();
  readonly #activities = new Map<string, PeerActivity>();
  readonly #reads = new StoreReadQueue(STORE_READS_MAX, (read) => this.store(read));
  readonly #walReads = new ReadLimiter(WAL_READS_MAX);
  readonly valueBudget = new ValueBudget();
  readonly expiryCache: ExpiryCache;
  readonly topologyCache = new TopologyCache();
  readonly checkpoints: Checkpoints;
  readonly walRelease: WalRelease;

  constructor(options: NodeCoreOptions) {
    assert(options.boot >= 1, 'the boot number is at least 1');
    this.options = options;
    this.ticks = new TickSchedule(options.sweptReplicas, options.crowdReplicas);
    this.expiryCache = new ExpiryCache(options.cachedExpiriesMax);
    this.requests = new ClientRequests(this, this.topologyCache, this.clusterSnapshots);
    this.scrubs = new ScrubScheduler(
      options,
      () => new Map(this.leaderships().map(({ leader, scrubs }) => [leader.replica.partition, scrubs])),
    );
    const { scrubs, views } = this;
    this.resources = {
      scrubs,
      views,
      watches: this.watchLimiter,
      subscriptions: this.subscriptions,
      transactions: new TransactionUsage(),
      sharedReads: 0,
      keyCopyBytes: 0,
    };
    this.replicas = new ReplicaSet(this, this.resources, options.boot * GENERATIONS_PER_BOOT);
    this.transactions = new TransactionInspector(
      this,
      this.resources.transactions.counters,
      this.replicas.drivers,
    );
    this.checkpoints = new Checkpoints(this, this.replicas.byPartition);
    this.archiveRetention = new ArchiveRetention(this, this.replicas.byPartition, this.checkpoints);
    this.voterRetention = new VoterRetention(this, this.replicas.byPartition, this.checkpoints);
    this.walRelease = new WalRelease(this, this.checkpoints);
    this.transfers = new TransferBudget(
      options.snapshotBytesPerSecond,
      options.snapshotChunkBytes,
      () => this.requests.oldestAgeMs(this.now),
      () => this.requests.isReplicating(),
    );
    this.hotKeys = new HotKeyFinder(options.boot);
    this.disk = new DiskStatus(this);
    this.walHolds = new WalHolds(options.walHeldBytes);
  }

  get wallMs(): number {
    return this.clock.time;
  }

  get isCrowded(): boolean {
    return this.ticks.isCrowded;
  }

  onClockSettled(): void {
    for (const partition of this.replicas.byPartition.keys()) this.markDirty(partition);
  }

  activityOf(node: string): PeerActivity {
    const activity = this.#activities.get(node) ?? new PeerActivity();
    this.#activities.set(node, activity);
    return activity;
  }

  relay(node: string, message: PeerMessage): void {
    this.effects.send(node, message);
  }

  defaultAck(keyspace: string): AckLevel {
    return this.topologyCache.defaultAck(keyspace);
  }

  topology(): Topology | null {
    return this.topologyCache.toTopology();
  }

  /** Returns the leader components (`Leadership`) of each partition that this node leads. */
  leaderships(): Leadership[] {
    return [...this.replicas.drivers.values()].flatMap(({ leadership }) => leadership ?? []);
  }

  leadershipOf(partition: number): Leadership | null {
    return this.replicas.drivers.get(partition)?.leadership ?? null;
  }

  get canKeepMoreLog(): boolean {
    return this.disk.mayKeepExtraLog && !this.voterRetention.isNearLimit;
  }

  get logCacheBytes(): number {
    return this.options.logCacheBytes / Math.max(1, this.replicas.byPartition.size);
  }

  appendWal(record: WalAppend): number {
    const bytes = record.type === 'entries' ? record.end - record.start : 0;
    this.appendedBytes += bytes;
    if (bytes >= LARGE_APPEND_BYTES || record.type === 'drop') this.wake(record.partition);
    if (this.appendedLsn === this.durableLsn) this.condition.onDiskBusy();
    this.effects.wal.push(record);
    this.awaitingDurable.add(record.partition);
    this.appendedLsn += record.type === 'entries' ? record.count : 1;
    return this.appendedLsn;
  }

  /** Tells the leaders of this node's replicas at once, so that they append nothing for which no quorum has room. */
  onDiskStateChanged(): void {
    for (const { follower } of this.replicas.drivers.values()) follower.repeatReply();
  }

  /** Writes one replica's metadata again, unchanged, so that the disk can be timed. Returns false if it cannot. */
  probeDisk(): boolean {
    // The WAL must not grow before the node is admitted, because its length shows whether the directory is an old copy.
    if (!this.isAdmitted) return false;
    const replica = [...this.replicas.byPartition.values()].find(({ isDropped }) => !isDropped);
    if (replica === undefined) return false;
    this.appendWal({ type: 'meta', partition: replica.partition, meta: replica.meta });
    return true;
  }

  pollStalledReads(): boolean {
    return this.#reads.pollStalled();
  }

  readWal(effect: WalReadEffect): void {
    const done: WalReadEffect['done'] = (error, result) => {
      this.#walReads.finish();
      effect.done(error, result);
    };
    this.#walReads.schedule(() => {
      this.effects.walReads.push({ ...effect, done });
      return true;
    });
  }

  store(effect: StoreEffect): void {
    this.effects.store.push(effect);
  }

  read(read: StoreRead, isWanted?: () => boolean): void {
    if (isWanted === undefined) this.#reads.addUrgent(read);
    else this.#reads.add(read, isWanted);
  }

  isOpen(handle: RequestHandle): boolean {
    return this.requests.isOpen(handle);
  }

  dropWalBelow(floors: Map<number, number>): void {
    const heldBytes = this.disk.mayKeepExtraLog ? this.walHolds.bytes : 0;
    const keepBytes =
      this.options.walRetentionBytes + Math.max(heldBytes, this.voterRetention.onCheckpoint());
    const wanted = this.archiveRetention.onCheckpoint();
    this.effects.walFloors = { floors, keepBytes, wanted, ...this.walRelease.onCheckpoint(wanted) };
  }

  releaseWalHold(replica: string): void {
    // Request a checkpoint, so that the WAL data retained only for this replica is freed even without new
    // writes.
    if ((this.walHolds.get(replica)?.heldBytes ?? 0) >= this.options.checkpointBytes)
      this.checkpoints.requestSoon();
    this.walHolds.end(replica);
  }

  send(partition: number, epoch: number, from: string, to: ReplicaName, body: PeerBody): void {
    const address = this.#address;
    address.partition = partition;
    address.from = from;
    address.to = to.id;
    address.epoch = epoch;
    const message = toPeerMessage(address, body);
    if (to.node === this.options.nodeId) this.localMessages.push(message);
    else this.effects.send(to.node, message);
  }

  sendSealReply(reply: SealReply): void {
    this.effects.sealReplies.push(reply);
  }

  wake(partition: number): void {
    this.ticks.wake(partition);
  }

  markDirty(partition: number): void {
    this.dirty.add(partition);
  }

  event(event: CoreEvent): void {
    this.effects.events.push(event);
  }

  nextGeneration(): number {
    assert(
      this.#nextGenerationOffset < GENERATIONS_PER_BOOT,
      'this process start has unused generation numbers left',
    );
    return this.options.boot * GENERATIONS_PER_BOOT + this.#nextGenerationOffset++;
  }

  countClientBytes(bytes: number): void {
    this.clientBytes += bytes;
  }

  records(): Iterable<PartitionRecord> {
    return this.topologyCache.allRecords();
  }

  get protocolGate(): number {
    return this.topologyCache.protocolGate;
  }

  get archiveTargets(): readonly string[] {
    return this.topologyCache.archiveTargets;
  }

  get role(): ClusterRole {
    return this.topologyCache.role;
  }

  get partitionMap(): PartitionMap {
    return this.topologyCache.map;
  }

  get partitionCount(): number {
    return this.topologyCache.partitionCount;
  }

  /** Returns this node's cached topology record of a partition, or undefined if it has received none. */
  recordOf(partition: number): PartitionRecord | undefined {
    return this.topologyCache.record(partition);
  }

  isAvoided(node: string): boolean {
    return Boolean(this.topologyCache.node(node)?.avoided);
  }

  uniqueId(): string {
    return hexId(this.options.random);
  }

  reply(handle: RequestHandle, result: Omit<Reply, 'id' | 'end'>): void {
    this.requests.reply(handle, result);
  }

  succeed(handle: RequestHandle, receipt: Receipt): void {
    this.requests.reply(handle, { result: 'receipt', receipt });
  }

  fail(handle: RequestHandle, error: RingkeepError): void {
    this.requests.fail(handle, error);
  }

  /** Gives a partition's replica one of the next few timer ticks, even if it rests. */
  wakeSoon(partition: number): void {
    this.ticks.wakeSoon(partition);
  }

  sendReply(reply: ReplyEffect): void {
    this.effects.replies.push(reply);
  }

  sendReceipt(slot: number): void {
    this.effects.receipts.push(slot);
  }
}
