/**
 * Computes the statistics of the read-level study: for one run, over all rounds, and for reads of keys with a
 * pending write (a write in flight when the leader was paused). All functions are pure.
 * INVARIANT: a value over several rounds is the median of the per-round values; only the percentile curves
 * and the latencies of keys with a pending write pool the reads of all rounds.
 */
import type { ReadLevel } from '#src/client/index.ts';
import { type Gap, longestGapMs } from '../load/gaps.ts';
import { curveOf, type Histogram, measuredLatencyOf, mergeHistograms } from '../load/histogram.ts';
import type { RunResult } from '../report/run-result.ts';
import { type Spread, spreadIfAny, spreadOf } from '../report/spread.ts';
import { CONDITIONS, type Condition, PAUSED_LEADER_LIMITS, WAITED_MS_MIN } from './conditions.ts';

/**
 * The read statistics of one run. Latencies cover successful reads, and are measured from the scheduled start
 * in an open loop or the actual start in a closed loop. They are null if no read succeeded.
 */
export interface ReadStats {
  /** Successful reads per second. */
  readonly throughput: number;
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
  readonly p999Ms: number | null;
  readonly maxMs: number | null;
  /** The longest period without a successful read. Periods below 50 ms are reported as 0. */
  readonly gapMs: number;
  readonly errors: number;
}

/**
 * The results of one read level in one state of the cluster (such as a paused leader) in one round. Rounds
 * are numbered from 1.
 */
export interface RoundResult {
  readonly round: number;
  readonly level: ReadLevel;
  readonly condition: Condition;
  readonly figures: ReadStats;
  readonly latencies: Histogram;
  /**
   * The time from pausing the leader until a leader of a later epoch was established. Null if the leader was
   * not paused, or was resumed before another leader was established.
   */
  readonly leaderBackMs: number | null;
  /**
   * The fraction of time for which the slow follower was paused. Null if the measurement had no slow
   * follower.
   */
  readonly stoppedShare: number | null;
}

/** One round's results for reads of keys that had a write in flight when the leader was paused. */
export interface PendingReads {
  readonly round: number;
  /** The latencies of the successful reads, in ms. */
  readonly latenciesMs: readonly number[];
  readonly errors: number;
  readonly leaderBackMs: number | null;
  /** Statistics of the reads that ran at the same time on other keys, which had no write in flight. */
  readonly others: ReadStats;
}

/**
 * The results of one read level in one state of the cluster (such as a paused leader), summarized over all
 * rounds.
 */
export interface ConditionSummary {
  readonly level: ReadLevel;
  readonly condition: Condition;
  readonly throughput: Spread;
  readonly p50Ms: Spread | null;
  readonly p99Ms: Spread | null;
  readonly p999Ms: Spread | null;
  readonly maxMs: Spread | null;
  readonly gapMs: Spread;
  /** The total number of errors in all rounds. */
  readonly errors: number;
  /**
   * The time until a new leader was established. Null if no round measured it, as when no leader is paused.
   */
  readonly leaderBackMs: Spread | null;
  readonly stoppedShare: Spread | null;
  /** The latency curve as [percentile, ms] points, pooled over the reads of all rounds. */
  readonly curve: readonly (readonly [number, number])[];
}

/**
 * The results for reads of keys that had a write in flight when the leader was paused, summarized over all
 * rounds.
 */
export interface PendingSummary {
  readonly reads: number;
  /**
   * The number of reads that waited for the next leader. `share` is their fraction of all successful reads.
   */
  readonly waited: number;
  readonly share: number;
  readonly errors: number;
  /**
   * The latency of the reads that waited for the next leader. `quickMs` is the latency of the other reads.
   * Each field is null if it covers no reads.
   */
  readonly waitedMs: Spread | null;
  readonly quickMs: Spread | null;
  readonly leaderBackMs: Spread | null;
  readonly others: Omit<ConditionSummary, 'level' | 'condition' | 'leaderBackMs' | 'stoppedShare' | 'curve'>;
}

/**
 * States whether quorum reads of keys with no write in flight stayed within `PAUSED_LEADER_LIMITS` while the
 * leader was paused. The medians over all rounds are judged.
 */
export interface Verdict {
  readonly of: 'paused' | 'pending';
  readonly p99Ms: number | null;
  readonly gapMs: number;
  readonly met: boolean;
}

/** Computes the read statistics of a run whose measured period is `[from, to)`. */
export function computeReadStats(
  {
    throughput,
    all,
    counts,
    gaps,
  }: Pick<RunResult, 'throughput' | 'all' | 'counts'> & {
    readonly gaps: ReadonlyMap<number, readonly Gap[]>;
  },
  run: { readonly from: number; readonly to: number },
): ReadStats {
  const { p50: p50Ms, p99: p99Ms, p999: p999Ms, max: maxMs } = measuredLatencyOf(all);
  const gapMs = longestGapMs(gaps, run);
  return { throughput, p50Ms, p99Ms, p999Ms, maxMs, gapMs, errors: counts.failed + counts.abandoned };
}

function summarizeRounds(rounds: readonly ReadStats[]): PendingSummary['others'] {
  const of = (name: keyof ReadStats) => spreadIfAny(rounds.map((figures) => figures[name]));
  return {
    throughput: spreadOf(rounds.map(({ throughput }) => throughput)),
    p50Ms: of('p50Ms'),
    p99Ms: of('p99Ms'),
    p999Ms: of('p999Ms'),
    maxMs: of('maxMs'),
    gapMs: spreadOf(rounds.map(({ gapMs }) => gapMs)),
    errors: rounds.reduce((sum, { errors }) => sum + errors, 0),
  };
}

/**
 * Summarizes the results of all rounds, with one entry per combination of cluster state (`Condition`) and
 * read level.
 */
export function cellsOf(measured: readonly RoundResult[], levels: readonly ReadLevel[]): ConditionSummary[] {
  return CONDITIONS.flatMap((condition) =>
    levels.flatMap((level): ConditionSummary[] => {
      const own = measured.filter((item) => item.condition === condition && item.level === level);
      if (own.length === 0) return [];
      return [
        {
          level,
          condition,
          ...summarizeRounds(own.map(({ figures }) => figures)),
          leaderBackMs: spreadIfAny(own.map(({ leaderBackMs }) => leaderBackMs)),
          stoppedShare: spreadIfAny(own.map(({ stoppedShare }) => stoppedShare)),
          curve: curveOf(mergeHistograms(own.map(({ latencies }) => latencies))),
        },
      ];
    }),
  );
}

/**
 * Summarizes, over all rounds, the reads of keys that had a write in flight when the leader was paused.
 * Returns null if there are no rounds.
 */
export function summarizePending(rounds: readonly PendingReads[]): PendingSummary | null {
  if (rounds.length === 0) return null;
  const latencies = rounds.flatMap(({ latenciesMs }) => latenciesMs);
  const waited = latencies.filter((ms) => ms > WAITED_MS_MIN);
  return {
    reads: latencies.length,
    waited: waited.length,
    share: latencies.length === 0 ? 0 : waited.length / latencies.length,
    errors: rounds.reduce((sum, { errors }) => sum + errors, 0),
    waitedMs: spreadIfAny(waited),
    quickMs: spreadIfAny(latencies.filter((ms) => ms <= WAITED_MS_MIN)),
    leaderBackMs: spreadIfAny(rounds.map(({ leaderBackMs }) => leaderBackMs)),
    others: summarizeRounds(rounds.map(({ others }) => others)),
  };
}

/**
 * Checks the median results of quorum reads, measured while the leader was paused, against
 * `PAUSED_LEADER_LIMITS`.
 */
export function checkRequirements(
  cells: readonly ConditionSummary[],
  pending: PendingSummary | null,
): Verdict[] {
  const paused = cells.find(({ level, condition }) => level === 'quorum' && condition === 'paused');
  const verdict = (of: Verdict['of'], figures: PendingSummary['others'] | undefined): Verdict[] => {
    if (figures === undefined) return [];
    const [p99Ms, gapMs] = [figures.p99Ms?.median ?? null, figures.gapMs.median];
    const met =
      p99Ms !== null &&
      p99Ms <= PAUSED_LEADER_LIMITS.p99MsMax &&
      gapMs <= PAUSED_LEADER_LIMITS.gapMsMax &&
      figures.errors === 0;
    return [{ of, p99Ms, gapMs, met }];
  };
  return [...verdict('paused', paused), ...verdict('pending', pending?.others)];
}
