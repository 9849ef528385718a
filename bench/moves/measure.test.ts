import { expect, it } from 'vitest';
import { createHistogram, recordMs } from '../load/histogram.ts';
import type { RunResult } from '../report/run-result.ts';
import { combineWindows } from './measure.ts';

/** Returns a window of 100 operations that each took `ms`. */
function window(ms: number, failed = 0): RunResult {
  const all = createHistogram();
  for (let at = 0; at < 100; at += 1) recordMs(all, ms);
  return {
    rate: 20,
    elapsedMs: 5_000,
    throughput: 20,
    all,
    byKind: new Map(),
    failed: createHistogram(),
    counts: { started: 100, succeeded: 100 - failed, failed, abandoned: 0, backlog: 0, late: 0, absent: 0 },
    failures: failed === 0 ? [] : [{ kind: 'READ', code: 'TIMEOUT', outcome: 'unknown', count: failed }],
    startDelay: null,
    tail: [],
    attempts: 0,
    series: [],
    clients: [],
    servers: [],
    events: [],
    failover: null,
    gaps: new Map(),
  };
}

it('takes percentiles over all windows of a phase, and reports failed operations', () => {
  const { values, notes, curves } = combineWindows('growing', [window(12), window(28, 2)]);
  expect(values).toMatchObject({ windows: 2, throughput: 20, errors: 2 });
  expect(values.p50Ms).toBeCloseTo(12, 1);
  expect(values.p99Ms).toBeCloseTo(28, 1);
  expect(notes).toEqual(['2 READ: TIMEOUT, unknown']);
  expect(curves).toMatchObject([{ name: 'growing' }]);
});

it('reports no latency for a phase in which no operation succeeded', () => {
  const { values } = combineWindows('growing', [{ ...window(12), all: createHistogram() }]);
  expect(values).toMatchObject({ p50Ms: null, p99Ms: null, p999Ms: null, maxMs: null });
});
