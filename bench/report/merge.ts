/** Combines several runs into one result by summing their counts and merging their histograms. */

import { type Histogram, mergeHistograms } from '../load/histogram.ts';
import type { Combination } from '../load/messages.ts';
import { KINDS, type Kind } from '../workload/workload.ts';
import { type Counts, mergeFailures, type RunResult } from './run-result.ts';

/** A combination of a benchmark with lists. Its name has the options that vary, such as "read stale". */
export interface NamedCombination extends Combination {
  readonly name: string;
}

/** The benchmark runs at one target rate, and with one combination. */
export interface Step {
  /** Absent unless an option has a list. */
  readonly combination?: NamedCombination;
  readonly rate: number | null;
  readonly runs: readonly RunResult[];
}

/** The combined results of all runs at one target rate. */
export interface Merged {
  /** The operations per second that were scheduled, whether or not they succeeded. */
  readonly offered: number;
  readonly throughput: number;
  readonly all: Histogram;
  readonly byKind: ReadonlyMap<Kind, Histogram>;
  readonly failed: Histogram;
}

/** Combines the runs at one target rate into a single result. */
export function mergeRuns(runs: readonly RunResult[]): Merged {
  const byKind = new Map<Kind, Histogram>();
  for (const kind of KINDS) {
    const histograms = runs.flatMap((run) => run.byKind.get(kind) ?? []);
    if (histograms.length > 0) byKind.set(kind, mergeHistograms(histograms));
  }
  const ended = runs.reduce((sum, run) => sum + (run.throughput * run.elapsedMs) / 1_000, 0);
  const seconds = runs.reduce((sum, run) => sum + run.elapsedMs / 1_000, 0);
  return {
    offered: sumCounts(runs).started / seconds,
    throughput: ended / seconds,
    all: mergeHistograms(runs.map((run) => run.all)),
    byKind,
    failed: mergeHistograms(runs.map((run) => run.failed)),
  };
}

/** Sums the operation counts of several runs. */
export function sumCounts(runs: readonly { readonly counts: Counts }[]): Counts {
  const sum = (name: keyof Counts) => runs.reduce((all, { counts }) => all + counts[name], 0);
  return {
    started: sum('started'),
    succeeded: sum('succeeded'),
    failed: sum('failed'),
    abandoned: sum('abandoned'),
    backlog: sum('backlog'),
    late: sum('late'),
    absent: sum('absent'),
  };
}

/**
 * Returns the number of failed or abandoned operations in the runs, and a description of each failure type.
 */
export function errorsOf(runs: readonly RunResult[]): { errors: number; failures: string[] } {
  const { failed, abandoned } = sumCounts(runs);
  const failures = mergeFailures(runs.map((run) => run.failures));
  return {
    errors: failed + abandoned,
    failures: failures.map(({ kind, code, outcome, count }) => `${count} ${kind}: ${code}, ${outcome}`),
  };
}
