import { describe, expect, it } from 'vitest';
import { document, runResult, SWEEP } from '../../test/support/fixtures/bench-documents.ts';
import { createHistogram, recordMs } from '../load/histogram.ts';
import { compare } from './comparison.ts';
import type { BenchmarkDocument } from './document.ts';
import type { Step } from './merge.ts';
import { renderBenchmark } from './page.ts';
import { changeRow, formatChanges } from './summary.ts';
import { formatDocument } from './table.ts';

/** A run for each of `latencies`; with null, nothing succeeds in it. */
function step(rate: number | null, throughput: number, ...latencies: (number | null)[]): Step {
  const runs = latencies.map((ms) => {
    const all = createHistogram();
    if (ms !== null) recordMs(all, ms);
    const run = runResult(rate);
    const counts = { ...run.counts, started: 2 * (rate ?? throughput), failed: 0 };
    return { ...run, throughput, counts, all, failover: null, events: [] };
  });
  return { rate, runs };
}

function sweep(knee: number, ...rates: number[]): BenchmarkDocument {
  const steps = rates.map((rate) => step(rate, Math.min(rate, knee), 1));
  return document(steps, { sweep: SWEEP });
}

function between(measured: BenchmarkDocument, now: BenchmarkDocument): ReturnType<typeof compare> {
  return compare({ file: 'a.json', measured }, now);
}

describe('compare', () => {
  it('ends the text with a one-line summary of the change', () => {
    const now = document([step(null, 2_500, 0.5)]);
    const comparison = between(document([step(null, 1_000, 1)]), now);
    expect(
      formatDocument({ ...now, comparison })
        .split('\n')
        .at(-1),
    ).toBe(
      'Compared with a.json: throughput from 1,000 ops/s to 2,500 ops/s (2.5 times), ' +
        'p50 from 1 ms to 0.5 ms (-50 %), p99 from 1 ms to 0.5 ms (-50 %).',
    );
  });

  it('calls a change better or worse only if the runs do not overlap', () => {
    const verdict = (...latencies: number[]) => {
      const { changes } = between(document([step(9, 9, 2, 4)]), document([step(9, 9, ...latencies)]));
      return changeRow(changes.find(({ name }) => name === 'p99')!).at(-1);
    };
    expect([verdict(1, 1), verdict(1, 3), verdict(5, 6)]).toEqual(['better', 'runs overlap', 'worse']);
  });

  it('has no latency and no ratio where nothing succeeded', () => {
    const { changes } = between(document([step(9, 0, null)]), document([step(9, 9, 1)]));
    expect(changes.slice(0, 2)).toMatchObject([
      { name: 'throughput', before: 0, ratio: null },
      { name: 'p50', before: null, ratio: null },
    ]);
  });

  it('compares sweeps by their knees, and at the highest rate that both sustained', () => {
    const comparison = between(sweep(250, 100, 200, 400, 250), sweep(400, 100, 200, 400, 800));
    expect(comparison).toMatchObject({ rates: { before: 200, now: 200 }, warnings: [] });
    expect(formatChanges(comparison)).toContain('knee from 250 ops/s to 400 ops/s (+60 %), p50 at 200 ops/s');
  });

  it('takes the nearest rate of a sweep if there is none in common', () => {
    const rates = (a: BenchmarkDocument, b: BenchmarkDocument) => Object.values(between(a, b).rates);
    const wide = sweep(400, 100, 200, 400);
    expect(rates(wide, document([step(200, 200, 1)]))).toEqual([200, 200]);
    expect(rates(document([step(null, 390, 1)]), wide)).toEqual([null, 400]);
    expect(rates(wide, sweep(190, 90, 190, 380))).toEqual([200, 190]);
  });

  it('warns of a different load, settings, cluster or machine, but not of more runs or a different seed', () => {
    const before = document([step(null, 9, 1)]);
    expect(between(before, document([step(null, 9, 1, 1)], { runs: 2, seed: 7 })).warnings).toEqual([]);
    const now = document([step(9, 9, 1)], { ack: 'all', durationMs: 5_000, kill: { who: 'n1', second: 1 } });
    const other = { cluster: { ...now.cluster, nodes: 5 }, machine: { ...now.machine, cores: 8 } };
    expect(between(before, { ...now, ...other }).warnings).toEqual([
      'the loads differ, and latencies depend on the load: it was a closed loop and is now 9 ops/s',
      'the settings differ: --ack was quorum and is now all; --maxexecutiontime was 2 s and is now 5 s; ' +
        '--kill was none and is now n1@1s',
      'the clusters differ: the number of nodes was 3 and is now 5',
      'the machines differ: the number of cores was 2 and is now 8',
    ]);
  });

  it('overlays the charts of any two kinds of benchmarks', () => {
    const kinds = [
      ...[
        document([step(null, 9, 1)]),
        document([step(9, 0, null)]),
        sweep(200, 100, 200, 400),
        sweep(1, 100),
      ],
      document([{ rate: 50, runs: [runResult(50), runResult(50)] }]),
    ];
    for (const measured of kinds) {
      for (const now of kinds) {
        const compared = { ...now, comparison: between(measured, now) };
        expect(JSON.parse(JSON.stringify(compared))).toEqual(compared);
        const page = renderBenchmark(compared, { file: 'a.json', measured });
        expect(page + formatDocument(compared)).not.toMatch(/NaN|Infinity|undefined/);
        const chart = page.split('<svg').find((svg) => svg.includes('<title>Throughput over time'))!;
        const runs = measured.steps[0]!.runs.length + now.steps[0]!.runs.length;
        expect(chart.match(/<polyline/g)).toHaveLength(runs);
      }
    }
  });
});
