import { describe, expect, it } from 'vitest';
import { runResult } from '../../test/support/fixtures/bench-documents.ts';
import { createHistogram, recordMs } from '../load/histogram.ts';
import type { Step } from './merge.ts';
import { verdictOf } from './verdict.ts';

const RUN = runResult(100);

/** Returns a step of 1,000 operations, of which `fast` took 1 ms, `slow` took 2 ms, and the others failed. */
function steps(fast: number, slow: number): { steps: Step[] } {
  const all = createHistogram();
  for (let at = 0; at < fast + slow; at += 1) recordMs(all, at < fast ? 1 : 2);
  return {
    steps: [
      {
        rate: 100,
        runs: [{ ...RUN, all, counts: { ...RUN.counts, started: 1_000, succeeded: fast + slow } }],
      },
    ],
  };
}

describe('verdictOf', () => {
  it('holds p99 to the limit, and counts failed operations as too slow', () => {
    expect(verdictOf(steps(992, 4), 1, null)).toEqual([]);
    expect(verdictOf(steps(980, 20), 1, null)).toEqual(['--p99-limit of 1 ms was missed: p99 was 2 ms']);
    expect(verdictOf(steps(984, 8), 1, null).join()).toContain('counting the 8 of 1,000');
    expect(verdictOf(steps(980, 0), 1, null).join()).toContain('more than 1 %');
  });

  it('fails without a limit only if nothing succeeded or the cluster was lost', () => {
    expect(verdictOf(steps(500, 0), undefined, null)).toEqual([]);
    expect(verdictOf(steps(0, 0), undefined, null)).toEqual(['none of 1,000 operations succeeded']);
    const ending = { cause: 'lost', text: 'lost', inWarmUp: false } as const;
    expect(verdictOf({ ...steps(999, 0), ending }, undefined, { knee: {} })).toEqual(['lost']);
  });

  it('fails a sweep only if no rate met the limit', () => {
    expect(verdictOf(steps(0, 1_000), 1, { knee: {} })).toEqual([]);
    expect(verdictOf(steps(0, 1_000), 1, { knee: null }).join()).toContain('no rate was sustained');
  });
});
