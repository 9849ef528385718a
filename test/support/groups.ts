/** The consumer group of a test, and handlers for its members. */
import { expect } from 'vitest';
import type { GroupChange, RingkeepClient } from '../../src/client/index.ts';
import { soon } from './wait.ts';

export const group = 'g';
/** The lease outlasts every test, so that only a handover can move a partition. */
export const OPTIONS = { group, snapshot: true, leaseMs: 300_000, backoffMs: 1, onError: () => {} };

/** Creates the group without running it. */
export async function create(db: RingkeepClient, prefix: string): Promise<void> {
  const consumer = db.consume(prefix, { group }, () => {});
  await consumer.ready();
  await consumer.close();
}

export function owners(db: RingkeepClient): Promise<number> {
  const counting = db.group(group).stats();
  return counting.then(
    (stats) => new Set(stats?.partitions.map(({ owner }) => owner ?? stats.members[0])).size,
  );
}

/** Returns a handler that runs `act`, and the changes that it has received. */
export function recorded(act: (change: GroupChange) => unknown = () => {}) {
  const calls: GroupChange[] = [];
  return {
    calls,
    handler: (change: GroupChange) => calls.push(change) && act(change),
    reaches: (count: number) => soon(() => expect(calls).toHaveLength(count)),
  };
}

export const hang = (): Promise<never> => new Promise(() => {});
export const fail = (): Promise<never> => Promise.reject(new Error('failed'));
export const statsMatch = (db: RingkeepClient, stats: object): Promise<void> =>
  soon(async () => expect(await db.group(group).stats()).toMatchObject(stats));
