import { describe, expect, it } from 'vitest';
import { document, runResult, SETTINGS } from '../../test/support/fixtures/bench-documents.ts';
import type { Experiment } from '../experiment.ts';
import type { RunResult } from './run-result.ts';
import { warningsOf } from './warnings.ts';

const RUN = runResult(null);
const { cluster } = document([]);

function notes(run: Partial<RunResult>, more: Partial<Experiment> = {}, settings = SETTINGS): string {
  const steps = [{ rate: null, runs: [{ ...RUN, counts: { ...RUN.counts, failed: 0 }, ...run }] }];
  return warningsOf({ startedAt: new Date(0), cluster, load: null, steps, ...more }, settings).join('\n');
}

describe('warningsOf', () => {
  it('says when the cores of the machine or of a container were saturated', () => {
    expect(notes({ cores: { count: 2, available: 2, busy: 0.5 } })).not.toContain('saturated');
    expect(notes({ cores: { count: 3, available: 3, busy: 0.95 } })).toContain(
      '(95 % busy, 70 % with other programs)',
    );
    const clients = [{ cpuPercent: 45, busy: 0.5, rssBytes: 1 }];
    expect(notes({ clients, cores: { count: 64, available: 1, busy: 0.1 } })).toContain(
      'saturated (95 % busy)',
    );
  });

  it('says when the warm-up did not settle', () => {
    const warmUp = {
      seconds: 60,
      operations: 300_000,
      settled: false,
      cold: { seconds: 2, throughput: 1, p50: 1, p99: 1 },
    };
    expect(notes({}, { warmUp })).toContain('had not settled after 60 s');
    expect(notes({}, { warmUp: { ...warmUp, operations: 700 } })).toContain('700 operations are too few');
    expect(notes({}, { warmUp: { ...warmUp, settled: true } })).not.toContain('settled');
  });

  it('says when a run drifts, but not for one slow second', () => {
    const run = (rates: number[]) => ({
      elapsedMs: 6_000,
      series: rates.map((succeeded, second) => ({ ...RUN.series[0]!, second, succeeded })),
    });
    expect(notes(run([100, 110, 120, 140, 160, 180]))).toContain('throughput went from 110 to 160 ops/s');
    expect(notes(run([100, 10, 100, 105, 100, 100]))).not.toContain('settled');
  });

  it('names a server that gave no samples', () => {
    const servers = [{ name: 'far', pid: null, metricsUrl: '' }];
    expect(notes({}, {}, { ...SETTINGS, servers })).toContain('--prometheus far gave no samples');
  });
});
