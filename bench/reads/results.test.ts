import { describe, expect, it } from 'vitest';
import { createHistogram, recordMs } from '../load/histogram.ts';
import { rotateForRound } from '../study/cases.ts';
import { describeCondition, type ReadStudyOptions, sizeOf } from './conditions.ts';
import { computePendingStats, computeReadStats } from './results.ts';

describe('rotateForRound', () => {
  it('begins each round with another level', () => {
    const levels = ['linearizable', 'quorum', 'stale'] as const;
    const firsts = [1, 2, 3, 4].map((round) => rotateForRound(levels, round)[0]);
    expect(firsts).toEqual(['linearizable', 'quorum', 'stale', 'linearizable']);
    expect(rotateForRound(levels, 3).sort()).toEqual([...levels].sort());
  });
});

describe('computeReadStats', () => {
  it('counts failed and unstarted reads, and only the gaps in the measured period', () => {
    const all = createHistogram();
    for (let ms = 1; ms <= 100; ms += 1) recordMs(all, ms);
    const counts = { started: 110, succeeded: 100, failed: 7, abandoned: 3, backlog: 3, late: 0, absent: 0 };
    const gaps = new Map([
      [
        0,
        [
          { partition: 0, from: 900, to: 1_100 },
          { partition: 0, from: 1_900, to: 2_500 },
        ],
      ],
    ]);
    const figures = computeReadStats({ throughput: 50, all, counts, gaps }, { from: 1_000, to: 2_000 });
    expect(figures).toMatchObject({ throughput: 50, gapMs: 100, errors: 10 });
    expect(figures.p50Ms).toBeCloseTo(50, 0);
    expect(figures.maxMs).toBeCloseTo(100, 0);
  });

  it('reports no latency, rather than 0, if no read succeeded', () => {
    const counts = { started: 0, succeeded: 0, failed: 0, abandoned: 0, backlog: 0, late: 0, absent: 0 };
    const run = { throughput: 0, all: createHistogram(), counts, gaps: new Map() };
    expect(computeReadStats(run, { from: 0, to: 100 })).toMatchObject({
      throughput: 0,
      p50Ms: null,
      p99Ms: null,
    });
  });
});

describe('computePendingStats', () => {
  it('separates the reads that waited for a new leader from the others', () => {
    expect(computePendingStats({ latenciesMs: [5, 900, 1_000, 10, 200, 1_100], errors: 2 })).toEqual({
      pendingReads: 6,
      waitedShare: 0.5,
      waitedMs: 1_000,
      quickMs: 10,
      pendingErrors: 2,
    });
  });

  it('reports no share and no latency if no read succeeded', () => {
    expect(computePendingStats({ latenciesMs: [], errors: 1 })).toMatchObject({
      waitedShare: null,
      waitedMs: null,
      quickMs: null,
    });
  });
});

describe('describeCondition', () => {
  it('names the fault and the cluster', () => {
    const options: ReadStudyOptions = {
      levels: ['quorum'],
      rounds: 1,
      seconds: 3,
      warmUpSeconds: 1,
      rate: 500,
      records: 10,
      processes: 1,
      mode: 'direct',
    };
    expect(describeCondition('paused', options)).toBe('the leader paused for 3 s, 500 reads/s');
    expect(describeCondition('slow', options)).toContain('80 of every 100 ms');
    expect(sizeOf(options)).toMatchObject({ records: 10, partitions: 1, nodes: 3 });
  });
});
