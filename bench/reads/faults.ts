/**
 * Injects the faults of the read-level study: it pauses the leader once, or a follower repeatedly. Both use
 * SIGSTOP and SIGCONT, so connections stay open and peers receive no notification.
 * INVARIANT: a process paused here is resumed before the function finishes, even on failure.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { assert } from '#src/common/errors.ts';
import { monotonicMs } from '../load/monotonic.ts';
import type { ClusterUnderTest } from '../servers/cluster.ts';
import { waitForNewLeaders } from '../servers/failover.ts';
import type { DutyCycle } from './conditions.ts';

type SignalTarget = Pick<ClusterUnderTest, 'signal' | 'status'>;

interface Run {
  readonly measureFrom: number;
  readonly endAt: number;
}

/**
 * The leader is paused this long after the measured period starts, so that the reads in flight at that moment
 * are measured too.
 */
const PAUSE_AFTER_MS = 10;

function waitUntil(time: number, stopped: AbortSignal): Promise<void> {
  return delay(Math.max(0, time - monotonicMs()), undefined, { signal: stopped });
}

/** Resumes a paused node. Does nothing if the process has already exited. */
function resume(cluster: SignalTarget, node: string): void {
  try {
    cluster.signal(node, 'SIGCONT');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

/** A fault could not begin, because the leader was changing. */
export class NoLeaderError extends Error {}

/** Returns the leader and one follower of the cluster's only partition. Rejects with `NoLeaderError` if it has no leader. */
async function findRoles(cluster: SignalTarget) {
  const { partitions } = await cluster.status();
  const leader = partitions[0]?.leader ?? null;
  if (leader === null) throw new NoLeaderError('the partition had no leader when the fault was to begin');
  const follower = partitions[0]!.voters.find((voter) => voter !== leader);
  assert(follower !== undefined, 'the partition has a follower');
  return { partitions, leader, follower };
}

/**
 * Pauses the leader for the measured period of a run, and calls `onPaused` right after pausing it. Resolves
 * with the ms from the pause until a leader of a later epoch was established, or with null if none was.
 * Rejects if `stopped` is aborted.
 */
export async function pauseLeader(
  cluster: SignalTarget,
  { measureFrom, endAt }: Run,
  stopped: AbortSignal,
  onPaused: () => void = () => {},
): Promise<number | null> {
  const { partitions, leader } = await findRoles(cluster);
  await waitUntil(measureFrom + PAUSE_AFTER_MS, stopped);
  const stoppedAt = cluster.signal(leader, 'SIGSTOP');
  try {
    onPaused();
    const newLeader = waitForNewLeaders(cluster, partitions, endAt);
    await waitUntil(endAt, stopped);
    const newLeaderAt = await newLeader;
    return newLeaderAt === null ? null : newLeaderAt - stoppedAt;
  } finally {
    resume(cluster, leader);
  }
}

/**
 * Pauses a follower for part of every period, from the warm-up until the end of the run. Resolves with the
 * fraction of time for which it was actually paused. Rejects if `stopped` is aborted.
 */
export async function slowFollower(
  cluster: SignalTarget,
  { endAt }: Run,
  stopped: AbortSignal,
  { stoppedMs, periodMs }: DutyCycle,
): Promise<number> {
  const { follower } = await findRoles(cluster);
  const from = monotonicMs();
  let sum = 0;
  for (let period = from; period < endAt; period = Math.max(period + periodMs, monotonicMs())) {
    await waitUntil(period, stopped);
    const stoppedAt = cluster.signal(follower, 'SIGSTOP');
    try {
      await waitUntil(period + stoppedMs, stopped);
    } finally {
      resume(cluster, follower);
      sum += monotonicMs() - stoppedAt;
    }
    // Let the follower run for the full unpaused part of its pause-and-resume cycle, even if this loop is
    // behind schedule.
    await delay(periodMs - stoppedMs, undefined, { signal: stopped });
  }
  return sum / (monotonicMs() - from);
}
