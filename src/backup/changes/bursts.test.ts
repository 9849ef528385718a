import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { type Burst, BurstFinder } from './bursts.ts';
import type { Change } from './reader.ts';

const START = 1_000_000;

/** Returns `count` changes from `from` ms after the start on, one every `everyMs`. */
function series(
  from: number,
  count: number,
  everyMs: number,
  key: (at: number) => string,
  kind: Change['kind'] = 'delete',
): Change[] {
  return Array.from({ length: count }, (_, at) => ({
    time: START + from + Math.floor(at * everyMs),
    kind,
    name: `\0${key(at)}`,
    valueBytes: 0,
    expiresAt: 0,
    isTransaction: false,
  }));
}

function find(...lists: Change[][]) {
  const changes = lists.flat().sort((a, b) => a.time - b.time);
  const [found, singles]: [Burst[], Change[]] = [[], []];
  const finder = new BurstFinder({
    onBurst: (burst) => found.push(burst),
    onSingle: (one) => singles.push(one),
  });
  for (const change of changes) finder.add(change);
  finder.finish();
  expect(found.reduce((sum, { count }) => sum + count, singles.length)).toBe(changes.length);
  const bursts = found
    .map((burst) => ({ ...burst, from: burst.from - START, prefix: burst.prefix.slice(1) }))
    .sort((a, b) => a.from - b.from);
  return { bursts, singles };
}

const user = (at: number): string => `user:${at}`;
const hash = (at: number): string => createHash('md5').update(String(at)).digest('hex');

it('leaves a few changes single, and separates bursts by their kind and by pauses', () => {
  const { bursts, singles } = find(
    series(0, 9, 10, user),
    series(2_000, 100, 1, user, 'put'),
    series(2_050, 100, 1, user),
    series(3_200, 10, 1, user),
  );
  expect(singles).toHaveLength(9);
  expect(bursts).toMatchObject([
    { from: 2_000, kind: 'put', count: 100, prefix: 'user:' },
    { from: 2_050, kind: 'delete', count: 100 },
    { from: 3_200, kind: 'delete', count: 10 },
  ]);
});

it.each([
  ['session:', (at: number) => `session:${hash(at)}`],
  ['a word without a separator', (at: number) => `tick${at}`],
  ['random ids', hash],
])('finds the exact start of a clear amid faster deletes of %s', (_, key) => {
  expect(find(series(0, 20_000, 1, key), series(7_003, 40, 5, user)).bursts).toMatchObject([
    { from: 0, count: 20_000 },
    { from: 7_003, count: 40, prefix: 'user:', isApproximate: false },
  ]);
});

it('treats the clear of a whole keyspace as one burst, whatever its keys', () => {
  const name = (at: number): string => `${hash(at).replace(/\d/g, 'x')}:cart`;
  const { bursts } = find(
    series(0, 3, 1, (at) => `admin:${at}`),
    series(3, 5_000, 0.2, (at) => `cart:${at}`),
    series(1_010, 5_000, 0.3, name),
    series(2_520, 5_000, 0.2, user),
  );
  expect(bursts).toMatchObject([{ from: 0, count: 15_003, prefix: '' }]);
});

it('summarises a slow loop, and a clear that gains speed', () => {
  expect(find(series(0, 300, 400, user)).bursts).toMatchObject([{ from: 0, count: 300 }]);
  expect(find(series(0, 100, 15, user), series(1_500, 9_000, 0.1, user)).bursts).toMatchObject([{ from: 0 }]);
});

it.each([7_000, 7_130, 7_249])('begins a surge of the same keys at %i shortly before it', (from) => {
  const { bursts } = find(series(0, 2_000, 10, user, 'put'), series(from, 1_000, 1, user, 'put'));
  expect(bursts).toMatchObject([{ from: 0, isApproximate: false }, { isApproximate: true }]);
  expect(from - bursts[1]!.from).toBeGreaterThanOrEqual(0);
  expect(from - bursts[1]!.from).toBeLessThanOrEqual(500);
  expect(bursts[1]!.count).toBeGreaterThanOrEqual(1_000);
});

it('marks the bursts that go on after a stall', () => {
  const { bursts } = find(
    series(0, 8, 0, user),
    series(1_200, 100, 1, user),
    series(5_000, 100, 1, (at) => `cart:${at}`),
    series(9_000, 100, 1, user),
    series(30_000, 100, 1, user),
  );
  expect(bursts.map(({ isResumed }) => isResumed)).toEqual([true, false, true, false]);
});

it('finds no surge in steady batches', () => {
  const batches = Array.from({ length: 50 }, (_, at) => series(at * 700, 200, 0, user));
  expect(find(...batches).bursts).toHaveLength(1);
});
