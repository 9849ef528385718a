/** Decides whether a benchmark has failed, which gives the command a status other than 0. */
import { formatNumber } from '#lab/report/index.ts';
import type { Experiment } from '../experiment.ts';
import { percentileMs } from '../load/histogram.ts';
import { describeTotal } from '../workload/accounts.ts';
import { mergeRuns, type Step, sumCounts } from './merge.ts';

/** Returns why a step fails, or null. An operation without success counts as slower than any limit. */
function stepError({ runs }: Step, limitMs: number | undefined): string | null {
  const { started, succeeded } = sumCounts(runs);
  if (succeeded === 0 && (started > 0 || limitMs !== undefined))
    return `none of ${formatNumber(started)} operations succeeded`;
  if (limitMs === undefined) return null;
  const missed = `--p99-limit of ${limitMs} ms was missed`;
  const others = `${formatNumber(started - succeeded)} of ${formatNumber(started)} operations`;
  const percentile = (99 * started) / succeeded;
  if (percentile > 100) return `${missed}: ${others}, more than 1 %, did not succeed`;
  const p99Ms = percentileMs(mergeRuns(runs).all, percentile);
  if (p99Ms <= limitMs) return null;
  return `${missed}: p99 was ${p99Ms} ms${started > succeeded ? `, counting the ${others} that did not succeed` : ''}`;
}

/** Returns the reasons for which a benchmark has failed. A sweep is meant to end at rates that miss the limit. */
export function verdictOf(
  { steps, ending, total }: Pick<Experiment, 'steps' | 'ending' | 'total'>,
  limitMs: number | undefined,
  sweep: { readonly knee: object | null } | null,
): string[] {
  const errors = ending && ending.cause !== 'interrupted' ? [ending.text] : [];
  if (ending?.inWarmUp) return errors;
  if (total !== undefined && total.after !== total.before)
    errors.push(`${describeTotal(total)}; check whether another program writes to the benchmark's keyspace`);
  if (sweep?.knee) return errors;
  if (sweep !== null && limitMs !== undefined)
    return [...errors, `no rate was sustained within the --p99-limit of ${limitMs} ms`];
  for (const step of steps) {
    const error = stepError(step, limitMs);
    if (error !== null) errors.push(step.combination ? `${step.combination.name}: ${error}` : error);
  }
  return errors;
}
