/**
 * Moves operations from their call to their end. The way of a put: `submit` admits it, `#dispatch` gives it a route and a sequence and hands it to
 * a lane, `#answered` resolves it. When an attempt fails, or its leader dies, `#failed` asks attempts.ts what follows and dispatches it again.
 * While many are open, they are gathered first, and plain ones are carried by a run (runs.ts), which takes the same way.
 * One coarse sweep serves every time limit; it runs only while something is open, so an idle client keeps no process alive.
 * INVARIANT: every submitted operation ends exactly once, at the latest one sweep after its deadline.
 * INVARIANT: operations and their bytes are bounded; what is beyond is refused before anything is sent (G9).
 */

import { type Clock, every, systemClock } from '../../common/clock.ts';
import { assert, type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { partitionOf } from '../../common/hash.ts';
import { CLIENT_AT_ONCE, CLIENT_AT_ONCE_BYTES, OVERLOADED_RETRY_AFTER_MS } from '../../common/limits.ts';
import { describe, fromFailure, type Reply } from '../../wire/protocol/index.ts';
import type { OperationSpec } from '../calls/index.ts';
import { AbortListeners } from './abort-listeners.ts';
import * as attempts from './attempts.ts';
import { Backlog, weightOf } from './backlog.ts';
import { ClusterFacts } from './cluster-view.ts';
import { SequenceWindows } from './dedup.ts';
import { Dialer, type DialOptions } from './dialer.ts';
import { DirectRoutes } from './direct.ts';
import type { ClientReporter } from './events.ts';
import { Hedging, isOverdue, isSlow } from './hedging.ts';
import { HotKeys } from './hot-keys.ts';
import type { Lane } from './lane.ts';
import { attemptTimeMs, Operation } from './operation.ts';
import { ReadyWaiters } from './ready-waiters.ts';
import { RetryBudget, type RetryOptions, retryClass } from './retry-policy.ts';
import { RoutedRoutes } from './routed.ts';
import type { Routes, RoutesHost, RoutesOptions } from './routes.ts';
import { fateOf, Gatherer, replyFor } from './runs.ts';
import { TRACE_CHANNELS, traced } from './tracing.ts';

/** Granularity of all time limits, in ms. */
const SWEEP_MS = 20;
/** A waiting operation looks for a route again after this, in ms, if nothing woke it. */
const ROUTE_POLL_MS = 200;
/** Most of an attempt's time, ms, that is kept back, so that the server's own answer arrives first. */
const ANSWER_MARGIN_MS = 50;

/** With fewer calls than this open, each is sent at once. */
const GATHER_FROM = 8;

/** Is told of each operation as it ends, before its caller. */
export interface Recorder {
  /** The time that becomes `Operation.calledAt`. */
  clock(): number;
  succeeded(operation: Operation, result: unknown, reply: Reply): void;
  failed(operation: Operation, error: RingkeepError): void;
}

/** What a runner is given. */
export interface RunnerOptions extends DialOptions, RoutesOptions {
  readonly mode: 'routed' | 'direct';
  readonly reporter: ClientReporter;
  readonly recorder: Recorder | null;
  readonly retry: RetryOptions;
  /** Names the deduplication sessions of writes that wait for every voter (dedup.ts). */
  readonly ackAllClientId: Uint8Array;
  readonly operationsMax: number;
  readonly operationBytesMax: number;
  /** 0 or absent: nothing waits for its turn. */
  readonly waitingBytesMax?: number;
  /** Default: GATHER_FROM. */
  readonly gatherFrom?: number;
  /** Default: the process's. */
  readonly clock?: Clock;
}

function overloaded(text: string): RingkeepError {
  return new RingkeepError('OVERLOADED', text, 'not_applied', { retryAfterMs: OVERLOADED_RETRY_AFTER_MS });
}

function hasSubscribers(channel: (typeof TRACE_CHANNELS)[number]): boolean {
  return channel.hasSubscribers;
}

/** The operations of one client. */
export class OperationRunner {
  readonly cluster = new ClusterFacts();
  readonly #options: RunnerOptions;
  readonly #clock: Clock;
  readonly #random = (): number => this.#clock.random();
  readonly #dialer: Dialer;
  readonly #routes: Routes;
  readonly #budget: RetryBudget;
  readonly #windows: SequenceWindows<Operation>;
  readonly #hedging = new Hedging();
  readonly #hotKeys = new HotKeys();
  readonly #ready = new ReadyWaiters();
  readonly #aborts = new AbortListeners((operation) => this.#cancel(operation));
  /** Operations that wait to begin, in a burst. */
  readonly #backlog: Backlog;
  /** Calls that have begun and not ended. */
  #begun = 0;
  #begunBytes = 0;
  readonly #gatherer: Gatherer;
  /** Runs, and the calls that go alone. */
  readonly #inFlight = new Set<Operation>();
  /** Those of them that wait for a route or a retry. */
  readonly #parked = new Set<Operation>();
  #sweeping: (() => void) | null = null;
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
    this.#gatherer = new Gatherer(clock, (operation) => {
      this.#inFlight.add(operation);
      // By who was told of an earlier one of the same round.
      if (this.#destroyed) this.#failWith(operation, 'CLOSED', 'the client was closed');
      else this.#dispatch(operation, clock.now());
    });
    this.#dialer = new Dialer(options, this.cluster, {
      sending: (operation) => this.#sending(operation),
      answered: (operation, reply) => this.#answered(operation, reply),
      failed: (operation, error) => this.#failed(operation, error),
      returned: (operation) => this.#returned(operation),
    });
    const host: RoutesHost = {
      dialer: this.#dialer,
      reporter,
      cluster: this.cluster,
      random: this.#random,
      now: () => clock.now(),
      wake: (partition) => this.#wake(partition),
      moved: (leaders) => this.#moved(leaders),
      fatal: (error) => this.#fatal(error),
    };
    this.#routes =
      mode === 'routed' ? new RoutedRoutes(host, options) : new DirectRoutes(host, options, this.#hotKeys);
  }

  /** Operations that have not ended; a run stands for its calls. */
  get open(): Operation[] {
    return [...this.#inFlight, ...this.#gatherer.waiting(), ...this.#backlog.waiting()];
  }

  get #isIdle(): boolean {
    return this.#begun === 0 && this.#backlog.size === 0;
  }

  // ------------------------------------------------------------ from the caller

  /** Starts an operation; the promise settles with its result, or a RingkeepError with code and outcome. */
  submit<T>(spec: OperationSpec<T>): Promise<T> {
    const operation = new Operation(spec);
    const promise = new Promise<T>((resolve, reject) => {
      operation.resolve = resolve as (result: unknown) => void;
      operation.reject = reject;
    });
    if (TRACE_CHANNELS.some(hasSubscribers)) return traced(operation, promise, () => this.start(operation));
    this.start(operation);
    return promise;
  }

  /** Starts an operation whose `resolve` and `reject` are set; one of them is called once. */
  start(operation: Operation): void {
    const waits = this.#hasToWait(operation);
    const refusal = this.#refusal(operation, waits);
    if (refusal !== null) {
      operation.state = 'ended';
      operation.reject(refusal);
      return;
    }
    operation.calledAt = this.#options.recorder?.clock() ?? 0;
    this.#startSweep();
    if (operation.spec.signal !== null) this.#aborts.add(operation.spec.signal, operation);
    if (waits) this.#backlog.add(operation, this.#clock.now());
    else this.#begin(operation, this.#clock.now());
  }

  #hasToWait({ spec }: Operation): boolean {
    const isBusy =
      this.#backlog.size > 0 || this.#begun >= CLIENT_AT_ONCE || this.#begunBytes >= CLIENT_AT_ONCE_BYTES;
    // Questions of watches are open for long, and take turns of their own.
    return isBusy && Boolean(this.#options.waitingBytesMax) && spec.kind !== 'watch';
  }

  #begin(operation: Operation, now: number): void {
    operation.hasBegun = true;
    this.#begun += 1;
    this.#begunBytes += operation.bytes;
    if (this.#budget.isDrawn) this.#budget.earn();
    if (operation.isReplicaRead) this.#hedging.earn();
    const isBusy = this.#begun >= (this.#options.gatherFrom ?? GATHER_FROM) || !this.#gatherer.isEmpty;
    const lane = isBusy ? this.#laneToGather(operation, now) : null;
    if (lane?.takesRuns) return this.#gatherer.add(operation, lane, now);
    this.#inFlight.add(operation);
    this.#dispatch(operation, now);
  }

  /** The way of a call for a key that only its leader answers; null for others, and while there is none. */
  #laneToGather(call: Operation, now: number): Lane | null {
    if (call.range !== null || call.isReplicaRead || this.cluster.partitions === 0) return null;
    this.#locate(call);
    this.#markSalted(call, now);
    return call.isSalted ? null : this.#route(call, now);
  }

  #markSalted(operation: Operation, now: number): void {
    if (operation.isSpreadable && this.#hotKeys.mark(operation, now)) this.#hedging.earn();
  }

  /** Returns why an operation cannot be taken; null: it can. */
  #refusal(operation: Operation, waits: boolean): RingkeepError | null {
    if (this.#closing) return new RingkeepError('CLOSED', 'the client is closed');
    if (operation.spec.signal?.aborted) return attempts.cancelledError(operation);
    const { operationsMax, operationBytesMax, waitingBytesMax = 0 } = this.#options;
    if (waits) {
      if (this.#backlog.bytes + weightOf(operation) <= waitingBytesMax) return null;
      return overloaded(
        `${this.#backlog.size} operations wait in this client, and waitingBytesMax is ${waitingBytesMax}: await some first, or raise it`,
      );
    }
    const size = this.#begun;
    const bytes = this.#begunBytes;
    if (size === 0 || (size < operationsMax && bytes + operation.bytes <= operationBytesMax)) return null;
    return overloaded(`${size} operations with ${bytes} bytes are open in this client`);
  }

  /** The calls of a run have one signal. */
  #cancel(call: Operation): void {
    const operation = call.run ?? call;
    // Its calls are just being ended, or sent alone.
    if (operation.state === 'ended') return;
    operation.withdraw();
    this.#fail(operation, attempts.cancelledError(operation));
  }

  /** Resolves when operations can be sent; rejects with what prevents it, at the latest after `timeoutMs`. */
  async ready(timeoutMs: number): Promise<void> {
    const deadline = this.#clock.now() + timeoutMs;
    if (this.#closing) throw new RingkeepError('CLOSED', 'the client is closed');
    if (this.#routes.ready(this.#clock.now())) return;
    this.#startSweep();
    await this.#ready.wait(deadline);
  }

  /** Takes no new operations, waits for the open ones to end, then ends all connections. Never rejects. */
  close(): Promise<void> {
    this.#closing = true;
    if (this.#isIdle) this.destroy();
    return this.#dialer.whenClosed();
  }

  /** Ends everything now: open operations get CLOSED, writes that were sent with outcome unknown. */
  destroy(): void {
    if (this.#destroyed) return;
    this.#closing = true;
    this.#destroyed = true;
    for (const operation of this.open) {
      operation.withdraw();
      this.#failWith(operation, 'CLOSED', 'the client was closed', operation.lastError);
    }
    this.#ready.rejectAll(new RingkeepError('CLOSED', 'the client is closed'));
    this.#stopSweep();
    this.#routes.close();
    this.#dialer.close();
  }

  // ------------------------------------------------------------ from the routes

  #wake(partition?: number): void {
    const now = this.#clock.now();
    if (this.#ready.size > 0 && this.#routes.ready(now)) this.#ready.resolveAll();
    for (const operation of [...this.#parked]) {
      if (!operation.wakeable || operation.state !== 'parked') continue;
      if (partition !== undefined && operation.partition !== partition) continue;
      this.#dispatch(operation, now);
    }
  }

  #moved(leaders: ReadonlyMap<number, string>): void {
    for (const operation of [...this.#inFlight]) {
      const leader = leaders.get(operation.askedPartition);
      const isThere = operation.state === 'sent' || operation.state === 'queued';
      const isLeft =
        isThere &&
        !operation.isReplicaRead &&
        operation.viewNode === '' &&
        operation.lane?.address !== leader;
      if (leader !== undefined && isLeft)
        this.#abandonAttempt(operation, 'NOT_LEADER', 'another node leads now');
    }
  }

  #fatal(error: RingkeepError): void {
    this.#ready.rejectAll(error);
    for (const operation of [...this.#parked, ...this.#backlog.waiting()]) {
      if (operation.state !== 'parked') continue;
      this.#failWith(operation, error.code, describe(error), error);
    }
  }

  // ------------------------------------------------------------ from the lanes

  #sending(operation: Operation): number {
    const now = this.#clock.now();
    const remainingMs = operation.deadline - now;
    const whole = operation.waitsForAll || operation.range !== null;
    const usualMs = attemptTimeMs(this.#options.retry, remainingMs, whole);
    // In a burst a late answer stands in a queue, which another attempt would only make longer.
    const attemptMs = this.#backlog.size > 0 ? Math.max(usualMs, remainingMs / 2) : usualMs;
    operation.attemptDeadline = now + attemptMs;
    operation.sentAt = now;
    operation.isHedged = false;
    // That of an attempt before: this one may get its own.
    operation.dropHedge();
    return Math.max(1, Math.floor(attemptMs - Math.min(ANSWER_MARGIN_MS, attemptMs / 10)));
  }

  #answered(asked: Operation, reply: Reply): void {
    if (reply.rows) asked.collect(reply.rows);
    if (!reply.end) return;
    if (!this.#gatherer.isEmpty) this.#gatherer.lookSoon();
    if (reply.failure) return this.#failed(asked, fromFailure(reply.failure));
    if (asked.members !== null) return this.#runAnswered(asked, reply);
    const operation = asked.hedgeOf ?? asked;
    if (operation !== asked) {
      operation.withdraw();
      asked.endHedge();
    }
    if (operation.isSpreadable && this.#hotKeys.isClosed(operation, reply.receipt, this.#clock.now()))
      return this.#startOver(operation);
    this.#note(operation, asked, reply, this.#clock.now());
    this.#resolve(operation, reply);
  }

  #runAnswered(run: Operation, reply: Reply): void {
    const now = this.#clock.now();
    this.#note(run, run, reply, now);
    let at = 0;
    for (const call of this.#endRun(run)) {
      const own = replyFor(reply, at++);
      if (own === null) this.#goAlone(call, null);
      else {
        if (own !== reply) this.#note(call, call, own, now);
        this.#resolve(call, own);
      }
    }
  }

  #resolve(operation: Operation, reply: Reply): void {
    let result: unknown;
    try {
      result = operation.spec.resultOf(reply, operation);
    } catch (error) {
      assert(error instanceof RingkeepError, `reading an answer threw ${String(error)}`);
      this.#fail(operation, attempts.restate(operation, error.code, describe(error), error, error.outcome));
      return this.#passTurn(operation);
    }
    this.#end(operation);
    this.#options.recorder?.succeeded(operation, result, reply);
    operation.resolve(result);
    this.#passTurn(operation);
  }

  /** Takes from an answer what later operations go by. `asked` is the attempt that was answered. */
  #note(operation: Operation, asked: Operation, reply: Reply, now: number): void {
    const { receipt, value } = reply;
    const { sequences, spec, sentAt } = operation;
    const { session } = spec;
    if (receipt) {
      if (!receipt.conditionFailed) this.#windows.told(operation, receipt.durability);
      sequences?.observe(receipt.logTime);
      if (operation.saltSet > 0) operation.noteCommitted(receipt.version);
      else session?.wrote(receipt);
    }
    if (value) {
      session?.read(value, asked.get);
      this.#gatherer.sawValue(value.value.length);
    }
    if (asked.isSpreadable) this.#hotKeys.note(asked, reply, now);
    if (asked.isHedgeable) this.#hedging.answered(now - sentAt);
  }

  #failed(operation: Operation, error: RingkeepError): void {
    if (operation.members !== null && this.#breaksUp(operation, error)) return;
    const goesHome = operation.isSpreadable && this.#hotKeys.goesHome(operation, error);
    if (operation.hedgeOf !== null) return operation.endHedge();
    const now = this.#clock.now();
    operation.rows = null;
    if (goesHome) return this.#dispatch(operation, now);
    if (operation.isReplicaRead && operation.lane !== null) operation.lane.slowAt = now;
    if (error.code === 'NO_QUORUM') this.#routes.doubt(now);
    if (error.code === 'ACK_NOT_REACHED') this.#windows.told(operation, 'all');
    if (error.outcome === 'applied' && error.version !== undefined) operation.noteCommitted(error.version);
    const redirect = error.code === 'NOT_LEADER' && this.#routes.reroute(operation, error);
    operation.lane = null;
    operation.state = 'parked';
    const context = { retry: this.#options.retry, budget: this.#budget, random: this.#random, now, redirect };
    this.#follow(attempts.judge(operation, error, context), operation, error, now);
  }

  /** Takes a run apart after a failed attempt, or begins the inquiry that allows it; false: it stays whole. */
  #breaksUp(run: Operation, error: RingkeepError): boolean {
    const fate = fateOf(run, error);
    if (error.code === 'VERSION_MISMATCH') this.#gatherer.avoid(run.partition, this.#clock.now());
    if (fate === 'apart') {
      const passing = retryClass(error.code) === 'never' ? null : error;
      for (const call of this.#endRun(run)) this.#goAlone(call, passing);
    } else if (fate === 'inquiry') {
      run.inquiries += 1;
      run.lane = null;
      this.#dispatch(run, this.#clock.now());
    }
    return fate !== 'whole';
  }

  /** Sends a call whose run has had no effect: at once, or after the pause that a passing trouble asks for. */
  #goAlone(call: Operation, trouble: RingkeepError | null): void {
    call.attempt = trouble === null ? 0 : call.run!.attempt;
    // What a burst has added to its time was given to the run.
    call.deadline = call.run!.deadline;
    call.run = null;
    this.#inFlight.add(call);
    if (this.#destroyed) this.#failWith(call, 'CLOSED', 'the client was closed');
    else if (call.spec.signal?.aborted) this.#cancel(call);
    else if (trouble === null) this.#dispatch(call, this.#clock.now());
    else this.#failed(call, trouble);
  }

  #follow(verdict: attempts.Verdict, operation: Operation, error: RingkeepError, now: number): void {
    if (verdict.kind === 'end') {
      this.#fail(operation, verdict.error);
      if (retryClass(error.code) === 'never') this.#passTurn(operation);
      return;
    }
    operation.trace?.retried(error, verdict.kind === 'later' ? verdict.delayMs : 0);
    // Who was told of it may have aborted it.
    if (operation.state === 'ended') return;
    if (verdict.kind === 'renew') this.#windows.renew(operation);
    if (verdict.kind === 'later') this.#park(operation, now + verdict.delayMs, verdict.wakeable);
    else this.#dispatch(operation, now);
  }

  /** An answer of the cluster has ended an operation: if that has waited for its turn, the next ones may have theirs. */
  #passTurn(operation: Operation): void {
    if (operation.queue !== null) this.#backlog.answered(operation, operation.queue, this.#clock.now());
  }

  #returned(operation: Operation): void {
    if (operation.hedgeOf !== null) operation.endHedge();
    else this.#dispatch(operation, this.#clock.now());
  }

  // ------------------------------------------------------------ on the way

  /** Sends the next attempt, or lets the operation wait for what that needs: a route, a sequence. */
  #dispatch(operation: Operation, now: number): void {
    if (operation.partition < 0 && this.cluster.partitions > 0 && !this.#locate(operation)) return;
    this.#markSalted(operation, now);
    const lane = this.#route(operation, now);
    if (lane === null) return this.#park(operation, now + ROUTE_POLL_MS, true);
    this.#parked.delete(operation);
    if (operation.partition < 0 && !this.#locate(operation)) return;
    const { kind, level, session } = operation.spec;
    if (level === 'READ_SESSION' && session?.hasForgotten(operation.partition)) {
      const text = 'writes that were acknowledged at leader before several failovers may be lost';
      return this.#failWith(operation, 'WRITE_LOST', text);
    }
    if (!lane.knows(operation)) {
      const text = `${lane.address} speaks an earlier protocol, which has no such ${kind}`;
      if (operation.members !== null || operation.spec.isRun)
        return this.#failed(operation, new RingkeepError('VERSION_MISMATCH', text));
      return this.#failWith(operation, 'VERSION_MISMATCH', text);
    }
    if (operation.isDeduplicated) {
      if (!this.#windows.admit(operation)) return;
      if (!operation.sequences!.pin(operation))
        return this.#fail(operation, attempts.dedupLostError(operation));
    }
    lane.enqueue(operation);
  }

  /** An increment is pinned to a sub-counter by its first attempt only: while there is no way to it, it goes home. */
  #route(operation: Operation, now: number): Lane | null {
    const lane = this.#routes.defaultLane ?? this.#routes.route(operation, now);
    if (operation.saltSet === 0 || lane?.knows(operation)) return lane;
    if (!operation.isUntried) return null;
    operation.startOver();
    return this.#routes.route(operation, now);
  }

  /** Computes the partition; returns false if the operation names one that does not exist. */
  #locate(operation: Operation): boolean {
    const { range, spec } = operation;
    operation.partition = range === null ? partitionOf(spec.key, this.cluster.partitions) : range.partition;
    if (operation.partition < this.cluster.partitions) {
      if (operation.isSpreadable) this.#hotKeys.aim(operation, this.#clock.now(), this.#random);
      return true;
    }
    const text = `partition ${operation.partition} is not below ${this.cluster.partitions}`;
    this.#failWith(operation, 'INVALID_ARGUMENT', text);
    return false;
  }

  /** Where it went, it has no effect: it begins anew at home, under another sequence. */
  #startOver(operation: Operation): void {
    this.#releaseSequence(operation);
    operation.startOver();
    this.#dispatch(operation, this.#clock.now());
  }

  #park(operation: Operation, wakeAt: number, wakeable: boolean): void {
    operation.state = 'parked';
    operation.wakeAt = wakeAt;
    operation.wakeable = wakeable;
    this.#parked.add(operation);
  }

  /** Fails an operation with the outcome over all its attempts. */
  #failWith(operation: Operation, code: ErrorCode, text: string, cause: unknown = null): void {
    this.#fail(operation, attempts.restate(operation, code, text, cause));
  }

  #fail(operation: Operation, error: RingkeepError): void {
    if (operation.members !== null) {
      for (const call of this.#endRun(operation)) this.#fail(call, attempts.copyOf(error));
      return;
    }
    this.#end(operation);
    if (error.code === 'WRITE_LOST')
      operation.spec.session?.lost(operation.partition, error.epoch ?? 0, operation.get);
    this.#options.recorder?.failed(operation, error);
    operation.reject(error);
  }

  /** Asks a second voter for what the first one has not answered for a while. The first answer of both counts. */
  #hedge(operation: Operation, now: number): void {
    operation.lane!.slowAt = now;
    const hedge = operation.createHedge();
    const lane = this.#routes.route(hedge, now);
    if (lane === null || !this.#hedging.take()) return;
    operation.hedge = hedge;
    operation.isHedged = true;
    lane.enqueue(hedge);
  }

  #end(operation: Operation): void {
    assert(operation.state !== 'ended', 'an operation ends once');
    operation.dropHedge();
    operation.state = 'ended';
    operation.lane = null;
    this.#inFlight.delete(operation);
    if (operation.hasBegun) {
      this.#begun -= 1;
      this.#begunBytes -= operation.bytes;
    }
    if (operation.queue !== null) this.#backlog.remove(operation, operation.queue);
    if (operation.spec.signal !== null) this.#aborts.remove(operation.spec.signal, operation);
    this.#parked.delete(operation);
    if (operation.isDeduplicated) this.#releaseSequence(operation);
    if (this.#closing && this.#isIdle) setImmediate(() => this.destroy());
  }

  /** Returns its calls, which have to be ended or sent now. */
  #endRun(run: Operation): readonly Operation[] {
    const calls = run.members!;
    // Former tables of sets and maps keep an ended run alive for long; its calls should die young.
    run.members = [];
    this.#end(run);
    return calls;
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

  // ------------------------------------------------------------ time limits

  #startSweep(): void {
    this.#sweeping ??= every(this.#clock, SWEEP_MS, () => this.#sweep());
  }

  #stopSweep(): void {
    this.#sweeping?.();
    this.#sweeping = null;
  }

  #sweep(): void {
    const now = this.#clock.now();
    const gathered = this.#gatherer.waiting();
    this.#backlog.sweep(now, [...this.#inFlight, ...gathered]);
    for (const operation of this.#inFlight) {
      if (now >= operation.deadline) this.#expire(operation);
      else if (operation.state === 'sent' && now >= operation.attemptDeadline)
        this.#abandonAttempt(operation, 'DEADLINE_EXCEEDED', 'no answer to this attempt');
      else if (operation.state === 'parked' && now >= operation.wakeAt) this.#dispatch(operation, now);
      else if (isSlow(operation, now, this.#hedging.afterMs)) this.#hedge(operation, now);
      else if (isOverdue(operation, now)) this.#routes.doubt(now);
    }
    this.#routes.pump();
    if (this.#ready.size > 0) {
      this.#routes.ready(now);
      this.#ready.expire(now, this.#routes.trouble());
    }
    if (this.#isIdle && this.#ready.size === 0) this.#stopSweep();
  }

  #expire(operation: Operation): void {
    operation.withdraw();
    const trouble = operation.attempt === 0 ? this.#unreached() : null;
    this.#fail(operation, attempts.deadlineError(operation, trouble, this.#routes.obstacle(operation)));
  }

  /** What keeps the client from sending anything: also that nobody has answered at all yet. */
  #unreached(): RingkeepError | null {
    const trouble = this.#routes.trouble();
    if (trouble !== null || this.#routes.ready(this.#clock.now())) return trouble;
    return new RingkeepError('UNAVAILABLE', 'no address of the cluster has answered yet');
  }

  /** Gives an unanswered attempt up and sends another one with the same request id. */
  #abandonAttempt(operation: Operation, code: ErrorCode, text: string): void {
    const outcome = operation.isWrite && operation.state === 'sent' ? 'unknown' : 'not_applied';
    operation.withdraw();
    operation.dropHedge();
    this.#failed(operation, new RingkeepError(code, text, outcome));
  }
}
