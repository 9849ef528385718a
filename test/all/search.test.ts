/** Tests the order of a search's turns, its results, and how it continues. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Result } from './execution.ts';
import { fakeRun, HANG, pidIn } from './fakes.ts';
import { type Entry, Journal, stateOf } from './journal.ts';
import { runSearch, type SearchOptions } from './search.ts';
import { nextTurn, type Search } from './turns.ts';

const OPTIONS: SearchOptions = {
  scale: 'small',
  endsAt: Number.POSITIVE_INFINITY,
  timeoutMsOf: () => 120_000,
};
const FULL: SearchOptions = { ...OPTIONS, scale: 'full' };

function search(name: string, lines: readonly string[], minutes = 1): Search {
  return {
    name,
    parts: lines.map((line, at) => ({
      name: `${at}`,
      command: () => line,
      minutes: { small: minutes, full: minutes },
    })),
  };
}

/** Adds the entries of some turns without running them, and returns those entries. */
function play(
  searches: Search[],
  entries: Entry[],
  turns: number,
  { commit = 'first', result = 'passed' as Result, minutesLeft = 60 } = {},
): Entry[] {
  const before = entries.length;
  for (let count = 0; count < turns; count++) {
    const turn = nextTurn(searches, entries, commit, minutesLeft);
    if (turn === null) break;
    const { name, part, seed = entries.length } = turn;
    entries.push({
      commit,
      name,
      part: part.name,
      scale: 'small',
      seed,
      result,
      seconds: 60 * part.minutes.small,
      command: '',
    });
  }
  return entries.slice(before);
}

it('gives searches similar shares of the time, whatever the length of their turns and of their past', () => {
  const searches = [1, 1, 2, 2, 3, 10].map((minutes, at) => search(`${at}`, [''], minutes));
  const entries = play(searches.slice(0, 1), [], 500);
  const turns = play(searches, entries, 300);
  const times = searches.map(
    ({ name, parts }) => turns.filter((turn) => turn.name === name).length * parts[0]!.minutes.small,
  );
  expect(Math.max(...times) / Math.min(...times)).toBeLessThan(1.5);
});

it.each([2, 0.1])('starts no long turn with %d minutes left', (minutesLeft) => {
  const turns = play([search('long', [''], 3), search('short', [''])], [], 9, { minutesLeft });
  expect(turns.map(({ name }) => name)).toEqual(Array(9).fill('short'));
});

it('continues with the next part after a new commit, and runs a fixed part once on each', () => {
  const searches = [{ ...search('fixed', ['', '', '']), isFixed: true }];
  const turns = play(searches, play(searches, [], 2), 9, { commit: 'second' });
  expect(turns.map(({ part }) => part)).toEqual(['2', '0', '1']);
});

it('repeats a turn that was cut off once, with its seed', () => {
  const turns = play([search('slow', ['', ''])], [], 3, { result: 'cut off' });
  expect(turns.map(({ part, seed }) => `${part} ${seed}`)).toEqual(['0 0', '0 0', '1 2']);
});

it('records fresh seeds, prints a command that repeats a failure, and does not count the turn that is cut off', async () => {
  const run = fakeRun();
  const failing = "sh -c 'echo $RINGKEEP_SEED >>seeds; false'";
  const running = runSearch([search('fake', [failing, 'true', HANG])], OPTIONS, run);
  await pidIn(run);
  run.interrupt();
  expect([await running, run.lines.at(-1)]).toEqual([false, '1 passed, 1 failed']);
  const { entries } = new Journal(run.directory);
  expect(entries).toMatchObject(
    ['failed', 'passed', 'cut off'].map((result) => ({ commit: 'first', result })),
  );
  expect(new Set(entries.map(({ seed }) => seed)).size).toBeGreaterThan(1);
  const command = run.lines.at(-2)!.split('Repeat with: ')[1]!;
  expect(() => execFileSync('sh', ['-c', command], { cwd: run.root })).toThrow();
  expect(readFileSync(join(run.root, 'seeds'), 'utf8')).toBe(`${entries[0]!.seed}\n`.repeat(2));
});

it('counts a hang as a failure', async () => {
  const run = fakeRun();
  expect(await runSearch([search('hung', [HANG])], { ...FULL, timeoutMsOf: () => 50 }, run)).toBe(false);
  expect(run.lines.slice(-2)).toEqual([expect.stringMatching(/^hung timed out/), '0 passed, 1 failed']);
});

it('runs at full size what has not passed on the commit, also after a torn line', async () => {
  const run = fakeRun();
  const searches = [search('fake', ["sh -c 'test $RINGKEEP_SCALE = full'", 'test -f repaired'])];
  expect(await runSearch(searches, FULL, run)).toBe(false);
  writeFileSync(join(run.root, 'repaired'), '');
  appendFileSync(join(run.directory, 'results.jsonl'), 'null\n{"commit":"fi');
  expect(await runSearch(searches, FULL, fakeRun(run))).toBe(true);
  const { entries } = new Journal(run.directory);
  expect(entries.slice(2)).toMatchObject([{ part: '1', seed: entries[1]!.seed, result: 'passed' }]);
  const later = fakeRun(run, 'second');
  later.interrupt();
  expect(await runSearch(searches, FULL, later)).toBe(false);
  expect(later.lines).toContain('Turns that have yet to run at full size: 2.');
});

it('tells uncommitted changes apart', () => {
  const { root } = fakeRun();
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.com', ...args], {
      cwd: root,
      stdio: 'pipe',
    });
  writeFileSync(join(root, 'old'), '');
  git('init');
  git('add', '.');
  git('commit', '--no-gpg-sign', '-m', 'First');
  const states = [stateOf(root), stateOf(root)];
  for (const file of ['new', 'new', 'old']) {
    appendFileSync(join(root, file), 'more');
    states.push(stateOf(root));
  }
  expect(new Set(states).size).toBe(4);
});

it('counts a turn as failed if it has reported a failure before it is cut off', async () => {
  const run = fakeRun();
  const running = runSearch([search('fake', [`echo 'repeat with: seed 7'; ${HANG}`])], OPTIONS, run);
  await pidIn(run);
  run.interrupt();
  expect([await running, run.lines.at(-1)]).toEqual([false, '0 passed, 1 failed']);
});
