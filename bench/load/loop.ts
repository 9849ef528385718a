/**
 * Implements the load generator of one client process. A closed loop keeps a fixed number of operations in
 * flight and starts one whenever another completes. An open loop starts operations on a schedule, regardless
 * of earlier ones. It measures latency from the scheduled start, so a stall shows in every operation that was
 * due during the stall (no coordinated omission).
 * INVARIANT: an open loop skips no scheduled operation. Operations beyond the in-flight limit wait and keep
 * their scheduled times; those not started by `drainUntil`, a deadline after the end of the run, count as
 * abandoned.
 * INVARIANT: for the measured operations, started = succeeded + failed + abandoned.
 */
import type { Kind, PlannedOperation } from '../workload/workload.ts';
import type { Arrivals } from './arrivals.ts';
import { createHistogram, type Histogram, recordMs } from './histogram.ts';
import type { Failure, Recorder } from './recorder.ts';
import { type CallTimes, TailRecorder } from './tail.ts';

/**
 * One operation in flight, with the callbacks that report its result. These objects are reused, to avoid
 * allocating closures for every operation.
 */
export interface Slot {
  readonly planned: PlannedOperation;
  /** The partition of the operation's key, or -1 if partitions are not tracked. */
  partition: number;
  /** Where the time of the operation's calls went. Null if they are not timed. */
  times: CallTimes | null;
  /** How often the function of the operation's transaction has run. Only transfers set it. */
  attempts?: number;
  readonly succeed: () => void;
  /** Reports a successful read with its value. An undefined value counts as a missing record. */
  readonly read: (value: unknown) => void;
  readonly fail: (error: unknown) => void;
}

export interface LoopOptions {
  /** The schedule of an open loop. Null for a closed loop. */
  readonly arrivals: Arrivals | null;
  readonly inFlightMax: number;
  /** The end of the warm-up, in ms. Operations scheduled earlier are not measured. */
  readonly measureFrom: number;
  /** No operation is scheduled at or after this time, in ms. Infinity if an operation count ends the run. */
  readonly endAt: number;
  /** Operations that are overdue at the end of the run may still start until this time, in ms. */
  readonly drainUntil: number;
  /** The number of measured operations after which the run ends. Infinity if only time ends the run. */
  readonly operationsMax: number;
  /** Whether to fill `Loop.tail`. Default: false. */
  readonly recordsTail?: boolean;
}

/**
 * The dependencies of the load generator: a clock, a timer, the source of the workload's operations, and the
 * function that executes them.
 */
export interface LoopDependencies {
  now(): number;
  /** Writes the workload's next operation into `planned`. */
  plan(planned: PlannedOperation): void;
  /**
   * Starts the operation in `slot.planned`. When the operation ends, exactly one of `slot.succeed`,
   * `slot.read` and `slot.fail` must be called, once.
   */
  issue(slot: Slot): void;
  /** Returns the code and outcome of an error. Rethrows an unexpected error, which indicates a bug. */
  describe(error: unknown): Failure;
  /** Called for every successful operation, including those of the warm-up. */
  succeeded?(slot: Slot, now: number): void;
  /** Calls the given function at least once per ms. Returns a function that stops the calls. */
  eachTick(pump: () => void): () => void;
}

/** Totals for the measured operations of one run. */
export interface LoopTotals {
  readonly started: number;
  readonly succeeded: number;
  readonly failed: number;
  readonly abandoned: number;
  /** The number of operations that were due but had not started at the end of the run. */
  readonly backlog: number;
  /** The number of successful operations that completed after the end of the run. */
  readonly late: number;
  /** The time at which the last measured operation completed, in ms. Equals `measureFrom` if none did. */
  readonly lastEnd: number;
}

/** Receives the results of the measured operations. */
export type LoopRecorder = Pick<Recorder, 'succeeded' | 'failed' | 'abandoned' | 'tick'>;

/** The failure of an operation that was still in flight when its run was cut short. */
const CANCELLED: Failure = { code: 'CANCELLED', outcome: 'unknown' };

export class Loop {
  #options: LoopOptions;
  readonly #dependencies: LoopDependencies;
  readonly #recorder: LoopRecorder;
  /**
   * The `Slot` objects (each tracks one operation in flight) whose operation has completed, available for
   * reuse.
   */
  readonly #free: Slot[] = [];
  readonly #slots: LoopSlot[] = [];
  /** The delays between the scheduled and actual starts of operations. Used only in an open loop. */
  readonly startDelay: Histogram = createHistogram();
  /** Where the time of the measured operations went. Empty if calls are not timed. */
  readonly tail = new TailRecorder();
  /** The sum of `Slot.attempts` over the measured operations, successful or not. */
  attempts = 0;
  #inFlight = 0;
  #started = 0;
  #succeeded = 0;
  #failed = 0;
  #abandoned = 0;
  #backlog = 0;
  #late = 0;
  #lastEnd: number;
  #pumping = false;
  #stopTimer: () => void = () => {};
  #finish: () => void = () => {};
  #throw: (error: unknown) => void = () => {};

  constructor(options: LoopOptions, dependencies: LoopDependencies, recorder: LoopRecorder) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#recorder = recorder;
    this.#lastEnd = options.measureFrom;
  }

  get totals(): LoopTotals {
    return {
      started: this.#started,
      succeeded: this.#succeeded,
      failed: this.#failed,
      abandoned: this.#abandoned,
      backlog: this.#backlog,
      late: this.#late,
      lastEnd: this.#lastEnd,
    };
  }

  get inFlight(): number {
    return this.#inFlight;
  }

  /** The estimated number of operations that are due but have not started. */
  get waiting(): number {
    const { arrivals, endAt } = this.#options;
    if (arrivals === null) return 0;
    return Math.max(0, ((Math.min(this.#dependencies.now(), endAt) - arrivals.next) / 1_000) * arrivals.rate);
  }

  /**
   * Runs the loop and resolves when it has ended and no operation is in flight. Rejects on an unexpected
   * error.
   */
  run(): Promise<void> {
    const done = new Promise<void>((resolve, reject) => {
      this.#finish = resolve;
      this.#throw = reject;
    });
    this.#stopTimer = this.#dependencies.eachTick(() => {
      this.#recorder.tick(this.#dependencies.now());
      this.#pump();
    });
    this.#pump();
    return done.finally(() => this.#stopTimer());
  }

  /** Ends the run early, at the time `at`. The operations in flight may still complete. */
  stop(at: number): void {
    this.#options = { ...this.#options, endAt: Math.min(this.#options.endAt, at), drainUntil: at };
  }

  /** Ends a stopped run without waiting any longer. The operations in flight count as failed. */
  cancel(): void {
    this.#pump();
    const now = this.#dependencies.now();
    for (const slot of this.#slots.filter(({ measured }) => measured)) {
      slot.measured = false;
      this.#recorder.failed(slot.planned.kind, CANCELLED, now - slot.scheduledAt, now);
      this.#failed += 1;
    }
    this.#finish();
  }

  /** Starts the operations that are due. */
  #pump(): void {
    // Prevent recursion: an operation that completes synchronously calls this method again.
    if (this.#pumping) return;
    this.#pumping = true;
    try {
      if (this.#options.arrivals === null) this.#pumpClosed();
      else this.#pumpOpen(this.#options.arrivals);
    } catch (error) {
      this.#throw(error);
    }
    this.#pumping = false;
  }

  #pumpClosed(): void {
    const { inFlightMax, endAt, operationsMax } = this.#options;
    while (this.#inFlight < inFlightMax && this.#started < operationsMax) {
      const now = this.#dependencies.now();
      if (now >= endAt) break;
      this.#start(now, now);
    }
    if (this.#inFlight > 0) return;
    if (this.#started >= operationsMax || this.#dependencies.now() >= endAt) this.#finish();
  }

  #pumpOpen(arrivals: Arrivals): void {
    const { inFlightMax, endAt, drainUntil, operationsMax } = this.#options;
    const now = this.#dependencies.now();
    while (
      this.#inFlight < inFlightMax &&
      this.#hasMore(arrivals) &&
      arrivals.next <= now &&
      now < drainUntil
    ) {
      const scheduledAt = arrivals.take();
      if (now >= endAt) this.#backlog += 1;
      if (scheduledAt >= this.#options.measureFrom) recordMs(this.startDelay, now - scheduledAt);
      this.#start(scheduledAt, now);
    }
    if (now >= drainUntil) {
      while (this.#hasMore(arrivals)) {
        const scheduledAt = arrivals.take();
        if (scheduledAt < this.#options.measureFrom) continue;
        this.#recorder.abandoned(scheduledAt);
        this.#started += 1;
        this.#abandoned += 1;
        this.#backlog += 1;
      }
    }
    const finished = !this.#hasMore(arrivals) && (now >= endAt || this.#started >= operationsMax);
    if (finished && this.#inFlight === 0) this.#finish();
  }

  #hasMore(arrivals: Arrivals): boolean {
    return arrivals.next < this.#options.endAt && this.#started < this.#options.operationsMax;
  }

  #start(scheduledAt: number, now: number): void {
    const slot = (this.#free.pop() as LoopSlot | undefined) ?? this.#createSlot();
    slot.scheduledAt = scheduledAt;
    slot.delayMs = now - scheduledAt;
    slot.measured = scheduledAt >= this.#options.measureFrom;
    if (slot.measured) this.#started += 1;
    this.#inFlight += 1;
    this.#dependencies.plan(slot.planned);
    this.#dependencies.issue(slot);
  }

  #createSlot(): LoopSlot {
    const slot = new LoopSlot(this.#onEnd);
    this.#slots.push(slot);
    return slot;
  }

  /** Handles the completion of the operation that `slot` tracks. `error` is undefined on success. */
  readonly #onEnd = (slot: LoopSlot, error: unknown, absent: boolean): void => {
    const now = this.#dependencies.now();
    this.#inFlight -= 1;
    try {
      if (error === undefined) this.#dependencies.succeeded?.(slot, now);
      if (slot.measured) this.#record(slot, error, absent, now);
    } catch (bug) {
      this.#throw(bug);
    }
    slot.measured = false;
    this.#free.push(slot);
    this.#pump();
  };

  #record(slot: LoopSlot, error: unknown, absent: boolean, now: number): void {
    const { planned, scheduledAt, delayMs, times } = slot;
    const kind: Kind = planned.kind;
    if (error === undefined) {
      this.#recorder.succeeded(kind, now - scheduledAt, now, absent);
      if (this.#options.recordsTail) this.tail.record(kind, now - scheduledAt, delayMs, times);
      this.#succeeded += 1;
      if (now > this.#options.endAt) this.#late += 1;
    } else {
      this.#recorder.failed(kind, this.#dependencies.describe(error), now - scheduledAt, now);
      this.#failed += 1;
    }
    this.attempts += slot.attempts;
    this.#lastEnd = now;
  }
}

class LoopSlot implements Slot {
  readonly planned: PlannedOperation = { kind: 'READ', record: 0, scanLength: 0 };
  partition = -1;
  times: CallTimes | null = null;
  attempts = 0;
  /** The scheduled start of the operation in ms, from which its latency is measured. */
  scheduledAt = 0;
  /** How long after `scheduledAt` the operation started, in ms. */
  delayMs = 0;
  /** True while an operation that counts is in flight. */
  measured = false;
  readonly succeed: () => void;
  readonly read: (value: unknown) => void;
  readonly fail: (error: unknown) => void;

  constructor(ended: (slot: LoopSlot, error: unknown, absent: boolean) => void) {
    this.succeed = () => ended(this, undefined, false);
    this.read = (value) => ended(this, undefined, value === undefined);
    this.fail = (error) => ended(this, error ?? new Error('failed without an error'), false);
  }
}
