/** Judges a study's results by its performance targets. */
import { formatSpread } from '../report/spread.ts';
import { textTable } from '../report/table.ts';
import type { SectionResults } from './report.ts';

/** A limit on the ratio of a case's metric to that of its baseline. */
export interface Target {
  readonly label: string;
  readonly metric: string;
  readonly bound: 'at most' | 'at least';
  readonly ratio: number;
}

/** A target, and the results of a case that must meet it. */
export interface Judged {
  readonly target: Target;
  readonly mode: string;
  readonly result: Pick<SectionResults['cases'][number], 'summary' | 'comparison'>;
}

function formatRatio(ratio: number): string {
  return ratio.toFixed(ratio < 1 ? 3 : 2);
}

function rowOf({ target: { label, metric, bound, ratio }, mode, result }: Judged): string[] {
  const head = [`${label}, ${mode}`, `${bound} ${formatRatio(ratio)}`];
  const measured = result.comparison[metric];
  if (measured === undefined) return [...head, '–', 'not measured'];
  const isMet = bound === 'at most' ? measured.median <= ratio : measured.median >= ratio;
  const errors = (result.summary.errors?.max ?? 0) > 0 ? ', with errors' : '';
  return [...head, formatSpread(measured, formatRatio), `${isMet ? 'met' : 'MISSED'}${errors}`];
}

/** Formats a table that says for each target whether the median of the rounds' ratios meets it. */
export function formatTargets(judged: readonly Judged[]): string {
  return textTable([['target', 'limit', 'measured', 'result'], ...judged.map(rowOf)]);
}
