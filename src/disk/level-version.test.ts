import { readFileSync } from 'node:fs';
import { expect, it, vi } from 'vitest';
import { checkLevelVersion, REVIEWED_LEVEL_VERSION, readLevelVersion } from './level-version.ts';

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');

it('classic-level is pinned and loaded in the version that the manual has reviewed', () => {
  const reviewed = /which classic-level (\S+) bundles/.exec(read('docs/internals/leveldb.md'))![1];
  const pinned = JSON.parse(read('package.json')).dependencies['classic-level'];
  expect(
    { pinned, loaded: readLevelVersion(), checked: REVIEWED_LEVEL_VERSION },
    'repeat the review in docs/internals/leveldb.md',
  ).toEqual({ pinned: reviewed, loaded: reviewed, checked: reviewed });
});

it('a server warns of another version, but not of one that a bundle hides', () => {
  const warn = vi.fn();
  for (const version of [REVIEWED_LEVEL_VERSION, null, '3.99.0']) checkLevelVersion({ warn }, version);
  expect(warn.mock.calls).toMatchObject([
    ['leveldb_not_reviewed', { problem: expect.stringContaining('3.99.0') }],
  ]);
});
