/**
 * Accepts and acknowledges client writes on the leader. `propose` turns a request into a log entry,
 * `onDecided` replies once the entry is decided, and `end` fails the pending writes when the leader steps
 * down.
 * The acknowledgement level determines when the reply is sent: `quorum` in `onDecided`; `all` and `leader` in
 * `acknowledgeFsynced`. A failover may lose a write acknowledged at `leader` (docs/internals/protocol.md,
 * "Writes"). commands.ts translates the request into the entry's command, and refusals.ts has the rules that reject it.
 * A plain write at the level `quorum` takes a shortcut without objects, from `appendPlain` to `onPlainDecided`.
 * `convertPlain` returns waiting ones to the general path, which alone handles retries, timeouts and failures.
 * INVARIANT: `acceptsPlain` is true only for a write that `submit` would append at once (hindrances.ts).
 * INVARIANT: a request id has at most one undecided entry in this leader's log; a `leader` acknowledgement is
 * sent only for a blind write that is locally durable, and only if a quorum has responded within the lease.
 */

import { assert, type ErrorCode, type ErrorDetails, type Outcome } from '../../../common/errors.ts';
import { LEADER_ACK_LEASE_MS, OVERLOADED_RETRY_AFTER_MS, SESSION_WINDOW_MS } from '../../../common/limits.ts';
import { isSampled } from '../../../common/monitoring/trace-parent.ts';
import { narrowBigInt } from '../../../common/text/text.ts';
import type { PlainRequests, Receipt, ReceiptItem, Request } from '../../../wire/protocol/index.ts';
import { type Host, markAppended, markReplicated, type RequestHandle } from '../host/index.ts';
import {
  type Ack,
  describeFullDisk,
  type Entry,
  type EntryReader,
  type ItemResult,
  isBlind,
  locateResult,
  type RequestId,
  userKey,
  type WriteResult,
} from '../state/index.ts';
import type { WriteThrottle } from '../transfers/index.ts';
import { buildCommand, resolveAck } from './commands.ts';
import { findHindrances, HINDRANCE, type Hindrances } from './hindrances.ts';
import type { Leader } from './leader.ts';
import { hashOfId, hashOfPlainId, PlainWaiters } from './plain-waiters.ts';
import { checkAllowed, checkCapacity, REFUSAL_MESSAGES, refuse, refuseTableFull } from './refusals.ts';
import type { Replica } from './replica.ts';
import { isInGroup } from './role-rules.ts';
import { SessionArchiver } from './session-archiver.ts';
import { UndecidedRequests } from './undecided-requests.ts';
import type { CommitHook, DecidedWrite, Proposal } from './write-hooks.ts';

interface Waiter {
  readonly handle: RequestHandle;
  readonly ack: Ack;
  readonly id: RequestId;
  /** True if the write may be acknowledged as soon as it is durable on the leader, before it commits. */
  readonly acksEarly: boolean;
  /**
   * The user key of the counter, if the write is an increment that does not ask for the new value (the SDK's
   * `add`). Null for any other write.
   */
  readonly resultlessIncrementKey: Uint8Array | null;
  readonly commitHook: CommitHook | undefined;
}

/**
 * A decided write with the acknowledgement level `all`, whose reply waits until it is durable on every voter.
 */
interface AckAllWaiter extends Waiter {
  readonly result: Extract<WriteResult, { kind: 'applied' }>;
  readonly duplicate: boolean;
}

const NO_WAITERS: readonly Waiter[] = [];

/** Converts the result of a batch's item to the form in which it is sent. */
export function toReceiptItem({ failed, version, counter }: ItemResult): ReceiptItem {
  return { conditionFailed: failed, version, counter: counter === null ? 0 : narrowBigInt(counter) };
}

/** Accepts, tracks and acknowledges the client writes of one leadership. */
export class WritePath {
  readonly #host: Host;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #archiver: SessionArchiver;
  /** The requests that wait for an entry to be decided, keyed by the entry's index. */
  readonly #waiters = new Map<number, Waiter[]>();
  readonly #undecided = new UndecidedRequests();
  /** The waiting plain writes, which are in neither `#waiters` nor `#undecided`. */
  readonly #plain: PlainWaiters;
  /**
   * The indexes of the writes with the acknowledgement level `leader` that wait for the local fsync, in
   * ascending order.
   */
  #earlyAckIndexes: number[] = [];
  #ackAllWaiters: AckAllWaiter[] = [];
  /**
   * Writes that lack a `sessionTime`, the timestamp of a committed entry that deduplication requires. They
   * wait for a recent entry to commit, so that the client can be sent its timestamp.
   */
  #sessionTimeWaiters: RequestHandle[] = [];
  /**
   * The throttle that slows writes down so that a learner can catch up (catch-up.ts). Null if there is none.
   */
  throttle: WriteThrottle | null = null;
  /** Writes that the throttle has delayed, in arrival order. The limit on open requests bounds this queue. */
  #throttled: Proposal[] = [];
  /**
   * True while an empty `tick` entry is undecided. The leader appends one to obtain a committed entry with a
   * recent timestamp.
   */
  #tickPending = false;
  /** The log indexes up to which waiting requests have been marked as durable and as committed. */
  #markedDurable: number;
  #markedCommitted: number;

  constructor(replica: Replica, leader: Leader) {
    this.#host = replica.host;
    this.#replica = replica;
    this.#leader = leader;
    this.#plain = new PlainWaiters(replica.host.requests.slots);
    this.#markedDurable = replica.log.durableIndex;
    this.#markedCommitted = replica.log.commitIndex;
    this.#archiver = new SessionArchiver(replica, leader, {
      resume: (proposal) => {
        if (!this.#host.isOpen(proposal.handle)) return;
        if (leader.isPaused) this.#refuse(proposal.handle, 'NOT_LEADER', 'the leader is about to change');
        else this.submit(proposal);
      },
      checkCapacity: (proposal) => this.#checkCapacity(proposal, this.#hindrancesOf(proposal.id)),
      onTableFull: ({ handle }) => refuseTableFull(leader, handle),
      onReadError: ({ handle }) =>
        this.#refuse(handle, 'UNAVAILABLE', "the leader could not read the client's deduplication session"),
    });
    for (const { requestId, index } of replica.log.entriesAbove(replica.machine.decidedIndex))
      if (requestId !== null) this.#undecided.set(requestId, index);
  }

  /** True if a new write must pass the throttle, or queue behind writes that wait for it. */
  get isThrottled(): boolean {
    return this.throttle !== null || this.#throttled.length > 0;
  }

  /** True if the session archiver may stop even the write of a client that is in the dedup table. */
  get hasBusySessions(): boolean {
    return !this.#archiver.passesKnownClients(this.#undecidedCount());
  }

  #hindrancesOf(id: Omit<RequestId, 'client'>): Hindrances {
    return findHindrances(this.#leader, this, id);
  }

  /**
   * Handles a validated write by appending it, queueing it behind the throttle, or replying immediately.
   * `client` is the 16-byte client id as a latin1 string.
   */
  propose(handle: RequestHandle, request: Request, client: string): void {
    const { sequence, lowWater, sessionTime } = request;
    const id: RequestId = { client, sequence, lowWater, sessionTime };
    const command = buildCommand(request, this.#leader.clock, this.#host.options.idempotencyMs);
    const resultlessIncrementKey =
      request.increment?.unread === true ? userKey(request.keyspace, request.key) : null;
    const ack = resolveAck(request, command, this.#host);
    this.enqueue({
      handle,
      id,
      ack,
      command,
      resultlessIncrementKey,
      isCoalesced: request.batch?.run === true,
      isOfGroup: isInGroup(request),
    });
  }

  /** Submits a new write, or queues it behind the throttle. */
  enqueue(proposal: Proposal): void {
    const hindrances = this.#hindrancesOf(proposal.id);
    if (hindrances & HINDRANCE.throttled && (this.#throttled.length > 0 || !this.#passesThrottle()))
      this.#throttled.push(proposal);
    else this.submit(proposal, hindrances);
  }

  #passesThrottle(): boolean {
    return this.throttle?.tryAcquire(this.#host.now) ?? true;
  }

  /**
   * Submits as many delayed writes as the throttle allows. Fails delayed writes if they time out or the
   * leader is paused.
   */
  #releaseThrottled(): void {
    while (this.#throttled.length > 0 && !this.#leader.isPaused && this.#passesThrottle()) {
      const proposal = this.#throttled.shift()!;
      if (this.#host.isOpen(proposal.handle)) this.submit(proposal);
    }
    this.#throttled = this.#throttled.filter(({ handle }) => {
      // The limit on open requests no longer counts the value of a cancelled write.
      if (!this.#host.isOpen(handle)) return false;
      if (this.#leader.isPaused) this.#refuse(handle, 'NOT_LEADER', 'the leader is about to change');
      else if (handle.deadline <= this.#host.now)
        this.#refuse(
          handle,
          'DEADLINE_EXCEEDED',
          'timed out: writes are throttled until a replica that is being moved catches up',
        );
      return !this.#leader.isPaused && handle.deadline > this.#host.now;
    });
  }

  /** Appends a write to the log, unless it is a duplicate or must be rejected. */
  submit(proposal: Proposal, hindrances = this.#hindrancesOf(proposal.id)): void {
    const { handle, id, ack, command, resultlessIncrementKey, commitHook } = proposal;
    if (ack === 'leader' && !isBlind(command)) {
      return this.#refuse(
        handle,
        'CONDITION_UNSUPPORTED',
        'the result of a conditional write is known only at commit; use a higher acknowledgement level',
      );
    }
    const timestamp = this.#leader.clock;
    if (this.#plain.size > 0 && this.#plain.hasHash(hashOfId(id))) this.convertPlain();
    const pendingIndex = this.#undecided.get(id);
    if (pendingIndex !== undefined) {
      return this.#wait(pendingIndex, {
        handle,
        ack,
        id,
        resultlessIncrementKey,
        commitHook,
        acksEarly: false,
      });
    }
    if (this.#needsArchiver(id, hindrances) && this.#archiver.intercept(proposal)) return;
    const found = this.#replica.machine.dedup.lookup(id, timestamp);
    if (found.kind === 'seen') {
      return this.#replyToDuplicate(
        { handle, ack, id, resultlessIncrementKey, commitHook, acksEarly: false },
        found.index,
        found.stored,
      );
    }
    if (found.kind === 'unknown') return this.#provideSessionTime(handle);
    if (found.kind === 'expired') {
      return this.#refuse(handle, 'SESSION_EXPIRED', 'the deduplication window of this request has expired');
    }
    // These follow the search for a duplicate, so that the retry of an applied write still gets its receipt.
    if (!checkAllowed(this.#leader, proposal, hindrances) || !this.#checkCapacity(proposal, hindrances))
      return;
    const hasActiveHook = (hindrances & HINDRANCE.guardedKeys) !== 0 || commitHook !== undefined;
    const admitted = hasActiveHook ? this.#leader.hooks.admit(proposal) : command;
    if (admitted === null) return;
    assert(this.#leader.isCurrent && !this.#leader.isPaused, 'only an active leader appends a write');
    assert(this.#undecided.get(id) === undefined, 'a request id has at most one undecided entry');
    const acksEarly =
      ack === 'leader' &&
      timestamp - id.sessionTime <= this.#host.options.sessionWindowMs &&
      id.sessionTime > 0;
    const index = this.#leader.append(admitted, id, ack, proposal.isCoalesced);
    if (isSampled(handle.traceParent))
      this.#leader.traces.add(index, handle.traceParent, this.#leader.minVoterMatch());
    this.#undecided.set(id, index);
    this.#archiver.onWriteAppended(id.client, index);
    this.#wait(index, { handle, ack, id, resultlessIncrementKey, commitHook, acksEarly });
    if (acksEarly) this.#earlyAckIndexes.push(index);
  }

  #needsArchiver({ client }: RequestId, hindrances: Hindrances): boolean {
    return (hindrances & HINDRANCE.busySessions) !== 0 || !this.#replica.machine.dedup.has(client);
  }

  #checkCapacity(proposal: Proposal, hindrances: Hindrances): boolean {
    const { id } = proposal;
    const isTableFull =
      this.#needsArchiver(id, hindrances) && this.#archiver.isNearlyFull(id.client, this.#undecidedCount());
    return checkCapacity(this.#leader, proposal, hindrances, isTableFull);
  }

  #undecidedCount(): number {
    return this.#undecided.size + this.#plain.size;
  }

  #wait(index: number, waiter: Waiter): void {
    const { now } = this.#host;
    markAppended(waiter.handle, now);
    // A retry can wait for an entry that is already durable or committed.
    if (index <= this.#markedDurable) waiter.handle.durableAt = now;
    if (index <= this.#markedCommitted) waiter.handle.replicatedAt = now;
    const waiters = this.#waiters.get(index);
    if (waiters === undefined) this.#waiters.set(index, [waiter]);
    else waiters.push(waiter);
  }

  #fail(
    handle: RequestHandle,
    code: ErrorCode,
    outcome: Outcome,
    text: string,
    details?: ErrorDetails,
  ): void {
    this.#replica.fail(handle, code, text, outcome, { epoch: this.#leader.epoch, ...details });
  }

  /**
   * Fails a write with the acknowledgement level `all` after this leader has stepped down. The write is
   * applied, but only the next leader can determine which voters have it.
   */
  #failDeposed(handle: RequestHandle, { index, epoch }: { index: number; epoch: number }): void {
    const text = 'the leader changed before every voter had acknowledged the write';
    this.#fail(handle, 'ACK_NOT_REACHED', 'applied', text, { epoch, version: index });
  }

  #refuse(handle: RequestHandle, code: ErrorCode, message: string, retryAfterMs?: number): void {
    refuse(this.#leader, handle, code, message, retryAfterMs);
  }

  // ---------------------------------------------------------------- plain writes

  /** Returns true if the current record of `request`, a valid write, may be passed to `appendPlain`. */
  acceptsPlain(request: PlainRequests): boolean {
    const { ack } = request;
    const level = ack === 'ACK_DEFAULT' ? this.#host.defaultAck(request.keyspace) : ack;
    return level === 'ACK_QUORUM' && this.#hindrancesOf(request) === 0 && this.#isNew(request);
  }

  #isNew(request: PlainRequests): boolean {
    const { machine } = this.#replica;
    const { sequence, lowWater, sessionTime } = request;
    if (this.#undecided.hasPlain(request) || this.#plain.hasHash(hashOfPlainId(request))) return false;
    return machine.dedup.isNew(request.bytes, request.clientIdAt, sequence, lowWater, sessionTime);
  }

  /** Appends a write that `acceptsPlain` has accepted, and returns the slot in which it waits. One must be free. */
  appendPlain(request: PlainRequests): number {
    const { slots } = this.#host.requests;
    const slot = slots.take(request, hashOfPlainId(request), this.#host.now);
    slots.partition[slot] = this.#replica.partition;
    slots.epoch[slot] = this.#leader.epoch;
    slots.index[slot] = this.#leader.appendPlain(request);
    this.#plain.push(slot);
    return slot;
  }

  /** Like `onDecided`, for a plain entry whose write was new and has been applied. */
  onPlainDecided(entry: EntryReader): void {
    const { index } = entry;
    const { log, machine } = this.#replica;
    if (index !== this.#plain.firstIndex || this.#sessionTimeWaiters.length > 0)
      return this.onDecided(log.entryAt(index), {
        kind: 'applied',
        index,
        epoch: entry.epoch,
        counter: null,
      });
    assert(index <= log.commitIndex, 'a decided entry is committed');
    const { requests } = this.#host;
    const slot = this.#plain.shift();
    requests.slots.logTime[slot] = machine.logTime;
    requests.acknowledge(slot);
  }

  /** Makes the waiting plain writes up to the entry at `index` ordinary waiters. */
  convertPlain(index = this.#replica.log.lastIndex): void {
    while (this.#plain.firstIndex <= index) {
      const entry = this.#replica.log.entryAt(this.#plain.firstIndex);
      const id = entry.requestId!;
      const handle = this.#host.requests.convert(this.#plain.shift());
      assert(!this.#waiters.has(entry.index), 'a retry has not waited for an entry whose write is in a slot');
      this.#undecided.set(id, entry.index);
      this.#waiters.set(entry.index, [
        { handle, ack: 'quorum', id, resultlessIncrementKey: null, commitHook: undefined, acksEarly: false },
      ]);
    }
  }

  // ---------------------------------------------------------------- session times

  /**
   * Replies with the timestamp of a committed entry, which the client must send as `sessionTime` with its
   * writes so that they can be deduplicated (dedup-table.ts). If the latest timestamp is too old, first
   * appends an empty `tick` entry to obtain a recent one.
   */
  #provideSessionTime(handle: RequestHandle): void {
    const recent =
      this.#leader.clock - this.#replica.machine.logTime <= this.#host.options.sessionWindowMs / 4;
    if (recent && this.#leader.serving) return this.#sendSessionTime(handle);
    if (!this.#leader.hasQuorumContact()) {
      return this.#refuse(handle, 'NO_QUORUM', 'no quorum of voters is responding', 250);
    }
    if (this.#host.disk.isExhausted) return this.#refuse(handle, 'DISK_FULL', describeFullDisk(true), 1_000);
    this.#sessionTimeWaiters.push(handle);
    if (this.#leader.serving && !this.#tickPending) {
      this.#tickPending = true;
      this.#leader.append({ kind: 'tick' });
    }
  }

  /**
   * Returns true if the entry's timestamp is recent enough to give to clients as their `sessionTime` for
   * deduplication. A restarted leader decides old entries first, and writes that carried such an old
   * timestamp would be rejected as expired.
   */
  #isUsableAsSessionTime({ epoch, timestamp }: Entry): boolean {
    return epoch === this.#leader.epoch || this.#leader.clock - timestamp <= SESSION_WINDOW_MS / 2;
  }

  #sendSessionTime(handle: RequestHandle): void {
    const { logTime } = this.#replica.machine;
    this.#fail(handle, 'SESSION_TIME', 'not_applied', 'resend with this log time', { logTime });
  }

  // ---------------------------------------------------------------- acknowledgements

  /** Replies to the requests that wait for an entry that has just been decided. */
  onDecided(entry: Entry, result: WriteResult | null): void {
    assert(entry.index <= this.#replica.log.commitIndex, 'a decided entry is committed');
    this.convertPlain(entry.index);
    if (entry.command.kind === 'tick') this.#tickPending = false;
    if (this.#leader.serving && this.#sessionTimeWaiters.length > 0 && this.#isUsableAsSessionTime(entry)) {
      for (const handle of this.#sessionTimeWaiters.splice(0)) this.#sendSessionTime(handle);
    }
    this.#archiver.onDecided(entry);
    if (entry.requestId === null) return;
    this.#undecided.delete(entry.requestId);
    const waiters = this.#waiters.get(entry.index);
    if (waiters === undefined || result === null) return;
    this.#waiters.delete(entry.index);
    for (const waiter of waiters) {
      if (result.kind === 'duplicate') this.#replyToDuplicate(waiter, result.index, result.stored);
      else this.#finish(waiter, result, false);
    }
  }

  #replyToDuplicate(waiter: Waiter, index: number, stored: boolean): void {
    if (!stored) {
      const epoch = this.#replica.log.epochAt(index) ?? 0;
      return this.#finish(waiter, { kind: 'applied', index, epoch, counter: null }, true);
    }
    this.#replica.machine.readResult(waiter.id, (result, error) => {
      if (error !== undefined) {
        const text = 'the result of this request cannot be read now';
        this.#fail(waiter.handle, 'UNAVAILABLE', 'unknown', text, {
          retryAfterMs: OVERLOADED_RETRY_AFTER_MS,
        });
      } else if (result === null) {
        this.#fail(
          waiter.handle,
          'SESSION_EXPIRED',
          'unknown',
          'the result of this request is no longer stored',
        );
      } else this.#finish(waiter, result, true);
    });
  }

  #finish(waiter: Waiter, decided: WriteResult, duplicate: boolean): void {
    const result = locateResult(decided, this.#replica.machine.decidedIndex);
    const { handle, ack } = waiter;
    if (result.kind === 'refused')
      return this.#refuse(handle, result.code, REFUSAL_MESSAGES[result.code] ?? 'the write had no effect');
    if (result.kind === 'duplicate') return;
    const isOnAllVoters = ack === 'all' && this.#leader.awaitAllVoters(result.index);
    // A write whose condition failed has changed nothing, so it need not wait for all voters.
    if (ack === 'all' && !isOnAllVoters && result.kind === 'applied') {
      // For a duplicate request, the original result is read from the store asynchronously. That read can
      // complete after the leadership has ended.
      if (!this.#leader.isCurrent) return this.#failDeposed(handle, result);
      // Clears the mark that the quorum has set: the replication stage lasts until the last voter replies.
      markReplicated(handle, 0, '');
      handle.waitingSince = this.#host.now;
      this.#ackAllWaiters.push({ ...waiter, result, duplicate });
      return;
    }
    this.#succeed(waiter, result, isOnAllVoters ? 'all' : 'quorum', duplicate);
  }

  #succeed(
    { handle, ack, resultlessIncrementKey, commitHook }: Waiter,
    result: DecidedWrite,
    durability: Ack,
    duplicate: boolean,
  ): void {
    assert(
      durability === ack || (durability === 'quorum' && (ack === 'leader' || result.kind === 'condition')),
      'a write that took effect is acknowledged at its level or above',
    );
    if (durability === 'leader') this.#assertMayAcknowledgeEarly(result.index);
    const returnsCounter =
      resultlessIncrementKey === null && result.kind === 'applied' && result.counter !== null;
    const receipt: Receipt = {
      partition: this.#replica.partition,
      epoch: result.kind === 'applied' ? result.epoch : this.#leader.epoch,
      version: result.kind === 'applied' ? (result.firstVersion ?? result.index) : result.version,
      durability,
      logTime: this.#replica.machine.logTime,
      duplicate,
      counter: returnsCounter ? narrowBigInt(result.counter!) : 0,
      conditionFailed: result.kind === 'condition',
      index: result.index,
      // An increment of a sub-counter is a batch internally. The results of its items are not returned to the
      // client.
      items: resultlessIncrementKey === null ? (result.items ?? []).map(toReceiptItem) : [],
      repeated: result.repeated === true,
      salts:
        resultlessIncrementKey === null ? null : this.#leader.hooks.subCountersOf(resultlessIncrementKey),
    };
    if (commitHook === undefined) this.#host.succeed(handle, receipt);
    else commitHook.onResult(result, receipt);
  }

  /**
   * Acknowledges the writes at levels `leader` and `all` that are now sufficiently durable. Called after a
   * local fsync, or after an acknowledgement from the node `follower`.
   */
  acknowledgeFsynced(follower = ''): void {
    this.#markProgress(follower);
    if (this.#earlyAckIndexes.length > 0) this.#acknowledgeEarly();
    if (this.#ackAllWaiters.length > 0) this.#acknowledgeAll(follower);
  }

  /** Marks the time on the requests whose entries have just become durable on this node, or committed. */
  #markProgress(follower: string): void {
    const { now } = this.#host;
    const { durableIndex, commitIndex } = this.#replica.log;
    if (this.#markedDurable < durableIndex) this.#plain.markDurable(this.#markedDurable, durableIndex, now);
    if (this.#markedCommitted < commitIndex)
      this.#plain.markReplicated(this.#markedCommitted, commitIndex, now, follower);
    if (this.#waiters.size > 0) {
      for (let index = this.#markedDurable + 1; index <= durableIndex; index++)
        for (const { handle } of this.#waiters.get(index) ?? NO_WAITERS) handle.durableAt = now;
      for (let index = this.#markedCommitted + 1; index <= commitIndex; index++)
        for (const { handle } of this.#waiters.get(index) ?? NO_WAITERS)
          markReplicated(handle, now, follower);
    }
    this.#markedDurable = Math.max(this.#markedDurable, durableIndex);
    this.#markedCommitted = Math.max(this.#markedCommitted, commitIndex);
  }

  /**
   * Acknowledges the writes with the acknowledgement level `leader` that are durable on this node, provided
   * that a quorum has accepted this leader within the last `LEADER_ACK_LEASE_MS`.
   */
  #acknowledgeEarly(): void {
    if (!this.#hasLease) return;
    const { log } = this.#replica;
    const { epoch } = this.#leader;
    let done = 0;
    while (done < this.#earlyAckIndexes.length && this.#earlyAckIndexes[done]! <= log.durableIndex) {
      const index = this.#earlyAckIndexes[done++]!;
      for (const waiter of this.#takeWaiters(index, ({ acksEarly }) => acksEarly)) {
        log.markAckedEarly(index);
        this.#succeed(waiter, { kind: 'applied', index, epoch, counter: null }, 'leader', false);
      }
    }
    this.#earlyAckIndexes.splice(0, done);
  }

  #assertMayAcknowledgeEarly(index: number): void {
    assert(index <= this.#replica.log.durableIndex, 'an acknowledged write is durable on the leader');
    assert(this.#hasLease, 'a write is acknowledged before its commit only within the lease');
  }

  get #hasLease(): boolean {
    return this.#host.now - this.#leader.quorumContactAt() <= LEADER_ACK_LEASE_MS;
  }

  /** Removes and returns the waiters of the entry at `index` that satisfy `matches`. */
  #takeWaiters(index: number, matches: (waiter: Waiter) => boolean): Waiter[] {
    const waiters = this.#waiters.get(index) ?? [];
    const remaining = waiters.filter((waiter) => !matches(waiter));
    if (remaining.length > 0) this.#waiters.set(index, remaining);
    else this.#waiters.delete(index);
    return waiters.filter(matches);
  }

  /** Acknowledges the writes at level `all` that are now durable on every voter. */
  #acknowledgeAll(follower: string): void {
    const match = this.#leader.minVoterMatch();
    const remaining: AckAllWaiter[] = [];
    for (const waiter of this.#ackAllWaiters) {
      if (waiter.result.index <= match) {
        markReplicated(waiter.handle, this.#host.now, follower);
        this.#succeed(waiter, waiter.result, 'all', waiter.duplicate);
      } else remaining.push(waiter);
    }
    this.#ackAllWaiters = remaining;
  }

  // ---------------------------------------------------------------- deadlines and shutdown

  /**
   * True if writes are not throttled, and no request waits for the throttle, for all voters, for a
   * `sessionTime` timestamp or for the session archive.
   */
  get isIdle(): boolean {
    return (
      this.#throttled.length + this.#ackAllWaiters.length + this.#sessionTimeWaiters.length === 0 &&
      this.throttle === null &&
      this.#archiver.isIdle
    );
  }

  /** Releases throttled writes, archives idle sessions, and fails the requests that are past their deadline. */
  tick(): void {
    const { now } = this.#host;
    this.#releaseThrottled();
    const code = this.#leader.hasQuorumContact() ? 'DEADLINE_EXCEEDED' : 'NO_QUORUM';
    const isLate = ({ handle }: Pick<Waiter, 'handle'>): boolean => handle.deadline <= now;
    this.#archiver.tick();
    const isOver = (proposal: Proposal): boolean =>
      code === 'NO_QUORUM' || isLate(proposal) || !this.#host.isOpen(proposal.handle);
    for (const { handle } of this.#archiver.take(isOver))
      this.#refuse(handle, code, "the client's deduplication session could not be loaded in time");
    if (this.#plain.hasLate(now)) this.convertPlain();
    for (const [index, waiters] of this.#waiters) {
      if (!waiters.some(isLate)) continue;
      for (const { handle } of this.#takeWaiters(index, isLate))
        this.#fail(handle, code, 'unknown', 'the write was appended, but not committed in time');
    }
    this.#ackAllWaiters = this.#ackAllWaiters.filter((waiter) => {
      if (waiter.handle.deadline > now) return true;
      const match = this.#leader.voters.countDurable(waiter.result.index);
      const voters = this.#leader.voters.all.length;
      const text = `${match} of ${voters} voters have the write`;
      const { epoch } = waiter.result;
      const receipt = { epoch, version: waiter.result.index, reached: match, voters };
      this.#fail(waiter.handle, 'ACK_NOT_REACHED', 'applied', text, receipt);
      return false;
    });
    this.#sessionTimeWaiters = this.#sessionTimeWaiters.filter((handle) => {
      if (handle.deadline > now) return true;
      this.#refuse(handle, code, 'no entry was committed in time');
      return false;
    });
  }

  /**
   * Fails all pending requests when the leadership ends. The outcome is `unknown` for a write that is
   * appended but undecided, `applied` for a decided write, and `not_applied` otherwise.
   */
  end(): void {
    this.convertPlain();
    for (const waiters of this.#waiters.values()) {
      for (const waiter of waiters) {
        this.#fail(
          waiter.handle,
          'NOT_LEADER',
          'unknown',
          'the leader changed before the write was committed',
        );
      }
    }
    for (const waiter of this.#ackAllWaiters) {
      this.#failDeposed(waiter.handle, waiter.result);
    }
    for (const handle of this.#sessionTimeWaiters)
      this.#refuse(handle, 'NOT_LEADER', 'this node is no longer the leader');
    for (const { handle } of [...this.#throttled, ...this.#archiver.take(() => true)])
      this.#refuse(handle, 'NOT_LEADER', 'this node is no longer the leader');
    this.#throttled = [];
    this.#waiters.clear();
    this.#ackAllWaiters = [];
    this.#sessionTimeWaiters = [];
  }
}
