/** Holds the rules that watches (watches.ts) and subscriptions (subscriptions.ts) share. */

import { WATCH_WAIT_MS_MAX } from '../../../common/limits.ts';
import type { RequestHandle } from '../host/index.ts';
import { type Leader, MEMORY_ENTRIES_MAX, type Replica } from '../replication/index.ts';
import { endOfModulus } from '../state/index.ts';

/** A watch is answered this long before its request's deadline. */
const DEADLINE_MARGIN_MS = 50;
/**
 * A watch without changes is told the index that it has reached once this fraction of the retained WAL size
 * has been appended since its request arrived, even before `WATCH_PROGRESS_MS` have passed.
 */
const PROGRESS_RETENTION_FRACTION = 1 / 8;

/** Returns the time at which a request that may wait for `waitMs` is answered even without changes. */
export function replyTimeOf({ deadline }: RequestHandle, waitMs: number, now: number): number {
  return Math.min(now + Math.min(waitMs, WATCH_WAIT_MS_MAX), deadline - DEADLINE_MARGIN_MS);
}

/** Returns whether the entries from `index` on, and the records of their changes, are in memory. */
export function isInMemory({ log, machine }: Replica, index: number): boolean {
  return index >= log.firstInMemory && index > machine.outcomes.evictedIndex;
}

/** Returns the lowest position from which a watch can join the poll of a subscription, which reads only from memory. */
export function joinableIndexOf(replica: Replica): number {
  const { outcomes, decidedIndex } = replica.machine;
  const inMemory = Math.max(replica.log.firstInMemory - 1, outcomes.evictedIndex, outcomes.since);
  return Math.max(
    isLatestSplit(replica, inMemory) ? inMemory - 1 : inMemory,
    decidedIndex - MEMORY_ENTRIES_MAX,
  );
}

/** Returns whether an entry is the split that has begun the replica's modulus. It changes no key, so it need not be in memory. */
export function isLatestSplit({ machine, modulus }: Replica, index: number): boolean {
  return index > 0 && index === endOfModulus(machine.ownership, modulus / 2);
}

/**
 * Returns whether a replica could soon lack the entries behind the index `after`, which a request has named when
 * `Host.appendedBytes` was `appendedBytes`.
 */
export function isProgressUrgent(leader: Leader, after: number, appendedBytes: number): boolean {
  const { host } = leader.replica;
  // The receiver of a snapshot may become the leader, and its log begins after that snapshot.
  if (after < leader.snapshotIndex) return true;
  // All partitions share the node's WAL, so the writes of any partition can displace this one's entries.
  return host.appendedBytes - appendedBytes >= host.options.walRetentionBytes * PROGRESS_RETENTION_FRACTION;
}
