/** Defines the errors with which a handler decides whether and when it is called again. */

import { recognizeAcrossCopies } from '../../common/errors.ts';
import { TTL_MS_MAX } from '../../common/limits.ts';
import { checkNumber, checkOptionNames } from '../calls/index.ts';
import { causesOf } from './error-text.ts';

/** Holds the request of these errors, in every copy and version of this package. */
const RETRY = Symbol.for('ringkeep.retry');
const RETRY_LATER_NAMES: ReadonlySet<string> = new Set(['delayMs', 'cause']);

/** What a handler has asked for: no further attempt, or a pause in ms. Null leaves it to the options. */
export type RetryRequest = 'never' | number | null;

/**
 * Makes a message or change a dead letter at once, when its handler throws it.
 *
 * @example
 * import { PermanentError } from 'ringkeep';
 *
 * const worker = db.queue<string>('mails').consume(({ value }) => {
 *   if (!value.includes('@')) throw new PermanentError(`${value} is not an address`);
 * });
 * await worker.close();
 */
export class PermanentError extends Error {
  /** Creates the error. The dead letter keeps its `message`, and the `cause` in `options`. */
  constructor(message?: string, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.name = 'PermanentError';
    Object.defineProperty(this, RETRY, { value: 'never' });
  }
}

/**
 * Sets the pause before the next attempt, when a handler throws it. The attempt counts like any other.
 *
 * @example
 * import { RetryLaterError } from 'ringkeep';
 *
 * const worker = db.queue<string>('hooks').consume(async ({ value }) => {
 *   const { status } = await fetch(value);
 *   if (status === 429) throw new RetryLaterError('rate limited', { delayMs: 60_000 });
 * });
 * await worker.close();
 */
export class RetryLaterError extends Error {
  /** The pause before the next attempt, in ms. */
  readonly delayMs: number;

  /**
   * Creates the error with a `message`. A negative `delayMs` in `options` counts as 0.
   * @throws RingkeepError INVALID_ARGUMENT for a missing or bad `delayMs`
   */
  constructor(message: string, options: { readonly delayMs: number; readonly cause?: unknown }) {
    super(message, options);
    checkOptionNames('RetryLaterError', options ?? {}, RETRY_LATER_NAMES);
    const given = options?.delayMs;
    this.name = 'RetryLaterError';
    this.delayMs = Math.ceil(
      checkNumber(
        'delayMs of RetryLaterError',
        typeof given === 'number' ? Math.max(0, given) : Number.NaN,
        0,
        0,
        TTL_MS_MAX,
      ),
    );
    Object.defineProperty(this, RETRY, { value: this.delayMs });
  }
}

recognizeAcrossCopies(PermanentError, 'PermanentError');
recognizeAcrossCopies(RetryLaterError, 'RetryLaterError');

/** Returns the request of the outermost of these errors among `error` and its causes. */
export function retryRequestOf(error: unknown): RetryRequest {
  const marked = causesOf(error).find((each) => RETRY in each) as { [RETRY]: RetryRequest } | undefined;
  return marked?.[RETRY] ?? null;
}
