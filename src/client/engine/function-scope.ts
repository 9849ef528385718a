/**
 * Tells which function of a transaction or an update is making a call of a client, and refuses the calls that would act
 * outside it. A read through the client is missing from a transaction's commit. A write takes effect at once, and again
 * in each run of the function. An update depends only on its own key, so its function may read.
 * INVARIANT: a run in which a call was refused fails, even if the function catches the error.
 * INVARIANT: a run whose function has returned refuses nothing.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import type { RingkeepError } from '../../common/errors.ts';
import { invalid } from '../calls/index.ts';
import type { ClusterInfo } from './cluster-view.ts';

/** The kind of call that runs a function of the application. */
export type FunctionKind = 'transaction' | 'update';

/** A call whose function has begun while the call was queued. */
export interface QueuedCall {
  /** Settles like the `wait` of a call inside the function, and keeps that time out of its own default timeout. */
  awaitNested(wait: Promise<void>): Promise<void>;
}

/** The call that runs a function. */
interface FunctionOwner {
  readonly kind: FunctionKind;
  /** Identifies the call's client. */
  readonly cluster: ClusterInfo;
  /** Observes each call that the function makes through a client, and settles like it. */
  readonly onCall?: <R>(call: Promise<R>) => Promise<R>;
  /** The call, if it was queued when the run began. */
  readonly queuedCall?: QueuedCall | null;
}

const REFUSALS: Readonly<Record<FunctionKind, string>> = {
  transaction:
    'the function of a transaction has made a call through its own client, which would not be a part of the transaction, ' +
    'so neither has written anything; use `tx` or `within(tx)`, make the call before or after the transaction, or use ' +
    'a second client to act outside it',
  update:
    'the function of an update has made a call that can write through its own client, which would be repeated after ' +
    'each conflict, so neither has written anything; return the new value, use a transaction for several keys, or use ' +
    'a second client to act outside the update',
};

const currentRun = new AsyncLocalStorage<FunctionRun>();
let runningFunctions = 0;

/** One run of a function. Timers and connections that it starts inherit it, and may outlive it. */
export class FunctionRun {
  /** Null once the run has ended. */
  owner: FunctionOwner | null;
  /** True once the function has returned. Its owner may still wait for what it has left pending. */
  hasReturned = false;
  /** The error of the first call that was refused. */
  refusal: RingkeepError | null = null;
  /** The run within which this one was started. */
  readonly outer: FunctionRun | undefined;

  constructor(owner: FunctionOwner) {
    const outer = currentRun.getStore();
    this.owner = owner;
    this.outer = outer?.owner ? outer : undefined;
  }

  /** Runs the function, and settles like it. Rejects with INVALID_ARGUMENT instead if a call of it was refused. */
  async run<R>(body: () => Promise<R>): Promise<R> {
    runningFunctions++;
    try {
      const result = await currentRun.run(this, body);
      if (this.refusal !== null) throw this.refusal;
      return result;
    } catch (error) {
      throw this.refusal ?? error;
    } finally {
      this.owner = null;
      runningFunctions--;
    }
  }
}

/**
 * Returns whether the caller is a part of the running function of a transaction or an update. With `cluster`, only
 * those of that client count.
 */
export function isInsideFunction(cluster?: ClusterInfo): boolean {
  for (let run = currentRun.getStore(); run !== undefined; run = run.outer)
    if (run.owner !== null && (cluster === undefined || run.owner.cluster === cluster)) return true;
  return false;
}

/** Returns the error of a call that was refused in a running function of which the caller is a part, or null. */
export function enclosingRefusal(): RingkeepError | null {
  for (let run = currentRun.getStore(); run !== undefined; run = run.outer)
    if (run.owner !== null && run.refusal !== null) return run.refusal;
  return null;
}

/** Returns the call whose function the caller is a part of, if that began while it was queued. Nothing limits their number. */
export function enclosingQueuedCall(): QueuedCall | null {
  return currentRun.getStore()?.owner?.queuedCall ?? null;
}

/** Reports a call of a client to the function that is making it, if there is one, and settles like the call. */
export function noteCall<R>(call: Promise<R>): Promise<R> {
  return runningFunctions === 0 ? call : (currentRun.getStore()?.owner?.onCall?.(call) ?? call);
}

/**
 * Checks that the caller may make a call through the client that `cluster` identifies.
 * @throws RingkeepError INVALID_ARGUMENT inside the function of its transaction, and unless `isRead`, of its update
 */
export function checkOutsideFunction(cluster: ClusterInfo, isRead: boolean): void {
  if (runningFunctions === 0) return;
  for (let run = currentRun.getStore(); run !== undefined; run = run.outer) {
    if (run.owner?.cluster !== cluster || run.hasReturned || (isRead && run.owner.kind === 'update'))
      continue;
    const refusal = invalid(REFUSALS[run.owner.kind]);
    run.refusal ??= refusal;
    throw refusal;
  }
}
