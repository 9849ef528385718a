import { expect, it } from 'vitest';
import { CONFLICT_KEYS_MAX } from '../../../common/limits.ts';
import { type Conflict, userKey } from '../state/index.ts';
import { TransactionCounters } from './counters.ts';

const MAP = { basePartitions: 8, partitions: 8 };

function conflictOn(key: string, reason: Conflict['reason'] = 'written'): Conflict {
  return { key: userKey('', Buffer.from(key)), reason };
}

it('reports a steady rate and its key among many others, and keeps only the totals after a pause', () => {
  const counters = new TransactionCounters();
  for (let now = 0; now < 95_000; now += 100) {
    counters.countCommit(now);
    counters.countConflict(now, conflictOn('hot'));
    counters.countConflict(now, conflictOn(`cold${now}`, 'locked'));
  }
  const busy = counters.report(95_000, 1_000, MAP);
  expect(
    [busy.commitsPerSecond, busy.conflictsPerSecond, busy.keys[0]!.conflictsPerSecond].map(Math.round),
  ).toEqual([10, 20, 10]);
  expect(`${Buffer.from(busy.keys[0]!.key)}`).toBe('hot');
  expect(busy.keys.length).toBeLessThanOrEqual(CONFLICT_KEYS_MAX);
  expect(counters.report(400_000, 10, MAP)).toEqual({
    ...busy,
    commitsPerSecond: 0,
    conflictsPerSecond: 0,
    keys: [],
  });
  expect(counters.conflicts).toMatchObject({ written: 950, locked: 950 });
});

it('blames no key for a read that the leader could not check', () => {
  const counters = new TransactionCounters();
  counters.countConflict(0, conflictOn('oldest', 'untracked'));
  expect(counters.report(0, 10, MAP)).toMatchObject({ conflictsPerSecond: 0.1, keys: [] });
});
