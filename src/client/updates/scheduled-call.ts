/**
 * Takes one transaction or update through its waits: for a slot (run-slots.ts), for its turn on contended keys
 * (call-turns.ts), and for the application's function. Its timeout, its signal and `destroy` end each of them.
 * INVARIANT: no commit is in flight during a wait, so an interrupted call has the outcome `not_applied`.
 * INVARIANT: only an answer to another call extends the deadline of a waiting call, and never an explicit `timeoutMs`.
 * INVARIANT: a call that waits for a turn has no slot, and a call inside the function of another waits for neither,
 * unless that function began without both.
 */

import { asBuffer, ownCopy } from '../../common/bytes/bytes.ts';
import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { CLIENT_HELD_BYTES_MAX, RESERVATION_MS_MAX } from '../../common/limits.ts';
import { type CallOptions, checkSignal, timeoutOf } from '../calls/index.ts';
import type { Scheduler, Slot, SlotOutcome, SlotUser, WrittenKey } from '../contention/index.ts';
import { CallTurns, type TurnKeys } from '../contention/index.ts';
import type { KeyspaceContext } from '../context/index.ts';
import { CallDeadline, cancelled } from '../context/index.ts';
import { enclosingQueuedCall, isInsideFunction, type QueuedCall, retryClass } from '../engine/index.ts';

/** A request that is pending at the deadline gets this long to fail, because its own error names the cause. */
const REQUEST_GRACE_MS = 250;
/** The estimated memory of each key on which a call waits for its turn. */
const TURN_KEY_BYTES = 512;
/** The lane of the calls whose turn has begun. */
const TURN_LANE = 'turn';

/** How a call is queued. */
export interface Queueing {
  /** The size of the keys and values that the call holds while it waits. */
  readonly bytes?: number;
  /** The part of a slot that the call takes. Defaults to 1. */
  readonly share?: number;
  /** True for the bookkeeping of workers and consumers, which limits itself and must not wait behind a burst. */
  readonly isUrgent?: boolean;
  /** True if the steps begin during the call even without a slot, so that only their requests wait for one. */
  readonly startsAtOnce?: boolean;
}

/** A call's request for a turn on its keys. */
export interface TurnRequest extends TurnKeys {
  /** The duration of the call's last attempt. */
  readonly attemptMs: number;
  /** The time that must remain at the commit. */
  readonly marginMs: number;
  /** The code of the error if the call's own `timeoutMs` ends before its turn. */
  readonly timeoutCode: ErrorCode;
}

interface TurnWait extends TurnRequest {
  /** A key on which another call comes first. */
  readonly busyKey: WrittenKey;
}

const WITHDRAWALS: ReadonlySet<ErrorCode> = new Set(['CANCELLED', 'CLOSED']);

function outcomeOf(error: unknown): SlotOutcome {
  if (!(error instanceof RingkeepError)) return 'answered';
  if (WITHDRAWALS.has(error.code)) return 'withdrawn';
  return error.code !== 'DEADLINE_EXCEEDED' && retryClass(error.code) === 'never' ? 'answered' : 'unanswered';
}

/** One call of `transaction`, `update` or a method that is built on them. */
export class ScheduledCall implements SlotUser, QueuedCall {
  readonly turns: CallTurns;
  readonly deadline: CallDeadline;
  readonly timeoutMs: number;
  readonly progress: SlotUser['progress'];
  readonly share: number;
  keyCount = 1;
  /** The time that the call has spent in queues. */
  waitedMs = 0;
  /** The error with which the call was interrupted, if it was. */
  interruption: RingkeepError | null = null;
  readonly #scheduler: Scheduler;
  readonly #keyspace: string;
  readonly #signal: AbortSignal | undefined;
  /** True without an explicit `timeoutMs`: time in a queue then counts only while the queue stands still. */
  readonly #isSliding: boolean;
  readonly #mayWait: boolean;
  readonly #startsAtOnce: boolean;
  readonly #bytes: number;
  readonly #outer = enclosingQueuedCall();
  /** The time that the call has left when its current wait ends, if its timeout slides. */
  #budgetMs: number;
  /** Settles when the call has got the slot for which its requests wait. */
  #resuming: Promise<void> | null = null;
  #slot: Slot | null = null;
  #heldBytes = 0;
  #turnBytes = 0;
  /** The number of calls inside this one's function that wait in a queue. */
  #nestedWaits = 0;
  #isQueued = false;
  /** The function of a call can outlive it, and must then take neither a slot nor a turn. */
  #hasEnded = false;
  #onWake: (() => void) | null = null;

  /** Throws INVALID_ARGUMENT for a bad `timeoutMs` or `signal`. */
  constructor(
    context: KeyspaceContext,
    options: CallOptions,
    progress: SlotUser['progress'],
    queueing: Queueing = {},
  ) {
    checkSignal(options.signal);
    this.timeoutMs = timeoutOf(context, options);
    this.deadline = new CallDeadline(options, this.timeoutMs);
    this.#budgetMs = this.timeoutMs;
    this.progress = progress;
    this.share = queueing.share ?? 1;
    this.#scheduler = context.scheduler;
    this.turns = new CallTurns(context.scheduler.turns, progress);
    this.#keyspace = context.name;
    this.#signal = options.signal ?? undefined;
    this.#isSliding = options.timeoutMs === undefined;
    this.#mayWait = !queueing.isUrgent && (!isInsideFunction() || this.#outer !== null);
    this.#startsAtOnce = queueing.startsAtOnce === true;
    this.#bytes = queueing.bytes ?? 0;
  }

  /** Runs the call's `steps`, at once if a slot is free, and settles like them. Rejects with OVERLOADED if the queue is full. */
  async run<R>(steps: () => Promise<R>): Promise<R> {
    let failure: unknown;
    this.#scheduler.openCount++;
    this.#scheduler.openBytes += this.#bytes;
    try {
      if (this.#mayWait && !this.#requestSlot(`${this.#isSliding}:${this.#keyspace}`)) {
        this.#enterQueue();
        // Nothing is sent while the application makes its calls in a synchronous loop, which may take seconds.
        queueMicrotask(() => this.#slide(performance.now()));
        if (this.#startsAtOnce) this.#holdRequests();
        else await this.#wait(null);
      }
      return await steps();
    } catch (error) {
      failure = error;
      throw error;
    } finally {
      const outcome = this.#isQueued || !this.#mayWait ? 'withdrawn' : outcomeOf(failure);
      if (outcome !== 'withdrawn') this.#scheduler.lastFailure = outcome === 'answered' ? undefined : failure;
      this.#hasEnded = true;
      this.hold(0);
      this.turns.end(outcome === 'answered');
      this.#releaseSlot(outcome);
      this.#scheduler.openCount--;
      this.#scheduler.openBytes -= this.#bytes + this.#turnBytes;
      this.wake();
    }
  }

  wake(): void {
    this.#onWake?.();
  }

  /** Sends a request that follows code of the application, during which the call may have lost its slot. */
  send<R>(request: () => Promise<R>): Promise<R> {
    if (this.interruption !== null) return Promise.reject(this.interruption);
    if (this.#slot?.state === 'suspended' && !this.#scheduler.slots.resume(this.#slot)) {
      this.#budgetMs = this.deadline.remainingMs;
      this.#holdRequests();
    }
    return this.#resuming?.then(request) ?? request();
  }

  /** Settles when the call has its slot. Null unless its requests are waiting for one. */
  get pendingSlot(): Promise<void> | null {
    return this.#resuming;
  }

  #holdRequests(): void {
    this.#resuming = this.#wait(null).then(() => {
      this.#resuming = null;
    });
    // The call's next request gets the error.
    this.#resuming.catch(() => {});
  }

  /** Returns whether the call may keep values of this size while it waits. Half of the limit is left for new calls. */
  canHold(bytes: number): boolean {
    const addedBytes = bytes - this.#heldBytes;
    return addedBytes <= 0 || this.#scheduler.heldBytes + addedBytes <= CLIENT_HELD_BYTES_MAX / 2;
  }

  /** Records the size of the values that the call's function holds from now on. */
  hold(bytes: number): void {
    this.#scheduler.heldBytes += bytes - this.#heldBytes;
    this.#heldBytes = bytes;
  }

  /** Returns whether other calls are taking one of these turns, so that this one should join them. */
  mustTakeTurn(wanted: () => readonly TurnKeys[]): boolean {
    if (this.#scheduler.turns.isEmpty || !this.#mayWait) return false;
    return wanted().some((keys) => this.turns.canTake(keys) && this.turns.findBusy(keys) !== undefined);
  }

  /** Takes a turn on keys, unless the call has had it. Returns null if it need not wait for other calls. */
  takeTurn(request: TurnRequest): Promise<void> | null {
    if (!this.#mayWait || this.#hasEnded || !this.turns.canTake(request)) return null;
    const busyKey = this.turns.findBusy(request);
    this.turns.take(request, RESERVATION_MS_MAX + 2 * request.attemptMs, (answeredAt) => {
      this.#slide(answeredAt);
      this.wake();
    });
    return busyKey === undefined ? null : this.#waitForTurn({ ...request, busyKey });
  }

  async #waitForTurn(wait: TurnWait): Promise<void> {
    this.#releaseSlot('withdrawn');
    const bytes = wait.keys.size * TURN_KEY_BYTES;
    this.#scheduler.openBytes += bytes - this.#turnBytes;
    this.#turnBytes = bytes;
    this.#enterQueue();
    this.#slide(performance.now());
    await this.#wait(wait);
    if (!this.#hasEnded && !this.#requestSlot(TURN_LANE)) await this.#wait(wait);
  }

  /** Records that the cluster has refused an attempt because of a conflict. */
  recordConflict(): void {
    if (this.#mayWait) this.#scheduler.slots.limit.recordConflict();
    this.turns.recordConflict();
  }

  async awaitNested(wait: Promise<void>): Promise<void> {
    const budgetMs = this.#isQueued ? this.#budgetMs : this.deadline.remainingMs;
    this.#nestedWaits++;
    try {
      await wait;
      if (this.#isSliding) this.deadline.extendTo(performance.now() + budgetMs);
    } finally {
      this.#nestedWaits--;
    }
  }

  /** Settles like `work`, which may never settle, unless the call ends first. `subject` names the work in the error. */
  race<R>(work: Promise<R>, subject: string): Promise<R> {
    return this.#interruptible(
      work,
      () => {
        if (this.#isSliding && (this.#nestedWaits > 0 || this.turns.isBlocked)) return this.timeoutMs;
        const remainingMs = this.#remainingMs();
        return remainingMs > 0 || this.progress() === null ? remainingMs : remainingMs + REQUEST_GRACE_MS;
      },
      () =>
        new RingkeepError(
          'DEADLINE_EXCEEDED',
          `${subject} did not end within the timeout of ${Math.round(this.timeoutMs)} ms, so nothing was written`,
        ),
    );
  }

  /** Returns true if the call may run at once. */
  #requestSlot(lane: string): boolean {
    this.#slot = this.#scheduler.slots.request(this, lane);
    return this.#slot.state === 'running';
  }

  #releaseSlot(outcome: SlotOutcome): void {
    if (this.#slot !== null) this.#scheduler.slots.release(this.#slot, outcome);
    this.#slot = null;
  }

  #slide(answeredAt: number): void {
    if (this.#isSliding) this.deadline.extendTo(answeredAt + this.#budgetMs);
  }

  #enterQueue(): void {
    this.#isQueued = true;
    this.#budgetMs = this.timeoutMs;
    this.#scheduler.checkRoom();
  }

  /** Returns the time until the deadline, after it has been extended by the progress of the call's queue. */
  #remainingMs(): number {
    if (this.#isQueued && this.#slot !== null) this.#slide(this.#scheduler.slots.answeredAt);
    // Every turn ends, and the next call then learns whether the queue has made progress.
    return this.#isSliding && this.turns.isBlocked ? Infinity : this.deadline.remainingMs;
  }

  /** Waits for the slot that the call has requested, or else for its turn. */
  async #wait(turn: TurnWait | null): Promise<void> {
    const startedAt = performance.now();
    const graceMs = this.#isSliding ? REQUEST_GRACE_MS : 0;
    const woken = new Promise<void>((resolve) => {
      this.#onWake = resolve;
    });
    this.#isQueued = true;
    const wait = this.#interruptible(
      woken,
      () => this.#remainingMs() + graceMs,
      () => this.#queueTimeout(turn),
    );
    await (this.#outer?.awaitNested(wait) ?? wait);
    this.waitedMs += performance.now() - startedAt;
    // Under lasting overload, every call would otherwise start just before its deadline, and none would commit.
    const neededMs = Math.min(
      this.#budgetMs / 2,
      2 * this.#scheduler.slots.typicalMs + (turn?.marginMs ?? 0),
    );
    if (this.#remainingMs() <= neededMs) throw this.#queueTimeout(turn);
    this.#isQueued = false;
  }

  #queueTimeout(turn: TurnWait | null): RingkeepError {
    const { lastFailure: cause } = this.#scheduler;
    const busyKey = turn && { keyspace: turn.busyKey.keyspace, key: ownCopy(asBuffer(turn.busyKey.key)) };
    const where = busyKey === null ? '' : ' on the same key';
    const reason = cause instanceof Error ? `. The last of those failed with ${cause.message}` : '';
    return new RingkeepError(
      turn === null || this.#isSliding ? 'DEADLINE_EXCEEDED' : turn.timeoutCode,
      `the call timed out behind other transactions or updates of this client${where}, so nothing was written${reason}`,
      'not_applied',
      { cause, ...busyKey },
    );
  }

  #interruptible<R>(work: Promise<R>, remainingMs: () => number, timeout: () => RingkeepError): Promise<R> {
    const { aborts, destroySignal } = this.#scheduler;
    const signal = this.#signal;
    return new Promise<R>((resolve, reject) => {
      let timer: NodeJS.Timeout | undefined;
      const stop = (): void => {
        clearTimeout(timer);
        aborts.remove(destroySignal, check);
        if (signal !== undefined) aborts.remove(signal, check);
      };
      const fail = (error: unknown): void => {
        stop();
        reject(error);
      };
      const check = (): void => {
        const leftMs = remainingMs();
        if (signal?.aborted) this.interruption = cancelled(signal);
        else if (destroySignal.aborted)
          this.interruption = new RingkeepError('CLOSED', 'the client was closed');
        else if (leftMs <= 0) this.interruption = timeout();
        if (this.interruption !== null) fail(this.interruption);
        else if (leftMs < Infinity) timer = setTimeout(check, Math.ceil(leftMs));
      };
      aborts.add(destroySignal, check);
      if (signal !== undefined) aborts.add(signal, check);
      work.then((result) => {
        stop();
        resolve(result);
      }, fail);
      check();
    });
  }
}
