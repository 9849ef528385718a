/**
 * Decides which requests carry `Request.lowPriority`, with which they yield to other requests on the servers, and how long
 * bulk work outlasts an overload.
 * INVARIANT: a request that others wait for, or that mostly waits itself, never has a low priority.
 * INVARIANT: an operation with a low priority shares no request, deduplication window or backlog queue with a normal one.
 */
import { REQUEST_TIMEOUT_MS_MAX } from '../../common/limits.ts';
import type { OperationSpec } from '../calls/index.ts';

/** The priority of requests. Those with `low` use the capacity that others leave, and are refused first under overload. */
export type Priority = 'normal' | 'low';

/** The priority of an operation. `bulk` is sent as `low`, and its timeout restarts whenever a server sheds it. */
export type OperationPriority = Priority | 'bulk';

/** Returns whether the requests of an operation yield, if its caller has asked for `priority`. */
export function yields({ kind, transactional }: OperationSpec, priority: OperationPriority): boolean {
  if (priority === 'normal') return false;
  // A cluster snapshot pauses commits while it is taken, and a reservation blocks its keys until the commit.
  return (
    kind !== 'watch' && kind !== 'snapshot' && kind !== 'reserve' && !transactional?.transact?.reservation
  );
}

/** The timeout of an operation of bulk work. Times are monotonic ms. */
export class BulkTimeout {
  readonly #startedAt: number;
  readonly #timeoutMs: number;

  constructor(startedAt: number, deadline: number) {
    this.#startedAt = startedAt;
    this.#timeoutMs = deadline - startedAt;
  }

  /**
   * Returns the deadline after a refusal with OVERLOADED. It stays within the longest timeout that a caller may choose, for
   * which servers deduplicate retries.
   */
  deadlineAfterRefusal(retryAt: number): number {
    return Math.min(retryAt + this.#timeoutMs, this.#startedAt + REQUEST_TIMEOUT_MS_MAX);
  }
}
