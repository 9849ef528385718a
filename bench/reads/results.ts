/** Computes the results of one run of the read-level study, and defines the tables that show them. */
import { longestGapMs } from '../load/gaps.ts';
import { measuredLatencyOf } from '../load/histogram.ts';
import type { RunResult } from '../report/run-result.ts';
import { spreadIfAny } from '../report/spread.ts';
import type { Measurement, Table } from '../study/index.ts';
import { WAITED_MS_MIN } from './conditions.ts';

/** The latencies in ms of the successful reads of keys with a pending write, and the number of failed reads. */
export interface PendingLatencies {
  readonly latenciesMs: readonly number[];
  readonly errors: number;
}

/** The tables of every section. A section shows only those for which it has values. */
export const TABLES: readonly Table[] = [
  {
    metrics: [
      { key: 'throughput', label: 'reads/s' },
      { key: 'p50Ms', label: 'p50 ms' },
      { key: 'p99Ms', label: 'p99 ms' },
      { key: 'p999Ms', label: 'p99.9 ms' },
      { key: 'gapMs', label: 'longest gap ms' },
      { key: 'errors', label: 'errors' },
    ],
  },
  { title: 'follower', metrics: [{ key: 'stoppedShare', label: 'fraction of the time paused' }] },
  { title: 'failover', metrics: [{ key: 'leaderBackMs', label: 'ms to a new leader' }] },
  {
    title: 'keys being written',
    metrics: [
      { key: 'pendingReads', label: 'reads' },
      { key: 'waitedShare', label: 'fraction that waited' },
      { key: 'waitedMs', label: 'their p50 ms' },
      { key: 'quickMs', label: 'p50 ms of the others' },
      { key: 'pendingErrors', label: 'errors' },
    ],
  },
];

/**
 * Computes the read statistics of a run whose measured period is `[from, to)`. Latencies are null if no read
 * succeeded. `gapMs` is the longest period without a successful read, or 0 if that was below 50 ms.
 */
export function computeReadStats(
  { throughput, all, counts, gaps }: Pick<RunResult, 'throughput' | 'all' | 'counts' | 'gaps'>,
  run: { readonly from: number; readonly to: number },
): Measurement['values'] {
  const { p50: p50Ms, p99: p99Ms, p999: p999Ms, max: maxMs } = measuredLatencyOf(all);
  const gapMs = longestGapMs(gaps, run);
  return { throughput, p50Ms, p99Ms, p999Ms, maxMs, gapMs, errors: counts.failed + counts.abandoned };
}

/** Divides the reads of keys with a pending write into those that waited for the next leader and the others. */
export function computePendingStats({ latenciesMs, errors }: PendingLatencies): Measurement['values'] {
  const waited = latenciesMs.filter((ms) => ms > WAITED_MS_MIN);
  return {
    pendingReads: latenciesMs.length,
    waitedShare: latenciesMs.length === 0 ? null : waited.length / latenciesMs.length,
    waitedMs: spreadIfAny(waited)?.median ?? null,
    quickMs: spreadIfAny(latenciesMs.filter((ms) => ms <= WAITED_MS_MIN))?.median ?? null,
    pendingErrors: errors,
  };
}
