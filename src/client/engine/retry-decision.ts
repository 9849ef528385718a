/**
 * Decides what happens after a failed attempt of an operation. It combines the retry policy with two
 * guarantees of docs/concepts/guarantees.md: a write takes effect at most once (G4), and an error reports truthfully
 * whether the write took effect (G5). It updates the operation's fields, such as `maybeApplied`, but it sends
 * nothing and reads no clock.
 * INVARIANT: an operation ends as not_applied only if every attempt was answered with not_applied or was
 * never sent.
 * INVARIANT: a write takes a new sequence number only if no attempt under the old one can have taken effect.
 */
import { type ErrorCode, type ErrorDetails, messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import {
  DISK_FULL_HANDOVER_MS,
  DISK_FULL_HANDOVER_RETRY_MS,
  REQUEST_TIMEOUT_MS_MAX,
} from '../../common/limits.ts';
import { isSubscriptionPoll } from '../../wire/protocol/index.ts';
import { nameKey, wasCreatedWithKey } from './error-origin.ts';
import type { Operation } from './operation.ts';
import {
  backoffDelayMs,
  isCuredByRouting,
  isPermanentDataLoss,
  type RetryBudget,
  type RetryOptions,
  retryClass,
} from './retry-policy.ts';

/**
 * The maximum number of times that a write is resent under a new deduplication sequence number after
 * SESSION_EXPIRED. The leader sends that error if the log timestamp that the write carries is older than the
 * period for which it remembers clients, for example after its clock has jumped.
 */
const SEQUENCE_RENEWALS_MAX = 3;

/** Error codes that explain a timeout, and are therefore reported instead of DEADLINE_EXCEEDED. */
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
  'DISK_FULL',
]);

/** The inputs of a retry decision, besides the operation and its error. */
export interface AttemptContext {
  readonly retry: RetryOptions;
  readonly budget: RetryBudget;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  readonly now: number;
  /** True if the error named another node as the leader, so the operation can be sent there at once. */
  readonly redirect: boolean;
}

/** The next step for an operation after a failed attempt. */
export type RetryDecision =
  | { readonly kind: 'fail'; readonly error: RingkeepError }
  | { readonly kind: 'resend' }
  /** Resend the write immediately, but under a new deduplication sequence number. */
  | { readonly kind: 'renew' }
  | { readonly kind: 'backoff'; readonly delayMs: number; readonly wakeable: boolean };

const RESEND: RetryDecision = { kind: 'resend' };
const RENEW: RetryDecision = { kind: 'renew' };

/**
 * Decides how to proceed after an attempt got an error reply or no reply at all. Without a reply,
 * `error.outcome` is `unknown` if the write may have been sent.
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
      // A retry under the same client id and sequence number is safe: the current leader recognizes it as a
      // duplicate, and answers once the requested acknowledgement level is reached.
      operation.maybeApplied = true;
      // If the attempt was a probe, which only asks whether a coalesced write took effect, the outcome
      // `applied` may refer to the probe itself rather than to that write.
      if (!operation.isProbe) operation.retries.appliedError = error;
    } else if (error.outcome === 'unknown') {
      operation.maybeApplied = true;
    }
  }
  if (operation.retries.lastError === null || TIMEOUT_CAUSES.has(error.code))
    operation.retries.lastError = error;
  if (error.code === 'DISK_FULL' && error.retryAfterMs === DISK_FULL_HANDOVER_RETRY_MS) {
    const decision = awaitHandover(operation, context);
    if (decision !== null) return decision;
  }
  const kind = retryClass(error.code);
  // Fail immediately if the server asks for a longer wait than the maximum timeout of any call.
  const isFutile = (error.retryAfterMs ?? 0) > REQUEST_TIMEOUT_MS_MAX;
  const isRefused = error.code === 'RATE_LIMITED' && !waitsForRateLimit(operation, context.retry);
  if (kind === 'never' || isFutile || isRefused || isPermanentDataLoss(error)) {
    return {
      kind: 'fail',
      error: finalError(operation, error.code, messageWithoutCode(error), isFutile ? null : error),
    };
  }
  if (isSubscriptionPoll(operation.spec)) return { kind: 'fail', error };
  if (kind === 'redirect' && context.redirect && !operation.retries.redirected) {
    operation.retries.redirected = true;
    return RESEND;
  }
  if (isSeparable(operation)) return { kind: 'fail', error };
  operation.retries.redirected = false;
  return scheduleRetry(operation, error, context);
}

/**
 * Returns true for a coalesced commit that cannot have taken effect. It fails instead of waiting, because the obstacle
 * may concern only one of its transactions. They then continue one by one.
 */
export function isSeparable({ spec, maybeApplied }: Operation): boolean {
  return spec.isCoalesced && spec.kind === 'transact' && !maybeApplied;
}

/**
 * Returns whether an operation is retried after RATE_LIMITED. A scan or watch always is, because it may need
 * more requests than the limit admits at once. So is a write whose outcome only a retry can find out.
 */
function waitsForRateLimit({ spec, maybeApplied }: Operation, retry: RetryOptions): boolean {
  return retry.rateLimited !== false || maybeApplied || spec.kind === 'scan' || spec.kind === 'watch';
}

function scheduleRetry(operation: Operation, error: RingkeepError, context: AttemptContext): RetryDecision {
  operation.retries.failures += 1;
  const { retry, budget, now } = context;
  const backoff = backoffDelayMs(
    retry,
    operation.retries.failures,
    context.random(),
    error.retryAfterMs ?? 0,
  );
  const delayMs = Math.max(backoff, budget.withdraw(now));
  // A new leader or connection may end the backoff early. If neither can fix the error, a backoff that ends
  // after the deadline is pointless, so the operation fails now.
  const wakeable = isCuredByRouting(error.code);
  if (!wakeable && now + delayMs >= operation.deadline) {
    return { kind: 'fail', error: deadlineError(operation, null) };
  }
  return { kind: 'backoff', delayMs, wakeable };
}

/**
 * Schedules the retry of a write whose leader has a full disk and expects to be replaced. Returns null if the
 * write has waited long enough, or if its deadline is so close that a retry might end with an unknown outcome.
 */
function awaitHandover(operation: Operation, { budget, random, now }: AttemptContext): RetryDecision | null {
  operation.retries.diskFullAt ??= now;
  const lastRetryAt = Math.min(
    operation.retries.diskFullAt + DISK_FULL_HANDOVER_MS,
    operation.deadline - DISK_FULL_HANDOVER_RETRY_MS,
  );
  // The delay does not grow, because the wait is short and should end soon after the handover.
  const pauseMs = DISK_FULL_HANDOVER_RETRY_MS * (1 + random());
  if (now + pauseMs > lastRetryAt) return null;
  const delayMs = Math.max(pauseMs, budget.withdraw(now));
  operation.retries.redirected = false;
  return now + delayMs > lastRetryAt ? null : { kind: 'backoff', delayMs, wakeable: true };
}

/**
 * Handles SESSION_TIME, with which a leader rejects a write that carries no log timestamp (`sessionTime`) and
 * supplies one. The leader needs that timestamp before it adds the client to its dedup table. This is not a
 * failure, so the write is resent at once. Returns null if the error is unexpected, because the write already
 * carried a timestamp or the error supplies none.
 */
function handleSessionTime(operation: Operation, error: RingkeepError): RetryDecision | null {
  operation.sequences?.recordLogTime(error.logTime ?? 0);
  if (operation.sessionTime !== 0 || (error.logTime ?? 0) === 0) return null;
  return RESEND;
}

function handleSessionExpired(operation: Operation, error: RingkeepError): RetryDecision {
  // The leader may know that the write was applied but no longer have its result.
  if (error.outcome !== 'not_applied') operation.maybeApplied = true;
  if (operation.maybeApplied || operation.retries.sequenceRenewals >= SEQUENCE_RENEWALS_MAX) {
    return { kind: 'fail', error: finalError(operation, error.code, messageWithoutCode(error), error) };
  }
  operation.retries.sequenceRenewals += 1;
  operation.retries.lastError = error;
  return RENEW;
}

/**
 * Returns the error for a write that cannot be retried safely: an earlier attempt may have taken effect, and
 * the leader's dedup table may have forgotten it since.
 */
export function dedupLostError(operation: Operation): RingkeepError {
  const text = 'the deduplication session ended while an earlier attempt was unanswered';
  return finalError(operation, 'SESSION_EXPIRED', text, operation.retries.lastError);
}

/**
 * Returns the error for an operation that has timed out and has no attempt in flight. Its code is the last
 * one that explains the timeout, or else DEADLINE_EXCEEDED. `connectionError` is the reason why the client
 * cannot reach the cluster at all, if any. `routingError` is the known reason why this operation cannot reach
 * a leader, and takes precedence over earlier replies.
 */
export function deadlineError(
  operation: Operation,
  connectionError: RingkeepError | null,
  routingError: RingkeepError | null = null,
): RingkeepError {
  const last = routingError ?? operation.retries.lastError ?? connectionError;
  const attempts = operation.attempts === 1 ? '1 attempt' : `${operation.attempts} attempts`;
  if (last === null)
    return operationError(
      operation,
      'DEADLINE_EXCEEDED',
      `timeout after ${attempts} without a response`,
      null,
    );
  // Repeated NOT_LEADER replies mean that no leader could be found, so report the partition as unavailable.
  const code = last.code === 'NOT_LEADER' ? 'UNAVAILABLE' : last.code;
  const reason = TIMEOUT_CAUSES.has(code) ? code : 'DEADLINE_EXCEEDED';
  return finalError(operation, reason, `timeout after ${attempts}; last error: ${last.message}`, last);
}

/** Returns the error for an operation that its caller aborted and that has no attempt in flight. */
export function cancelledError(operation: Operation): RingkeepError {
  return operationError(operation, 'CANCELLED', 'aborted by the caller', operation.spec.signal?.reason);
}

/**
 * Creates an error like `operationError`, but always uses the code ACK_NOT_REACHED for a write that is known
 * to be applied, whatever ended its retries.
 */
function finalError(operation: Operation, code: ErrorCode, text: string, cause: unknown): RingkeepError {
  return operationError(
    operation,
    operation.retries.appliedError === null ? code : 'ACK_NOT_REACHED',
    text,
    cause,
  );
}

/**
 * Returns the error details of a write that is known to be applied: its version and epoch, how many voters
 * have stored it, and how many voters there are.
 */
function appliedDetails({ retries, saltSet }: Operation): ErrorDetails {
  const ackError = retries.appliedError;
  if (ackError?.version === undefined) return {};
  const { epoch = 0, reached: votersWithWrite, voters } = ackError;
  // A sub-counter's version is not a version of the key, so report 0.
  const version = saltSet > 0 ? 0 : ackError.version;
  return { version, epoch, ...(voters === undefined ? {} : { reached: votersWithWrite ?? 0, voters }) };
}

/** Creates an error whose outcome, by default, accounts for all attempts of the operation. */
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
    rate: from?.rate,
    leader: from?.leader,
    epoch: from?.epoch,
    modulus: from?.modulus,
    ...appliedDetails(operation),
  });
}

/**
 * Copies the error of a coalesced request for one of its calls, because callers may modify the errors that
 * they catch.
 */
export function copyError(error: RingkeepError): RingkeepError {
  const { code, outcome, cause, operation, keyspace, key } = error;
  const details = { ...error, cause, key: wasCreatedWithKey(error) ? key : undefined };
  const copy = new RingkeepError(code, messageWithoutCode(error), outcome, details);
  return operation === undefined ? copy : nameKey(Object.assign(copy, { operation }), keyspace, key);
}
