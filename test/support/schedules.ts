/** Moves the clock of a test cluster to dates, and observes what schedules send. */
import { expect } from 'vitest';
import type { Queue, Worker } from '../../src/client/index.ts';
import type { TestCluster } from '../../src/testing/index.ts';
import { collect, statsReach } from './consumers.ts';
import { soon } from './wait.ts';

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;

type Clock = Pick<TestCluster, 'advance' | 'now'>;

/** Moves the clock to the next 00:10 UTC, far from any occurrence in the tests. Resolves with that day's midnight. */
export async function beginDay(cluster: Clock): Promise<number> {
  const midnight = Math.ceil(cluster.now() / DAY_MS) * DAY_MS;
  await cluster.advance(midnight + HOUR_MS / 6 - cluster.now());
  return midnight;
}

/** Returns when the clocks of Europe/Berlin change next year: at 01:00 UTC on the month's last Sunday. */
export function clockChange(month: 'March' | 'October', now: number): number {
  const lastDay = new Date(Date.UTC(new Date(now).getUTCFullYear() + 1, month === 'March' ? 2 : 9, 31, 1));
  return lastDay.getTime() - lastDay.getUTCDay() * DAY_MS;
}

/** Starts a worker that adds each occurrence to the list of its schedule in `seen`, in hours since `origin`. */
export function record(queue: Queue, origin: number, seen: Record<string, number[]>): Worker {
  return queue.consume(({ occurrence }) => {
    const { schedule, at } = occurrence!;
    seen[schedule] = [...(seen[schedule] ?? []), (at - origin) / HOUR_MS].sort((one, other) => one - other);
  });
}

/** Waits until all due occurrences have been sent and handled. */
export async function caughtUp(cluster: Pick<Clock, 'now'>, queue: Queue, dead = 0): Promise<void> {
  await soon(async () => {
    for (const { nextAt } of await collect(queue.schedules.list()))
      expect(nextAt).toBeGreaterThan(cluster.now());
  });
  await statsReach(queue, { dead });
}
