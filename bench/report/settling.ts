/**
 * Decides whether the figures of a benchmark have settled. V8 optimizes a function after a number of calls, not
 * of seconds, and the rate of a new process rises in steps with plateaus between them. Level figures therefore
 * count only after enough operations.
 */
import type { SeriesPoint } from './run-result.ts';
import { spreadOf } from './spread.ts';

/** The longest automatic warm-up. */
export const WARM_UP_SECONDS_MAX = 60;
/** After this many operations, V8 has compiled most of their code in the clients, the router and the nodes. */
export const WARM_OPERATIONS = 200_000;
/** This many suffice at the time limit. Slow operations, such as transfers, make several calls each. */
export const WARM_OPERATIONS_MIN = 100_000;

/** The figures of a short period. Latencies are in ms. */
export interface Figures {
  readonly throughput: number;
  readonly p50: number;
  readonly p99: number;
}

/** The result of an automatic warm-up. */
export interface WarmUp {
  readonly seconds: number;
  /** The number of successful operations. */
  readonly operations: number;
  readonly settled: boolean;
  /** The figures of its first seconds, under the load of the first step. */
  readonly cold: Figures & { readonly seconds: number };
}

/** The number of consecutive windows whose medians are compared with those of the windows before them. */
const WINDOWS_COMPARED = 3;
/** The factors by which level figures may differ. Latencies vary more by chance. */
const LEVEL: Figures = { throughput: 1.05, p50: 1.15, p99: 1.5 };
/** The factors between the halves of a measured run that deserve a note. */
const DRIFT: Figures = { throughput: 1.25, p50: 1.5, p99: 3 };
/** A shorter run has too few seconds for the medians of its halves. */
const DRIFT_SECONDS_MIN = 6;

/** The medians of one figure in two consecutive periods. */
export interface Drift {
  readonly name: keyof Figures;
  readonly earlier: number;
  readonly later: number;
}

function driftBetweenHalves(
  periods: readonly Figures[],
  factors: Figures,
  isOpenLoop: boolean,
): Drift | null {
  const half = Math.floor(periods.length / 2);
  // The throughput of an open loop only follows its random schedule.
  for (const name of isOpenLoop ? (['p50', 'p99'] as const) : (['throughput', 'p99'] as const)) {
    const values = periods.map((period) => period[name]);
    const earlier = spreadOf(values.slice(0, half)).median;
    const later = spreadOf(values.slice(-half)).median;
    if (Math.max(earlier, later) > factors[name] * Math.min(earlier, later)) return { name, earlier, later };
  }
  return null;
}

/** Returns whether the latest of `windows`, which all had the same load, neither rise nor fall. */
export function isLevel(windows: readonly Figures[], isOpenLoop: boolean): boolean {
  const latest = windows.slice(-2 * WINDOWS_COMPARED);
  return latest.length === 2 * WINDOWS_COMPARED && driftBetweenHalves(latest, LEVEL, isOpenLoop) === null;
}

/** Returns a figure that changed markedly from the first half of a run to the second, or null. */
export function driftOf(
  series: readonly SeriesPoint[],
  elapsedMs: number,
  isOpenLoop: boolean,
): Drift | null {
  const seconds = series
    .slice(0, Math.floor(elapsedMs / 1_000))
    .map(({ succeeded, p50, p99 }) => ({ throughput: succeeded, p50, p99 }));
  return seconds.length < DRIFT_SECONDS_MIN ? null : driftBetweenHalves(seconds, DRIFT, isOpenLoop);
}
