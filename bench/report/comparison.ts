/**
 * What has changed since an earlier benchmark: which rates of the two are set side by side, their figures, and what besides
 * the code was different. Reading the earlier document is ../baseline.ts, drawing both is charts.ts.
 * INVARIANT: nothing here divides by a figure that was not measured: a ratio is finite or null.
 */

import type { Commit } from '../servers/machine.ts';
import { differencesOf } from './differences.ts';
import { type Baseline, kneeStep, type Measured, type MeasuredStep } from './measured.ts';
import { type Spread, spreadOf } from './spread.ts';

const PERCENTILES = ['p50', 'p90', 'p99', 'p999', 'max'] as const;

/** One figure of both benchmarks. `knee` and `throughput` are per second, `failedPercent` of the started, the others ms. */
export interface Change {
  readonly name: 'knee' | 'throughput' | (typeof PERCENTILES)[number] | 'failedPercent' | 'longestGap';
  /** Null: not measured, as the latency when nothing succeeded. */
  readonly before: number | null;
  readonly now: number | null;
  /** Now by before; null if one is missing, or before was 0. */
  readonly ratio: number | null;
  /** Whether the ranges of the single runs overlap; null unless both have several. */
  readonly withinSpread: boolean | null;
}

export interface Comparison {
  /** These four are of the earlier benchmark. */
  readonly file: string;
  readonly version: string;
  readonly commit: Commit | null;
  readonly startedAt: string;
  /** Of the steps that are compared; null: a closed loop. */
  readonly rates: { readonly before: number | null; readonly now: number | null };
  readonly changes: readonly Change[];
  /** What else was different, and may explain a change. */
  readonly warnings: readonly string[];
}

export interface Pair<T> {
  readonly before: T;
  readonly now: T;
}

function paceOf({ rate, merged }: MeasuredStep): number {
  return rate ?? merged.throughput;
}

/** The step that stands for a benchmark: its only one, its knee, or the lowest rate of a sweep that found none. */
function mainStep(measured: Measured): MeasuredStep {
  return kneeStep(measured) ?? measured.steps.reduce((a, b) => (paceOf(b) < paceOf(a) ? b : a));
}

function nearestStep({ steps }: Measured, to: MeasuredStep): MeasuredStep {
  const distance = (step: MeasuredStep) => Math.abs(paceOf(step) - paceOf(to));
  return steps.reduce((a, b) => (distance(b) < distance(a) ? b : a));
}

/**
 * Returns the steps to compare. Latencies mean most at the same load: of two sweeps, that is the highest rate that both tried
 * and kept up with; failing that, and beside a single rate, a sweep gives its nearest.
 */
export function pairSteps(before: Measured, now: Measured): Pair<MeasuredStep> {
  const main = { before: mainStep(before), now: mainStep(now) };
  const top = Math.min(paceOf(main.before), paceOf(main.now));
  const areSweeps = before.sweep !== null && now.sweep !== null;
  const [shared] = (areSweeps ? now.steps : [])
    .filter((step) => paceOf(step) <= top && before.steps.some(({ rate }) => rate === step.rate))
    .sort((a, b) => paceOf(b) - paceOf(a));
  const beforeLeads = areSweeps ? paceOf(main.before) === top : before.sweep === null;
  const anchor = shared ?? (beforeLeads ? main.before : main.now);
  return { before: nearestStep(before, anchor), now: nearestStep(now, anchor) };
}

interface Metric {
  readonly value: number | null;
  readonly spread?: Spread | undefined;
}

function changeOf(name: Change['name'], before: Metric, now: Metric): Change {
  const ratio = before.value === null || now.value === null ? Number.NaN : now.value / before.value;
  const [a, b] = [before.spread, now.spread];
  return {
    ...{ name, before: before.value, now: now.value },
    ratio: Number.isFinite(ratio) ? ratio : null,
    withinSpread: a === undefined || b === undefined ? null : a.min <= b.max && b.min <= a.max,
  };
}

function longestGap({ runs }: MeasuredStep): Metric {
  const gaps = runs.flatMap(({ failover }) => failover?.longestGapMs ?? []);
  if (gaps.length === 0) return { value: null };
  const spread = spreadOf(gaps);
  return { value: spread.median, spread: gaps.length > 1 ? spread : undefined };
}

function stepChanges(steps: Pair<MeasuredStep>): Change[] {
  const change = (name: Change['name'], of: (step: MeasuredStep) => Metric) =>
    changeOf(name, of(steps.before), of(steps.now));
  const spread = (step: MeasuredStep, name: keyof MeasuredStep['spread']) =>
    step.runs.length > 1 ? step.spread[name] : undefined;
  const gap = change('longestGap', longestGap);
  return [
    change('throughput', (step) => ({ value: step.merged.throughput, spread: spread(step, 'throughput') })),
    ...PERCENTILES.map((name) =>
      change(name, (step) =>
        step.merged.latency.count === 0
          ? { value: null }
          : { value: step.merged.latency[name], spread: spread(step, name) },
      ),
    ),
    change('failedPercent', ({ merged: { counts } }) => ({
      value: counts.started === 0 ? null : (100 * counts.failed) / counts.started,
    })),
    ...(gap.before === null && gap.now === null ? [] : [gap]),
  ];
}

/** Returns what has changed from an earlier benchmark to this one. */
export function compare({ file, measured: before }: Baseline, now: Measured): Comparison {
  const steps = pairSteps(before, now);
  const knee = (measured: Measured) => ({ value: kneeStep(measured)?.merged.throughput ?? null });
  const areSweeps = before.sweep !== null && now.sweep !== null;
  const rates = { before: steps.before.rate, now: steps.now.rate };
  return {
    ...{ file, version: before.version, commit: before.commit, startedAt: before.startedAt, rates },
    changes: [...(areSweeps ? [changeOf('knee', knee(before), knee(now))] : []), ...stepChanges(steps)],
    warnings: differencesOf(before, now, rates),
  };
}
