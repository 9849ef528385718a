/** Figures of a node core, for metrics and the status of its node. Read when somebody asks; bytes count from the start of the process. */

import type { Leadership } from './leadership.ts';

export interface CoreStats {
  readonly replicas: number;
  readonly leaders: number;
  readonly openRequests: number;
  readonly durableLsn: number;
  /** Writes are refused for lack of space. */
  readonly diskFull: boolean;
  /** Copies of replicas are taken: there is space for them. */
  readonly roomForCopies: boolean;
  /** Gets that were answered by what was read for another one, since the start. */
  readonly sharedReads: number;
  /** Salted keys of the partitions led here, copies of others' that are held here, and writes that wait for copies to be dropped. */
  readonly saltedKeys: number;
  readonly keyCopies: number;
  readonly writesWaiting: number;
  /** Of all operations here, what the hottest key and the hottest partition have. */
  readonly hottestKeyShare: number;
  readonly hottestPartitionShare: number;
  /** Bytes per second that moves may use now, in each direction. */
  readonly moveLimit: number;
  /** Partitions led here whose writers wait for a replica that is being filled. */
  readonly slowedPartitions: number;
  /** How far values that are due are behind their time, at the worst of the partitions led here, ms. */
  readonly expiryLatenessMs: number;
  /** Bytes of rows that scrubs have read. */
  readonly scrubbedBytes: number;
  /** Bytes of rows in snapshots. */
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /** Bytes of log entries to and of learners. */
  readonly sentLogBytes: number;
  readonly receivedLogBytes: number;
}

/** Returns the figures that are of what a node leads. */
export function collectLeaderStats(leaderships: readonly Leadership[]) {
  const sum = (select: (leadership: Leadership) => number) =>
    leaderships.reduce((total, leadership) => total + select(leadership), 0);
  return {
    leaders: leaderships.length,
    saltedKeys: sum(({ salting }) => salting.size),
    keyCopies: sum(({ salting }) => salting.heldCopies.count),
    writesWaiting: sum(({ salting }) => salting.keyCopies.waitingCount + salting.counters.waitingCount),
    slowedPartitions: sum(({ writes }) => (writes.throttle === null ? 0 : 1)),
    expiryLatenessMs: Math.max(0, ...leaderships.map(({ expiry }) => expiry.latenessMs)),
  };
}
