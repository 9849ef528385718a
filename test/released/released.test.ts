/** Tests how `npm run test:released` selects, relinks and judges tests. It needs no history. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { temporaryDirectory } from '../contract/callbacks.ts';
import { missingHistory } from './checkout.ts';
import { createRelinker } from './moved-imports.ts';
import { isCandidate, reasonToLeaveOut } from './selection.ts';
import { type Exception, judge, type Outcome } from './verdict.ts';

function directory(): string {
  const { path, remove } = temporaryDirectory();
  onTestFinished(remove);
  return path;
}

describe('the verdict', () => {
  const exception: Exception = {
    commits: ['4ca8b4d2'],
    file: 'a.test.ts',
    tests: { listed: '400' },
    kind: 'true conflict',
    reason: 'an example',
  };
  const failed: Outcome = { test: 'listed', state: 'failed', error: 'got 400' };

  it.each<[string, Outcome[], string[]]>([
    ['a listed failure', [failed], []],
    ['a filtered exception', [{ ...failed, state: 'skipped' }], []],
    ['an unlisted failure', [failed, { ...failed, test: 'other' }], ['FAILED other']],
    ['another error', [{ ...failed, error: 'got 500' }], ['FAILED listed']],
    ['a timeout', [{ ...failed, error: 'Test timed out in 400ms.' }], ['TIMED OUT listed']],
    ['a lost worker', [{ ...failed, state: 'pending', error: '' }], ['UNFINISHED listed']],
    ['an exception that passes', [{ ...failed, state: 'passed' }], ['NO LONGER FAILS listed']],
    ['an empty file', [], ['NO LONGER FAILS listed', 'NO TESTS']],
  ])('on %s', (_, outcomes, expected) => {
    const { problems } = judge('4ca8b4d2', 'a.test.ts', outcomes, [exception]);
    expect(problems.map((problem) => problem.split('\n')[0])).toEqual(expected);
  });

  it('applies an exception only to its release and file', () => {
    expect(judge('4ca8b4d2', 'a.test.ts', [failed], [exception]).excepted).toEqual([
      'listed (true conflict: an example)',
    ]);
    expect(judge('52e083ce', 'a.test.ts', [failed], [exception]).problems).toHaveLength(1);
    expect(judge('4ca8b4d2', 'b.test.ts', [failed], [exception]).problems).toHaveLength(1);
  });
});

it.each([
  ['test/cluster/new-feature.test.ts', '', true],
  ['test/types/stubs.ts', '', true],
  ['src/client/a.test.ts', 'connect(url)', true],
  ['src/client/a.test.ts', 'new Circuits()', false],
  ['test/cluster/doctor.test.ts', 'connect(url)', false],
  ['test/types/compiler.ts', '', false],
])('selects %s with "%s": %s', (file, source, isSelected) => {
  expect(isCandidate(file) && reasonToLeaveOut(file, source) === null).toBe(isSelected);
});

it('follows a moved internal name, but not one that a public entry point has lost', () => {
  const root = directory();
  for (const folder of ['src', 'lab']) mkdirSync(join(root, folder));
  writeFileSync(join(root, 'src/new.ts'), 'export const MOVED = 1;\n');
  const relink = createRelinker(root);
  expect(relink('test/a.ts', "import {\n  MOVED as M,\n  gone,\n} from '../src/old.ts';")).toBe(
    "import { MOVED as M } from './../src/new.ts'; import { gone } from '../src/old.ts';\n\n\n",
  );
  const fromEntryPoint = "import { MOVED } from '../src/client/index.ts';";
  expect(relink('test/a.ts', fromEntryPoint)).toBe(fromEntryPoint);
});

it('says how to get a missing history', () => {
  const cwd = directory();
  const git = (line: string) =>
    execFileSync('git', `-c user.name=test -c user.email=test@example.com ${line}`.split(' '), {
      cwd,
      stdio: 'pipe',
    });
  expect(missingHistory('HEAD~', cwd)).toContain('full clone');
  git('init');
  for (const subject of ['First', 'Second']) git(`commit --no-gpg-sign --allow-empty -m ${subject}`);
  git('clone --no-local --depth 1 . shallow');
  expect(missingHistory('HEAD~', cwd)).toBeNull();
  expect(missingHistory('HEAD~', join(cwd, 'shallow'))).toContain('git fetch --unshallow');
});
