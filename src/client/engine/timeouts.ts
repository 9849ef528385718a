/**
 * Enforces the timeouts of operations and attempts, and everything else that is due after some time: retries, hedges
 * and the end of a wait for the connection. One periodic check covers all operations, so they need no timers of their
 * own. It runs only while something is pending, so an idle client does not keep the process alive. It slows down while
 * the client only waits for a connection or for changes, because one process may have thousands of such clients.
 * INVARIANT: an operation ends at the latest in the first check after its deadline.
 */

import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import type { Clock } from '../../common/time/clock.ts';
import { isSubscriptionPoll } from '../../wire/protocol/index.ts';
import { runDetached } from './async-context.ts';
import type { AttemptSender } from './attempt-sender.ts';
import type { Backlog } from './backlog.ts';
import type { Dialer } from './dialer.ts';
import { type Hedging, isOverdue, isSlow } from './hedging.ts';
import type { LinkedList } from './linked-list.ts';
import type { Attempt, Operation } from './operation.ts';
import type { ReadyWaiters } from './ready-waiters.ts';
import { deadlineError } from './retry-decision.ts';
import { attemptTimeMs, type RetryOptions } from './retry-policy.ts';
import type { Routes } from './routes.ts';

/** The interval of the check, and thus the granularity of all timeouts, in ms. */
const SWEEP_MS = 20;
/** While the client only waits, the interval grows to this fraction of the time that it has waited, up to SWEEP_MS_MAX. */
const WAITED_FRACTION = 1 / 8;
const SWEEP_MS_MAX = 200;
/**
 * The maximum time subtracted from the timeout sent to the server, in ms, so that the server's own timeout
 * error arrives before the client abandons the attempt.
 */
const REPLY_MARGIN_MS = 50;

/** The parts of the client that the check visits, and its callbacks into the retry loop (runner.ts). */
export interface TimeoutsHost {
  readonly clock: Clock;
  readonly retry: RetryOptions;
  readonly inFlight: LinkedList<Operation>;
  readonly backlog: Backlog;
  readonly dialer: Dialer;
  readonly routes: Routes;
  readonly sender: AttemptSender;
  readonly hedging: Hedging;
  readonly ready: ReadyWaiters;
  /** Returns whether no call is in progress or waiting. */
  isIdle(): boolean;
  /** Gives up the operation's attempt, and handles that as a failure with this code. */
  abandonAttempt(operation: Operation, code: ErrorCode, text: string): void;
  fail(operation: Operation, error: RingkeepError): void;
}

/** The timeouts of one client. */
export class Timeouts {
  readonly #host: TimeoutsHost;
  readonly #onTick = (): void => this.#sweep();
  #cancel: (() => void) | null = null;
  /** The time until the scheduled check, or 0 if none is scheduled. */
  #intervalMs = 0;
  /** Since when the client has only waited. Infinity if it has other work. */
  #waitingSince = Number.POSITIVE_INFINITY;

  constructor(host: TimeoutsHost) {
    this.#host = host;
  }

  /** Runs the periodic check at its full rate. For a subscription, any rate is enough. */
  start(operation?: Operation): void {
    if (this.#intervalMs === SWEEP_MS) return;
    if (this.#intervalMs > 0 && operation !== undefined && isSubscriptionPoll(operation.spec)) return;
    this.#waitingSince = Number.POSITIVE_INFINITY;
    this.#schedule(SWEEP_MS);
  }

  stop(): void {
    this.#cancel?.();
    this.#cancel = null;
    this.#intervalMs = 0;
  }

  #schedule(intervalMs: number): void {
    this.#cancel?.();
    this.#intervalMs = intervalMs;
    this.#cancel = runDetached(() => this.#host.clock.after(intervalMs, this.#onTick));
  }

  /**
   * Starts the timeout of an attempt that is about to be sent, and returns how long the server may work on it, in
   * whole ms.
   */
  startAttempt(attempt: Attempt): number {
    const { clock, retry, backlog } = this.#host;
    const { operation } = attempt;
    if (this.#intervalMs > SWEEP_MS) this.start(operation);
    const now = clock.now();
    const remainingMs = operation.deadline - now;
    const usesAllTime = operation.waitsForAll || operation.namedPartition !== undefined;
    const baseMs = attemptTimeMs(retry, remainingMs, usesAllTime);
    // While operations are queued in the client, a late reply probably just means that the request is queued
    // on the server too, and a retry would only add load. Give the attempt more time.
    const timeoutMs = backlog.size > 0 ? Math.max(baseMs, remainingMs / 2) : baseMs;
    attempt.sentAt = now;
    attempt.timeoutMs = Math.ceil(timeoutMs) | 0;
    return Math.max(1, Math.floor(timeoutMs - Math.min(REPLY_MARGIN_MS, timeoutMs / 10)));
  }

  /** Fails an operation whose deadline has passed. */
  expire(operation: Operation): void {
    const { clock, routes } = this.#host;
    if (operation.pipeline !== null) routes.recordTimeout(clock.now());
    operation.withdraw();
    const connectionError = operation.attempts === 0 ? this.#connectionError() : null;
    this.#host.fail(operation, deadlineError(operation, connectionError, routes.routingError(operation)));
  }

  #sweep(): void {
    const { clock, dialer, backlog, inFlight, routes, ready } = this.#host;
    const now = clock.now();
    this.#cancel = null;
    this.#schedule(SWEEP_MS);
    dialer.pollTransfers(now);
    backlog.sweep(now);
    for (const operation of inFlight.toArray()) if (inFlight.has(operation)) this.#check(operation, now);
    routes.pump();
    if (ready.size > 0) {
      routes.ready(now);
      ready.expire(now, routes.lastError());
    }
    // A probe of the circuit breaker is in flight without counting as a call.
    if (this.#host.isIdle() && inFlight.size === 0 && ready.size === 0) this.stop();
    else if (this.#cancel !== null) this.#slowDown(now);
  }

  #slowDown(now: number): void {
    const dueAt = this.#waitEndsAt(now);
    this.#waitingSince = dueAt > now ? Math.min(this.#waitingSince, now) : Number.POSITIVE_INFINITY;
    const intervalMs = Math.min(SWEEP_MS_MAX, (now - this.#waitingSince) * WAITED_FRACTION, dueAt - now);
    // Node.js keeps one list of timers for each duration.
    if (intervalMs >= 2 * SWEEP_MS) this.#schedule(Math.floor(intervalMs / SWEEP_MS) * SWEEP_MS);
  }

  /** Returns when something is due next if the client only waits for connections or changes, and otherwise `now`. */
  #waitEndsAt(now: number): number {
    const { backlog, inFlight, ready } = this.#host;
    if (backlog.size > 0 || inFlight.size === 0 || ready.size > 0) return now;
    let dueAt = Number.POSITIVE_INFINITY;
    for (const { state, retries, spec, deadline } of inFlight.toArray()) {
      if (state !== 'parked' && !isSubscriptionPoll(spec)) return now;
      dueAt = Math.min(dueAt, deadline, state === 'parked' ? retries.wakeAt : deadline);
    }
    return dueAt;
  }

  #check(operation: Operation, now: number): void {
    const host = this.#host;
    const { routes, sender } = host;
    const { attempt } = operation;
    if (now >= operation.deadline) this.expire(operation);
    else if (operation.state === 'parked' && now >= operation.retries.wakeAt) sender.dispatch(operation, now);
    else if (attempt?.state !== 'sent') return;
    else if (attempt.hasTimedOut(now))
      host.abandonAttempt(operation, 'DEADLINE_EXCEEDED', 'this attempt timed out');
    else if (operation.isHedgeable && isSlow(attempt, now, host.hedging.delayMs))
      sender.hedge(operation, now);
    else if (routes.shouldRecall(attempt, now))
      host.abandonAttempt(operation, 'DEADLINE_EXCEEDED', 'the router has not answered this attempt');
    else if (isOverdue(attempt, now)) routes.suspectStaleTopology(now);
  }

  /**
   * Returns the error that prevents the client from sending anything, including the case that no endpoint has
   * responded yet. Returns null if the client is connected.
   */
  #connectionError(): RingkeepError | null {
    const { routes, clock } = this.#host;
    const connectionError = routes.lastError();
    if (connectionError !== null || routes.ready(clock.now())) return connectionError;
    return new RingkeepError('UNAVAILABLE', 'no address of the cluster has answered yet');
  }
}
