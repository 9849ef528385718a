/**
 * Builds the tables that the text and the HTML report share: the cold figures beside the measured ones, the
 * combinations of a list, and the phases of a fault. Each begins with its header, and is empty if it does not apply.
 */

import { GAP_MS_MIN } from '../load/gaps.ts';
import type { Latency } from '../load/histogram.ts';
import { KINDS } from '../workload/workload.ts';
import type { BenchmarkDocument, StepJson } from './document.ts';
import { formatSpread, spreadIfAny } from './spread.ts';
import { formatMs } from './tail.ts';

/** Formats a number without decimals, with separators of thousands. */
export function formatInteger(value: number): string {
  return Math.round(value).toLocaleString('en');
}

function cells(latency: Latency | undefined, names: readonly (keyof Latency)[]): string[] {
  return names.map((name) => (latency?.count ? formatMs(latency[name]) : '–'));
}

/** Returns the first seconds of the warm-up above the results of the first step, which had the same load. */
export function warmUpRows({ warmUp, steps, ending }: BenchmarkDocument): string[][] {
  if (warmUp === null) return [];
  const { cold, seconds, settled } = warmUp;
  const { combination, merged } = steps[0]!;
  const measured = `${settled ? 'settled' : 'not settled'}, after ${Math.round(seconds)} s`;
  return [
    [combination ? `warm-up, ${combination.name}` : 'warm-up', 'ops/s', 'p50 ms', 'p99 ms'],
    [
      `cold, in the first ${cold.seconds} s`,
      formatInteger(cold.throughput),
      formatMs(cold.p50),
      formatMs(cold.p99),
    ],
    ...(ending?.inWarmUp ? [] : [warmRow(measured, merged)]),
  ];
}

function warmRow(name: string, merged: StepJson['merged']): string[] {
  const { throughput, latency } = merged.fault?.phases.find(({ phase }) => phase === 'before') ?? merged;
  return [name, formatInteger(throughput), ...cells(latency, ['p50', 'p99'])];
}

/** Returns a row for each combination. Its ratio to the first is taken round by round, which cancels slow drifts. */
export function combinationRows(steps: readonly StepJson[]): string[][] {
  const first = steps[0]!;
  if (first.combination === undefined) return [];
  const isClosedLoop = first.rate === null;
  const figures = ({ runs }: StepJson) =>
    runs.map((run) => (isClosedLoop ? run.throughput : run.latency.p99 || Number.NaN));
  const base = figures(first);
  const used = KINDS.filter((kind) => steps.some(({ merged }) => kind in merged.byKind));
  const kinds = used.length > 1 ? used : [];
  const rows = steps.map((step) => {
    const { throughput, latency, byKind, counts } = step.merged;
    const ratios = figures(step).map((figure, round) => figure / (base[round] ?? Number.NaN));
    return [
      step.combination!.name,
      formatInteger(throughput),
      ...cells(latency, ['p50', 'p99', 'p999']),
      ...kinds.flatMap((kind) => cells(byKind[kind], ['p99'])),
      formatInteger(counts.failed + counts.abandoned),
      formatSpread(spreadIfAny(ratios), (ratio) => ratio.toFixed(2)),
    ];
  });
  const rounds = base.length === 1 ? '1 round' : `${base.length} rounds`;
  const ratio = `${isClosedLoop ? 'ops/s' : 'p99'} over the first`;
  return [
    [rounds, 'ops/s', 'p50 ms', 'p99 ms', 'p99.9 ms', ...kinds.map((kind) => `${kind} p99`), 'failed', ratio],
    ...rows,
  ];
}

/** Returns a row for each phase of the fault in each step. */
export function faultRows(steps: readonly StepJson[]): string[][] {
  const rows = steps.flatMap(({ combination, merged }) =>
    (merged.fault?.phases ?? []).map(({ phase, throughput, latency, failed, outageMs }) => [
      combination ? `${combination.name}: ${phase}` : phase,
      formatInteger(throughput),
      ...cells(latency, ['p50', 'p99', 'max']),
      formatInteger(failed),
      outageMs < GAP_MS_MIN ? `<${GAP_MS_MIN}` : formatInteger(outageMs),
    ]),
  );
  return rows.length === 0
    ? []
    : [['fault', 'ops/s', 'p50 ms', 'p99 ms', 'max ms', 'failed', 'outage ms'], ...rows];
}

/** Returns a line for each distinct fault of the runs. They differ if the leaders have moved between the runs. */
export function faultTexts(steps: readonly StepJson[]): string[] {
  return [...new Set(steps.flatMap(({ runs }) => runs.flatMap(({ fault }) => fault?.text ?? [])))];
}
