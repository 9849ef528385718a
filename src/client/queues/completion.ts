/**
 * Runs a handler together with its calls of `complete`, for messages and changes alike.
 * INVARIANT: `complete` commits only while its handler runs, and the handler's run ends only after that commit.
 */

import { RingkeepError } from '../../common/errors.ts';
import { type Ack, type CallOptions, checkOptionNames, invalid, OPTION_NAMES } from '../calls/index.ts';
import type { KeyspaceContext } from '../features/index.ts';
import { type Attempt, runAttempts, Transaction } from '../transactions/index.ts';
import { isOutage } from './background.ts';

/** Options of `complete`. `timeoutMs` covers all attempts of its transaction. */
export interface CompleteOptions extends CallOptions {
  /** The acknowledgement level of the commit: `quorum` or `all`. */
  readonly ack?: Ack | undefined;
}

/** What the handlers of queues and of consumer groups both receive. */
export interface Completable {
  /** The number of this attempt, starting at 1. */
  readonly attempt: number;
  /**
   * Aborted when this process learns that another one may have taken over, or when the client closes. It is only a
   * hint, because it fires late if this process is paused.
   */
  readonly signal: AbortSignal;
  /**
   * Runs `body` as a transaction that also acknowledges this message or change, and resolves with its result. Of
   * all deliveries, at most one commits, so the transaction's writes take effect exactly once. As in
   * `db.transaction`, `body` may be called several times. `options` are those of that call.
   *
   * Rejects with FENCED if another process has taken over, or with the same errors as `db.transaction`. The attempt
   * has then failed even if the handler returns, unless it calls `complete` again.
   */
  complete<R = void>(body?: (tx: Transaction) => R | Promise<R>, options?: CompleteOptions): Promise<R>;
}

type Body = (tx: Transaction) => unknown;

/**
 * Commits the writes of `body` together with those of `finish`, and resolves with the result of `body`.
 * Rejects with FENCED, and the text `lost`, if a requirement of `finish` does not hold.
 */
export async function commitWith(
  context: KeyspaceContext,
  body: Body,
  options: CompleteOptions,
  finish: (attempt: Attempt) => Promise<void>,
  lost: string,
): Promise<unknown> {
  const run = async (attempt: Attempt): Promise<unknown> => {
    const value = await attempt.runFunction(body, new Transaction(context, attempt));
    // The caller's first write stays the first, because its partition commits without locks.
    attempt.defer(() => finish(attempt));
    return value;
  };
  const { value, receipt } = await runAttempts(context, run, options);
  if (receipt!.conditionFailed)
    throw new RingkeepError('FENCED', `${lost}, so the transaction wrote nothing`);
  return value;
}

/** Why an attempt has failed. */
export interface Failure {
  readonly error: unknown;
  /** True if the cluster could not run `complete`. That says nothing about the message, so the attempt does not count. */
  readonly isOutage: boolean;
}

/** One delivery to a handler. */
export class Completion {
  /** True once a call of `complete` is known to have committed. */
  isCompleted = false;
  /** True if the client closed while the handler ran. It may have returned without doing its work. */
  isInterrupted = false;
  readonly #context: KeyspaceContext;
  readonly #commit: (body: Body, options: CompleteOptions) => Promise<unknown>;
  /** The call of `complete` that is in progress. It never rejects. */
  #pending: Promise<void> | null = null;
  /** The failure of the last call of `complete`. */
  #failure: Failure | null = null;
  #hasEnded = false;

  constructor(context: KeyspaceContext, commit: (body: Body, options: CompleteOptions) => Promise<unknown>) {
    this.#context = context;
    this.#commit = commit;
  }

  /** Implements `Completable.complete`. It is a field, so that a handler can destructure its argument. */
  readonly complete = ((body: Body = () => {}, options: CompleteOptions = {}) => {
    if (this.#hasEnded)
      return Promise.reject(invalid('the handler has ended; await complete inside the handler'));
    if (this.isCompleted || this.#pending !== null)
      return Promise.reject(invalid('complete has already been called'));
    const committing = this.#checkAndCommit(body, options);
    this.#pending = committing.then(
      () => this.#record(null),
      (error: unknown) => this.#record({ error, isOutage: isOutage(error) }),
    );
    return committing;
  }) as Completable['complete'];

  async #checkAndCommit(body: Body, options: CompleteOptions): Promise<unknown> {
    if (typeof body !== 'function') throw invalid('complete takes a function');
    checkOptionNames('complete', options, OPTION_NAMES.write);
    const { calls, requestTimeoutMs } = this.#context;
    return calls.run(() => this.#commit(body, { ...options }), options.timeoutMs ?? requestTimeoutMs);
  }

  #record(failure: Failure | null): void {
    this.#pending = null;
    this.#failure = failure;
    this.isCompleted = failure === null;
  }

  /** Runs the handler. Resolves with its failure, or else with that of its last call of `complete`, or with null. */
  async run(handler: () => unknown): Promise<Failure | null> {
    let thrown: { readonly error: unknown } | null = null;
    try {
      await handler();
    } catch (error) {
      thrown = { error };
    }
    this.#hasEnded = true;
    this.isInterrupted = this.#context.calls.isClosed;
    await this.#pending;
    return thrown === null ? this.#failure : { ...thrown, isOutage: this.#failure?.isOutage ?? false };
  }
}
