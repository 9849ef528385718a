/**
 * What follows a failed attempt: the rules of outcomes (G5), sessions (G4) and retries in one place. Decides,
 * and notes on the operation what the decision rests on; moves nothing, sends nothing and reads no clock.
 * INVARIANT: an operation ends as not_applied only if every attempt was answered not_applied or never left.
 * INVARIANT: a fresh sequence is taken only while no attempt under the old one can have taken effect.
 */
import { type ErrorCode, type ErrorDetails, RingkeepError } from '../../common/errors.ts';
import { REQUEST_TIMEOUT_MS_MAX } from '../../common/limits.ts';
import { messageWithoutCode } from '../../wire/protocol/index.ts';
import type { Operation } from './operation.ts';
import {
  backoffDelayMs,
  isCuredByRouting,
  isPermanentDataLoss,
  type RetryBudget,
  type RetryOptions,
  retryClass,
} from './retry-policy.ts';

/** Fresh sequences that one write may take: its leader's log time jumped past the window that many times. */
const RENEWALS_MAX = 3;

/** Codes that say why the time ran out. */
const TIMEOUT_CAUSES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'UNAVAILABLE',
  'NO_QUORUM',
  'OVERLOADED',
  'RATE_LIMITED',
  'TLS_FAILED',
  'UNAUTHENTICATED',
  'SHUTTING_DOWN',
  'NOT_READY',
  'DAMAGED',
]);

/** What the rules need besides the operation and its failure. */
export interface AttemptContext {
  readonly retry: RetryOptions;
  readonly budget: RetryBudget;
  /** In [0, 1). */
  readonly random: () => number;
  readonly now: number;
  /** The error named a leader that is worth trying at once. */
  readonly redirect: boolean;
}

/** What to do next with the operation. */
export type RetryDecision =
  | { readonly kind: 'fail'; readonly error: RingkeepError }
  | { readonly kind: 'resend' }
  /** As `resend`, after taking a fresh sequence. */
  | { readonly kind: 'renew' }
  | { readonly kind: 'backoff'; readonly delayMs: number; readonly wakeable: boolean };

const RESEND: RetryDecision = { kind: 'resend' };
const RENEW: RetryDecision = { kind: 'renew' };

/**
 * Decides what follows an answer that was a failure, or the loss of an attempt (then `error.outcome` says
 * whether it may have left: unknown, or not).
 */
export function decideRetry(
  operation: Operation,
  error: RingkeepError,
  context: AttemptContext,
): RetryDecision {
  if (operation.isWrite) {
    if (error.code === 'SESSION_TIME') {
      const decision = handleSessionTime(operation, error);
      if (decision !== null) return decision;
    } else if (error.code === 'SESSION_EXPIRED') {
      return handleSessionExpired(operation, error);
    } else if (error.outcome === 'applied') {
      // Asked again under the same id, the leader of the time answers it as a duplicate, once the level is reached.
      operation.maybeApplied = true;
      // Of an inquiry it may be the check that is in effect.
      if (!operation.isProbe) operation.appliedError = error;
    } else if (error.outcome === 'unknown') {
      operation.maybeApplied = true;
    }
  }
  if (operation.lastError === null || TIMEOUT_CAUSES.has(error.code)) operation.lastError = error;
  const kind = retryClass(error.code);
  // No call has the time to wait that long, and its caller should not either.
  const isFutile = (error.retryAfterMs ?? 0) > REQUEST_TIMEOUT_MS_MAX;
  if (kind === 'never' || isFutile || isPermanentDataLoss(error)) {
    return {
      kind: 'fail',
      error: finalError(operation, error.code, messageWithoutCode(error), isFutile ? null : error),
    };
  }
  if (kind === 'redirect' && context.redirect && !operation.redirected) {
    operation.redirected = true;
    return RESEND;
  }
  operation.redirected = false;
  return scheduleRetry(operation, error, context);
}

function scheduleRetry(operation: Operation, error: RingkeepError, context: AttemptContext): RetryDecision {
  operation.failures += 1;
  const { retry, budget, now } = context;
  const backoff = backoffDelayMs(retry, operation.failures, context.random(), error.retryAfterMs ?? 0);
  const delayMs = Math.max(backoff, budget.withdraw(now));
  // A change of leader or connection may end the wait; for everything else, waiting past the deadline is
  // pointless.
  const wakeable = isCuredByRouting(error.code);
  if (!wakeable && now + delayMs >= operation.deadline) {
    return { kind: 'fail', error: deadlineError(operation, null) };
  }
  return { kind: 'backoff', delayMs, wakeable };
}

/**
 * The leader tells its log time before it opens a session: not a failure. Null: it has no business to say so.
 */
function handleSessionTime(operation: Operation, error: RingkeepError): RetryDecision | null {
  operation.sequences?.observe(error.logTime ?? 0);
  if (operation.sessionTime !== 0 || (error.logTime ?? 0) === 0) return null;
  return RESEND;
}

function handleSessionExpired(operation: Operation, error: RingkeepError): RetryDecision {
  // The leader may know that the write was applied once, and no longer how it ended.
  if (error.outcome !== 'not_applied') operation.maybeApplied = true;
  if (operation.maybeApplied || operation.renewals >= RENEWALS_MAX) {
    return { kind: 'fail', error: finalError(operation, error.code, messageWithoutCode(error), error) };
  }
  operation.renewals += 1;
  operation.lastError = error;
  return RENEW;
}

/**
 * The error of a write whose session can no longer be proven the one that an earlier attempt may have used.
 */
export function dedupLostError(operation: Operation): RingkeepError {
  const text = 'the deduplication session ended while an earlier attempt was unanswered';
  return finalError(operation, 'SESSION_EXPIRED', text, operation.lastError);
}

/**
 * The error of an operation whose time has run out, nothing of it being in flight any more: the last code
 * that says why, else DEADLINE_EXCEEDED. `trouble` is what keeps the client from reaching the cluster at all,
 * if anything; `obstacle` what is known to keep this operation from a leader, and counts more than earlier answers.
 */
export function deadlineError(
  operation: Operation,
  connectionError: RingkeepError | null,
  routingError: RingkeepError | null = null,
): RingkeepError {
  const last = routingError ?? operation.lastError ?? connectionError;
  const attempts = operation.attempt === 1 ? '1 attempt' : `${operation.attempt} attempts`;
  if (last === null)
    return operationError(
      operation,
      'DEADLINE_EXCEEDED',
      `timeout after ${attempts} without a response`,
      null,
    );
  // Nodes that name each other, or nobody, as the leader: for the caller, the partition cannot be reached.
  const code = last.code === 'NOT_LEADER' ? 'UNAVAILABLE' : last.code;
  const reason = TIMEOUT_CAUSES.has(code) ? code : 'DEADLINE_EXCEEDED';
  return finalError(operation, reason, `timeout after ${attempts}; last error: ${last.message}`, last);
}

/** The error of an operation that its caller gave up, nothing of it being in flight any more. */
export function cancelledError(operation: Operation): RingkeepError {
  return operationError(operation, 'CANCELLED', 'aborted by the caller', operation.spec.signal?.reason);
}

/** As `restate`; but whatever ends the retries of a write that is in effect, its caller is told ACK_NOT_REACHED. */
function finalError(operation: Operation, code: ErrorCode, text: string, cause: unknown): RingkeepError {
  return operationError(operation, operation.appliedError === null ? code : 'ACK_NOT_REACHED', text, cause);
}

/** What is known of a write that is in effect. */
function appliedDetails({ appliedError: reached, saltSet }: Operation): ErrorDetails {
  if (reached?.version === undefined) return {};
  const { epoch = 0, reached: holders, voters } = reached;
  // That of a sub-counter is none of its key.
  const version = saltSet > 0 ? 0 : reached.version;
  return { version, epoch, ...(voters === undefined ? {} : { reached: holders ?? 0, voters }) };
}

/** An error with the outcome over all attempts. */
export function operationError(
  operation: Operation,
  code: ErrorCode,
  text: string,
  cause: unknown,
  outcome = operation.outcome,
): RingkeepError {
  const from = cause instanceof RingkeepError ? cause : null;
  const partition = operation.partition >= 0 ? operation.partition : from?.partition;
  return new RingkeepError(code, text, outcome, {
    cause: cause ?? undefined,
    partition,
    retryAfterMs: from?.retryAfterMs,
    leader: from?.leader,
    epoch: from?.epoch,
    ...appliedDetails(operation),
  });
}

/** The error of a run for one of its calls: callers add to what they catch. */
export function copyError(error: RingkeepError): RingkeepError {
  return new RingkeepError(error.code, messageWithoutCode(error), error.outcome, error);
}
