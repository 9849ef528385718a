/**
 * Where a write is taken and acknowledged: from a client's request to an entry in the leader's log (`propose`), and from its
 * decision back to the reply (`decided`), or to what its client is told when the leader is deposed (`end`). The level
 * decides when the reply leaves: `quorum` in `decided`; `leader`, which a failover may lose, and `all` in `acknowledgeFsynced`
 * (docs/internals/protocol.md, "Writes"). commands.ts translates the request into the entry's command.
 * INVARIANT: a request id has at most one undecided entry in this leader's log; a `leader` acknowledgement leaves only
 * for a blind write that is durable here, while a quorum has been heard from within the lease.
 */

import type { ErrorCode, ErrorDetails, Outcome } from '../../../common/errors.ts';
import {
  LEADER_ACK_LEASE_MS,
  OVERLOADED_RETRY_AFTER_MS,
  REQUESTS_REMEMBERED_MAX,
  SESSION_SEQUENCES_MAX,
  SESSION_WINDOW_MS,
  SESSIONS_MAX,
} from '../../../common/limits.ts';
import { narrowBigInt } from '../../../common/text.ts';
import type { ReceiptItem, Request } from '../../../wire/protocol/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import {
  type Ack,
  dependsOnLostKey,
  type Entry,
  type ItemResult,
  isBlind,
  lostKeyError,
  type RequestId,
  userKey,
  type WriteResult,
} from '../state/index.ts';
import type { WriteThrottle } from '../transfers/index.ts';
import { buildCommand, resolveAck } from './commands.ts';
import type { Leader } from './leader.ts';
import type { Replica } from './replica.ts';
import type { Proposal } from './write-gate.ts';

interface Waiter {
  readonly handle: RequestHandle;
  readonly ack: Ack;
  readonly id: RequestId;
  /** May be answered as soon as it is durable here. */
  readonly acksEarly: boolean;
  /** As of its proposal. */
  readonly unread: Uint8Array | null;
}

/** A decided write that waits for every voter. */
interface AckAllWaiter extends Waiter {
  readonly result: Extract<WriteResult, { kind: 'applied' }>;
  readonly duplicate: boolean;
}

function idKey(id: RequestId): string {
  return `${id.client}${id.sequence}`;
}

function toReceiptItem({ failed, version, counter }: ItemResult): ReceiptItem {
  return { conditionFailed: failed, version, counter: counter === null ? 0 : narrowBigInt(counter) };
}

/** Takes, tracks and answers the writes of one leadership. */
export class WritePath {
  readonly #host: Host;
  readonly #replica: Replica;
  readonly #leader: Leader;
  /** Clients that wait for the decision of the entry at an index. */
  readonly #waiters = new Map<number, Waiter[]>();
  /** Undecided request ids → index. */
  readonly #pending = new Map<string, number>();
  /** Indexes with early waiters, ascending. */
  #earlyAckIndexes: number[] = [];
  #ackAllWaiters: AckAllWaiter[] = [];
  /** Requests that need a session time, until a recent entry is committed. */
  #sessionTimeWaiters: RequestHandle[] = [];
  /** Set while writers are slowed down for a learner (catch-up.ts). */
  throttle: WriteThrottle | null = null;
  /** Held back while a learner has to catch up, in order; bounded like all open requests. */
  #throttled: Proposal[] = [];
  #tickPending = false;

  constructor(replica: Replica, leader: Leader) {
    this.#host = replica.host;
    this.#replica = replica;
    this.#leader = leader;
    for (const { requestId, index } of replica.log.entriesAbove(replica.machine.decidedIndex))
      if (requestId !== null) this.#pending.set(idKey(requestId), index);
  }

  /** Takes a checked write: appends it, holds it back for a while, or answers at once. `client`: its 16 bytes as a latin1 string. */
  propose(handle: RequestHandle, request: Request, client: string): void {
    const { sequence, lowWater, sessionTime } = request;
    const id: RequestId = { client, sequence, lowWater, sessionTime };
    const command = buildCommand(request, this.#leader.clock, this.#host.options.idempotencyMs);
    const unread = request.increment?.unread === true ? userKey(request.keyspace, request.key) : null;
    const proposal = { handle, id, ack: resolveAck(request, command, this.#host), command, unread };
    if (this.#throttled.length === 0 && this.#passesThrottle()) this.submit(proposal);
    else this.#throttled.push(proposal);
  }

  #passesThrottle(): boolean {
    return this.throttle?.tryAcquire(this.#host.now) ?? true;
  }

  /** Takes writes that were held back, as the throttle allows. */
  #releaseThrottled(): void {
    while (this.#throttled.length > 0 && !this.#leader.isPaused && this.#passesThrottle()) {
      const proposal = this.#throttled.shift()!;
      if (this.#host.isOpen(proposal.handle)) this.submit(proposal);
    }
    this.#throttled = this.#throttled.filter(({ handle }) => {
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

  /** Appends a write, unless it has been before or cannot be. */
  submit(proposal: Proposal): void {
    const { handle, id, ack, command, unread } = proposal;
    if (ack === 'leader' && !isBlind(command)) {
      return this.#refuse(
        handle,
        'CONDITION_UNSUPPORTED',
        'the result of a conditional write is known only at commit; use a higher acknowledgement level',
      );
    }
    const timestamp = this.#leader.clock;
    const pendingIndex = this.#pending.get(idKey(id));
    if (pendingIndex !== undefined) {
      return this.#wait(pendingIndex, { handle, ack, id, unread, acksEarly: false });
    }
    const found = this.#replica.machine.dedup.lookup(id, timestamp);
    if (found.kind === 'seen') {
      return this.#replyToDuplicate({ handle, ack, id, unread, acksEarly: false }, found.index, found.stored);
    }
    if (found.kind === 'unknown') return this.#provideSessionTime(handle);
    if (found.kind === 'expired') {
      return this.#refuse(handle, 'SESSION_EXPIRED', 'the deduplication window of this request has expired');
    }
    if (id.sessionTime <= (this.#replica.meta.forgotAt ?? -1)) {
      return this.#refuse(
        handle,
        'SESSION_EXPIRED',
        'the state of this session was lost because of data damage',
      );
    }
    const { lost } = this.#replica.meta;
    if (lost !== undefined && dependsOnLostKey(lost, command))
      return this.#host.fail(handle, lostKeyError(this.#replica.partition));
    if (found.kind === 'full' || this.#isDedupNearlyFull(id.client)) {
      return this.#refuse(handle, 'OVERLOADED', 'the limit of client sessions has been reached', 1_000);
    }
    if (id.sequence - id.lowWater >= SESSION_SEQUENCES_MAX * 2) {
      return this.#refuse(handle, 'INVALID_ARGUMENT', 'the sequence is too far above the low water');
    }
    if (this.#host.diskFull) return this.#refuse(handle, 'DISK_FULL', 'the leader has no disk space', 1_000);
    if (this.#host.overloaded) {
      return this.#refuse(
        handle,
        'OVERLOADED',
        'too many writes are waiting to be applied; retry later',
        OVERLOADED_RETRY_AFTER_MS,
      );
    }
    if (!this.#leader.hasQuorumContact()) {
      return this.#refuse(handle, 'NO_QUORUM', 'no quorum of voters is responding', 250);
    }
    if (this.#leader.gate?.intercept(proposal)) return;
    const acksEarly =
      ack === 'leader' &&
      timestamp - id.sessionTime <= this.#host.options.sessionWindowMs &&
      id.sessionTime > 0;
    const index = this.#leader.append(command, id, ack);
    this.#pending.set(idKey(id), index);
    this.#wait(index, { handle, ack, id, unread, acksEarly });
    if (acksEarly) this.#earlyAckIndexes.push(index);
  }

  /** A client without a session may find none left when its write is decided: too late for a `leader` acknowledgement. */
  #isDedupNearlyFull(client: string): boolean {
    const { dedup } = this.#replica.machine;
    if (dedup.requests + this.#pending.size >= REQUESTS_REMEMBERED_MAX) return true;
    if (dedup.has(client)) return false;
    return this.#host.dedupFull || dedup.size + this.#pending.size >= SESSIONS_MAX;
  }

  #wait(index: number, waiter: Waiter): void {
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

  /** The write is in effect; who has it only the next leader can tell. */
  #failDeposed(handle: RequestHandle, { index, epoch }: { index: number; epoch: number }): void {
    const text = 'the leader changed before every voter had acknowledged the write';
    this.#fail(handle, 'ACK_NOT_REACHED', 'applied', text, { epoch, version: index });
  }

  #refuse(handle: RequestHandle, code: ErrorCode, message: string, retryAfterMs?: number): void {
    this.#fail(handle, code, 'not_applied', message, { retryAfterMs });
  }

  // ---------------------------------------------------------------- session times

  /** Tells the timestamp of a committed entry; when that is old, appends one that only advances the log time first. */
  #provideSessionTime(handle: RequestHandle): void {
    const recent =
      this.#host.wallMs - this.#replica.machine.mark.logTime <= this.#host.options.sessionWindowMs / 4;
    if (recent && this.#leader.serving) return this.#sendSessionTime(handle);
    if (!this.#leader.hasQuorumContact()) {
      return this.#refuse(handle, 'NO_QUORUM', 'no quorum of voters is responding', 250);
    }
    if (this.#host.diskFull) return this.#refuse(handle, 'DISK_FULL', 'the leader has no disk space', 1_000);
    this.#sessionTimeWaiters.push(handle);
    if (this.#leader.serving && !this.#tickPending) {
      this.#tickPending = true;
      this.#leader.append({ kind: 'tick' });
    }
  }

  /** A leader that has started again decides old entries first: a session of their time would be over at once. */
  #opensSessions({ epoch, timestamp }: Entry): boolean {
    return epoch === this.#leader.epoch || this.#leader.clock - timestamp <= SESSION_WINDOW_MS / 2;
  }

  #sendSessionTime(handle: RequestHandle): void {
    const { logTime } = this.#replica.machine.mark;
    this.#fail(handle, 'SESSION_TIME', 'not_applied', 'resend with this log time', { logTime });
  }

  // ---------------------------------------------------------------- acknowledgements

  /** An entry was decided: answers those who wait for it. */
  onDecided(entry: Entry, result: WriteResult | null): void {
    if (entry.command.kind === 'tick') this.#tickPending = false;
    if (this.#leader.serving && this.#sessionTimeWaiters.length > 0 && this.#opensSessions(entry)) {
      for (const handle of this.#sessionTimeWaiters.splice(0)) this.#sendSessionTime(handle);
    }
    if (entry.requestId !== null) this.#pending.delete(idKey(entry.requestId));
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
    this.#replica.machine.readResult(waiter.id, (result) => {
      if (result === null) {
        this.#fail(
          waiter.handle,
          'SESSION_EXPIRED',
          'unknown',
          'the result of this request is no longer stored',
        );
      } else this.#finish(waiter, result, true);
    });
  }

  #finish(waiter: Waiter, result: WriteResult, duplicate: boolean): void {
    const { handle, ack } = waiter;
    if (result.kind === 'refused') {
      return this.#refuse(handle, result.code, 'the write was rejected and had no effect');
    }
    if (result.kind === 'duplicate') return;
    const isOnAllVoters = ack === 'all' && this.#leader.minVoterMatch() >= result.index;
    // A condition that did not hold has written nothing that voters could have.
    if (ack === 'all' && !isOnAllVoters && result.kind === 'applied') {
      // A stored result may come back after the end.
      if (!this.#leader.isCurrent) return this.#failDeposed(handle, result);
      this.#ackAllWaiters.push({ ...waiter, result, duplicate });
      return;
    }
    this.#succeed(waiter, result, isOnAllVoters ? 'all' : 'quorum', duplicate);
  }

  #succeed(
    { handle, unread }: Waiter,
    result: Extract<WriteResult, { kind: 'applied' | 'condition' }>,
    durability: Ack,
    duplicate: boolean,
  ): void {
    const returnsCounter = unread === null && result.kind === 'applied' && result.counter !== null;
    this.#host.succeed(handle, {
      partition: this.#replica.partition,
      epoch: result.kind === 'applied' ? result.epoch : this.#leader.epoch,
      version: result.kind === 'applied' ? result.index : result.version,
      durability,
      logTime: this.#replica.machine.mark.logTime,
      duplicate,
      counter: returnsCounter ? narrowBigInt(result.counter!) : 0,
      conditionFailed: result.kind === 'condition',
      index: result.index,
      // Those of a sub-counter are its leader's affair.
      items: unread === null ? (result.items ?? []).map(toReceiptItem) : [],
      repeated: result.repeated === true,
      salts: unread === null ? null : (this.#leader.gate?.subCountersOf(unread) ?? null),
    });
  }

  /** More is durable, here or at another replica: answers the writes at `leader` and at `all` that have waited for it. */
  acknowledgeFsynced(): void {
    if (this.#earlyAckIndexes.length > 0) this.#acknowledgeEarly();
    if (this.#ackAllWaiters.length > 0) this.#acknowledgeAll();
  }

  /** Answers `leader` writes up to the durable index, if a quorum has been heard of within the lease. */
  #acknowledgeEarly(): void {
    if (this.#host.now - this.#leader.quorumContactAt() > LEADER_ACK_LEASE_MS) return;
    const { log } = this.#replica;
    const { epoch } = this.#leader;
    let done = 0;
    while (done < this.#earlyAckIndexes.length && this.#earlyAckIndexes[done]! <= log.durableIndex) {
      const index = this.#earlyAckIndexes[done++]!;
      for (const waiter of this.#takeWaiters(index, ({ acksEarly }) => acksEarly)) {
        const item = log.at(index);
        if (item !== undefined) item.isAckedEarly = true;
        this.#succeed(waiter, { kind: 'applied', index, epoch, counter: null }, 'leader', false);
      }
    }
    this.#earlyAckIndexes.splice(0, done);
  }

  /** Removes some of those who wait for an entry, and returns them. */
  #takeWaiters(index: number, matches: (waiter: Waiter) => boolean): Waiter[] {
    const waiters = this.#waiters.get(index) ?? [];
    const remaining = waiters.filter((waiter) => !matches(waiter));
    if (remaining.length > 0) this.#waiters.set(index, remaining);
    else this.#waiters.delete(index);
    return waiters.filter(matches);
  }

  /** Answers `all` writes that every voter has now. */
  #acknowledgeAll(): void {
    const match = this.#leader.minVoterMatch();
    const remaining: AckAllWaiter[] = [];
    for (const waiter of this.#ackAllWaiters) {
      if (waiter.result.index <= match) this.#succeed(waiter, waiter.result, 'all', waiter.duplicate);
      else remaining.push(waiter);
    }
    this.#ackAllWaiters = remaining;
  }

  // ---------------------------------------------------------------- deadlines and the end

  /** Nobody waits but for an entry of the log. */
  get isIdle(): boolean {
    return (
      this.#throttled.length + this.#ackAllWaiters.length + this.#sessionTimeWaiters.length === 0 &&
      this.throttle === null
    );
  }

  /** Ends what is past its deadline. */
  tick(): void {
    const { now } = this.#host;
    this.#releaseThrottled();
    const code = this.#leader.hasQuorumContact() ? 'DEADLINE_EXCEEDED' : 'NO_QUORUM';
    const isLate = ({ handle }: Waiter): boolean => handle.deadline <= now;
    for (const [index, waiters] of this.#waiters) {
      if (!waiters.some(isLate)) continue;
      for (const { handle } of this.#takeWaiters(index, isLate))
        this.#fail(handle, code, 'unknown', 'the write was appended, but not committed in time');
    }
    this.#ackAllWaiters = this.#ackAllWaiters.filter((waiter) => {
      if (waiter.handle.deadline > now) return true;
      const { match, voters } = this.#leader.ackCount(waiter.result.index);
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

  /** The leadership ends: what was appended is unknown, what was decided is applied. */
  end(): void {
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
    for (const handle of this.#sessionTimeWaiters) this.#refuse(handle, 'NOT_LEADER', 'deposed');
    for (const { handle } of this.#throttled) this.#refuse(handle, 'NOT_LEADER', 'deposed');
    this.#throttled = [];
    this.#waiters.clear();
    this.#ackAllWaiters = [];
    this.#sessionTimeWaiters = [];
  }
}
