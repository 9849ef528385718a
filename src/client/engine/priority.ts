/**
 * Decides which requests carry `Request.lowPriority`, with which they yield to other requests on the servers.
 * INVARIANT: a request that others wait for, or that mostly waits itself, never has a low priority.
 */
import type { OperationSpec } from '../calls/index.ts';

/** The priority of requests. Those with `low` use the capacity that others leave, and are refused first under overload. */
export type Priority = 'normal' | 'low';

/** Returns whether the requests of an operation yield, if its caller has asked for `priority`. */
export function yields({ kind, transactional }: OperationSpec, priority: Priority): boolean {
  if (priority === 'normal') return false;
  // A cluster snapshot pauses commits while it is taken, and a reservation blocks its keys until the commit.
  return kind !== 'watch' && kind !== 'snapshot' && !transactional?.transact?.reservation;
}
