/**
 * Compares the outcomes of a released test file with its exceptions.
 * INVARIANT: an exception excuses only the error that it names, and never a test that has timed out.
 */
import type { Commit } from './selection.ts';

/** How one test ended. */
export interface Outcome {
  /** Its name, after those of its `describe` blocks and " > ". */
  readonly test: string;
  readonly state: 'passed' | 'failed' | 'skipped' | 'pending';
  /** Empty unless it has failed. */
  readonly error: string;
}

/** A released test that is expected to fail. */
export interface Exception {
  readonly commits: readonly Commit[];
  readonly file: string;
  readonly test: string;
  /** A part of its error. */
  readonly error: string;
  readonly kind: 'corrected wrong result' | 'refusal lifted' | 'true conflict' | 'uses internals';
  readonly reason: string;
}

export interface Verdict {
  /** The exceptions whose tests failed as listed. */
  readonly excepted: Exception[];
  /** Everything that fails the command. */
  readonly problems: string[];
}

const TIMED_OUT = /^(Test|Hook) timed out in \d+ms/m;

function describeFailure(commit: Commit, file: string, { test, state, error }: Outcome): string {
  if (state === 'pending') return `UNFINISHED ${test}`;
  if (TIMED_OUT.test(error))
    return `TIMED OUT ${test}\nRepeat it on an idle machine, to tell load from a hang.`;
  const entry = { commits: [commit], file, test, error: error.split('\n')[0], kind: '', reason: '' };
  return `FAILED ${test}\n${error}\nIf this is no break, add to test/released/exceptions.ts:\n${JSON.stringify(entry)},`;
}

/** Judges one file. A test that was skipped, for example by a filter, says nothing about its exception. */
export function judge(
  commit: Commit,
  file: string,
  outcomes: readonly Outcome[],
  exceptions: readonly Exception[],
): Verdict {
  const listed = exceptions.filter((each) => each.commits.includes(commit) && each.file === file);
  const verdict: Verdict = { excepted: [], problems: [] };
  for (const outcome of outcomes.filter(({ state }) => state === 'failed' || state === 'pending')) {
    const exception = listed.find(
      ({ test, error }) => test === outcome.test && outcome.error.includes(error),
    );
    if (exception && !TIMED_OUT.test(outcome.error)) verdict.excepted.push(exception);
    else verdict.problems.push(describeFailure(commit, file, outcome));
  }
  for (const { test } of listed) {
    if (outcomes.every((outcome) => outcome.test !== test || outcome.state === 'passed'))
      verdict.problems.push(`NO LONGER FAILS ${test}\nRemove it from test/released/exceptions.ts.`);
  }
  if (outcomes.length === 0) verdict.problems.push('NO TESTS');
  return verdict;
}
