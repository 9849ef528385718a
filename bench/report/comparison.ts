/**
 * Compares a benchmark with an earlier one: selects the rates to compare, computes the change in each metric,
 * and lists differences in the setup. ../baseline.ts reads the earlier result, and charts.ts draws the two
 * benchmarks together.
 * INVARIANT: a ratio is finite or null; it is never computed from a value that was not measured.
 */

import type { Commit } from '../servers/machine.ts';
import { differencesOf } from './differences.ts';
import { type Baseline, type ComparableBenchmark, type ComparableStep, kneeStep } from './measured.ts';
import { type Spread, spreadOf } from './spread.ts';

const PERCENTILES = ['p50', 'p90', 'p99', 'p999', 'max'] as const;

/**
 * The values of one metric in the earlier and the current benchmark. `knee` (the highest sustained rate) and
 * `throughput` are operations per second, `failedPercent` is a percentage of the started operations, and the
 * rest are ms.
 */
export interface Change {
  readonly name: 'knee' | 'throughput' | (typeof PERCENTILES)[number] | 'failedPercent' | 'longestGap';
  /**
   * The value in the earlier benchmark. Null if not measured, such as latency when no operation succeeded.
   */
  readonly before: number | null;
  readonly now: number | null;
  /** `now` divided by `before`. Null if either is missing or `before` is 0. */
  readonly ratio: number | null;
  /**
   * Whether the metric's range over the earlier benchmark's runs overlaps its range over the current runs.
   * Null unless both benchmarks have several runs.
   */
  readonly withinSpread: boolean | null;
}

export interface Comparison {
  /** The file of the earlier benchmark. `version`, `commit` and `startedAt` also describe that benchmark. */
  readonly file: string;
  readonly version: string;
  readonly commit: Commit | null;
  readonly startedAt: string;
  /**
   * The target rates at which the two benchmarks are compared, in operations per second. A null rate means a
   * closed loop.
   */
  readonly rates: { readonly before: number | null; readonly now: number | null };
  readonly changes: readonly Change[];
  /** Differences in load, settings, cluster or machine that may explain a change. */
  readonly warnings: readonly string[];
}

export interface Pair<T> {
  readonly before: T;
  readonly now: T;
}

function rateOf({ rate, merged }: ComparableStep): number {
  return rate ?? merged.throughput;
}

/**
 * Returns the step (the runs at one target rate) that represents a benchmark: its only step or, for a rate
 * sweep, the step at the highest sustained rate. If the sweep sustained no rate, returns the step at the
 * lowest rate.
 */
function mainStep(measured: ComparableBenchmark): ComparableStep {
  return kneeStep(measured) ?? measured.steps.reduce((a, b) => (rateOf(b) < rateOf(a) ? b : a));
}

function nearestStep({ steps }: ComparableBenchmark, to: ComparableStep): ComparableStep {
  const distance = (step: ComparableStep) => Math.abs(rateOf(step) - rateOf(to));
  return steps.reduce((a, b) => (distance(b) < distance(a) ? b : a));
}

/**
 * Selects which step (the runs at one target rate) of each benchmark to compare. Latencies are most
 * comparable at equal load, so two rate sweeps are compared at the highest rate that both tried and
 * sustained. If they share no such rate, or if only one benchmark is a sweep, the sweep's rate nearest to
 * that of the other benchmark is used.
 */
export function pairSteps(before: ComparableBenchmark, now: ComparableBenchmark): Pair<ComparableStep> {
  const main = { before: mainStep(before), now: mainStep(now) };
  const top = Math.min(rateOf(main.before), rateOf(main.now));
  const areSweeps = before.sweep !== null && now.sweep !== null;
  const [shared] = (areSweeps ? now.steps : [])
    .filter((step) => rateOf(step) <= top && before.steps.some(({ rate }) => rate === step.rate))
    .sort((a, b) => rateOf(b) - rateOf(a));
  const isAnchoredOnBefore = areSweeps ? rateOf(main.before) === top : before.sweep === null;
  const anchor = shared ?? (isAnchoredOnBefore ? main.before : main.now);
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
    name,
    before: before.value,
    now: now.value,
    ratio: Number.isFinite(ratio) ? ratio : null,
    withinSpread: a === undefined || b === undefined ? null : a.min <= b.max && b.min <= a.max,
  };
}

function longestGap({ runs }: ComparableStep): Metric {
  const gaps = runs.flatMap(({ failover }) => failover?.longestGapMs ?? []);
  if (gaps.length === 0) return { value: null };
  const spread = spreadOf(gaps);
  return { value: spread.median, spread: gaps.length > 1 ? spread : undefined };
}

function stepChanges(steps: Pair<ComparableStep>): Change[] {
  const change = (name: Change['name'], of: (step: ComparableStep) => Metric) =>
    changeOf(name, of(steps.before), of(steps.now));
  const spread = (step: ComparableStep, name: keyof ComparableStep['spread']) =>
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

/** Compares the current benchmark with an earlier one and returns the changes. */
export function compare({ file, measured: before }: Baseline, now: ComparableBenchmark): Comparison {
  const steps = pairSteps(before, now);
  const knee = (measured: ComparableBenchmark) => ({ value: kneeStep(measured)?.merged.throughput ?? null });
  const areSweeps = before.sweep !== null && now.sweep !== null;
  const rates = { before: steps.before.rate, now: steps.now.rate };
  return {
    file,
    version: before.version,
    commit: before.commit,
    startedAt: before.startedAt,
    rates,
    changes: [...(areSweeps ? [changeOf('knee', knee(before), knee(now))] : []), ...stepChanges(steps)],
    warnings: differencesOf(before, now, rates),
  };
}
