/**
 * Commits the steps of one shard, many in each transaction and one transaction at a time.
 * INVARIANT: steps take effect in the order in which they were added. After an error, the steps that wait fail
 * too, so that no message overtakes an earlier one of its group.
 * INVARIANT: a transaction has at most one step for each guard, because it can require a key's state only once.
 */

import { AsyncResource } from 'node:async_hooks';
import { assert, RingkeepError } from '../../common/errors.ts';
import { BATCH_DEPENDENT_MAX } from '../../common/limits.ts';
import { maxOf, spliceAll } from '../../common/structures/arrays.ts';
import type { Receipt } from '../../wire/protocol/index.ts';
import type { CallLimit, KeyspaceContext } from '../context/index.ts';
import { copyError, runDetached } from '../engine/index.ts';
import { asNotApplied, keysOf, RowEditor, type Step, shardClocksOf, shardOf } from '../messages/index.ts';
import { type Attempt, runAttempts, type TransactionOptions } from '../transactions/index.ts';

/** A transaction takes no further value beyond this size. A larger value is sent alone, and so fails alone. */
const BATCH_BYTES_TARGET = 256 * 1024;

/** A commit that takes this long probably waits for a partition that is unavailable. */
export const SLOW_COMMIT_MS = 1_000;

/** The result of a step whose requirement did not hold. */
export const REFUSED: unique symbol = Symbol('refused');

/** The most steps in a transaction. Each may have a requirement, and the check of the pause row is one more. */
export const STEPS_MAX = BATCH_DEPENDENT_MAX - 1;

/** Rejects a claim that was not made because the queue is paused. Its message is unchanged. */
export class QueuePausedError extends Error {}

/** A step that waits for its commit. */
export interface Pending {
  readonly step: Step;
  /** For a step that has only joined the steps of another batcher: its own batcher. */
  readonly home?: StepBatcher;
  /** The async context of the step's caller. A commit is traced in that of its first step. */
  readonly caller?: AsyncResource;
  /** The limit of the step's call, which rejects by itself when that is reached. */
  readonly limit?: CallLimit | null;
  resolve(result: unknown): void;
  reject(error: unknown): void;
}

/** A queue of steps for one shard. */
export class StepBatcher {
  readonly #context: KeyspaceContext;
  readonly #shard: number;
  readonly #options: TransactionOptions;
  readonly #waiting: Pending[] = [];
  #state: 'idle' | 'collecting' | 'committing' = 'idle';
  #commitStartedAt = 0;

  constructor(context: KeyspaceContext, shard: number, options: TransactionOptions) {
    this.#context = context;
    this.#shard = shard;
    this.#options = options;
  }

  /** True if a new step would have to wait for a transaction that is in progress. */
  get isCommitting(): boolean {
    return this.#state === 'committing';
  }

  /** True if the transaction in progress has taken `SLOW_COMMIT_MS`, less a margin for the timers that wait for that. */
  get isSlow(): boolean {
    return this.isCommitting && performance.now() - this.#commitStartedAt > 0.9 * SLOW_COMMIT_MS;
  }

  /** Resolves with the step's result once it is committed, or with `REFUSED`. Rejects like a transaction. */
  add<R>(step: Step<R>, limit: CallLimit | null): Promise<R | typeof REFUSED> {
    return new Promise((resolve, reject) =>
      this.enqueue({
        step,
        limit,
        caller: new AsyncResource('RingkeepStep'),
        resolve: resolve as Pending['resolve'],
        reject,
      }),
    );
  }

  /** Works like `add`, but reports the result to the callbacks of `pending`. */
  enqueue(pending: Pending): void {
    this.#waiting.push(pending);
    if (this.#state !== 'idle') return;
    this.#state = 'collecting';
    // This callback runs after all promise callbacks of the current turn, which may add further steps.
    queueMicrotask(() => process.nextTick(() => void runDetached(() => this.#drain())));
  }

  /** The number of further steps that fit into a transaction that is about to start. Zero if there is none. */
  get room(): number {
    return this.#state === 'collecting' ? Math.max(0, STEPS_MAX - this.#waiting.length) : 0;
  }

  /** Returns the steps that have only joined to their own batchers, and the others to the caller. */
  #sendHome(steps: readonly Pending[]): Pending[] {
    const isOwn = ({ home = this }: Pending): boolean => home === this;
    for (const pending of steps) if (!isOwn(pending)) pending.home!.enqueue(pending);
    return steps.filter(isOwn);
  }

  async #drain(): Promise<void> {
    this.#state = 'committing';
    while (this.#waiting.length > 0) {
      const batch = this.#takeBatch();
      this.#commitStartedAt = performance.now();
      const context = this.#contextFor(batch);
      // The other steps must not wait as long as one with a longer timeout.
      const timer =
        context === this.#context
          ? undefined
          : setInterval(() => this.#timeOutOthers(batch), this.#context.requestTimeoutMs);
      try {
        await (batch[0]!.caller?.runInAsyncScope(this.#commit, this, context, batch) ??
          this.#commit(context, batch));
      } catch (error) {
        // A full disk refuses a claim, but accepts the deletions of an acknowledgement.
        const isDiskFull =
          error instanceof RingkeepError && error.code === 'DISK_FULL' && error.outcome === 'not_applied';
        for (const { reject } of isDiskFull ? this.#sendHome(batch) : batch) reject(errorForStep(error));
        const unsent = asNotApplied(error);
        for (const { reject } of this.#waiting.splice(0)) reject(errorForStep(unsent));
      }
      clearInterval(timer);
    }
    this.#state = 'idle';
  }

  /** Returns a context whose timeout is long enough for every step of a batch. */
  #contextFor(batch: readonly Pending[]): KeyspaceContext {
    const context = this.#context;
    if (!batch.some(hasTimeout)) return context;
    const endsAt = maxOf(batch.filter(hasTimeout).map(({ limit }) => limit!.endsAt));
    const requestTimeoutMs = endsAt - performance.now();
    return requestTimeoutMs > context.requestTimeoutMs ? { ...context, requestTimeoutMs } : context;
  }

  /** Rejects the steps that have the client's timeout: those of the `batch` in progress, and those that wait. */
  #timeOutOthers(batch: readonly Pending[]): void {
    const text = `the commit did not end within ${this.#context.requestTimeoutMs} ms`;
    for (const pending of batch)
      if (!hasTimeout(pending)) pending.reject(new RingkeepError('DEADLINE_EXCEEDED', text, 'unknown'));
    for (const pending of this.#waiting.splice(0)) {
      if (hasTimeout(pending)) this.#waiting.push(pending);
      else pending.reject(new RingkeepError('DEADLINE_EXCEEDED', text));
    }
  }

  #takeBatch(): Pending[] {
    const guards = new Set<string>();
    let count = 0;
    let weight = 0;
    let bytes = 0;
    for (const { step } of this.#waiting) {
      bytes += step.bytes;
      weight += step.weight ?? 1;
      if (weight > STEPS_MAX || (count > 0 && bytes > BATCH_BYTES_TARGET)) break;
      if (step.guard !== null && guards.size === guards.add(step.guard).size) break;
      count++;
    }
    assert(count > 0, 'every step fits into a transaction of its own');
    return this.#waiting.splice(0, count);
  }

  /** Commits a batch. If some of its steps are refused, the others return to the front of the queue. */
  async #commit(context: KeyspaceContext, batch: readonly Pending[]): Promise<void> {
    const shard = this.#shard;
    const clocks = shardClocksOf(context);
    await clocks.refresh(
      context,
      shard,
      batch.some(({ step }) => step.isDelayed),
    );
    if (batch.some(({ step }) => step.isDated)) await clocks.refreshLead(context, shard);
    if (batch.some(isWithdrawn)) {
      for (const { reject } of batch.filter(isWithdrawn))
        reject(new RingkeepError('CANCELLED', 'the call has already ended'));
      const others = batch.filter((pending) => !isWithdrawn(pending));
      return void spliceAll(this.#waiting, 0, 0, others);
    }
    for (const { limit } of batch) if (limit) limit.mayHaveWritten = true;
    const sentAt = context.clock().now();
    const run = async (attempt: Attempt): Promise<{ attempt: Attempt; results: unknown[] }> => {
      const scope = { rows: new RowEditor(attempt, context.name), shard, clocks };
      const reads = batch.flatMap(({ step }) => step.reads.map((key) => scope.rows.get(key)));
      for (const { step } of batch) if (step.prefetch) reads.push(step.prefetch(scope.rows));
      await Promise.all(reads);
      const results: unknown[] = [];
      for (const { step } of batch) {
        const result = step.apply(scope);
        results.push(result instanceof Promise ? await result : result);
      }
      if (batch.some(({ step }) => step.isPausable)) scope.rows.check(keysOf(shard).paused, 0);
      return { attempt, results };
    };
    const { value, receipt } = await runAttempts(context, run, this.#options, { isUrgent: true });
    if (receipt?.conditionFailed) return this.#refuse(batch, value.attempt, receipt);
    // The receipt has the time of the first write's partition. A replaced message may lie in another one.
    const [first] = value.attempt.writes.values();
    if (receipt !== null && shardOf(first!.key) === shard) clocks.of(shard).observe(receipt.logTime, sentAt);
    for (const [index, { resolve }] of batch.entries()) resolve(value.results[index]);
  }

  #refuse(batch: readonly Pending[], attempt: Attempt, { items }: Receipt): void {
    const failed = [...attempt.writes.values()].filter((_, index) => items[index]!.conditionFailed);
    const guards = new Set<string | null>(failed.map(({ key }) => Buffer.from(key).toString()));
    const paused = guards.has(keysOf(this.#shard).paused) ? new QueuePausedError() : null;
    const others: Pending[] = [];
    for (const pending of batch) {
      if (guards.has(pending.step.guard)) pending.resolve(REFUSED);
      else if (paused !== null && pending.step.isPausable) pending.reject(paused);
      else others.push(pending);
    }
    assert(others.length < batch.length, 'a failed requirement belongs to a step');
    spliceAll(this.#waiting, 0, 0, this.#sendHome(others));
  }
}

function hasTimeout({ limit }: Pending): boolean {
  return (limit?.endsAt ?? Number.POSITIVE_INFINITY) < Number.POSITIVE_INFINITY;
}

/** Returns whether the call of a step has ended, so that nobody waits for its result. */
function isWithdrawn({ limit }: Pending): boolean {
  return limit?.isOver === true;
}

/** Gives each step its own error, because each call adds its name and its callers to it. */
function errorForStep(error: unknown): unknown {
  return error instanceof RingkeepError ? copyError(error) : error;
}
