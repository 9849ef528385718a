/** Tests the state that `npm run test:all` keeps between runs, and how it refuses a suite that cannot run. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { temporaryDirectory } from '../contract/callbacks.ts';
import { stateOf, TestRecord } from './record.ts';
import { obstacleOf, SUITES } from './suites.ts';

function repository(): string {
  const { path, remove } = temporaryDirectory();
  onTestFinished(remove);
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.com', ...args], {
      cwd: path,
      stdio: 'pipe',
    });
  writeFileSync(join(path, '.gitignore'), '.test-results/\n');
  git('init');
  git('add', '.');
  git('commit', '--no-gpg-sign', '-m', 'First');
  return path;
}

it('keeps results and the seed for one state of the sources, and starts afresh for another', () => {
  const root = repository();
  const first = new TestRecord(root, stateOf(root));
  first.set('store', { passed: true, seed: first.seed, seconds: 1 });
  const resumed = new TestRecord(root, stateOf(root));
  expect([resumed.seed, resumed.get('store')?.passed]).toEqual([first.seed, true]);
  const states = [stateOf(root)];
  for (const [file, text] of [
    ['new', 'a'],
    ['new', 'b'],
    ['.gitignore', '.test-results/\nmore\n'],
  ] as const) {
    writeFileSync(join(root, file), text);
    states.push(stateOf(root));
  }
  expect(new Set(states).size).toBe(4);
  expect(new TestRecord(root, stateOf(root)).get('store')).toBeUndefined();
});

it('keeps the results of concurrent runs', () => {
  const root = repository();
  const [one, other] = [new TestRecord(root, 'state'), new TestRecord(root, 'state')];
  one.set('store', { passed: true, seed: one.seed, seconds: 1 });
  other.set('soak', { passed: false, seed: other.seed, seconds: 2 });
  expect([other.seed, other.get('store')?.passed, one.get('soak')?.passed]).toEqual([one.seed, true, false]);
});

it('names the command that installs a missing program, and says when root is needed', () => {
  const netns = SUITES.find(({ name }) => name === 'netns')!;
  expect(obstacleOf(netns, { isRoot: true, has: (program) => program !== 'nft' })).toBe(
    'not found: nft. Install with: sudo apt-get install nftables',
  );
  expect(obstacleOf(netns, { isRoot: false, has: () => true })).toContain('needs root');
  expect(obstacleOf(netns, { isRoot: true, has: () => true })).toBeNull();
});
