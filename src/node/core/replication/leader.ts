/**
 * The leader's half of replication, for one epoch: appending entries, sending them to the other replicas
 * (from memory, from the WAL or as a snapshot), heartbeats, the commit rule, and the pause before a planned
 * change. progress.ts holds the state of each follower. The leader does not deal with clients: write-path.ts
 * accepts and acknowledges their writes, and read-index.ts confirms their reads.
 * The log protocol is that of Raft figure 2. The configuration comes from the partition record that appointed
 * this leader.
 * INVARIANT: an index is committed once it is durable on a quorum of `voters` and its entry is from this
 * epoch; earlier entries commit with it. A learner, a previous voter and a leader outside `voters` never
 * count.
 * INVARIANT: entries that predate a learner are sent to it under the rate limit for moves; that limit never
 * applies to later entries.
 */

import { NO_BYTES } from '../../../common/bytes.ts';
import { assert } from '../../../common/errors.ts';
import { QUORUM_LOST_MS } from '../../../common/limits.ts';
import { packEntries } from '../../../common/packed-entries.ts';
import { EXPIRY_PROTOCOL, QUIESCENCE_PROTOCOL, RENEWAL_PROTOCOL } from '../../../common/protocol-versions.ts';
import { IDLE_HEARTBEAT_MS } from '../../../common/ticks.ts';
import { type PartitionRecord, quorumSize, type Replica as ReplicaName } from '../../../common/topology.ts';
import type { AppendReply, Prepare, SnapshotPull } from '../../../wire/protocol/index.ts';
import type { WalEntry } from '../../wal/index.ts';
import type { Host, PeerBody } from '../host/index.ts';
import {
  type Ack,
  type Command,
  type Entry,
  involvesExpiry,
  isRemoval,
  mayLeaveExpiryRows,
  type PackedEntries,
  type RequestId,
  setsExpiry,
} from '../state/index.ts';
import { isMove } from '../transfers/index.ts';
import { diskStateOf, findFullQuorum } from './disk-admission.ts';
import { EntryTraces } from './entry-traces.ts';
import { Gates } from './gates.ts';
import { APPEND_IN_FLIGHT_BYTES_MAX, Progress } from './progress.ts';
import type { Replica } from './replica.ts';
import { emptyChunk, SnapshotSender } from './snapshot-sender.ts';

/** A leader sends an empty append to a follower that has been silent for this long. */
const APPEND_IDLE_MS = 150;
/**
 * A learner that lacks less than this much of the log is sent the log entries, even if a snapshot would be
 * smaller.
 */
const LOG_COPY_BYTES_MIN = 4 * 1024 * 1024;

/**
 * A learner counts as caught up if it is within this many entries of the commit index and has responded
 * within `RECENTLY_SEEN_MS`.
 */
const CAUGHT_UP_ENTRIES = 512;
/**
 * The wire protocol version known for another replica is no longer trusted if the replica has not responded
 * for this long, because its node may have restarted with another build.
 */
const PROTOCOL_KNOWN_MS = 3_000;

/** A learner must have responded within this time to count as caught up, or to cause write throttling. */
export const RECENTLY_SEEN_MS = 2_000;

/**
 * The number of heartbeats needed to give a follower a new bound on its staleness (freshness.ts): one fetches
 * a reading of the follower's clock, one confirms the leader with a quorum, and one echoes the reading to the
 * follower.
 */
const FRESHNESS_HEARTBEATS = 3;

const EMPTY: never[] = [];
const NO_ENTRIES: PackedEntries = { bytes: NO_BYTES, count: 0 };
const NO_ECHO = { echo: 0, echoBoot: 0 };

/**
 * Returns the highest value that at least `count` of `numbers` have reached, or -Infinity if there are fewer
 * than `count` numbers. For so few numbers, nested loops are faster than sorting.
 */
function quorumValue(count: number, numbers: readonly number[]): number {
  let highest = Number.NEGATIVE_INFINITY;
  for (const number of numbers) {
    let reached = 0;
    for (const other of numbers) if (other >= number) reached++;
    if (reached >= count && number > highest) highest = number;
  }
  return highest;
}

/** Leads one partition for one epoch, until `end` is called. */
export class Leader {
  readonly replica: Replica;
  readonly #host: Host;
  readonly epoch: number;
  readonly voters: readonly ReplicaName[];
  readonly quorum: number;
  /** True if the leader is one of `voters`. Otherwise it does not count towards the quorum. */
  readonly isSelfVoter: boolean;
  /** The replication state of every other voter and every learner, indexed by replica id. */
  readonly progress = new Map<string, Progress>();
  readonly traces = new EntryTraces();
  /** Index of the first entry of this epoch. */
  readonly #establishIndex: number;
  /** No entry after this index is a removal. Those of earlier epochs may all be. */
  #removalIndex: number;
  readonly #startedAt: number;
  /** Caches the result of `quorumContactAt` (`at`) and the time at which it was computed (`countedAt`). */
  #quorumContactCache = { computedAt: Number.NEGATIVE_INFINITY, at: Number.NEGATIVE_INFINITY };
  #archiveRead = { index: 0, at: Number.NEGATIVE_INFINITY };
  /** The number of client calls dispatched to this leader, as a measure of its load. */
  requests = 0;
  /** True once an entry of this epoch is committed. Only then does the leader serve reads. */
  serving = false;
  /**
   * The id of the replica that must catch up with the whole log before a planned change of the leader or the
   * voters. While it is set, the leader is paused: it accepts no writes. Empty if the leader is not paused.
   */
  pauseTarget = '';
  /** The log index of the newest snapshot that this leader has started to send. 0 if there is none. */
  snapshotIndex = 0;
  readonly gates = new Gates();
  /** Returns false if the partition's expiry table is known to be empty. `Expiry` replaces it. */
  mayHaveExpiryRows = (): boolean => true;
  /** The number of calls of `holdCommits` that have not been released. */
  #commitHolds = 0;
  readonly #sendConfirmRequest: (to: ReplicaName) => void;
  /**
   * The number of upcoming timer ticks on which heartbeats are sent even if none is due. They quickly lower
   * the staleness of a follower that has started to serve stale reads.
   */
  #eagerHeartbeats = 0;
  /** The index that each backup target has reported as archived to this leader, by the target's id. */
  readonly #archivedIndexes = new Map<string, number>();

  /**
   * Creates the leader. `sendConfirmRequest` asks a replica to confirm this leader's epoch. That request
   * serves as the heartbeat when an append would refer to entries that the replica lacks.
   */
  constructor(replica: Replica, record: PartitionRecord, sendConfirmRequest: (to: ReplicaName) => void) {
    this.replica = replica;
    this.#host = replica.host;
    this.#sendConfirmRequest = sendConfirmRequest;
    this.epoch = record.epoch;
    this.voters = record.voters;
    this.quorum = quorumSize(record.voters.length);
    this.isSelfVoter = record.voters.some((voter) => voter.id === replica.meta.replica);
    this.#startedAt = this.#host.now;
    this.#establishIndex = replica.log.lastIndex + 1;
    this.#removalIndex = this.#establishIndex;
    this.updateMembers(record);
  }

  /** False once this leader has stepped down. Results of its pending disk operations must then be ignored. */
  get isCurrent(): boolean {
    return this.replica.leaderRole === this;
  }

  get isPaused(): boolean {
    return this.pauseTarget !== '';
  }

  /**
   * True if the leader's own entries, such as those of expiry, may be appended now: the leader is not paused
   * for a planned change, and the disk reserve is not used up.
   */
  get mayAppend(): boolean {
    return !this.isPaused && !this.#host.diskReserve.isExhausted;
  }

  /** The timestamp for an entry appended now (log-time.ts). */
  get clock(): number {
    return this.replica.logTime.read();
  }

  /**
   * True if newly appended writes treat expired keys as absent. Older builds cannot decode such entries, so
   * this requires that all nodes support them, as reported by the controller (`Host.protocolGate`).
   */
  get checksExpiry(): boolean {
    return this.#host.protocolGate >= EXPIRY_PROTOCOL;
  }

  /** Returns true if the entry of a command should read its keys to remove their expiry rows, and all nodes can do that. */
  #removesExpiryRows(command: Command): boolean {
    if (!('items' in command) || this.#host.protocolGate < RENEWAL_PROTOCOL) return false;
    // A partition without times to live is spared the reads.
    return (this.mayHaveExpiryRows() || setsExpiry(command)) && mayLeaveExpiryRows(command);
  }

  /**
   * Appends an entry and returns its index. In each epoch, only one replica appends, and only during one run
   * of its node's process. `isCoalesced` marks a batch that consists of plain puts and deletes.
   */
  append(
    command: Command,
    requestId: RequestId | null = null,
    ack: Ack = 'quorum',
    isCoalesced = false,
  ): number {
    const { epoch, replica } = this;
    assert(epoch === replica.meta.promiseEpoch, 'a leader appends in the epoch it has promised');
    const index = replica.log.lastIndex + 1;
    const checksExpiry = this.checksExpiry && involvesExpiry(command);
    const removesExpiryRows = !isCoalesced && this.#removesExpiryRows(command);
    const entry: Entry = {
      epoch,
      index,
      timestamp: this.clock,
      ack,
      requestId,
      command,
      checksExpiry,
      removesExpiryRows,
    };
    this.#host.diskLedger.onAppended(replica.partition, entry, replica.log.append(entry));
    if (isRemoval(command)) {
      this.#removalIndex = index;
      this.#host.diskReserve.onRemoval(this.#host.now);
    }
    this.gates.onAppended(command, index);
    replica.machine.prefetch(entry);
    replica.markDirty();
    return index;
  }

  /**
   * Adds and removes learners to match the partition's topology record. The voters never change within an
   * epoch.
   */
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

  /** Sends a message to another replica. `partition` defaults to this leader's partition. */
  send(to: ReplicaName, body: PeerBody, partition?: number): void {
    this.replica.send(to, this.epoch, body, partition);
  }

  /**
   * Records that a backup target has durably stored the log up to `index`. Appends pass the lowest index of all
   * targets to the followers. A target that has not reported to this leader counts with the lowest index so far.
   */
  onArchived(target: string, index: number): void {
    const { replica } = this;
    const { archiveTargets } = this.#host;
    if (!archiveTargets.includes(target) || index > replica.machine.decidedIndex) return;
    this.#archivedIndexes.set(target, index);
    replica.archivedIndex = Math.min(
      ...archiveTargets.map((id) => this.#archivedIndexes.get(id) ?? replica.archivedIndex),
    );
    replica.markDirty();
  }

  // ---------------------------------------------------------------- quorum and commit

  /**
   * Returns the latest time, in monotonic ms, at which a quorum is known to have accepted this leader. It is
   * based on when the leader sent the messages that the voters answered.
   */
  quorumContactAt(): number {
    const times: number[] = this.isSelfVoter ? [this.#host.now] : [];
    for (const progress of this.progress.values()) if (progress.isVoter) times.push(progress.contactAt);
    return quorumValue(this.quorum, times);
  }

  /**
   * Returns the latest time at which a quorum is known to have accepted this leader, cached until the core's
   * clock advances. A cached value is safe because later replies can only increase it.
   */
  #cachedQuorumContactAt(): number {
    if (this.#quorumContactCache.computedAt !== this.#host.now)
      this.#quorumContactCache = { computedAt: this.#host.now, at: this.quorumContactAt() };
    return this.#quorumContactCache.at;
  }

  /**
   * Returns false if no quorum has responded for `QUORUM_LOST_MS`. Requests are then rejected before they are
   * appended.
   */
  hasQuorumContact(): boolean {
    const since = this.#host.now - QUORUM_LOST_MS;
    if (this.#startedAt >= since) return true;
    let activeVoters = this.isSelfVoter ? 1 : 0;
    for (const progress of this.progress.values())
      if (progress.isVoter && progress.contactAt >= since) activeVoters++;
    return activeVoters >= this.quorum;
  }

  /** Returns the highest index that is durable on every voter. */
  minVoterMatch(): number {
    let match = this.isSelfVoter ? this.replica.log.durableIndex : Number.POSITIVE_INFINITY;
    for (const progress of this.progress.values())
      if (progress.isVoter) match = Math.min(match, progress.match);
    return match;
  }

  /** Notes that a backup has read the log up to `index`, and will soon read on. */
  onArchiveRead(index: number): void {
    this.#archiveRead = { index, at: this.#host.now };
  }

  /** Returns the highest index that every follower and learner has on disk, and that a running backup has read. */
  evictableIndex(): number {
    const { index, at } = this.#archiveRead;
    let match = this.#host.now - at <= RECENTLY_SEEN_MS ? index : Number.POSITIVE_INFINITY;
    for (const progress of this.progress.values()) match = Math.min(match, progress.match);
    return match;
  }

  /**
   * Returns the number of voters on which the entry at `index` is durable (`durableVoters`), and the total
   * number of voters.
   */
  ackCount(index: number): { durableVoters: number; voters: number } {
    let durableVoters = this.isSelfVoter && this.replica.log.durableIndex >= index ? 1 : 0;
    for (const progress of this.progress.values())
      if (progress.isVoter && progress.match >= index) durableVoters++;
    return { durableVoters, voters: this.voters.length };
  }

  /**
   * Advances the commit index to the highest index that is durable on a quorum, if that entry is from this
   * epoch.
   *
   * The commit index never exceeds the leader's own durable index. The leader could not decide such an entry
   * any earlier, and with a full disk it never could, which would block every read. Followers cannot have
   * decided the entry either, so no client has seen it.
   */
  advanceCommit(): void {
    const { log } = this.replica;
    if (log.commitIndex >= log.durableIndex || this.#commitHolds > 0) return;
    const matches: number[] = this.isSelfVoter ? [log.durableIndex] : [];
    for (const progress of this.progress.values()) if (progress.isVoter) matches.push(progress.match);
    const index = Math.min(quorumValue(this.quorum, matches), log.durableIndex);
    if (index <= log.commitIndex || index < this.#establishIndex) return;
    assert(log.epochAt(index) === this.epoch, 'a leader commits by counting replicas only in its own epoch');
    log.commitIndex = index;
    if (!this.serving) {
      this.serving = true;
      this.replica.event('info', 'leader_established', { epoch: this.epoch });
    }
    this.replica.markDirty();
  }

  /**
   * Keeps the commit index from advancing, so that no write of the partition becomes visible, until the returned
   * function is called. Holds may overlap.
   */
  holdCommits(): () => void {
    const { log } = this.replica;
    const heldIndex = log.commitIndex;
    let isHeld = true;
    this.#commitHolds++;
    return () => {
      assert(isHeld, 'a hold is released once');
      isHeld = false;
      this.#commitHolds--;
      if (!this.isCurrent) return;
      assert(log.commitIndex === heldIndex, 'nothing commits during a hold');
      this.advanceCommit();
    };
  }

  get holdsCommits(): boolean {
    return this.#commitHolds > 0;
  }

  // ---------------------------------------------------------------- planned changes

  /**
   * Prepares a planned change of the leader or the voters: stops accepting writes, so that the replica
   * `prepare.target` can catch up with the whole log. Writes resume only in the next epoch.
   */
  prepare(prepare: Prepare): void {
    if (prepare.epoch !== this.epoch) return;
    this.pauseTarget = prepare.target;
    this.replica.markDirty();
  }

  /**
   * Stops accepting writes, so that writes that were already acknowledged can commit. Called when the process
   * is stopping and no other replica has taken over.
   */
  pause(): void {
    if (this.pauseTarget === '') this.pauseTarget = this.replica.meta.replica;
    this.replica.markDirty();
  }

  /**
   * While the leader is paused for a planned change, returns the id of the replica that must catch up, once
   * the whole log is durable on that replica. Returns an empty string otherwise. The leader also waits for its own
   * fsync, so that it can still answer its last writes, unless its node is sick.
   */
  caughtUpTarget(): string {
    if (this.pauseTarget === '') return '';
    const { log, meta } = this.replica;
    const isDurable = log.durableIndex >= log.lastIndex;
    if (this.pauseTarget === meta.replica) return isDurable ? this.pauseTarget : '';
    if (!isDurable && !this.#host.isAvoided(this.#host.options.nodeId)) return '';
    const progress = this.progress.get(this.pauseTarget);
    return progress !== undefined && progress.match === log.lastIndex ? this.pauseTarget : '';
  }

  /** Returns the ids of the learners that have caught up and could be promoted to voters. */
  caughtUpLearners(): readonly string[] {
    if (this.progress.size === this.voters.length - Number(this.isSelfVoter)) return EMPTY;
    const result: string[] = [];
    for (const progress of this.progress.values()) {
      if (progress.isVoter || progress.match + CAUGHT_UP_ENTRIES < this.replica.log.commitIndex) continue;
      // A learner that is still receiving the entries that predate it is not caught up, even if it lacks only
      // a few, because those entries may be large.
      if (progress.match < Math.max(1, progress.transferEndIndex)) continue;
      if (this.#host.now - progress.lastSeenAt > RECENTLY_SEEN_MS) continue;
      result.push(progress.replica.id);
    }
    return result.sort();
  }

  // ---------------------------------------------------------------- replies

  /**
   * Handles a follower's reply to an append. Returns true if the append matched the follower's log, in which
   * case more writes may be ready for acknowledgement.
   */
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
    progress.diskState = diskStateOf(reply, this.#host.diskFull);
    if (progress.isSnapshotPostponed && !reply.diskFull && progress.diskState === 'DISK_WRITABLE') {
      progress.isSnapshotPostponed = false;
      progress.probe();
      this.replica.markDirty();
    }
    if (reply.readsStale && !progress.readsStale) this.#eagerHeartbeats = FRESHNESS_HEARTBEATS;
    progress.readsStale = reply.readsStale === true;
    if (!reply.success) {
      this.#onMismatch(progress, reply);
      return false;
    }
    const hasAdvanced = progress.acknowledge(reply.matchIndex);
    assert(
      progress.match <= this.replica.log.lastIndex,
      'a follower acknowledges no index beyond the leader’s log',
    );
    // Resend the entries that the follower has rejected only with the next heartbeat. Resending immediately
    // would make the leader and the follower spin while the follower lacks disk space or memory.
    if (progress.rejectsWrites) progress.pauseUntilHeartbeat();
    else if (progress.state === 'probe' && (hasAdvanced || reply.matchIndex + 1 >= progress.next))
      progress.replicate();
    // Stop sending a snapshot if the follower has installed it or turns out not to need it. A follower may
    // not need it if its mismatch reply to a later append has overtaken its successful reply to an earlier
    // one.
    if (progress.state === 'snapshot' && (hasAdvanced || progress.hasAckedSnapshot)) {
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

  /**
   * Handles an append that did not match the follower's log, by probing from the index that the follower
   * hints.
   */
  #onMismatch(progress: Progress, reply: AppendReply): void {
    if (progress.state === 'snapshot') return progress.sender?.onMismatch();
    if (progress.state === 'reading') return;
    // A reply to the current probe suggests an index (`hintIndex`) below the probed one. A reply with any
    // other index answers an outdated append, and is ignored.
    if (progress.state === 'probe' && reply.hintIndex + 1 >= progress.next) return;
    progress.probe(reply.hintIndex + 1);
    this.replica.markDirty();
  }

  /**
   * Records that a replica has promised a higher epoch. Steps down if the voters that have not done so no
   * longer form a quorum.
   */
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

  /** Resumes replication to a node after a reconnect, because messages sent earlier may have been lost. */
  onReconnected(node: string): void {
    for (const progress of this.progress.values()) {
      if (progress.replica.node !== node) continue;
      if (progress.state === 'replicate' || progress.state === 'probe') progress.probe();
      else progress.sender?.offerAgain();
      progress.lastSentAt = Number.NEGATIVE_INFINITY;
    }
    this.replica.markDirty();
  }

  /**
   * Returns the reason why another replica of the partition may not support the wire protocol version
   * `protocol`, or an empty string if all of them are known to support it.
   */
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

  /** Sends each follower the entries that have not been sent to it yet. */
  flush(): void {
    for (const progress of this.progress.values()) this.#replicate(progress);
  }

  #replicate(progress: Progress): void {
    const { log } = this.replica;
    while (progress.next <= log.lastIndex && progress.inFlightBytes < APPEND_IN_FLIGHT_BYTES_MAX) {
      if (progress.state === 'snapshot' || progress.state === 'reading' || progress.isSnapshotPostponed)
        return;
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
   * Returns true if the log entries that a new learner lacks are larger than a snapshot, which happens when
   * values were overwritten. The snapshot's size is estimated from LevelDB's table files, which lack the most
   * recent writes, so a log of up to `LOG_COPY_BYTES_MIN` never counts as larger.
   */
  #isLogLargerThanSnapshot({ isVoter, match, next }: Progress): boolean {
    if (isVoter || match > 0) return false;
    const { log, rowsBytes } = this.replica;
    return (log.lastIndex - next + 1) * log.meanBytes > Math.max(LOG_COPY_BYTES_MIN, rowsBytes);
  }

  /**
   * Returns true if the node's bandwidth limit for replica moves allows sending the follower's next entries
   * now. Entries that predate a learner are rate-limited like a snapshot. Later entries are not, so that the
   * learner can catch up.
   */
  #mayTransfer(progress: Progress): boolean {
    const host = this.#host;
    const replica = this.replica;
    if (progress.next > progress.transferEndIndex || progress.replica.id === this.pauseTarget) return true;
    const record = host.recordOf(replica.partition);
    if (record === undefined || !isMove(record, progress.replica)) return true;
    // An earlier call has reserved bandwidth for entries that did not have to be sent after all. Reuse that
    // reservation.
    if (progress.reservedBytes > 0) return true;
    const chunkBytes = host.options.snapshotChunkBytes;
    if (!host.transfers.reserveSend(chunkBytes, true, progress)) return false;
    progress.reservedBytes = chunkBytes;
    return true;
  }

  #sendAppend(progress: Progress, entries: PackedEntries, prevIndex: number = progress.next - 1): void {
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
        entries: EMPTY,
        packedEntries: entries.bytes,
        commitIndex: log.commitIndex,
        voters: progress.knowsEpoch ? EMPTY : meta.voters,
        previousVoters: progress.knowsEpoch ? EMPTY : meta.previousVoters,
        sentAt,
        echo,
        echoBoot,
        traces: this.traces.of(prevIndex, entries.count),
        archivedIndex: this.#host.archiveTargets.length > 0 ? this.replica.archivedIndex : 0,
        reserveIndex: progress.diskState === 'DISK_WRITABLE' ? 0 : this.#reserveIndex(),
      },
    });
    progress.lastSentAt = this.#host.now;
    progress.commitSent = log.commitIndex;
    if (progress.state === 'probe') progress.probeOutstanding = true;
    if (entries.count === 0) return;
    const bytes = entries.bytes.length;
    if (progress.reservedBytes > 0) this.#host.transfers.refundSend(progress.reservedBytes - bytes, true);
    progress.reservedBytes = 0;
    if (!progress.isVoter) this.#host.transfers.sentLogBytes += bytes;
    progress.recordSent(prevIndex + entries.count, bytes);
  }

  /** Returns the index up to which a follower with a full disk should take entries all the same. */
  #reserveIndex(): number {
    // Without a quorum that has room, no further values are appended, and the last ones could never commit.
    return findFullQuorum(this, true) === null ? this.#removalIndex : this.replica.log.lastIndex;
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
      bytesMax: from <= progress.transferEndIndex ? appendBytesTarget : appendBytesTarget * 4,
      done: (error, result) => {
        if (!this.isCurrent || progress.state !== 'reading') return;
        progress.state = before;
        // The follower's reply to the next heartbeat repeats the read.
        if (error !== null) return this.replica.onReadError('the WAL', error);
        assert(result !== undefined, 'a WAL read returns a result or an error');
        // If a reply from the follower has changed the next index to send during the WAL read, discard the
        // entries read, and allow a new append from the new index.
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
    const bytes = packEntries(inLog.map((entry) => entry.payload));
    this.#sendAppend(progress, { bytes, count: inLog.length });
  }

  #startSnapshot(progress: Progress): void {
    progress.probe();
    progress.state = 'snapshot';
    progress.closeSender();
    progress.sender = new SnapshotSender(this.replica, this.epoch, progress.replica);
    progress.lastProgressAt = this.#host.now;
    this.#host.walHolds.begin(progress.replica.id);
    this.snapshotIndex = this.replica.machine.decidedIndex;
    progress.sender.start();
  }

  /**
   * True if every follower is fully up to date. Heartbeats are then sent only every `IDLE_HEARTBEAT_MS`, at
   * the same moment for all partitions of the node, so that they share one message.
   */
  get isQuiescent(): boolean {
    if (!this.serving || this.isPaused || this.gates.preventsQuiescence) return false;
    const { lastIndex } = this.replica.log;
    const { now, protocols } = this.#host;
    for (const other of this.progress.values()) {
      if (other.match < lastIndex || other.commitSent < lastIndex || other.state !== 'replicate')
        return false;
      if (!other.isVoter || other.readsStale || now - other.lastSeenAt > 2 * IDLE_HEARTBEAT_MS) return false;
      // A follower with an older wire protocol version cannot request frequent heartbeats, so it always gets
      // them.
      if (!protocols.supports(other.replica.node, QUIESCENCE_PROTOCOL)) return false;
    }
    return true;
  }

  /**
   * Sends due heartbeats and continues pending transfers. A heartbeat refers to the last entry that was sent,
   * so it also detects lost appends.
   */
  tick(): void {
    const isEager = this.#eagerHeartbeats > 0;
    if (isEager) this.#eagerHeartbeats--;
    const maySend = this.#host.isIdleHeartbeatTick || !this.isQuiescent;
    for (const progress of this.progress.values()) {
      if (progress.state === 'snapshot' && (progress.sender?.tick() ?? true)) {
        progress.closeSender();
        progress.probe();
        progress.isSnapshotPostponed = true;
        this.replica.markDirty();
      }
      const isDue = isEager || this.#host.now - progress.lastSentAt >= APPEND_IDLE_MS;
      if (maySend && isDue) this.#sendHeartbeat(progress);
      if (progress.waitsForBudget) this.replica.markDirty();
    }
  }

  #sendHeartbeat(progress: Progress): void {
    const next = progress.next;
    // Once the whole snapshot is sent, send an empty append that follows the snapshot's last index. The
    // follower may have installed the snapshot, and its reply may have been lost.
    const snapshotIndex = progress.state === 'snapshot' ? progress.sender?.sentIndex : undefined;
    if (snapshotIndex !== undefined) return this.#sendAppend(progress, NO_ENTRIES, snapshotIndex);
    // Unlike a confirmation, the reply to an append says whether the follower has room for a snapshot.
    if (progress.isSnapshotPostponed)
      return this.#sendAppend(progress, NO_ENTRIES, this.replica.log.lastIndex);
    const hasPrevEpoch = this.replica.log.epochAt(next - 1) !== undefined;
    // During a snapshot transfer or a WAL read, the heartbeat must not refer to entries that the follower
    // lacks.
    if (!hasPrevEpoch || progress.state === 'snapshot' || progress.state === 'reading') {
      // A follower that has not replied in this epoch needs an append, even though it will not match. Only an
      // append carries the epoch and the voter sets, and without them the follower ignores snapshot offers
      // and confirmation requests.
      if (progress.knowsEpoch) this.#sendConfirmRequest(progress.replica);
      else this.#sendAppend(progress, NO_ENTRIES, this.replica.log.lastIndex);
      progress.probeOutstanding = false;
      progress.lastSentAt = this.#host.now;
      // If the log does not reach back far enough for this follower, the `flush` call that this schedules
      // starts a snapshot.
      return this.replica.markDirty();
    }
    if (progress.rejectsWrites && progress.state === 'probe' && next <= this.replica.log.lastIndex) {
      progress.probeOutstanding = false;
      return this.replica.markDirty();
    }
    this.#sendAppend(progress, NO_ENTRIES);
  }

  end(): void {
    for (const progress of this.progress.values()) progress.closeSender();
  }
}
