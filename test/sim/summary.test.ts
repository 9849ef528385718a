/** Tests the report of coverage with invented results. */
import { expect, it } from 'vitest';
import { COVERING_SEEDS, drawFeatures, type Feature } from './features.ts';
import { COMMON_PATHS, findCoverageGaps, LONG_RANGE_SEEDS, Summary } from './summary.ts';

function gapsOf(
  seeds: number,
  paths = COMMON_PATHS,
  featuresOf: (seed: number) => Feature[] = drawFeatures,
): string[] {
  const summary = new Summary();
  const counts = [...paths, 'operation applied'].map((path) => [path, 1_000] as const);
  for (let seed = 1; seed <= seeds; seed += 1)
    summary.add({ seed, features: featuresOf(seed), operations: 1_000, virtualMs: 0, traceHash: '', counts });
  return findCoverageGaps(summary);
}

it("requires the common paths of CI's seeds, and nothing of fewer", () => {
  const paths = COMMON_PATHS.filter((path) => path !== 'takeover');
  expect(gapsOf(COVERING_SEEDS)).toEqual([]);
  expect(gapsOf(COVERING_SEEDS, paths)).toEqual(['never taken: takeover']);
  expect(gapsOf(COVERING_SEEDS - 1, paths)).toEqual([]);
});

it('names a pair of features that never met', () => {
  const apart = (seed: number): Feature[] =>
    drawFeatures(seed, seed % 2 === 0 ? { leased: false } : { rot: false });
  expect(gapsOf(COVERING_SEEDS, COMMON_PATHS, apart).join('\n')).toMatch(
    /^never met: leased with .*\brot\b/m,
  );
});

it('requires rare paths and faults of a long range', () => {
  expect(gapsOf(LONG_RANGE_SEEDS)).toEqual(
    expect.arrayContaining(['never taken: etcd emptied', `oldCopy in 0 seeds of ${LONG_RANGE_SEEDS}`]),
  );
});
