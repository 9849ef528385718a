import { expect, it } from 'vitest';
import { FollowerLagMeter } from './follower-lag.ts';

const progress = (node: string, match: number, more = {}) => ({
  replica: { node },
  isVoter: true,
  match,
  resumeIndex: match + 1,
  lastSeenAt: 0,
  ...more,
});

it('measures the age of the oldest entry that a follower lacks, until it has caught up', () => {
  const [meter, follower] = [new FollowerLagMeter(), progress('n2', 10)];
  const lagAt = (second: number, commitIndex: number, match: number) => {
    follower.match = match;
    const [lag] = meter.sample(second * 1_000, [{ partition: 0, commitIndex, followers: [follower] }]);
    return [lag!.entries, lag!.lagMs];
  };
  expect([lagAt(0, 20, 10), lagAt(1, 30, 10), lagAt(2, 40, 15), lagAt(3, 50, 30), lagAt(4, 50, 50)]).toEqual([
    [10, 0],
    [20, 1_000],
    [25, 2_000],
    [20, 1_000],
    [0, 0],
  ]);
  // A follower that is always a few entries behind under load has no lag in time.
  expect([lagAt(5, 60, 58), lagAt(6, 70, 68)]).toEqual([
    [2, 0],
    [2, 0],
  ]);
  for (let second = 7; second < 1_000; second++) lagAt(second, 70 + second, 68);
  expect(lagAt(1_000, 1_070, 68)).toEqual([1_002, 994_000]);
});

it('reports the worst partition and the latest answer of each node, and no learners', () => {
  const meter = new FollowerLagMeter();
  const lags = meter.sample(9_000, [
    {
      partition: 1,
      commitIndex: 100,
      followers: [progress('n2', 40, { lastSeenAt: 8_000 }), progress('n4', 0, { isVoter: false })],
    },
    // n3 has not answered this leader, whose epoch began at index 5,001.
    {
      partition: 2,
      commitIndex: 5_003,
      followers: [progress('n2', 5_003), progress('n3', 0, { resumeIndex: 5_001 })],
    },
  ]);
  expect(lags).toEqual([
    { node: 'n2', entries: 60, lagMs: 0, silentMs: 1_000 },
    { node: 'n3', entries: 3, lagMs: 0, silentMs: 9_000 },
  ]);
  expect(meter.partitionLags).toEqual([
    { partition: 1, node: 'n2', entries: 60, ms: 0 },
    { partition: 2, node: 'n3', entries: 3, ms: 0 },
  ]);
  meter.sample(10_000, []);
  expect(meter.partitionLags).toEqual([]);
});
