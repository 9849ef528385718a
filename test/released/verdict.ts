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

/** Released tests of one file that are expected to fail for one reason. */
export interface Exception {
  readonly commits: readonly Commit[];
  readonly file: string;
  readonly kind: 'corrected wrong result' | 'refusal lifted' | 'true conflict' | 'uses internals';
  readonly reason: string;
  /** These tests change data that later ones share, so they run apart from the rest of their file. */
  readonly runsApart?: true;
  /** These tests expect timeouts, which still occur on a slow machine, so they may also pass. */
  readonly mayPass?: true;
  /** Maps the name of each test to a part of its error. */
  readonly tests: Readonly<Record<string, string>>;
}

export interface Verdict {
  /** The tests that failed as listed, each with the reason. */
  readonly excepted: string[];
  /** Everything that fails the command. */
  readonly problems: string[];
}

const ERROR_LINES_MAX = 40;
const TIMED_OUT = /^(Test|Hook) timed out in \d+ms/m;

function describeFailure(commit: Commit, file: string, { test, state, error }: Outcome): string {
  if (state === 'pending') return `UNFINISHED ${test}`;
  if (TIMED_OUT.test(error))
    return `TIMED OUT ${test}\nRepeat it on an idle machine, to tell load from a hang.`;
  const entry = { commits: [commit], file, kind: '', reason: '', tests: { [test]: error.split('\n')[0] } };
  const excerpt = error.split('\n', ERROR_LINES_MAX).join('\n');
  return `FAILED ${test}\n${excerpt}\nIf this is no break, add to test/released/exceptions.ts:\n${JSON.stringify(entry)},`;
}

/** Judges one file. A test that was skipped, for example by a filter, says nothing about its exception. */
export function judge(
  commit: Commit,
  file: string,
  outcomes: readonly Outcome[],
  exceptions: readonly Exception[],
): Verdict {
  const listed = exceptions
    .filter((each) => each.commits.includes(commit) && each.file === file)
    .flatMap(({ tests, kind, reason, mayPass }) =>
      Object.entries(tests).map(([test, error]) => ({ test, error, kind, reason, mayPass })),
    );
  const verdict: Verdict = { excepted: [], problems: [] };
  for (const outcome of outcomes.filter(({ state }) => state === 'failed' || state === 'pending')) {
    const exception = listed.find(
      ({ test, error }) => test === outcome.test && outcome.error.includes(error),
    );
    if (exception && !TIMED_OUT.test(outcome.error))
      verdict.excepted.push(`${outcome.test} (${exception.kind}: ${exception.reason})`);
    else verdict.problems.push(describeFailure(commit, file, outcome));
  }
  for (const { test } of listed.filter(({ mayPass }) => !mayPass)) {
    if (outcomes.every((outcome) => outcome.test !== test || outcome.state === 'passed'))
      verdict.problems.push(`NO LONGER FAILS ${test}\nRemove it from test/released/exceptions.ts.`);
  }
  if (outcomes.length === 0) verdict.problems.push('NO TESTS');
  return verdict;
}
