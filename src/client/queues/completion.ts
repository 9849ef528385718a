/**
 * Runs a handler together with its calls of `complete`, for messages and changes alike.
 * INVARIANT: `complete` commits only while its handler runs, and the handler's run ends only after that commit.
 */

import { RingkeepError } from '../../common/errors.ts';
import { type Ack, type CallOptions, checkOptionNames, invalid, OPTION_NAMES } from '../calls/index.ts';
import type { KeyspaceContext } from '../features/index.ts';
import { type Attempt, runAttempts, Transaction } from '../transactions/index.ts';

/** Options of `complete`. `timeoutMs` covers all attempts of its transaction. */
export interface CompleteOptions extends CallOptions {
  /** The acknowledgement level of the commit: `quorum` or `all`. */
  readonly ack?: Ack;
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
   * Rejects with FENCED if another process has taken over, or with the same errors as `db.transaction`. Let the
   * error end the handler, because a handler that returns acknowledges without the transaction's writes.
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
    const value = await body(new Transaction(context, attempt));
    // The caller's first write stays the first, because its partition commits without locks.
    attempt.defer(() => finish(attempt));
    return value;
  };
  const { value, receipt } = await runAttempts(context, run, options);
  if (receipt!.conditionFailed)
    throw new RingkeepError('FENCED', `${lost}, so the transaction wrote nothing`);
  return value;
}

/** One delivery to a handler. */
export class Completion {
  /** True once a call of `complete` is known to have committed. */
  isCompleted = false;
  readonly #commit: (body: Body, options: CompleteOptions) => Promise<unknown>;
  #pending: Promise<unknown> | null = null;
  #hasEnded = false;

  constructor(commit: (body: Body, options: CompleteOptions) => Promise<unknown>) {
    this.#commit = commit;
  }

  /** Implements `Completable.complete`. It is a field, so that a handler can destructure its argument. */
  readonly complete = (async (body: Body = () => {}, options: CompleteOptions = {}) => {
    if (typeof body !== 'function') throw invalid('complete takes a function');
    checkOptionNames('complete', options, OPTION_NAMES.write);
    if (this.#hasEnded) throw invalid('the handler has ended; await complete inside the handler');
    if (this.isCompleted || this.#pending !== null) throw invalid('complete has already been called');
    this.#pending = this.#record(this.#commit(body, options));
    return this.#pending;
  }) as Completable['complete'];

  async #record(commit: Promise<unknown>): Promise<unknown> {
    try {
      const value = await commit;
      this.isCompleted = true;
      return value;
    } finally {
      this.#pending = null;
    }
  }

  /** Runs the handler. Resolves with its error, or with that of a `complete` that it has not awaited, or with null. */
  async run(handler: () => unknown): Promise<{ readonly error: unknown } | null> {
    let failure: { readonly error: unknown } | null = null;
    try {
      await handler();
    } catch (error) {
      failure = { error };
    }
    this.#hasEnded = true;
    await this.#pending?.catch((error: unknown) => {
      failure ??= { error };
    });
    return failure;
  }
}
