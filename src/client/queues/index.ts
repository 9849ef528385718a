/**
 * Implements queues (docs/internals/queues.md), and the parts that consumer groups share with them: handlers,
 * retries and dead letters. Start reading at queue.ts, and at receiver.ts for the way of a message to its handler.
 */
export { checkHandler, checkNoFilter, checkNoSelector } from './argument-checks.ts';
export { isFatal, pause, RETRY_PAUSE_MS, retryTransient } from './background.ts';
export type { Claim, Delivery } from './claim.ts';
export {
  type Completable,
  type CompleteOptions,
  Completion,
  commitWith,
  type Failure,
} from './completion.ts';
export { type DeadLetter, type DeadLetterListOptions, DeadLetters } from './dead-letters.ts';
export { errorLogger, reportError } from './error-report.ts';
export { errorDetails, errorText } from './error-text.ts';
export { awaitEnd, type CloseOptions, checkClosing, GracePeriod } from './grace-period.ts';
export { bindHandler, callingHandler } from './handler-context.ts';
export { PermanentError, RetryLaterError } from './handler-errors.ts';
export { outagesOf } from './outages.ts';
export { asPartlyApplied } from './partial-failure.ts';
export { type Message, Queue, type WorkerOptions } from './queue.ts';
export type { ReceiveOptions } from './receive.ts';
export {
  backoffMsAfter,
  checkConcurrency,
  checkHandlerTimeout,
  checkRetryPolicy,
  type FailureOptions,
  OutageBackoff,
  RETRY_NAMES,
  type RetryPolicy,
} from './retry-policy.ts';
export { type QueueStats, type QueueStatus, readStats } from './stats.ts';
export { Worker, type WorkerSettings } from './worker.ts';
