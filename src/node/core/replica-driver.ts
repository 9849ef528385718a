/**
 * Drives one replica. The driver dispatches each request, peer message, partition record and tick to the
 * responsible component, starts and ends leaderships, and builds the replica's reports to the controller.
 * `flush` defines the order in which pending work runs. The protocol rules themselves are in the subfolders.
 */

import { isListed, type PartitionRecord, recoveryEpochOf } from '../../common/cluster/topology.ts';
import { assert } from '../../common/errors.ts';
import type { GetOperation, PeerMessage, ReplicaReport, Request } from '../../wire/protocol/index.ts';
import type { Host, RequestHandle } from './host/index.ts';
import { Leadership, type NodeResources, REPORT_INTERVAL_MS } from './leadership.ts';
import { JoinedGets, LocalReads, QuorumReads, readCoalescedGets, scan } from './reads/index.ts';
import {
  checkReadiness,
  Follower,
  fenceOf,
  isJumpDue,
  type Leader,
  Purge,
  Replica,
  type ReplicaInit,
  relayRequest,
  SoleVoterJump,
} from './replication/index.ts';
import { ReplicaScrubs } from './scrub/index.ts';
import {
  type Entry,
  type EntryReader,
  isSaltCommand,
  isTransactionCommand,
  userKey,
  type WriteResult,
} from './state/index.ts';
import type { KeptWrites } from './transactions/index.ts';

/**
 * An unchanged report to the controller is repeated this many times in case it was lost. After that, it is
 * sent only once every `REPORT_UNCHANGED_MS`.
 */
const REPORT_REPEATS = 4;
const REPORT_UNCHANGED_MS = 30_000;
/**
 * The interval between a replica's periodic reports to the controller is at least this many ms times the
 * number of replicas on the node. A node therefore sends at most 200 periodic reports per second.
 */
const REPORT_MS_PER_REPLICA = 5;
/**
 * The minimum interval between store batches of a replica with few writes. Batching saves work because each
 * batch writes two additional rows of metadata.
 */
const STORE_FLUSH_INTERVAL_MS = 100;
/**
 * STORE_FLUSH_INTERVAL_MS is longer by this time while a partition has short-lived rows. A row that is deleted before its batch is
 * written costs the store no value, and the condition of that deletion needs no read. The same delay applies while
 * the node's writes are spread over many replicas, whose batches would otherwise hold one or two values each.
 */
const STORE_FLUSH_DELAY_MS = 900;
/** The entries that wait because of that delay may take this share of the replica's log cache. */
const DELAYED_CACHE_SHARE = 1 / 4;
/** A follower decides at once when its committed entries take this much memory (`ReplicaLog.memoryBytesBetween`). */
const DEFERRED_BYTES_MAX = 32 * 1024;

/** Connects one replica to its follower, leader, read and scrub components. */
export class ReplicaDriver {
  readonly replica: Replica;
  readonly follower: Follower;
  readonly scrubs: ReplicaScrubs;
  /** The leader components, or null while this replica is not the leader. */
  leadership: Leadership | null = null;
  readonly #resources: NodeResources;
  readonly #gets: JoinedGets;
  readonly #localReads: LocalReads;
  readonly #quorumReads: QuorumReads;
  readonly #purge: Purge;
  /** The jump of the log index that precedes a sole voter's leadership. Null if none is in progress. */
  #jump: SoleVoterJump | null = null;
  /**
   * True if a recovery has continued the partition without this replica. It then answers nothing, but keeps its data
   * until the recovered partition serves, in case the chosen survivor is lost too.
   */
  #isLeftBehind = false;
  /** The recent writes of the last leadership, for as long as the next one could continue them. */
  #keptWrites: KeptWrites | null = null;
  #lastReport: { readonly report: ReplicaReport; readonly at: number } | null = null;
  /** The number of times that the latest report to the controller has been repeated unchanged. */
  #repeats = 0;
  #nextStoreFlushAt = 0;
  /** True if the last `flush` has left the committed entries to the next tick or read. */
  #hasDeferred = false;

  constructor(host: Host, start: ReplicaInit, resources: NodeResources) {
    const replica = new Replica(host, start, {
      onDecided: (entry, result) => this.#onDecided(entry, result),
      onPlainDecided: (entry) => this.#onPlainDecided(entry),
      onDeposed: () => this.#onDeposed(),
      onSnapshotSwitch: () => this.scrubs.close(),
      onDamaged: (reason) => this.#onDamaged(reason),
    });
    this.replica = replica;
    this.#resources = resources;
    this.follower = new Follower(replica);
    this.scrubs = new ReplicaScrubs(replica, resources.scrubs, () => this.leadership?.scrubs ?? null);
    this.#gets = new JoinedGets(replica, () => this.leadership, resources);
    this.#localReads = new LocalReads(replica, () => this.leadership);
    this.#quorumReads = new QuorumReads(replica);
    this.#purge = new Purge(replica);
  }

  // ---------------------------------------------------------------- events

  /**
   * Dispatches a validated request that requires the leader. This replica must be the leader. `home` is the
   * partition that the request's key hashes to, which is another partition if the request is for a key copy
   * or a sub-counter.
   */
  dispatch(handle: RequestHandle, request: Request, client: string, home: number): void {
    const leadership = this.leadership!;
    const { leader, writes, readIndex, watches, salting, transactions } = leadership;
    const { operation, keyspace } = request;
    leader.requests += handle.calls;
    if (request.get && home !== this.replica.partition) return salting.heldCopies.read(handle, request, home);
    if (request.tracked && !transactions.trackRead(handle, request)) return;
    if (operation === 'get') {
      const key = userKey(keyspace, request.key);
      if (request.tracked && transactions.mayGetUnconfirmed) return this.#gets.add(handle, key);
      return readIndex.read(handle, () => this.#gets.add(handle, key));
    }
    if (operation === 'gets') {
      const read = (): void => readCoalescedGets(this.replica, salting, handle, keysOf(request));
      return request.tracked && transactions.mayGetUnconfirmed ? read() : readIndex.read(handle, read);
    }
    if (operation === 'scan')
      return readIndex.read(handle, () =>
        scan({ replica: this.replica, context: leadership, views: this.#resources.views, handle, request }),
      );
    if (operation === 'validate') return transactions.validate(handle, request.validate!);
    if (!checkReadiness(leader, handle)) return;
    if (operation === 'watch') {
      const { archive, recordsExpiredAt } = request.watch!;
      if (archive && recordsExpiredAt) leadership.expiry.expireRecords(recordsExpiredAt);
      const arrivalTime = leader.clock;
      const fence = fenceOf(this.replica, salting.counters.size);
      return readIndex.read(handle, () => watches.add(handle, request, arrivalTime, fence));
    }
    if (operation === 'salt') return salting.request(handle, userKey(keyspace, request.key), request.salt!);
    if (operation === 'reserve') return transactions.reserve(handle, request.reserve!);
    if (operation === 'transact') return transactions.coordinator.transact(handle, request, client);
    writes.propose(handle, request, client);
  }

  /**
   * True if the replica may serve reads that do not require the leader. It has no record until the controller has
   * admitted its node, and until then its data directory may be an old copy or one that was declared lost.
   */
  get servesReads(): boolean {
    const { replica } = this;
    return (
      replica.usable && replica.record !== null && !this.#isLeftBehind && !isJumpDue(replica, replica.record)
    );
  }

  /** Serves a validated single or coalesced get at a read level that does not require the leader. */
  read(handle: RequestHandle, request: Request, get: GetOperation): void {
    this.#decideDeferred();
    // Deciding may have found damage.
    if (!this.replica.usable)
      return this.replica.redirect(handle, 'UNAVAILABLE', 'this replica is no longer available');
    if (get.level === 'READ_STALE') this.#onStaleRead();
    const keys = keysOf(request);
    const onReady = (stalenessMs = 0): void =>
      request.gets
        ? readCoalescedGets(this.replica, this.leadership?.salting, handle, keys, get.level, stalenessMs)
        : this.#gets.add(handle, keys[0]!, get.level, stalenessMs);
    if (get.level !== 'READ_QUORUM') this.#localReads.read(handle, get, onReady);
    else this.#quorumReads.read(handle, keys, onReady);
  }

  /** After the first stale read in a while, asks for heartbeats at once, because a resting replica's bound is old. */
  #onStaleRead(): void {
    const { freshness, host } = this.replica;
    if (!freshness.recordStaleRead(host.now)) return;
    if (this.leadership === null) this.follower.repeatReply();
    else this.leadership.leader.renewFreshness();
  }

  /** Dispatches a message from another replica to the responsible component. The caller may reuse a record's message. */
  onMessage(node: string, message: PeerMessage): void {
    const { replica, follower, leadership } = this;
    if (!replica.usable || this.#isLeftBehind || message.to !== replica.meta.replica) return;
    const { epoch } = message;
    const epochLeadership = leadership?.leader.epoch === epoch ? leadership : null;
    if (message.body === 'appendReply') {
      if (!epochLeadership?.leader.onAppendReply(message.from, message.appendReply!)) return;
      epochLeadership.writes.acknowledgeFsynced(node);
      if (!epochLeadership.waitsOnlyForCommits) replica.markDirty();
      return;
    }
    const { currentLeader } = replica;
    const isFromLeader = currentLeader?.id === message.from && currentLeader.node === node;
    const from = isFromLeader ? currentLeader : { id: message.from, node };
    switch (message.body) {
      case 'append':
        assert(epochLeadership === null, 'one leader per epoch');
        return follower.onAppend(from, epoch, message.append!);
      case 'confirm':
        return follower.onConfirm(from, epoch, message.confirm!);
      case 'confirmReply':
        return epochLeadership?.readIndex.onReply(from.id, message.confirmReply!);
      case 'snapshotOffer':
        return follower.onOffer(from, epoch, message.snapshotOffer!);
      case 'snapshotPull':
        return epochLeadership?.leader.onSnapshotPull(from.id, message.snapshotPull!);
      case 'snapshotChunk':
        return follower.onChunk(message.snapshotChunk!);
      case 'scrub':
        return this.scrubs.onMessage(from.id, epoch, message.scrub!);
      case 'probe':
        this.#decideDeferred();
        if (replica.usable) this.#quorumReads.onProbe(from, message.probe!);
        return;
      case 'probeReply':
        return this.#quorumReads.onReply(from.id, epoch, message.probeReply!);
      case 'transactionRequest':
      case 'transactionReply':
        return leadership === null
          ? relayRequest(replica, message)
          : leadership.transactions.onMessage(from, message);
      default:
        return leadership === null
          ? relayRequest(replica, message)
          : leadership.salting.onMessage(from, message);
    }
  }

  /** Handles a newer topology record of the partition, which still includes this replica. */
  onRecord(record: PartitionRecord): void {
    this.replica.record = record;
    this.replica.isReportDue = true;
    this.replica.markDirty();
    if (!this.replica.usable) return;
    const { meta } = this.replica;
    this.#isLeftBehind = meta.promiseEpoch < recoveryEpochOf(record) && !isListed(record, meta.replica);
    if (this.#isLeftBehind) this.replica.stepDown('the partition was recovered without this replica');
    if (!this.servesReads) {
      this.#quorumReads.end();
      this.#localReads.end();
    }
    const leader = this.leadership?.leader;
    if (leader?.epoch === record.epoch) leader.updateMembers(record);
    else this.#tryLead();
  }

  /** Handles a completed WAL fsync, which may allow entries to be committed and writes to be acknowledged. */
  onDurable(): void {
    this.replica.onDurable();
    this.leadership?.leader.advanceCommit();
    this.leadership?.writes.acknowledgeFsynced();
    if (!this.leadership?.waitsOnlyForCommits) this.replica.markDirty();
  }

  /**
   * True if the replica has no work to do before `alarmAt`, so that it can rest (tick-schedule.ts). A wrong `true` only delays
   * periodic work until the sweep; no guarantee depends on it.
   */
  get isQuiescent(): boolean {
    const { log, machine, hasReads } = this.replica;
    if (machine.appliedIndex < log.lastIndex || hasReads || this.#hasBackgroundWork) return false;
    return this.leadership?.isQuiescent ?? true;
  }

  /** The time from which the replica needs an idle heartbeat, in monotonic ms, or Infinity. */
  get alarmAt(): number {
    return this.leadership?.alarmAt ?? Number.POSITIVE_INFINITY;
  }

  /** True if ticks only send heartbeats, write batches and enforce deadlines, all of which may happen a little later. */
  get maySkipTicks(): boolean {
    const { log, machine, host } = this.replica;
    if (machine.isWaiting || this.#hasBackgroundWork || !this.#localReads.isIdle) return false;
    if (log.memoryBytesBetween(machine.appliedIndex, log.lastIndex) > host.logCacheBytes) return false;
    return this.leadership?.maySkipTicks ?? true;
  }

  get #hasBackgroundWork(): boolean {
    return (
      this.replica.snapshotBytes !== null || !this.#purge.isIdle || this.#jump !== null || !this.scrubs.isIdle
    );
  }

  /** Runs the periodic work. If `isSwept` is true, a leader sends its heartbeats even if it rests. */
  tick(isSwept: boolean): void {
    const { replica } = this;
    const { now } = replica.host;
    replica.isReportDue = true;
    replica.logTime.read();
    this.#decideDeferred();
    if (replica.usable && this.#isStoreFlushDue(now) && replica.machine.flush())
      this.#nextStoreFlushAt = now + STORE_FLUSH_INTERVAL_MS;
    if (replica.machine.isWaiting) replica.markDirty();
    this.leadership?.tick(now, isSwept);
    if (this.#keptWrites?.list === null) this.#keptWrites = null;
    this.#quorumReads.tick();
    this.#localReads.tick();
    this.follower.tick();
    this.scrubs.tick();
    this.#purge.tick();
    replica.hasReads &&= this.#hasPendingReads();
  }

  #isStoreFlushDue(now: number): boolean {
    const overdueMs = now - this.#nextStoreFlushAt;
    const { host, log, machine } = this.replica;
    const mayDelay = machine.hasShortLivedRows || host.isCrowded;
    if (overdueMs < 0 || overdueMs >= STORE_FLUSH_DELAY_MS || !mayDelay) return overdueMs >= 0;
    const waitingBytes = log.memoryBytesBetween(machine.appliedIndex, log.lastIndex);
    return waitingBytes >= host.logCacheBytes * DELAYED_CACHE_SHARE;
  }

  #hasPendingReads(): boolean {
    const { readIndex, urgentExpiry, watches } = this.leadership ?? {};
    const all = [this.#gets, this.#localReads, this.#quorumReads, readIndex, urgentExpiry, watches];
    return all.some((reads) => reads?.isIdle === false);
  }

  /**
   * Performs the work that the events since the last call have made possible: decides committed entries,
   * serves waiting reads, and sends entries and replies to other replicas.
   */
  flush(): void {
    const { replica, follower } = this;
    if (!replica.usable) return;
    if (this.#jump?.advance()) this.#endJump(this.#jump);
    if (!replica.usable) return;
    follower.flushSeal();
    // A replica that follows a leader of its promised epoch cannot lead in that epoch.
    if (this.leadership === null && replica.currentLeader === null) this.#tryLead();
    const { decidedIndex } = replica.machine;
    this.#hasDeferred = this.#mayDefer();
    if (!this.#hasDeferred) replica.decide();
    if (replica.hasReads) this.#serveReads();
    this.leadership?.transactions.flush();
    this.leadership?.splitter.flush();
    this.leadership?.leader.flush();
    if (replica.hasReads) {
      this.leadership?.readIndex.flush();
      if (replica.machine.decidedIndex > decidedIndex) this.leadership?.watches.serve();
    }
    if (this.leadership !== null) this.#resources.subscriptions.serve(replica.partition);
    follower.flush();
    if (replica.hasReads) this.#gets.flush();
  }

  /**
   * True for a follower in a stream of writes, for whose decisions nothing waits. Deciding the entries of all such
   * replicas in one tick costs much less than deciding one or two in each turn, with cold CPU caches.
   */
  #mayDefer(): boolean {
    const { log, machine, currentLeader, hasReads } = this.replica;
    if (currentLeader === null || hasReads || machine.isWaiting || log.commitIndex === log.lastIndex)
      return false;
    return log.memoryBytesBetween(machine.decidedIndex, log.commitIndex) < DEFERRED_BYTES_MAX;
  }

  #decideDeferred(): void {
    if (!this.#hasDeferred) return;
    this.#hasDeferred = false;
    if (this.replica.usable) this.replica.decide();
  }

  #serveReads(): void {
    this.leadership?.readIndex.serve();
    this.leadership?.urgentExpiry.flush();
    this.#localReads.serve();
    this.#quorumReads.serve();
    this.#quorumReads.flush();
  }

  #onDecided(entry: Entry, result: WriteResult | null): void {
    if (this.leadership !== null) {
      const { writes, salting, expiry, transactions } = this.leadership;
      if (isTransactionCommand(entry.command)) transactions.onDecided(entry.command, entry, result);
      writes.onDecided(entry, result);
      if (entry.command.kind === 'expireKeys') expiry.onDecided(entry.index);
      if (salting.isActive || isSaltCommand(entry.command)) salting.onDecided(entry);
    }
    if (entry.command.kind === 'split') this.replica.isReportDue = true;
    if (entry.command.kind === 'scrub') this.scrubs.start(entry.index);
  }

  #onPlainDecided(entry: EntryReader): void {
    if (this.leadership === null) return;
    const { writes, salting } = this.leadership;
    const { index } = entry;
    writes.onPlainDecided(entry);
    if (salting.isActive) salting.onDecided(this.replica.log.entryAt(index));
  }

  // ---------------------------------------------------------------- leadership changes and shutdown

  /**
   * Becomes the leader if the partition's topology record names this replica, in the current process start of
   * its node, as the leader. The replica must also have durably promised the record's epoch, with the same
   * `reservationId`, which identifies the controller's reservation of that epoch.
   */
  #tryLead(): void {
    const { replica } = this;
    const { record, meta, host } = replica;
    const leader = record?.leader;
    if (record === null || !leader || leader.replica !== meta.replica || this.leadership !== null) return;
    if (leader.boot !== host.options.boot || this.#jump !== null) return;
    if (record.epoch !== meta.promiseEpoch || record.reservationId !== meta.reservationId) return;
    if (!replica.promiseDurable || replica.log.lastEpoch >= record.epoch) return;
    // The first entry of a node that has started with a wrong clock would put the log ahead for good.
    if (!host.clock.isSettled()) return;
    this.follower.abortInstall('this replica became the leader');
    replica.setMeta({ ...meta, ledEpoch: record.epoch });
    if (isJumpDue(replica, record)) this.#jump = new SoleVoterJump(replica, record);
    else this.#lead(record);
  }

  /** Starts the leadership that a jump has preceded, unless a later epoch was promised in the meantime. */
  #endJump({ record }: SoleVoterJump): void {
    this.#jump = null;
    if (this.replica.meta.promiseEpoch === record.epoch) this.#lead(record);
  }

  #lead(record: PartitionRecord): void {
    const { replica } = this;
    this.leadership = new Leadership(replica, record, this.#resources, this.#keptWrites);
    this.#keptWrites = null;
    replica.leaderRole = this.leadership.leader;
    replica.isReportDue = true;
    this.#resources.subscriptions.onLeaderStarted(this.leadership.leader);
    replica.event('info', 'leader_started', { epoch: record.epoch });
  }

  #onDeposed(): void {
    const { leadership } = this;
    this.leadership = null;
    this.#keptWrites = leadership?.transactions.control.keepWrites() ?? null;
    leadership?.end();
    this.#resources.subscriptions.release(this.replica.partition);
  }

  #onDamaged(reason: string): void {
    this.scrubs.onDamaged();
    this.replica.stepDown(`damaged: ${reason}`);
    this.#keptWrites = null;
    this.follower.abortInstall('damaged');
    this.#endReads();
  }

  /** Shuts the replica down permanently, because the node is dropping it. */
  shutDown(reason: string): void {
    this.replica.isDropped = true;
    this.#endReads();
    this.replica.stepDown(reason);
    this.follower.abortInstall(reason);
    this.follower.onDropped();
    this.scrubs.close();
    this.replica.machine.close();
  }

  #endReads(): void {
    this.#quorumReads.end();
    this.#localReads.end();
    this.#gets.end();
  }

  // ---------------------------------------------------------------- reports to the controller

  report(): ReplicaReport {
    return buildReport(this.replica, this.leadership?.leader);
  }

  /** False if `takeReport` need not be called. A paused leader or one with learners reports the progress of other replicas. */
  get mayHaveReport(): boolean {
    const leader = this.leadership?.leader;
    return this.replica.isReportDue || (leader !== undefined && (leader.isPaused || leader.hasLearners));
  }

  /**
   * Returns a report for the controller if the replica's status has changed or a periodic report is due, and
   * null otherwise. `replicas` is the number of replicas on this node.
   */
  takeReport(now: number, replicas: number): ReplicaReport | null {
    const last = this.#lastReport;
    this.replica.isReportDue = false;
    if (last === null || !hasSameStatus(last.report, this.replica, this.leadership?.leader))
      this.#repeats = 0;
    else if (now - last.at < Math.max(REPORT_INTERVAL_MS, replicas * REPORT_MS_PER_REPLICA)) return null;
    else if (!hasSameIndexes(last.report, this.replica)) this.#repeats = 0;
    else if (this.#repeats < REPORT_REPEATS) this.#repeats++;
    else if (now - last.at < REPORT_UNCHANGED_MS) return null;
    this.#lastReport = { report: this.report(), at: now };
    return this.#lastReport.report;
  }
}

/** Returns the user keys of a single or coalesced get. */
function keysOf({ keyspace, key, gets }: Request): Uint8Array[] {
  return gets?.keys.map((each) => userKey(keyspace, each)) ?? [userKey(keyspace, key)];
}

function stateOf({ meta, leaderRole: leading, isLearner }: Replica): ReplicaReport['state'] {
  if (meta.damaged) return 'damaged';
  if (leading !== null) return 'leader';
  return isLearner ? 'learner' : 'follower';
}

function awaitsNewEpoch(leader: Leader | undefined): boolean {
  return leader !== undefined && (leader.isPaused || leader.isSplitting);
}

const NO_IDS: readonly string[] = [];

/** Builds the replica's status report for the controller. */
function buildReport(replica: Replica, leader: Leader | undefined): ReplicaReport {
  const { meta, log, machine, partition } = replica;
  const { modulus, epoch, voters, isPurged } = machine.ownership;
  const laggingVoters = leader?.laggingVoters() ?? NO_IDS;
  return {
    partition,
    replica: meta.replica,
    state: stateOf(replica),
    promiseEpoch: meta.promiseEpoch,
    reservationId: meta.reservationId,
    configuration: meta.configuration,
    voters: meta.voters,
    previousVoters: meta.previousVoters,
    lastEpoch: log.lastEpoch,
    lastIndex: log.lastIndex,
    commitIndex: log.commitIndex,
    appliedIndex: machine.appliedIndex,
    ledEpoch: leader?.epoch ?? 0,
    established: leader?.serving ?? false,
    paused: awaitsNewEpoch(leader),
    levelTarget: leader?.caughtUpTarget() ?? '',
    levelLearners: leader?.caughtUpLearners() ?? [],
    // The report counts the epoch of an installed snapshot as durable only once the WAL record of the switch
    // to that snapshot is fsynced.
    durableEpoch: replica.promiseDurable ? (log.epochAt(log.durableIndex) ?? 0) : 0,
    lacksArchiveLog: replica.lacksArchiveLog,
    ...(laggingVoters.length > 0 && { laggingVoters }),
    ...(leader?.sendsSnapshot && { sendsSnapshot: true }),
    ...(replica.snapshotFit.asksForReplacement && { asksForReplacement: true }),
    ...(modulus > 0 && { split: { modulus, epoch, voters, isPurged } }),
  };
}

/**
 * Returns true if the fields that must be reported to the controller immediately are unchanged since the
 * report `last`. Changes of log indexes alone wait for the periodic report. This function runs after most
 * ticks, so it compares the fields directly instead of building a new report.
 */
function hasSameStatus(last: ReplicaReport, replica: Replica, leader: Leader | undefined): boolean {
  const { meta } = replica;
  const { ownership } = replica.machine;
  return (
    last.state === stateOf(replica) &&
    last.promiseEpoch === meta.promiseEpoch &&
    last.lacksArchiveLog === replica.lacksArchiveLog &&
    last.configuration === meta.configuration &&
    last.ledEpoch === (leader?.epoch ?? 0) &&
    last.established === (leader?.serving ?? false) &&
    last.paused === awaitsNewEpoch(leader) &&
    (last.split?.modulus ?? 0) === ownership.modulus &&
    (last.split?.isPurged ?? true) === ownership.isPurged &&
    last.levelTarget === (leader?.caughtUpTarget() ?? '') &&
    (last.sendsSnapshot ?? false) === (leader?.sendsSnapshot ?? false) &&
    (last.asksForReplacement ?? false) === replica.snapshotFit.asksForReplacement &&
    stringArraysEqual(last.laggingVoters ?? NO_IDS, leader?.laggingVoters() ?? NO_IDS) &&
    (leader === undefined || stringArraysEqual(last.levelLearners, leader.caughtUpLearners()))
  );
}

function hasSameIndexes(last: ReplicaReport, { log, machine }: Replica): boolean {
  const isApplied = last.appliedIndex === machine.appliedIndex && last.appliedIndex === log.lastIndex;
  return isApplied && last.lastIndex === log.lastIndex;
}

function stringArraysEqual(a: readonly string[], b: readonly string[]): boolean {
  if (a.length !== b.length) return false;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}
