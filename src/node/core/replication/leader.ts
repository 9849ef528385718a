/**
 * The leader's half of replication, for one epoch: appending entries, sending them to the other replicas
 * (from memory, from the WAL or as a snapshot), heartbeats, the commit rule, and the pause before a planned
 * change. progress.ts holds the state of each follower. The leader does not deal with clients: write-path.ts
 * accepts and acknowledges their writes, and read-index.ts confirms their reads.
 * The log protocol is that of Raft figure 2; the configuration comes with the record that named this leader.
 * INVARIANT: an index is committed once a quorum of `voters` has it durable and its entry is of this epoch; earlier
 * entries commit with it. A learner, a previous voter and a leader outside `voters` never count.
 * INVARIANT: entries that were there before a learner came are sent at the rate of moves; what came later is never held up by it.
 */

import { assert } from '../../../common/errors.ts';
import {
  APPEND_IDLE_MS,
  APPEND_IN_FLIGHT_BYTES_MAX,
  EXPIRY_PROTOCOL,
  IDLE_HEARTBEAT_MS,
  LOG_COPY_BYTES_MIN,
  QUIESCENCE_PROTOCOL,
  QUORUM_LOST_MS,
} from '../../../common/limits.ts';
import { type PartitionRecord, quorumSize, type Replica as ReplicaName } from '../../../common/topology.ts';
import type { AppendReply, Prepare, SnapshotPull } from '../../../wire/protocol/index.ts';
import type { WalEntry } from '../../wal/index.ts';
import type { Host, PeerBody } from '../host/index.ts';
import {
  type Ack,
  type Command,
  type Entry,
  encodeEntry,
  involvesExpiry,
  type RequestId,
} from '../state/index.ts';
import { isMove } from '../transfers/index.ts';
import { Progress } from './progress.ts';
import type { Replica } from './replica.ts';
import { emptyChunk, SnapshotSender } from './snapshot-sender.ts';
import type { WriteGate } from './write-gate.ts';

/** A learner this close to the commit index, and heard of within LEVEL_HEARD_MS, is level. */
const CAUGHT_UP_ENTRIES = 512;
/** A replica that was not heard of for so long, ms, may have another build by now. */
const PROTOCOL_KNOWN_MS = 3_000;

/** Whoever is level, or is waited for, was heard of within this. */
export const RECENTLY_SEEN_MS = 2_000;

/** Heartbeats until a follower's bound of staleness is a new one: its clock comes, a quorum confirms, it is echoed. */
const FRESHNESS_HEARTBEATS = 3;

const EMPTY: readonly never[] = [];
const NO_ECHO = { echo: 0, echoBoot: 0 };

/** The highest number that `count` of them have reached; -Infinity where there are fewer. Of so few, sorting takes longer. */
function quorumValue(count: number, numbers: readonly number[]): number {
  let highest = Number.NEGATIVE_INFINITY;
  for (const number of numbers) {
    let reached = 0;
    for (const other of numbers) if (other >= number) reached++;
    if (reached >= count && number > highest) highest = number;
  }
  return highest;
}

/** Leads one partition in one epoch; ends with `end`. */
export class Leader {
  readonly replica: Replica;
  readonly #host: Host;
  readonly epoch: number;
  readonly voters: readonly ReplicaName[];
  readonly quorum: number;
  readonly isSelfVoter: boolean;
  readonly progress = new Map<string, Progress>();
  /** Index of the first entry of this epoch. */
  readonly #establishIndex: number;
  readonly #startedAt: number;
  #contact = { countedAt: Number.NEGATIVE_INFINITY, at: Number.NEGATIVE_INFINITY };
  /** Requests that were handed to it, as a measure of its load. */
  requests = 0;
  /** An entry of this epoch is committed: reads are served. */
  serving = false;
  /** Replica id to bring level, once a planned change was asked for: no writes are taken any more. */
  pauseTarget = '';
  /** Set while keys are salted here. */
  gate: WriteGate | null = null;
  readonly #probe: (to: ReplicaName) => void;
  /** So many of the next ticks send heartbeats. */
  #eagerHeartbeats = 0;

  /** `probe` asks a replica for a confirmation: a heartbeat where an append would ask for too much. */
  constructor(replica: Replica, record: PartitionRecord, probe: (to: ReplicaName) => void) {
    this.replica = replica;
    this.#host = replica.host;
    this.#probe = probe;
    this.epoch = record.epoch;
    this.voters = record.voters;
    this.quorum = quorumSize(record.voters.length);
    this.isSelfVoter = record.voters.some((voter) => voter.id === replica.meta.replica);
    this.#startedAt = this.#host.now;
    this.#establishIndex = replica.log.lastIndex + 1;
    this.updateMembers(record);
  }

  /** False once it is deposed: what the disk answers then concerns nobody. */
  get isCurrent(): boolean {
    return this.replica.leading === this;
  }

  get isPaused(): boolean {
    return this.pauseTarget !== '';
  }

  /** Whether entries that can wait may be appended now. */
  get mayAppend(): boolean {
    return !this.isPaused && !this.#host.diskFull;
  }

  /** The timestamp of an entry that is appended now: the leader's clock, which never goes back within a log. */
  get clock(): number {
    return Math.max(this.#host.wallMs, this.replica.log.lastTimestamp);
  }

  /** Whether writes that are appended now treat expired keys as absent: every node must understand such entries. */
  get checksExpiry(): boolean {
    return this.#host.protocolGate >= EXPIRY_PROTOCOL;
  }

  /** Appends an entry and returns its index. At most one (replica id, boot id) does in an epoch. */
  append(command: Command, requestId: RequestId | null = null, ack: Ack = 'quorum'): number {
    const { epoch, replica } = this;
    assert(epoch === replica.meta.promiseEpoch, 'a leader appends in the epoch it has promised');
    const index = replica.log.lastIndex + 1;
    const checksExpiry = this.checksExpiry && involvesExpiry(command);
    const entry: Entry = { epoch, index, timestamp: this.clock, ack, requestId, command, checksExpiry };
    replica.log.append(epoch, encodeEntry(entry), entry);
    this.gate?.onAppended(command, index);
    replica.machine.prefetch(entry);
    replica.markDirty();
    return index;
  }

  /** Follows the record's learners; voters are fixed within an epoch. */
  updateMembers(record: PartitionRecord): void {
    const next = this.replica.log.lastIndex + 1;
    const voters = this.voters.filter(({ id }) => id !== this.replica.meta.replica);
    const others = [...voters, ...record.learners];
    for (const other of others) {
      if (this.progress.has(other.id)) continue;
      this.progress.set(other.id, new Progress(other, voters.includes(other), next, this.#host.now));
    }
    for (const [id, progress] of this.progress) {
      if (others.some((other) => other.id === id)) continue;
      this.progress.delete(id);
      progress.closeSender();
      this.#host.releaseWalHold(id);
    }
  }

  /** Sends to another replica: of this partition, unless one is named. */
  send(to: ReplicaName, body: PeerBody, partition?: number): void {
    this.replica.send(to, this.epoch, body, partition);
  }

  // ---------------------------------------------------------------- quorum and commit

  /** When a quorum was last known to accept this leader: the sending time of what it answered, ms. */
  quorumContactAt(): number {
    const times: number[] = this.isSelfVoter ? [this.#host.now] : [];
    for (const progress of this.progress.values()) if (progress.isVoter) times.push(progress.contactAt);
    return quorumValue(this.quorum, times);
  }

  /** The same, counted once per event: what has come since makes it newer only. */
  #cachedQuorumContactAt(): number {
    if (this.#contact.countedAt !== this.#host.now)
      this.#contact = { countedAt: this.#host.now, at: this.quorumContactAt() };
    return this.#contact.at;
  }

  /** False once a quorum has been silent for QUORUM_LOST_MS: requests are then refused before they are appended. */
  hasQuorumContact(): boolean {
    const since = this.#host.now - QUORUM_LOST_MS;
    if (this.#startedAt >= since) return true;
    let activeVoters = this.isSelfVoter ? 1 : 0;
    for (const progress of this.progress.values())
      if (progress.isVoter && progress.contactAt >= since) activeVoters++;
    return activeVoters >= this.quorum;
  }

  /** The highest index that every voter has durable. */
  minVoterMatch(): number {
    let match = this.isSelfVoter ? this.replica.log.durableIndex : Number.POSITIVE_INFINITY;
    for (const progress of this.progress.values())
      if (progress.isVoter) match = Math.min(match, progress.match);
    return match;
  }

  /** The highest index that every follower and learner has durable. */
  minMatch(): number {
    let match = Number.POSITIVE_INFINITY;
    for (const progress of this.progress.values()) match = Math.min(match, progress.match);
    return match;
  }

  /** How many voters have `index` durable. */
  ackCount(index: number): { match: number; voters: number } {
    let match = this.isSelfVoter && this.replica.log.durableIndex >= index ? 1 : 0;
    for (const progress of this.progress.values()) if (progress.isVoter && progress.match >= index) match++;
    return { match, voters: this.voters.length };
  }

  /**
   * Commits up to the highest index that a quorum has durable, if its entry is of this epoch. Not above what is durable here: that
   * would be decided no earlier, and on a disk that takes no more it never is, so that every read would wait for it. Followers
   * may not have decided it either then, so nobody has been shown it.
   */
  advanceCommit(): void {
    const { log } = this.replica;
    if (log.commitIndex >= log.durableIndex) return;
    const matches: number[] = this.isSelfVoter ? [log.durableIndex] : [];
    for (const progress of this.progress.values()) if (progress.isVoter) matches.push(progress.match);
    const index = Math.min(quorumValue(this.quorum, matches), log.durableIndex);
    if (index <= log.commitIndex || index < this.#establishIndex) return;
    assert(log.epochAt(index) === this.epoch, 'only entries of the own epoch are committed by counting');
    log.commitIndex = index;
    if (!this.serving) {
      this.serving = true;
      this.replica.event('info', 'leader_established', { epoch: this.epoch });
    }
    this.replica.markDirty();
  }

  // ---------------------------------------------------------------- planned changes

  /** A planned change: no more writes; `target` is brought level with everything. Not resumed before the next epoch. */
  prepare(prepare: Prepare): void {
    if (prepare.epoch !== this.epoch) return;
    this.pauseTarget = prepare.target;
    this.replica.markDirty();
  }

  /** The process stops and nobody has taken over: no more writes here, so that what was acknowledged can commit. */
  pause(): void {
    if (this.pauseTarget === '') this.pauseTarget = this.replica.meta.replica;
    this.replica.markDirty();
  }

  /** The pause target once it holds everything of this log, durable. */
  caughtUpTarget(): string {
    if (this.pauseTarget === '') return '';
    const { log, meta } = this.replica;
    if (log.durableIndex < log.lastIndex) return '';
    if (this.pauseTarget === meta.replica) return this.pauseTarget;
    const progress = this.progress.get(this.pauseTarget);
    return progress !== undefined && progress.match === log.lastIndex ? this.pauseTarget : '';
  }

  /** Learners that could become voters now. */
  caughtUpLearners(): readonly string[] {
    if (this.progress.size === this.voters.length - Number(this.isSelfVoter)) return EMPTY;
    const result: string[] = [];
    for (const progress of this.progress.values()) {
      if (progress.isVoter || progress.match + CAUGHT_UP_ENTRIES < this.replica.log.commitIndex) continue;
      // In the middle of a transfer by the log nobody is level, however few entries it lacks: they may be long ones.
      if (progress.match < Math.max(1, progress.transferUntil)) continue;
      if (this.#host.now - progress.lastSeenAt > RECENTLY_SEEN_MS) continue;
      result.push(progress.replica.id);
    }
    return result.sort();
  }

  // ---------------------------------------------------------------- answers

  /** Returns whether the append has matched: then more may be acknowledged. */
  onAppendReply(from: string, reply: AppendReply): boolean {
    const progress = this.progress.get(from);
    if (progress === undefined) return false;
    progress.lastSeenAt = this.#host.now;
    if (reply.promiseEpoch > this.epoch) {
      this.onHigherPromise(progress, reply.promiseEpoch);
      return false;
    }
    progress.contactAt = Math.max(progress.contactAt, reply.sentAt / 1_000);
    if (reply.promiseEpoch === this.epoch) progress.knowsEpoch = true;
    progress.appliedIndex = reply.appliedIndex;
    progress.clock.recordReply(this.#host.now, reply.clock, reply.boot);
    progress.rejectsWrites = reply.diskFull;
    if (reply.readsStale && !progress.readsStale) this.#eagerHeartbeats = FRESHNESS_HEARTBEATS;
    progress.readsStale = reply.readsStale === true;
    if (!reply.success) {
      this.#onMismatch(progress, reply);
      return false;
    }
    const hasAdvanced = progress.acknowledge(reply.matchIndex);
    assert(progress.match <= this.replica.log.lastIndex, 'nobody holds more than its leader');
    // What is not taken is offered again with the next heartbeat: at once, the two would spin while there is no room.
    if (progress.rejectsWrites) progress.pauseUntilHeartbeat();
    else if (progress.state === 'probe' && (hasAdvanced || reply.matchIndex + 1 >= progress.next))
      progress.replicate();
    // A snapshot may turn out to be no news: an answer to an earlier append was overtaken by one to a later probe.
    if (progress.state === 'snapshot' && (hasAdvanced || progress.hasSnapshot)) {
      progress.closeSender();
      progress.replicate();
    }
    if (hasAdvanced) {
      progress.lastProgressAt = this.#host.now;
      this.advanceCommit();
    }
    this.replica.markDirty();
    return true;
  }

  /** What it was sent does not fit behind its log: goes back to where it may. */
  #onMismatch(progress: Progress, reply: AppendReply): void {
    if (progress.state === 'snapshot') return progress.sender?.onMismatch();
    if (progress.state === 'reading') return;
    // A real mismatch hints below what was asked; anything else answers an append from before the last correction.
    if (progress.state === 'probe' && reply.hintIndex + 1 >= progress.next) return;
    progress.probe(reply.hintIndex + 1);
    this.replica.markDirty();
  }

  /** A replica has promised a higher epoch. */
  onHigherPromise(progress: Progress, promise: number): void {
    progress.hasHigherPromise = true;
    let remainingVoters = this.isSelfVoter ? 1 : 0;
    for (const other of this.progress.values())
      if (other.isVoter && !other.hasHigherPromise) remainingVoters++;
    if (remainingVoters < this.quorum)
      this.replica.stepDown(`a quorum has promised a newer epoch, such as ${promise}`);
  }

  onSnapshotPull(from: string, pull: SnapshotPull): void {
    const progress = this.progress.get(from);
    if (progress === undefined) return;
    progress.lastSeenAt = this.#host.now;
    progress.lastProgressAt = this.#host.now;
    if (progress.sender?.id === pull.snapshot) return progress.sender.pull(pull);
    this.send(progress.replica, {
      body: 'snapshotChunk',
      snapshotChunk: { ...emptyChunk(pull), gone: true },
    });
  }

  /** The link to a node came up anew: what was sent may be lost. */
  onReconnected(node: string): void {
    for (const progress of this.progress.values()) {
      if (progress.replica.node !== node) continue;
      if (progress.state === 'replicate' || progress.state === 'probe') progress.probe();
      else progress.sender?.offerAgain();
      progress.lastSentAt = Number.NEGATIVE_INFINITY;
    }
    this.replica.markDirty();
  }

  /** Says which of the other replicas may not understand `protocol`, or whether; empty: all of them do. */
  checkProtocolSupport(protocol: number): string {
    for (const { replica, lastSeenAt } of this.progress.values()) {
      if (this.#host.now - lastSeenAt > PROTOCOL_KNOWN_MS)
        return `node ${replica.node} has not responded recently`;
      if (!this.#host.protocols.supports(replica.node, protocol))
        return `node ${replica.node} uses an older protocol version`;
    }
    return '';
  }

  // ---------------------------------------------------------------- sending

  /** Sends what is new. */
  flush(): void {
    for (const progress of this.progress.values()) this.#replicate(progress);
  }

  #replicate(progress: Progress): void {
    const { log } = this.replica;
    while (progress.next <= log.lastIndex && progress.inFlightBytes < APPEND_IN_FLIGHT_BYTES_MAX) {
      if (progress.state === 'snapshot' || progress.state === 'reading') return;
      if (progress.state === 'probe' && progress.probeOutstanding) return;
      if (log.epochAt(progress.next - 1) === undefined || this.#isLogLargerThanSnapshot(progress))
        return this.#startSnapshot(progress);
      progress.waitsForBudget = !this.#mayTransfer(progress);
      if (progress.waitsForBudget) return;
      if (progress.next < log.firstInMemory) return this.#readWalFor(progress);
      const { appendEntriesMax, appendBytesTarget } = this.#host.options;
      const countMax = progress.rejectsWrites ? 1 : appendEntriesMax;
      this.#sendAppend(progress, log.slice(progress.next, countMax, appendBytesTarget));
    }
  }

  /**
   * Whether the log that a new learner lacks is longer than the rows that it amounts to: values that were overwritten. The size of
   * the rows leaves out what is not in tables yet, so it is not asked about short logs.
   */
  #isLogLargerThanSnapshot({ isVoter, match, next }: Progress): boolean {
    if (isVoter || match > 0) return false;
    const { log, rowsBytes } = this.replica;
    return (log.lastIndex - next + 1) * log.meanBytes > Math.max(LOG_COPY_BYTES_MIN, rowsBytes);
  }

  /**
   * Whether the next entries may be sent now: those that were there before a learner are as much a transfer as a snapshot is. What came
   * later is not held up, so that the learner gets level.
   */
  #mayTransfer(progress: Progress): boolean {
    const host = this.#host;
    const replica = this.replica;
    if (progress.next > progress.transferUntil || progress.replica.id === this.pauseTarget) return true;
    const record = host.recordOf(replica.partition);
    if (record === undefined || !isMove(record, progress.replica)) return true;
    // What was taken for entries that then did not have to be sent.
    if (progress.reservedBytes > 0) return true;
    const chunkBytes = host.options.snapshotChunkBytes;
    if (!host.transfers.reserveSend(chunkBytes, true, progress)) return false;
    progress.reservedBytes = chunkBytes;
    return true;
  }

  #sendAppend(progress: Progress, entries: Uint8Array[], prevIndex: number = progress.next - 1): void {
    const { log, meta } = this.replica;
    const prevEpoch = log.epochAt(prevIndex);
    assert(prevEpoch !== undefined, 'the epoch of the previous entry is known');
    const sentAt = Math.floor(this.#host.now * 1_000);
    const { echo, echoBoot } = this.serving ? progress.clock.echoFor(this.#cachedQuorumContactAt()) : NO_ECHO;
    this.send(progress.replica, {
      body: 'append',
      append: {
        configuration: meta.configuration,
        prevIndex,
        prevEpoch,
        entries,
        commitIndex: log.commitIndex,
        voters: progress.knowsEpoch ? EMPTY : meta.voters,
        previousVoters: progress.knowsEpoch ? EMPTY : meta.previousVoters,
        sentAt,
        echo,
        echoBoot,
      },
    });
    progress.lastSentAt = this.#host.now;
    progress.commitSent = log.commitIndex;
    if (progress.state === 'probe') progress.probeOutstanding = true;
    if (entries.length === 0) return;
    let bytes = 0;
    for (const entry of entries) bytes += entry.length;
    if (progress.reservedBytes > 0) this.#host.transfers.refundSend(progress.reservedBytes - bytes, true);
    progress.reservedBytes = 0;
    if (!progress.isVoter) this.#host.transfers.sentLogBytes += bytes;
    progress.recordSent(prevIndex + entries.length, bytes);
  }

  #readWalFor(progress: Progress): void {
    const from = progress.next;
    const before = progress.state;
    progress.state = 'reading';
    const { appendEntriesMax, appendBytesTarget } = this.#host.options;
    this.#host.readWal({
      partition: this.replica.partition,
      from,
      countMax: progress.rejectsWrites ? 1 : appendEntriesMax,
      bytesMax: from <= progress.transferUntil ? appendBytesTarget : appendBytesTarget * 4,
      done: (error, result) => {
        if (!this.isCurrent || progress.state !== 'reading') return;
        progress.state = before;
        if (error !== null) return this.replica.onReadError('the WAL', error);
        assert(result !== undefined, 'a read gives a result or an error');
        // An answer that came meanwhile may have moved the place to go on from: then nothing is known of it.
        if (progress.next !== from) progress.probeOutstanding = false;
        else if (result.gone) this.#startSnapshot(progress);
        else this.#sendWalEntries(progress, result.entries);
        this.replica.markDirty();
      },
    });
  }

  #sendWalEntries(progress: Progress, entries: WalEntry[]): void {
    const { log } = this.replica;
    const inLog = entries.filter((entry) => entry.index <= log.lastIndex);
    for (const entry of inLog) {
      assert(log.epochAt(entry.index) === entry.epoch, 'the WAL holds the entries of this log');
    }
    this.#sendAppend(
      progress,
      inLog.map((entry) => entry.payload),
    );
  }

  #startSnapshot(progress: Progress): void {
    progress.probe();
    progress.state = 'snapshot';
    progress.closeSender();
    progress.sender = new SnapshotSender(this.replica, this.epoch, progress.replica);
    progress.lastProgressAt = this.#host.now;
    this.#host.walHolds.begin(progress.replica.id);
    progress.sender.start();
  }

  /** Whether all others lack nothing, so that heartbeats wait for the node's beat, where those of all partitions share a message. */
  get isQuiescent(): boolean {
    if (!this.serving || this.isPaused || this.gate !== null) return false;
    const { lastIndex } = this.replica.log;
    const { now, protocols } = this.#host;
    for (const other of this.progress.values()) {
      if (other.match < lastIndex || other.commitSent < lastIndex || other.state !== 'replicate')
        return false;
      if (!other.isVoter || other.readsStale || now - other.lastSeenAt > 2 * IDLE_HEARTBEAT_MS) return false;
      // One that cannot ask for frequent heartbeats gets them.
      if (!protocols.supports(other.replica.node, QUIESCENCE_PROTOCOL)) return false;
    }
    return true;
  }

  /** Heartbeats and what has to go on. A heartbeat asks about the newest entry sent, so it also finds what was lost. */
  tick(): void {
    const isEager = this.#eagerHeartbeats > 0;
    if (isEager) this.#eagerHeartbeats--;
    const maySend = this.#host.isIdleHeartbeatTick || !this.isQuiescent;
    for (const progress of this.progress.values()) {
      if (progress.state === 'snapshot' && (progress.sender?.tick() ?? true)) {
        progress.closeSender();
        progress.probe();
        this.replica.markDirty();
      }
      const isDue = isEager || this.#host.now - progress.lastSentAt >= APPEND_IDLE_MS;
      if (maySend && isDue) this.#sendHeartbeat(progress);
      if (progress.waitsForBudget) this.replica.markDirty();
    }
  }

  #sendHeartbeat(progress: Progress): void {
    const next = progress.next;
    // All of it was sent, so the receiver may hold it, and the answer that said so be lost.
    const snapshotIndex = progress.state === 'snapshot' ? progress.sender?.sentIndex : undefined;
    if (snapshotIndex !== undefined) return this.#sendAppend(progress, [], snapshotIndex);
    const hasPrevEpoch = this.replica.log.epochAt(next - 1) !== undefined;
    // While a snapshot or a WAL read is under way, the heartbeat must not ask about entries the receiver lacks.
    if (!hasPrevEpoch || progress.state === 'snapshot' || progress.state === 'reading') {
      // Except of one that has not answered in this epoch: only an append brings it the epoch and its sets, and without
      // them it takes neither an offer nor a question. That it does not match is known here already.
      if (progress.knowsEpoch) this.#probe(progress.replica);
      else this.#sendAppend(progress, [], this.replica.log.lastIndex);
      progress.probeOutstanding = false;
      progress.lastSentAt = this.#host.now;
      // What the log does not reach back to, a snapshot brings.
      return this.replica.markDirty();
    }
    if (progress.rejectsWrites && progress.state === 'probe' && next <= this.replica.log.lastIndex) {
      progress.probeOutstanding = false;
      return this.replica.markDirty();
    }
    this.#sendAppend(progress, []);
  }

  end(): void {
    for (const progress of this.progress.values()) progress.closeSender();
  }
}
