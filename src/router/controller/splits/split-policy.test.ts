import { expect, it } from 'vitest';
import {
  LastingRecommendation,
  recommendSplit,
  SPLIT_SETTINGS,
  type SplitMeasurements,
} from './split-policy.ts';

const LARGE = 5 * 1024 ** 3;
const countOf = (partitions: number) => ({ map: { basePartitions: 3, partitions } });

it.each<[string, Partial<SplitMeasurements>, number | undefined]>([
  ['large partitions', { sizes: [LARGE, 0, LARGE] }, 6],
  ['busy partitions', { loads: [2_001, 2_001, 0] }, 6],
  ['one large and busy partition', { sizes: [100 * LARGE, 0, 0], loads: [1e6, 0, 0] }, undefined],
  ['one large partition of two', { sizes: [LARGE, 0] }, undefined],
  ['four busy partitions per node', { ...countOf(12), loads: [9_000] }, undefined],
  ['four large partitions per node', { ...countOf(12), sizes: [LARGE] }, 24],
  ['sixteen large partitions per node', { ...countOf(48), sizes: [LARGE] }, undefined],
  ['a doubling that was stopped', { ...countOf(7), sizes: [LARGE] }, 12],
  ['the highest count', { ...countOf(3_072), nodes: 1_000, sizes: [LARGE] }, undefined],
])('applies the rule for splits to %s', (_, changes, expected) => {
  const measurements = { ...countOf(3), nodes: 3, sizes: [], loads: [], ...changes };
  expect(recommendSplit(measurements, SPLIT_SETTINGS)?.partitions).toBe(expected);
});

it('recommends a split only once the rule has held without interruption for the same count', () => {
  const lasting = new LastingRecommendation();
  const results = [6, 6, 0, 6, 6, 6, 12, 12, 12].map((partitions, now) => {
    lasting.observe(now, partitions === 0 ? null : { partitions, reason: '' }, 2);
    return lasting.current?.partitions ?? 0;
  });
  expect(results).toEqual([0, 0, 0, 0, 0, 6, 0, 0, 12]);
});
