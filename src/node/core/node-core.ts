/**
 * A node without its I/O: all its replicas, its view of the topology, its open requests, its bounds. Events in, effects
 * out (host/effects.ts). The shell around it (src/node/shell) and the simulator carry the effects out.
 * INVARIANT: whatever leaves was decided here or below; the shell takes no decisions.
 */
import { toLatin1 } from '../../common/bytes.ts';
import { assert, RingkeepError } from '../../common/errors.ts';
import { IDLE_HEARTBEAT_MS, OVERLOADED_RETRY_AFTER_MS, STORE_READS_MAX } from '../../common/limits.ts';
import { hexId } from '../../common/random.ts';
import type { AckLevel, PartitionRecord, Replica as ReplicaName, Topology } from '../../common/topology.ts';
import { mergeChanges, TopologyCache } from '../../common/topology-cache.ts';
import {
  type PeerMessage,
  type Prepare,
  type Receipt,
  type ReplicaReport,
  type Reply,
  type Request,
  type Seal,
  type SealReply,
  toFailure,
} from '../../wire/protocol/index.ts';
import type { WalAppend } from '../wal/index.ts';
import {
  type CoreEvent,
  type Effects,
  type Host,
  type NodeCoreOptions,
  type PeerBody,
  PeerProtocols,
  type RequestHandle,
  type RestoreInput,
  type WalReadEffect,
} from './host/index.ts';
import { HotKeyFinder, relayTargetOfReply, SaltPolicy } from './hot-keys/index.ts';
import type { Leadership, NodeResources } from './leadership.ts';
import { MemoryPressure } from './memory-pressure.ts';
import { createHandle, OpenRequests } from './open-requests.ts';
import { ReadViews, scanView, WatchLimiter } from './reads/index.ts';
import type { ReplicaDriver } from './replica-driver.ts';
import { ReplicaSet } from './replica-set.ts';
import { Checkpoints } from './replication/index.ts';
import { ScrubScheduler } from './scrub/index.ts';
import { type StoreEffect, type StoreRead, StoreReadQueue, userKey } from './state/index.ts';
import { type CoreStats, collectLeaderStats } from './stats.ts';
import { DiskHeadroom, TransferBudget, WalHolds } from './transfers/index.ts';
import { checkClient, checkRequest, hasCrossPartitionKey, partitionFor } from './validation.ts';

/** Generations of one process run: boot * this + a counter, as a u32: 262,144 boots. Every snapshot attempt takes one. */
export const GENERATIONS_PER_BOOT = 16_384;

/** Ticks are not punctual: a beat may come so much before its time, ms. */
const IDLE_HEARTBEAT_SLACK_MS = 50;

/** All that a node decides. Every event may add effects; `advance` precedes each with the current times. */
export class NodeCore implements Host {
  readonly options: NodeCoreOptions;
  readonly replicas: ReplicaSet;
  readonly scrubs: ScrubScheduler;
  now = 0;
  wallMs = 0;
  isIdleHeartbeatTick = false;
  #nextIdleHeartbeatAt = 0;
  durableLsn = 0;
  /** Keys and values of all writes of clients that took effect in the replicas here, since this process began. */
  clientBytes = 0;
  diskFull = false;
  overloaded = false;
  applyBehind = false;
  dedupFull = false;
  #effects: Effects = emptyEffects();
  #lastLsn = 0;
  #nextGenerationOffset = 1;
  readonly transfers: TransferBudget;
  readonly hotKeys: HotKeyFinder;
  readonly protocols: PeerProtocols;
  readonly views: ReadViews = new ReadViews(this);
  readonly #shared: NodeResources;
  readonly #saltPolicy: SaltPolicy;
  readonly diskHeadroom: DiskHeadroom;
  readonly walHolds: WalHolds;
  #draining = false;
  #admitted = false;
  /** Of replicas here to other ones here. */
  #localMessages: PeerMessage[] = [];
  /** Replaced rather than emptied: V8 puts the new table of an old set into the old generation. */
  #dirty = new Set<number>();
  #awaitingDurable = new Set<number>();
  /** Partitions that something has happened to since a tick found them at rest. */
  #awake = new Set<number>();
  readonly #pressure = new MemoryPressure();
  readonly #requests: OpenRequests;
  readonly #reads = new StoreReadQueue(STORE_READS_MAX, (read) => this.store(read));
  readonly #cache = new TopologyCache();
  readonly #checkpoints: Checkpoints;

  constructor(options: NodeCoreOptions) {
    assert(options.boot >= 1, 'boots count from 1');
    this.options = options;
    this.protocols = new PeerProtocols(options.nodeId);
    this.#requests = new OpenRequests(options.requestsMax, options.requestBytesMax);
    this.scrubs = new ScrubScheduler(
      options,
      () => new Map(this.leaderships().map(({ leader, scrubs }) => [leader.replica.partition, scrubs])),
    );
    const { scrubs, views } = this;
    this.#shared = { scrubs, views, watches: new WatchLimiter(), sharedReads: 0, keyCopyBytes: 0 };
    this.replicas = new ReplicaSet(this, this.#shared, options.boot * GENERATIONS_PER_BOOT);
    this.#checkpoints = new Checkpoints(this, this.replicas.byPartition);
    this.transfers = new TransferBudget(options.snapshotBytesPerSecond, options.snapshotChunkBytes, () =>
      this.#requests.oldestAgeMs(this.now),
    );
    this.hotKeys = new HotKeyFinder(options.boot);
    this.#saltPolicy = new SaltPolicy({
      options,
      hotKeys: this.hotKeys,
      partitionCount: () => this.partitionCount,
      recordOf: (partition) => this.recordOf(partition),
      homeOf: (partition) => this.leadershipOf(partition)?.salting.keyCopies,
      homes: () => this.leaderships().map(({ salting }) => salting.keyCopies),
    });
    this.diskHeadroom = new DiskHeadroom(options.copyReserveBytes);
    this.walHolds = new WalHolds(options.walHeldBytes);
  }

  // ---------------------------------------------------------------- events

  /** Sets monotonic and wall time in ms. Wall time feeds log timestamps only. */
  advanceClock(now: number, wallMs: number): void {
    this.now = Math.max(this.now, now);
    this.wallMs = Math.floor(wallMs);
  }

  restore(input: RestoreInput): void {
    this.#lastLsn = input.lastLsn;
    this.durableLsn = input.lastLsn;
    for (const recovered of input.replicas) this.replicas.restore(recovered, input);
    if (input.topology !== null) this.#cache.merge(input.topology);
    this.replicas.clearLeftovers(this.#cache.partitionCount);
    for (const partition of this.replicas.byPartition.keys()) this.markDirty(partition);
  }

  /** The clock's tick, so many ms later than it was to come. */
  tick(lateMs = 0): void {
    this.transfers.refill(this.now, this.#cache.moves.bytesPerSecond, lateMs);
    this.hotKeys.tick(this.now);
    this.#saltPolicy.tick(this.now);
    this.scrubs.tick(this.now);
    this.views.tick();
    this.isIdleHeartbeatTick = this.now >= this.#nextIdleHeartbeatAt;
    if (this.isIdleHeartbeatTick)
      this.#nextIdleHeartbeatAt = this.now + IDLE_HEARTBEAT_MS - IDLE_HEARTBEAT_SLACK_MS;
    const drivers = this.isIdleHeartbeatTick ? [...this.replicas.drivers.values()] : this.#awakeDrivers();
    this.#awake = new Set();
    for (const driver of drivers) {
      driver.tick();
      if (!driver.isQuiescent) this.#awake.add(driver.replica.partition);
    }
    this.#pressure.update(drivers, this.isIdleHeartbeatTick);
    this.overloaded = this.#pressure.overloaded;
    this.dedupFull = this.#pressure.dedupFull;
    this.applyBehind = this.#pressure.applyBehind;
    this.#checkpoints.tick();
  }

  #awakeDrivers(): ReplicaDriver[] {
    return [...this.#awake].flatMap((partition) => this.replicas.drivers.get(partition) ?? []);
  }

  /** A peer link to `node` came up anew: messages sent before may be lost. */
  onPeerConnected(node: string): void {
    for (const { leader } of this.leaderships()) leader.onReconnected(node);
  }

  /** `node`, whose messages come from now on, speaks this protocol version with us. */
  setPeerProtocol(node: string, protocol: number): void {
    this.protocols.set(node, protocol);
  }

  onPeerMessages(node: string, messages: readonly PeerMessage[]): void {
    if (!this.#admitted) return;
    for (const message of messages) {
      const driver = this.replicas.drivers.get(message.partition);
      const relayNode =
        driver?.replica.meta.replica === message.to
          ? null
          : relayTargetOfReply(message, this.recordOf(message.partition));
      if (relayNode === null) driver?.onMessage(node, message);
      else this.relay(relayNode, { ...message, relayed: true });
    }
  }

  relay(node: string, message: PeerMessage): void {
    this.#effects.peers.push({ node, message });
  }

  /**
   * A full topology or changed records, pushed by a router. Once one names this very run of the node, it is admitted: until
   * then it answers no Seal and no other node, since its directory may be an old copy that has forgotten what it swore.
   */
  onTopology(topology: Topology): void {
    const cached = this.#cache.snapshot();
    assert(
      cached === null || topology.clusterId === cached.clusterId || topology.clusterId === '',
      'the shell refuses the topology of another cluster',
    );
    const gateBefore = this.protocolGate;
    const changedRecords = this.#cache.merge(topology);
    const { protocolGate } = this;
    const { nodes, routers = [], acks, moves, access } = topology;
    if (
      changedRecords.length + nodes.length + routers.length > 0 ||
      acks ||
      moves ||
      access ||
      protocolGate !== gateBefore
    ) {
      const change = { ...topology, full: false, records: changedRecords, protocolGate };
      this.#effects.topologyChanged = mergeChanges(this.#effects.topologyChanged, change);
    }
    if (this.#admitted) for (const record of changedRecords) this.replicas.onRecord(record);
    else if (this.isAdmittedBy(topology)) this.#admit();
  }

  /** Whether a topology names this very run of the node. */
  isAdmittedBy(topology: Topology): boolean {
    const { nodeId, incarnation, run } = this.options;
    return topology.nodes.some(
      (node) => node.id === nodeId && node.incarnation === incarnation && node.run === run,
    );
  }

  #admit(): void {
    this.#admitted = true;
    this.event({ level: 'info', event: 'node_admitted', boot: this.options.boot });
    for (const record of this.#cache.allRecords()) this.replicas.onRecord(record);
  }

  seal(seal: Seal): void {
    if (this.#admitted) this.replicas.drivers.get(seal.partition)?.follower.onSeal(seal);
  }

  prepare(prepare: Prepare): void {
    this.leadershipOf(prepare.partition)?.leader.prepare(prepare);
  }

  /** A validated stream's request; the reply comes with the same connection and request id. */
  request(connection: number, request: Request, clientId: Uint8Array): void {
    const { valueBytesMax } = this.options;
    const handle = createHandle(connection, request, this.now, valueBytesMax);
    if (!this.#requests.open(handle)) {
      const details = { retryAfterMs: OVERLOADED_RETRY_AFTER_MS };
      const error = new RingkeepError(
        'OVERLOADED',
        'the node has reached its limit of open requests; retry later',
        'not_applied',
        details,
      );
      const reply: Reply = { id: request.id, end: true, result: 'failure', failure: toFailure(error) };
      this.#effects.replies.push({ connection, reply, calls: handle.calls });
      return;
    }
    const client = request.clientId.length > 0 ? request.clientId : clientId;
    const problem = checkRequest(request, valueBytesMax) ?? checkClient(request, client);
    if (problem !== null) return this.fail(handle, problem);
    if (request.scan?.view) return scanView(this.views, this, handle, request);
    this.#route(handle, request, toLatin1(client));
  }

  #route(handle: RequestHandle, request: Request, client: string): void {
    const topology = this.#cache;
    if (topology.partitionCount === 0) {
      const details = { retryAfterMs: 100 };
      return this.fail(
        handle,
        new RingkeepError('NOT_READY', 'the node has not received a topology yet', 'not_applied', details),
      );
    }
    const home = partitionFor(request, topology.partitionCount);
    const partition = request.saltIn ? request.saltIn - 1 : home;
    if (partition >= topology.partitionCount || (request.saltSet && partition === home)) {
      const message = `partition ${partition} is not valid for a copy or sub-counter of this key`;
      return this.fail(handle, new RingkeepError('INVALID_ARGUMENT', message));
    }
    if (hasCrossPartitionKey(request, home, topology.partitionCount))
      return this.fail(
        handle,
        new RingkeepError('CROSS_PARTITION', 'all keys of a coalesced request must be in one partition'),
      );
    const driver = this.replicas.drivers.get(partition);
    const { get } = request;
    this.#awake.add(partition);
    if (driver?.replica.usable === true && get && get.level !== 'READ_LINEARIZABLE' && partition === home) {
      this.hotKeys.record(partition, request);
      return driver.read(handle, userKey(request.keyspace, request.key), get);
    }
    if (!driver?.leadership) return this.fail(handle, this.#notLeaderError(partition));
    this.hotKeys.record(partition, request);
    driver.dispatch(handle, request, client, home);
  }

  /** Says that this node does not lead, and who does as far as it knows. */
  #notLeaderError(partition: number): RingkeepError {
    const record = this.recordOf(partition);
    const message = `this node ${this.#draining ? 'is stopping and ' : ''}does not lead partition ${partition}`;
    const details = { partition, retryAfterMs: 20, epoch: record?.epoch, leader: record?.leader?.node };
    return new RingkeepError('NOT_LEADER', message, 'not_applied', details);
  }

  cancel(connection: number, id: number): void {
    const handle = this.#requests.find(connection, id);
    if (handle === undefined) return;
    this.fail(handle, new RingkeepError('CANCELLED', 'cancelled by the client', 'unknown'));
  }

  onConnectionClosed(connection: number): void {
    this.#requests.closeConnection(connection);
  }

  /** The WAL has fsynced everything up to `lsn`. */
  onDurable(lsn: number): void {
    this.durableLsn = lsn;
    if (this.replicas.dropping.length > 0) this.#effects.reports.push(...this.replicas.onDurable());
    const awaiting = this.#awaitingDurable;
    this.#awaitingDurable = new Set();
    for (const partition of awaiting) {
      const driver = this.replicas.drivers.get(partition);
      driver?.onDurable();
      if (driver?.replica.awaitsDurable) this.#awaitingDurable.add(partition);
    }
  }

  setDiskFull(full: boolean): void {
    if (full !== this.diskFull)
      this.event({ level: full ? 'error' : 'info', event: full ? 'disk_full' : 'disk_ok' });
    this.diskFull = full;
  }

  /**
   * The WAL's size, and the bytes that were written to it since the start, told now and then: drives checkpoints. `firstIndex` tells the first entry that
   * it has of a partition, at any time.
   */
  onWalSize(bytes: number, writtenBytes: number, firstIndex: (partition: number) => number): void {
    this.walHolds.setWrittenBytes(writtenBytes);
    this.#checkpoints.onWalSize(bytes, firstIndex);
  }

  /** Free bytes of the disk, told now and then: whether copies of replicas are taken. */
  onDiskSpace(freeBytes: number): void {
    const { isExhausted: wasExhausted } = this.diskHeadroom;
    this.diskHeadroom.update(freeBytes);
    if (wasExhausted === this.diskHeadroom.isExhausted) return;
    this.event({
      level: wasExhausted ? 'info' : 'warn',
      event: wasExhausted ? 'room_for_copies' : 'no_room_for_copies',
    });
  }

  /** Graceful stop: refusals say so; what is led here is served until the controller has handed it over. */
  drain(): void {
    this.#draining = true;
  }

  // ---------------------------------------------------------------- what the shell asks

  /** Carries out what is due and hands over all effects since the last call. */
  takeEffects(): Effects {
    this.#deliverLocalMessages();
    for (let round = 0; this.#dirty.size > 0; round++) {
      assert(round < 1_000, 'flushing ends');
      const partitions = this.#dirty;
      this.#dirty = new Set();
      for (const partition of partitions) {
        const driver = this.replicas.drivers.get(partition);
        driver?.flush();
        if (driver?.isQuiescent === false) this.#awake.add(partition);
        const report = driver?.takeReport(this.now, this.replicas.drivers.size);
        if (report) this.#effects.reports.push(report);
      }
      this.#deliverLocalMessages();
    }
    const effects = this.#effects;
    this.#effects = emptyEffects();
    return effects;
  }

  /** Whether a tick every PULSE_MS is enough for now. Any event may end that. */
  get isQuiescent(): boolean {
    if (this.#requests.size > 0 || this.#draining || this.#checkpoints.isInProgress) return false;
    return this.#awake.size === 0;
  }

  defaultAck(keyspace: string): AckLevel {
    return this.#cache.defaultAck(keyspace);
  }

  topology(): Topology | null {
    return this.#cache.snapshot();
  }

  /** Reports for a new controller connection: of all replicas, and of those that this run has dropped. */
  initialReports(): ReplicaReport[] {
    return this.replicas.reports();
  }

  /** Reports of all replicas. */
  reportAll(): ReplicaReport[] {
    return this.replicas.liveReports();
  }

  /** What this node leads. */
  leaderships(): Leadership[] {
    return [...this.replicas.drivers.values()].flatMap(({ leadership }) => leadership ?? []);
  }

  leadershipOf(partition: number): Leadership | null {
    return this.replicas.drivers.get(partition)?.leadership ?? null;
  }

  /** Partitions that this node leads at present. */
  leaderCount(): number {
    return this.leaderships().length;
  }

  /** What metrics tell of this core. */
  stats(): CoreStats {
    const { moveLimit, sentBytes, receivedBytes, sentLogBytes, receivedLogBytes } = this.transfers;
    return {
      replicas: this.replicas.byPartition.size,
      openRequests: this.#requests.size,
      durableLsn: this.durableLsn,
      diskFull: this.diskFull,
      roomForCopies: !this.diskHeadroom.isExhausted,
      sharedReads: this.#shared.sharedReads,
      scrubbedBytes: this.scrubs.bytesRead,
      ...this.hotKeys.shares(),
      ...collectLeaderStats(this.leaderships()),
      moveLimit,
      sentBytes,
      receivedBytes,
      sentLogBytes,
      receivedLogBytes,
    };
  }

  /** Leaderships that another voter could take over. */
  pendingHandoverCount(): number {
    return this.leaderships().filter(({ leader }) => leader.progress.size > 0).length;
  }

  /** Stops taking writes where this node still leads; before the end of the process. */
  pauseLeaderships(): void {
    for (const { leader } of this.leaderships()) leader.pause();
  }

  /** The last step of a graceful stop; it has ended when `isCheckpointing` is false. */
  checkpointBeforeStop(): void {
    this.#checkpoints.beginEarly();
  }

  get isCheckpointing(): boolean {
    return this.#checkpoints.isInProgress;
  }

  /** Whether nobody waits for an answer and everything that is led here is committed. */
  get isSettled(): boolean {
    const logs = this.leaderships().map(({ leader }) => leader.replica.log);
    return logs.every((log) => log.commitIndex >= log.lastIndex) && this.#requests.size === 0;
  }

  /** lsn of the last record that was given out: the WAL must count the same way. */
  get appendedLsn(): number {
    return this.#lastLsn;
  }

  // ---------------------------------------------------------------- host of the replicas

  get logCacheBytes(): number {
    return this.options.logCacheBytes / Math.max(1, this.replicas.byPartition.size);
  }

  appendWal(record: WalAppend): number {
    this.#effects.wal.push(record);
    this.#awaitingDurable.add(record.partition);
    this.#lastLsn++;
    return this.#lastLsn;
  }

  readWal(effect: WalReadEffect): void {
    this.#effects.walReads.push(effect);
  }

  store(effect: StoreEffect): void {
    this.#effects.store.push(effect);
  }

  read(read: StoreRead, isWanted?: () => boolean): void {
    if (isWanted === undefined) this.#reads.addUrgent(read);
    else this.#reads.add(read, isWanted);
  }

  isOpen(handle: RequestHandle): boolean {
    return this.#requests.find(handle.connection, handle.id) === handle;
  }

  dropWalBelow(floors: Map<number, number>): void {
    const heldBytes = this.diskFull || this.diskHeadroom.isBelowReserve ? 0 : this.walHolds.bytes;
    this.#effects.walFloors = { floors, keepBytes: this.options.walRetentionBytes + heldBytes };
  }

  releaseWalHold(replica: string): void {
    // What was kept for it alone goes soon, also when nobody writes any more.
    if ((this.walHolds.get(replica)?.heldBytes ?? 0) >= this.options.checkpointBytes)
      this.#checkpoints.requestSoon();
    this.walHolds.end(replica);
  }

  send(partition: number, epoch: number, from: string, to: ReplicaName, body: PeerBody): void {
    const message = { partition, epoch, from, to: to.id, ...body };
    if (to.node === this.options.nodeId) this.#localMessages.push(message);
    else this.#effects.peers.push({ node: to.node, message });
  }

  /** Delivers what replicas of this node tell each other: leaders about copies of hot keys. */
  #deliverLocalMessages(): void {
    if (this.#localMessages.length > 0)
      this.onPeerMessages(this.options.nodeId, this.#localMessages.splice(0));
  }

  sendSealReply(reply: SealReply): void {
    this.#effects.sealReplies.push(reply);
  }

  markDirty(partition: number): void {
    this.#dirty.add(partition);
  }

  event(event: CoreEvent): void {
    this.#effects.events.push(event);
  }

  nextGeneration(): number {
    assert(this.#nextGenerationOffset < GENERATIONS_PER_BOOT, 'generations of this process run are used up');
    return this.options.boot * GENERATIONS_PER_BOOT + this.#nextGenerationOffset++;
  }

  countClientBytes(bytes: number): void {
    this.clientBytes += bytes;
  }

  records(): Iterable<PartitionRecord> {
    return this.#cache.allRecords();
  }

  get protocolGate(): number {
    return this.#cache.protocolGate;
  }

  get partitionCount(): number {
    return this.#cache.partitionCount;
  }

  /** A partition's record as this node has heard it. */
  recordOf(partition: number): PartitionRecord | undefined {
    return this.#cache.record(partition);
  }

  uniqueId(): string {
    return hexId(this.options.random);
  }

  reply(handle: RequestHandle, result: Omit<Reply, 'id' | 'end'>): void {
    if (!this.#requests.close(handle)) return;
    if (handle.receivedAt !== null) this.transfers.recordLatency(this.now - handle.receivedAt);
    this.#effects.replies.push({
      connection: handle.connection,
      reply: { id: handle.id, end: true, ...result },
      calls: result.values?.values.length ?? handle.calls,
    });
  }

  succeed(handle: RequestHandle, receipt: Receipt): void {
    this.reply(handle, { result: 'receipt', receipt });
  }

  fail(handle: RequestHandle, error: RingkeepError): void {
    this.reply(handle, { result: 'failure', failure: toFailure(error) });
  }
}

/** Returns an empty set of effects. */
function emptyEffects(): Effects {
  return {
    wal: [],
    walReads: [],
    walFloors: null,
    store: [],
    peers: [],
    sealReplies: [],
    reports: [],
    replies: [],
    events: [],
    topologyChanged: null,
  };
}
