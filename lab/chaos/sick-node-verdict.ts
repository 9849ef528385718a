/** Judges the guarantee G13 (sick nodes) over all rounds of a run, and words the results for the reports. */
import { formatBoundCells, VERDICT_OF_RESULT } from './bounds.ts';
import type { SickNodeResult } from './sick-node-check.ts';
import type { GuaranteeVerdict } from './verdict.ts';
import type { Violation } from './workload/index.ts';

/** The column headings of the reports' table of G13. */
export const SICK_NODE_COLUMNS = [
  'round',
  'fault',
  'healthy quorum',
  'slow above',
  'bound',
  'measured',
  'required',
  'result',
  '',
] as const;

/** One row of the reports' table of G13, with a cell for each of SICK_NODE_COLUMNS. */
export interface SickNodeRow {
  readonly verdict: GuaranteeVerdict['result'];
  readonly cells: readonly string[];
}

/** Returns a row for each bound of the rounds that were judged. */
export function formatSickNodeRows(results: readonly SickNodeResult[]): SickNodeRow[] {
  return results.flatMap(({ round, covered, slowAboveMs, bounds }) => {
    const hit = covered.filter(({ isLeaderHit }) => isLeaderHit).length;
    const partitions = `${covered.length} partitions, leader hit in ${hit}`;
    return bounds.map((bound) => ({
      verdict: VERDICT_OF_RESULT[bound.result],
      cells: [`${round}`, bound.kind, partitions, `${slowAboveMs} ms`, ...formatBoundCells(bound)],
    }));
  });
}

/** Returns a sentence for each round that could not be judged. */
export function describeUnjudged(results: readonly SickNodeResult[]): string[] {
  return results
    .filter(({ unjudgedReason }) => unjudgedReason !== '')
    .map(({ round, kinds, unjudgedReason }) => `round ${round} (${kinds.join(' + ')}): ${unjudgedReason}`);
}

/** Returns the verdict on G13. It holds only if at least one round was judged, and no bound is undecided. */
export function judgeSickNodes(results: readonly SickNodeResult[]): GuaranteeVerdict {
  const bounds = results.flatMap((result) => result.bounds);
  const breaches = bounds
    .filter(({ result }) => result === 'missed')
    .map((bound): Violation => {
      const [what, measured, required] = formatBoundCells(bound);
      const text = `round ${bound.round} (${bound.kind}): ${what}: ${measured} (required: ${required})`;
      return { guarantee: 'G13', key: bound.detail, text };
    });
  const rule = (result: GuaranteeVerdict['result'], reason: string): GuaranteeVerdict => ({
    guarantee: 'G13',
    title: 'Sick nodes',
    result,
    reason,
    breaches,
  });
  if (breaches.length > 0) return rule('broken', `${breaches[0]!.key}: ${breaches[0]!.text}`);
  const undecided = bounds.find(({ result }) => result === 'undecided');
  if (undecided !== undefined)
    return rule(
      'not exercised',
      `round ${undecided.round} (${undecided.kind}): ${undecided.what}: exceeded the limit, but by no more ` +
        'than the test runner was stalled',
    );
  const unjudged = describeUnjudged(results);
  if (bounds.length === 0) return rule('not exercised', unjudged[0] ?? 'no fault made a node sick');
  const hits = results.filter(({ covered }) => covered.some(({ isLeaderHit }) => isLeaderHit)).length;
  const judged = `the bounds were met in ${results.length - unjudged.length} rounds, of which ${hits} hit a leader`;
  return rule('held', unjudged.length === 0 ? judged : `${judged}; ${unjudged.length} could not be judged`);
}
