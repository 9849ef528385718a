/**
 * The client's retry loop, which drives each operation from submission to completion. For a put, `submit`
 * admits it, `#dispatch` assigns it a route and a sequence number and hands it to a pipeline, and `#onReply`
 * resolves it. When an attempt fails or its leader dies, `#onFailure` gets a retry decision from attempts.ts
 * and dispatches the operation again.
 * While many calls are pending, coalescer.ts groups simple calls into coalesced requests that follow the same
 * path, and coalesced-requests.ts completes or splits these. hot-keys.ts decides where operations on salted
 * keys go. circuit-breaker.ts, if enabled, refuses the calls for unavailable partitions.
 * One periodic check of all operations (`#sweep`, every SWEEP_MS) enforces all timeouts. It runs only while
 * something is pending, so an idle client does not keep the process alive.
 * INVARIANT: every submitted operation ends exactly once, at the latest in the first periodic check after its
 * deadline.
 * INVARIANT: the number and total size of operations are bounded. An operation beyond the limits is refused
 * before anything is sent (guarantee G9).
 */

import { type Clock, every, systemClock } from '../../common/clock.ts';
import { assert, type ErrorCode, messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import { partitionOf } from '../../common/hash.ts';
import {
  CLIENT_IN_FLIGHT_BYTES_MAX,
  CLIENT_IN_FLIGHT_MAX,
  OVERLOADED_RETRY_AFTER_MS,
} from '../../common/limits.ts';
import { describeOlderServer, fromFailure, type Reply } from '../../wire/protocol/index.ts';
import type { OperationSpec } from '../calls/index.ts';
import { AbortListeners } from './abort-listeners.ts';
import * as attempts from './attempts.ts';
import { Backlog, weightOf } from './backlog.ts';
import type { CallTimer } from './call-timer.ts';
import { CircuitBreaker } from './circuit-breaker.ts';
import type { CircuitBreakerOptions } from './circuits.ts';
import { ClusterInfo } from './cluster-view.ts';
import { CoalescedRequests } from './coalesced-requests.ts';
import { Coalescer } from './coalescer.ts';
import { SequenceWindows } from './dedup.ts';
import { Dialer, type DialOptions } from './dialer.ts';
import { DirectRoutes } from './direct.ts';
import type { ClientReporter } from './events.ts';
import { Hedging, isOverdue, isSlow } from './hedging.ts';
import { HotKeys } from './hot-keys.ts';
import { attemptTimeMs, Operation } from './operation.ts';
import { ReadyWaiters } from './ready-waiters.ts';
import type { RequestPipeline } from './request-pipeline.ts';
import { RetryBudget, type RetryOptions, retryClass } from './retry-policy.ts';
import { RoutedRoutes } from './routed.ts';
import type { Routes, RoutesHost, RoutesOptions } from './routes.ts';
import { noteOperation } from './side-writes.ts';
import { startOperation } from './tracing.ts';

/**
 * The interval at which all pending operations are checked for timeouts, and thus the granularity of all
 * timeouts, in ms.
 */
const SWEEP_MS = 20;
/**
 * An operation that has no open connection to its destination tries again after this many ms, unless a new
 * connection or leader is reported earlier.
 */
const ROUTE_POLL_MS = 200;
/**
 * The maximum time subtracted from the timeout sent to the server, in ms, so that the server's own timeout
 * error arrives before the client abandons the attempt.
 */
const REPLY_MARGIN_MS = 50;

/** Coalescing starts when this many calls are in progress. With fewer, each call is sent immediately. */
const COALESCE_FROM = 8;

/** Receives each finished operation, before its caller does. */
export interface Recorder {
  /** Returns the timestamp that is stored in `Operation.calledAt`. */
  clock(): number;
  succeeded(operation: Operation, result: unknown, reply: Reply): void;
  failed(operation: Operation, error: RingkeepError): void;
}

/** The settings and dependencies of an operation runner. */
export interface RunnerOptions extends DialOptions, RoutesOptions {
  readonly mode: 'routed' | 'direct';
  readonly reporter: ClientReporter;
  readonly recorder: Recorder | null;
  readonly retry: RetryOptions;
  /** The client id for the separate deduplication sessions of writes that wait for every voter (dedup.ts). */
  readonly ackAllClientId: Uint8Array;
  readonly operationsMax: number;
  readonly operationBytesMax: number;
  /**
   * The maximum estimated memory of the operations that are queued in the client during a burst, in bytes. If
   * 0 or absent, operations are never queued.
   */
  readonly waitingBytesMax?: number;
  /** The number of calls in progress at which coalescing starts. Defaults to COALESCE_FROM. */
  readonly coalesceFrom?: number;
  /** The thresholds of the circuit breaker, which always uses the system clock. Off if null or absent. */
  readonly circuitBreaker?: Required<CircuitBreakerOptions> | null;
  /** The source of time, timers and randomness. Defaults to the system clock. */
  readonly clock?: Clock;
}

function overloadedError(text: string): RingkeepError {
  return new RingkeepError('OVERLOADED', text, 'not_applied', { retryAfterMs: OVERLOADED_RETRY_AFTER_MS });
}

/** Executes all operations of one client. */
export class OperationRunner {
  readonly cluster = new ClusterInfo();
  readonly #options: RunnerOptions;
  readonly #clock: Clock;
  readonly #random = (): number => this.#clock.random();
  readonly #dialer: Dialer;
  readonly #routes: Routes;
  readonly #budget: RetryBudget;
  readonly #windows: SequenceWindows<Operation>;
  readonly #hedging = new Hedging();
  readonly #hotKeys: HotKeys;
  readonly #breaker: CircuitBreaker | null;
  readonly #ready = new ReadyWaiters();
  readonly #aborts = new AbortListeners((operation) => this.#cancel(operation));
  /** Queues the operations that cannot start yet during a burst. */
  readonly #backlog: Backlog;
  /** The number of calls that have started and not yet ended. */
  #activeCount = 0;
  #activeBytes = 0;
  readonly #coalescer: Coalescer;
  readonly #coalesced: CoalescedRequests;
  /** The coalesced requests and uncoalesced calls that have been dispatched and have not ended. */
  readonly #inFlight = new Set<Operation>();
  /**
   * The subset of `#inFlight` that is waiting for a connection to its destination, or for the time of its
   * retry.
   */
  readonly #parked = new Set<Operation>();
  #cancelSweep: (() => void) | null = null;
  #closing = false;
  #destroyed = false;

  constructor(options: RunnerOptions) {
    const { mode, reporter, clock = systemClock } = options;
    this.#options = options;
    this.#clock = clock;
    this.#windows = new SequenceWindows(options.ackAllClientId);
    this.#budget = new RetryBudget(options.retry);
    this.#backlog = new Backlog({
      partitions: () => this.cluster.partitions,
      waitsForAll: (operation) => this.#windows.waitsForAll(operation),
      begin: (operation, now) => this.#begin(operation, now),
      expire: (operation) => this.#expire(operation),
    });
    this.#coalescer = new Coalescer(clock, (operation) => {
      this.#inFlight.add(operation);
      // The coalescer sends several operations in one loop, and a callback of an earlier one may have
      // destroyed the client.
      if (this.#destroyed) this.#failWith(operation, 'CLOSED', 'the client was closed');
      else this.#dispatch(operation, clock.now());
    });
    this.#coalesced = new CoalescedRequests(clock, this.#coalescer, {
      dispatch: (operation, now) => this.#dispatch(operation, now),
      resume: (call, transientError) => this.#resume(call, transientError),
      recordReply: (operation, reply, now) => this.#recordReply(operation, operation, reply, now),
      resolve: (call, reply) => this.#resolve(call, reply),
      fail: (call, error) => this.#fail(call, error),
      end: (operation) => this.#end(operation),
    });
    this.#hotKeys = new HotKeys(clock, this.#hedging, {
      route: (operation, now) => this.#routes.route(operation, now),
      isRefused: (partition) => this.#breaker?.refuses(partition) ?? false,
      releaseSequence: (operation) => this.#releaseSequence(operation),
      dispatch: (operation, now) => this.#dispatch(operation, now),
    });
    this.#dialer = new Dialer(options, this.cluster, {
      onSend: (operation) => this.#onSend(operation),
      onReply: (operation, reply) => this.#onReply(operation, reply),
      onFailure: (operation, error) => this.#onFailure(operation, error),
      onReturned: (operation) => this.#onReturned(operation),
    });
    const host: RoutesHost = {
      dialer: this.#dialer,
      reporter,
      cluster: this.cluster,
      random: this.#random,
      now: () => clock.now(),
      wake: (partition) => this.#wake(partition),
      leadersMoved: (leaders) => this.#onLeadersMoved(leaders),
      failWaiting: (error) => this.#failWaiting(error),
    };
    this.#routes =
      mode === 'routed' ? new RoutedRoutes(host, options) : new DirectRoutes(host, options, this.#hotKeys);
    this.#breaker = options.circuitBreaker ? this.#createBreaker(options.circuitBreaker) : null;
  }

  #createBreaker(thresholds: Required<CircuitBreakerOptions>): CircuitBreaker {
    return new CircuitBreaker(thresholds, {
      cluster: this.cluster,
      reporter: this.#options.reporter,
      inFlight: this.#inFlight,
      pending: () => this.pendingOperations,
      hasKeyCopies: (get) => this.#hotKeys.copiesFor(get, this.#clock.now()).length > 0,
      sendProbe: (probe) => {
        this.#startSweep();
        this.#resume(probe, null);
      },
      refuse: (operation, error) => {
        operation.withdraw();
        this.#fail(operation, error);
      },
    });
  }

  /** All operations that have not ended. A coalesced request is listed in place of its calls. */
  get pendingOperations(): Operation[] {
    return [...this.#inFlight, ...this.#coalescer.waiting(), ...this.#backlog.waiting()];
  }

  get #isIdle(): boolean {
    return this.#activeCount === 0 && this.#backlog.size === 0;
  }

  // ------------------------------------------------------------ methods for callers

  /**
   * Starts an operation; the promise settles with its result, or a RingkeepError with code and outcome. A
   * `timer` measures where the operation's time goes. Its requests carry `traceParent`, unless an instrumentation
   * supplies one.
   */
  submit<T>(spec: OperationSpec<T>, timer: CallTimer | null = null, traceParent = ''): Promise<T> {
    const refusal = noteOperation(this.cluster, spec);
    if (refusal !== null) return Promise.reject(refusal);
    const operation = new Operation(spec);
    operation.traceParent = traceParent;
    operation.timer = timer;
    timer?.beginCall();
    const promise = new Promise<T>((resolve, reject) => {
      operation.resolve = resolve as (result: unknown) => void;
      operation.reject = reject;
    });
    return startOperation(this, operation, promise);
  }

  /**
   * Starts an operation whose `resolve` and `reject` callbacks are already set. Exactly one of them is
   * called, once.
   */
  start(operation: Operation): void {
    const mustWait = this.#hasToWait(operation);
    const refusal = this.#admissionError(operation, mustWait);
    if (refusal !== null) {
      operation.state = 'ended';
      operation.reject(refusal);
      return;
    }
    operation.calledAt = this.#options.recorder?.clock() ?? 0;
    this.#startSweep();
    if (operation.spec.signal !== null) this.#aborts.add(operation.spec.signal, operation);
    if (mustWait) this.#backlog.add(operation, this.#clock.now());
    else this.#begin(operation, this.#clock.now());
  }

  #hasToWait({ spec }: Operation): boolean {
    const isBusy =
      this.#backlog.size > 0 ||
      this.#activeCount >= CLIENT_IN_FLIGHT_MAX ||
      this.#activeBytes >= CLIENT_IN_FLIGHT_BYTES_MAX;
    // Watch requests never wait in the backlog queues, because they are long polls and have their own
    // concurrency limit.
    return isBusy && Boolean(this.#options.waitingBytesMax) && spec.kind !== 'watch';
  }

  #begin(operation: Operation, now: number): void {
    operation.hasBegun = true;
    this.#activeCount += 1;
    this.#activeBytes += operation.bytes;
    if (this.#budget.needsRefill) this.#budget.deposit();
    if (operation.isReplicaRead) this.#hedging.deposit();
    const isBusy =
      this.#activeCount >= (this.#options.coalesceFrom ?? COALESCE_FROM) || !this.#coalescer.isEmpty;
    const pipeline = isBusy ? this.#pipelineForCoalescing(operation, now) : null;
    if (pipeline?.supportsCoalescing) return this.#coalescer.add(operation, pipeline, now);
    this.#inFlight.add(operation);
    this.#dispatch(operation, now);
  }

  /**
   * Returns the request pipeline to a call's leader, if the call may go through the coalescer. Returns null
   * for scans, watches, reads that any voter may serve and gets of salted keys, and if no pipeline is open.
   */
  #pipelineForCoalescing(call: Operation, now: number): RequestPipeline | null {
    if (call.namedPartition !== undefined || call.isReplicaRead || this.cluster.partitions === 0) return null;
    this.#assignPartition(call);
    if (call.isSpreadable) this.#hotKeys.markIfSalted(call, now);
    return call.hasKeyCopies ? null : this.#route(call, now);
  }

  /** Returns the error with which a new operation must be refused, or null if it can be admitted. */
  #admissionError(operation: Operation, mustWait: boolean): RingkeepError | null {
    if (this.#closing) return new RingkeepError('CLOSED', 'the client is closed');
    if (operation.spec.signal?.aborted) return attempts.cancelledError(operation);
    const refusal = this.#breaker?.admit(operation);
    if (refusal) return refusal;
    const { operationsMax, operationBytesMax, waitingBytesMax = 0 } = this.#options;
    if (mustWait) {
      if (this.#backlog.bytes + weightOf(operation) <= waitingBytesMax) return null;
      return overloadedError(
        `${this.#backlog.size} operations are queued in this client, and waitingBytesMax is ${waitingBytesMax}: ` +
          'wait for some of them to finish, or raise the limit',
      );
    }
    const size = this.#activeCount;
    const bytes = this.#activeBytes;
    if (size === 0 || (size < operationsMax && bytes + operation.bytes <= operationBytesMax)) return null;
    return overloadedError(`${size} operations with ${bytes} bytes are pending in this client`);
  }

  /**
   * Cancels a call whose signal was aborted. A coalesced call cancels its whole request, because all calls of
   * that request share one signal.
   */
  #cancel(call: Operation): void {
    const operation = call.coalescedInto ?? call;
    // This can happen for a coalesced request that has just ended, while its calls are being completed or
    // resent individually.
    if (operation.state === 'ended') return;
    operation.withdraw();
    this.#fail(operation, attempts.cancelledError(operation));
  }

  /**
   * Resolves once operations can be sent. Rejects with the connection error, at the latest after `timeoutMs`.
   */
  async ready(timeoutMs: number): Promise<void> {
    const deadline = this.#clock.now() + timeoutMs;
    if (this.#closing) throw new RingkeepError('CLOSED', 'the client is closed');
    if (this.#routes.ready(this.#clock.now())) return;
    this.#startSweep();
    await this.#ready.wait(deadline);
  }

  /** Refuses new operations, and closes all connections once the pending ones have ended. */
  close(): void {
    this.#closing = true;
    this.#breaker?.stop();
    if (this.#isIdle) this.destroy();
  }

  /** Resolves once `close` or `destroy` has closed all connections. */
  whenClosed(): Promise<void> {
    return this.#dialer.whenClosed();
  }

  /**
   * Shuts down immediately. Pending operations fail with CLOSED; the outcome is unknown for writes that were
   * already sent.
   */
  destroy(): void {
    if (this.#destroyed) return;
    this.#closing = true;
    this.#destroyed = true;
    this.#breaker?.stop();
    for (const operation of this.pendingOperations) {
      operation.withdraw();
      this.#failWith(operation, 'CLOSED', 'the client was closed', operation.lastError);
    }
    this.#ready.rejectAll(new RingkeepError('CLOSED', 'the client is closed'));
    this.#stopSweep();
    this.#routes.close();
    this.#dialer.close();
  }

  // ------------------------------------------------------------ callbacks from the routes

  #wake(partition?: number): void {
    const now = this.#clock.now();
    if (this.#ready.size > 0 && this.#routes.ready(now)) this.#ready.resolveAll();
    for (const operation of [...this.#parked]) {
      if (!operation.wakeable || operation.state !== 'parked') continue;
      if (partition !== undefined && operation.partition !== partition) continue;
      this.#dispatch(operation, now);
    }
  }

  #onLeadersMoved(leaders: ReadonlyMap<number, string>): void {
    for (const operation of [...this.#inFlight]) {
      const leader = leaders.get(operation.targetPartition);
      const isOnPipeline = operation.state === 'sent' || operation.state === 'queued';
      // A router follows the change of leader itself.
      const isAtOldLeader =
        isOnPipeline &&
        !operation.pipeline?.isRouter &&
        !operation.isReplicaRead &&
        operation.viewNode === '' &&
        operation.pipeline?.address !== leader;
      if (leader !== undefined && isAtOldLeader)
        this.#abandonAttempt(operation, 'NOT_LEADER', 'another node is now the leader');
    }
  }

  #failWaiting(error: RingkeepError): void {
    this.#ready.rejectAll(error);
    for (const operation of [...this.#parked, ...this.#backlog.waiting()]) {
      if (operation.state !== 'parked') continue;
      this.#failWith(operation, error.code, messageWithoutCode(error), error);
    }
  }

  // ------------------------------------------------------------ callbacks from the pipelines

  #onSend(operation: Operation): number {
    const now = this.#clock.now();
    const remainingMs = operation.deadline - now;
    const usesAllTime = operation.waitsForAll || operation.namedPartition !== undefined;
    const baseMs = attemptTimeMs(this.#options.retry, remainingMs, usesAllTime);
    // While operations are queued in the client, a late reply probably just means that the request is queued
    // on the server too, and a retry would only add load. Give the attempt more time.
    const attemptMs = this.#backlog.size > 0 ? Math.max(baseMs, remainingMs / 2) : baseMs;
    operation.attemptMs = attemptMs;
    operation.sentAt = now;
    operation.isHedged = false;
    // Drop the hedge of the previous attempt, so that this attempt can get its own.
    operation.dropHedge();
    return Math.max(1, Math.floor(attemptMs - Math.min(REPLY_MARGIN_MS, attemptMs / 10)));
  }

  #onReply(attempt: Operation, reply: Reply): void {
    if (reply.rows) attempt.collectRows(reply.rows);
    if (!reply.end) return;
    if (!this.#coalescer.isEmpty) this.#coalescer.scheduleFlush();
    if (reply.failure) return this.#onFailure(attempt, fromFailure(reply.failure));
    if (attempt.isTimed) attempt.timeReply(reply, this.#clock.now());
    if (attempt.coalescing !== null) return this.#coalesced.onReply(attempt, reply);
    const operation = attempt.hedgeOf ?? attempt;
    if (operation !== attempt) {
      operation.withdraw();
      attempt.endHedge();
    }
    if (operation.isSpreadable && this.#hotKeys.restartIfClosed(operation, reply.receipt)) return;
    this.#recordReply(operation, attempt, reply, this.#clock.now());
    this.#resolve(operation, reply);
  }

  #resolve(operation: Operation, reply: Reply): void {
    let result: unknown;
    try {
      result = operation.spec.resultOf(reply, operation);
    } catch (error) {
      assert(error instanceof RingkeepError, `parsing a reply threw ${String(error)}`);
      this.#fail(
        operation,
        attempts.operationError(operation, error.code, messageWithoutCode(error), error, error.outcome),
      );
      return this.#advanceBacklog(operation);
    }
    this.#end(operation);
    this.#options.recorder?.succeeded(operation, result, reply);
    operation.resolve(result);
    this.#advanceBacklog(operation);
  }

  /**
   * Updates from a reply the client state that later operations depend on: the log timestamp for
   * deduplication, the caller's session, the locations of salted keys, and the read latency estimate.
   * `attempt` is the attempt that received the reply, which may be a hedge of `operation`.
   */
  #recordReply(operation: Operation, attempt: Operation, reply: Reply, now: number): void {
    const { receipt, value } = reply;
    const { sequences, spec, sentAt } = operation;
    const { session } = spec;
    if (receipt) {
      // A transaction without an id has written nothing, so its receipt says nothing about durability.
      if (!receipt.conditionFailed && receipt.transaction?.id !== '')
        this.#windows.recordDurability(operation, receipt.durability);
      sequences?.recordLogTime(receipt.logTime);
      if (operation.saltSet > 0) operation.recordCommit(receipt.version);
      else session?.recordWrite(receipt);
    }
    if (value) {
      session?.recordRead(value, attempt.sentGet);
      this.#coalescer.recordValueSize(value.value.length);
    }
    if (attempt.isSpreadable) this.#hotKeys.recordReply(attempt, reply, now);
    if (attempt.isHedgeable) this.#hedging.recordLatency(now - sentAt);
    const { pipeline } = attempt;
    if (pipeline !== null) pipeline.roundTripMs = Math.min(pipeline.roundTripMs, now - attempt.sentAt);
  }

  #onFailure(operation: Operation, error: RingkeepError): void {
    if (operation.coalescing !== null && this.#coalesced.trySplit(operation, error)) return;
    const fallsBackToHome = operation.isSpreadable && this.#hotKeys.fallsBackToHome(operation, error);
    if (operation.hedgeOf !== null) return operation.endHedge();
    const now = this.#clock.now();
    operation.rows = null;
    if (fallsBackToHome) return this.#dispatch(operation, now);
    if (operation.isReplicaRead && operation.pipeline !== null) operation.pipeline.slowAt = now;
    if (error.code === 'NO_QUORUM') this.#routes.suspectStaleTopology(now);
    if (error.code === 'DEADLINE_EXCEEDED') this.#routes.recordTimeout(now);
    if (error.code === 'ACK_NOT_REACHED' && operation.spec.kind !== 'transact')
      this.#windows.recordDurability(operation, 'all');
    if (error.outcome === 'applied' && error.version !== undefined) operation.recordCommit(error.version);
    const redirect = error.code === 'NOT_LEADER' && this.#routes.reroute(operation, error);
    operation.pipeline = null;
    operation.state = 'parked';
    const context = { retry: this.#options.retry, budget: this.#budget, random: this.#random, now, redirect };
    this.#applyDecision(attempts.decideRetry(operation, error, context), operation, error, now);
  }

  /**
   * Continues a call individually after its coalesced request was split. Sends it at once or, if there is a
   * `transientError`, retries it as after a failed attempt with that error.
   */
  #resume(call: Operation, transientError: RingkeepError | null): void {
    this.#inFlight.add(call);
    if (this.#destroyed) this.#failWith(call, 'CLOSED', 'the client was closed');
    else if (call.spec.signal?.aborted) this.#cancel(call);
    else if (transientError === null) this.#dispatch(call, this.#clock.now());
    else this.#onFailure(call, transientError);
  }

  #applyDecision(
    decision: attempts.RetryDecision,
    operation: Operation,
    error: RingkeepError,
    now: number,
  ): void {
    if (decision.kind === 'fail') {
      this.#fail(operation, decision.error);
      if (retryClass(error.code) === 'never') this.#advanceBacklog(operation);
      return;
    }
    operation.trace?.retried(error, decision.kind === 'backoff' ? decision.delayMs : 0);
    // A trace subscriber may have aborted the operation.
    if (operation.state === 'ended') return;
    if (decision.kind === 'renew') this.#windows.renew(operation);
    if (decision.kind === 'backoff') this.#park(operation, now + decision.delayMs, decision.wakeable);
    else this.#dispatch(operation, now);
  }

  /**
   * Reports to the backlog that a reply has ended an operation that came from one of its queues, so that the
   * next queued operations can start.
   */
  #advanceBacklog(operation: Operation): void {
    if (operation.backlogQueue !== null)
      this.#backlog.recordReply(operation, operation.backlogQueue, this.#clock.now());
  }

  #onReturned(operation: Operation): void {
    if (operation.hedgeOf !== null) operation.endHedge();
    else this.#dispatch(operation, this.#clock.now());
  }

  // ------------------------------------------------------------ dispatch and completion

  /**
   * Sends the operation's next attempt, or makes it wait if there is no open connection to its destination or
   * no sequence number is free yet.
   */
  #dispatch(operation: Operation, now: number): void {
    if (operation.partition < 0 && this.cluster.partitions > 0 && !this.#assignPartition(operation)) return;
    if (operation.isSpreadable) this.#hotKeys.markIfSalted(operation, now);
    const pipeline = this.#route(operation, now);
    if (pipeline === null) return this.#park(operation, now + ROUTE_POLL_MS, true);
    this.#parked.delete(operation);
    if (operation.partition < 0 && !this.#assignPartition(operation)) return;
    const { kind, level, session } = operation.spec;
    if (level === 'READ_SESSION' && session?.hasUntrackedWrites(operation.partition)) {
      const text =
        'this session cannot verify its writes with ack: leader after so many failovers; some may be lost';
      return this.#failWith(operation, 'WRITE_LOST', text);
    }
    if (!pipeline.supports(operation)) {
      if (operation.spec.transactional !== null)
        return this.#failWith(operation, 'VERSION_MISMATCH', describeOlderServer(pipeline.address));
      const text = `${pipeline.address} uses an older protocol version, which does not support this ${kind}`;
      if (operation.coalescing !== null || operation.spec.isCoalesced)
        return this.#onFailure(operation, new RingkeepError('VERSION_MISMATCH', text));
      return this.#failWith(operation, 'VERSION_MISMATCH', text);
    }
    if (operation.isDeduplicated) {
      if (!this.#windows.admit(operation)) return;
      operation.sequences!.recordUse(now);
      if (!operation.sequences!.assignSessionTime(operation))
        return this.#fail(operation, attempts.dedupLostError(operation));
    }
    pipeline.enqueue(operation);
  }

  #route(operation: Operation, now: number): RequestPipeline | null {
    const pipeline = this.#routes.defaultPipeline ?? this.#routes.route(operation, now);
    return operation.salting === null ? pipeline : this.#hotKeys.confirmRoute(operation, pipeline, now);
  }

  /**
   * Sets `operation.partition`. If a scan or watch names a partition that does not exist, fails the operation
   * and returns false.
   */
  #assignPartition(operation: Operation): boolean {
    const { namedPartition, spec } = operation;
    operation.partition = namedPartition ?? partitionOf(spec.key, this.cluster.partitions);
    if (operation.partition < this.cluster.partitions) {
      if (operation.isSpreadable) this.#hotKeys.chooseSubCounter(operation, this.#clock.now());
      return true;
    }
    const text =
      `partition ${operation.partition} does not exist: ` +
      `the cluster has ${this.cluster.partitions} partitions`;
    this.#failWith(operation, 'INVALID_ARGUMENT', text);
    return false;
  }

  #park(operation: Operation, wakeAt: number, wakeable: boolean): void {
    operation.state = 'parked';
    operation.wakeAt = wakeAt;
    operation.wakeable = wakeable;
    this.#parked.add(operation);
  }

  /** Fails an operation with an error whose outcome accounts for all of its attempts. */
  #failWith(operation: Operation, code: ErrorCode, text: string, cause: unknown = null): void {
    this.#fail(operation, attempts.operationError(operation, code, text, cause));
  }

  #fail(operation: Operation, error: RingkeepError): void {
    if (operation.coalescing !== null) return this.#coalesced.fail(operation, error);
    this.#end(operation);
    if (error.code === 'WRITE_LOST')
      operation.spec.session?.recordLostWrite(operation.partition, error.epoch ?? 0, operation.sentGet);
    this.#options.recorder?.failed(operation, error);
    operation.reject(error);
  }

  /** Sends a slow read to a second replica as well. The first of the two replies is used. */
  #hedge(operation: Operation, now: number): void {
    operation.pipeline!.slowAt = now;
    const hedge = operation.createHedge();
    const pipeline = this.#routes.route(hedge, now);
    if (pipeline === null || !this.#hedging.tryWithdraw()) return;
    operation.hedge = hedge;
    operation.isHedged = true;
    pipeline.enqueue(hedge);
  }

  #end(operation: Operation): void {
    assert(operation.state !== 'ended', 'an operation ends once');
    operation.dropHedge();
    operation.state = 'ended';
    operation.pipeline = null;
    this.#inFlight.delete(operation);
    if (operation.hasBegun) {
      this.#activeCount -= 1;
      this.#activeBytes -= operation.bytes;
    }
    if (operation.backlogQueue !== null) this.#backlog.remove(operation, operation.backlogQueue);
    if (operation.spec.signal !== null) this.#aborts.remove(operation.spec.signal, operation);
    this.#parked.delete(operation);
    if (operation.isDeduplicated) this.#releaseSequence(operation);
    if (this.#closing && this.#isIdle) setImmediate(() => this.destroy());
  }

  #releaseSequence(operation: Operation): void {
    if (!this.#windows.release(operation) || this.#destroyed) return;
    const now = this.#clock.now();
    for (;;) {
      const waiting = this.#windows.next(operation);
      if (waiting === null) return;
      this.#dispatch(waiting, now);
    }
  }

  // ------------------------------------------------------------ timeouts

  #startSweep(): void {
    this.#cancelSweep ??= every(this.#clock, SWEEP_MS, () => this.#sweep());
  }

  #stopSweep(): void {
    this.#cancelSweep?.();
    this.#cancelSweep = null;
  }

  #sweep(): void {
    const now = this.#clock.now();
    this.#dialer.pollTransfers(now);
    const coalescing = this.#coalescer.waiting();
    this.#backlog.sweep(now, [...this.#inFlight, ...coalescing]);
    for (const operation of this.#inFlight) {
      if (now >= operation.deadline) this.#expire(operation);
      else if (operation.hasAttemptTimedOut(now))
        this.#abandonAttempt(operation, 'DEADLINE_EXCEEDED', 'this attempt timed out');
      else if (operation.state === 'parked' && now >= operation.wakeAt) this.#dispatch(operation, now);
      else if (isSlow(operation, now, this.#hedging.delayMs)) this.#hedge(operation, now);
      else if (this.#routes.shouldRecall(operation, now))
        this.#abandonAttempt(operation, 'DEADLINE_EXCEEDED', 'the router has not answered this attempt');
      else if (isOverdue(operation, now)) this.#routes.suspectStaleTopology(now);
    }
    this.#routes.pump();
    if (this.#ready.size > 0) {
      this.#routes.ready(now);
      this.#ready.expire(now, this.#routes.lastError());
    }
    // A probe of the circuit breaker is in flight without counting as a call.
    if (this.#isIdle && this.#inFlight.size === 0 && this.#ready.size === 0) this.#stopSweep();
  }

  #expire(operation: Operation): void {
    if (operation.pipeline !== null) this.#routes.recordTimeout(this.#clock.now());
    operation.withdraw();
    const connectionError = operation.attempt === 0 ? this.#connectionError() : null;
    this.#fail(
      operation,
      attempts.deadlineError(operation, connectionError, this.#routes.routingError(operation)),
    );
  }

  /**
   * Returns the error that prevents the client from sending anything, including the case that no endpoint has
   * responded yet. Returns null if the client is connected.
   */
  #connectionError(): RingkeepError | null {
    const connectionError = this.#routes.lastError();
    if (connectionError !== null || this.#routes.ready(this.#clock.now())) return connectionError;
    return new RingkeepError('UNAVAILABLE', 'no address of the cluster has answered yet');
  }

  /**
   * Abandons an attempt that has no reply and handles it as a failure, so that the operation is retried under
   * the same deduplication sequence number.
   */
  #abandonAttempt(operation: Operation, code: ErrorCode, text: string): void {
    const outcome = operation.isWrite && operation.state === 'sent' ? 'unknown' : 'not_applied';
    operation.withdraw();
    operation.dropHedge();
    this.#onFailure(operation, new RingkeepError(code, text, outcome));
  }
}
