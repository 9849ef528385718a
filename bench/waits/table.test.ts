import { expect, it } from 'vitest';
import { formatResults, RECORDS, resultsOf, type TimedOperation } from './table.ts';

function evaluate(wait: TimedOperation, times: readonly number[], records = RECORDS) {
  const samples = times.map((seconds) => ({ wait, seconds, memoryBytes: seconds * 1e6 }));
  return resultsOf(samples, records).find((result) => result.wait === wait)!;
}

it('judges the median: a time by its upper bound, a rate by its lower one', () => {
  expect(evaluate('up', [1, 9, 1.5])).toMatchObject({ figure: { median: 1.5 }, met: true, memoryBytes: 9e6 });
  expect(evaluate('up', [1, 9, 2.5]).met).toBe(false);
  expect(evaluate('import', [50])).toMatchObject({ figure: { median: 40_000 }, met: true });
  expect(evaluate('import', [100]).met).toBe(false);
});

it('allows ten times as long for ten times the records, except for starting an empty cluster', () => {
  expect(evaluate('grow', [140], 10 * RECORDS)).toMatchObject({ required: 150, met: true });
  expect(evaluate('up', [3], 10 * RECORDS).met).toBe(false);
});

it('never counts a missing measurement as met', () => {
  const results = resultsOf([], RECORDS);
  expect(results.filter(({ met }) => met)).toEqual([]);
  expect(formatResults(results)).toMatch(/up of a new cluster +s +not measured +2\.00 +1\.00 +not met/);
});
