/** Judges the results of the backup study by its targets. */
import { textTable } from '../report/table.ts';

/** A measured figure, and the highest value that meets its target. */
export interface Judged {
  readonly label: string;
  readonly limit: number;
  /** Null if the figure could not be measured. */
  readonly measured: number | null;
}

/** Formats a table that says for each target whether it is met. */
export function formatTargets(judged: readonly Judged[]): string {
  const rows = judged.map(({ label, limit, measured }) => [
    ...[label, `at most ${limit}`],
    ...(measured === null
      ? ['–', 'not measured']
      : [measured.toFixed(2), measured <= limit ? 'met' : 'MISSED']),
  ]);
  return textTable([['target', 'limit', 'measured', 'result'], ...rows]);
}
