import { expect, it, vi } from 'vitest';
import { Prefetcher } from './prefetcher.ts';
import type { StoreRead } from './store-queue.ts';
import { ValueBudget } from './value-budget.ts';

const KEYS = 100;

it.each([
  ['', null],
  [', and reads a key again whose result was outdated', 7],
])('looks up the keys of a waiting batch only a few times%s', (_, staleAt) => {
  const dependencies = Array.from({ length: KEYS }, (_, at) => ({
    key: Buffer.of(0, at),
    needsBytes: false,
  }));
  const reads: StoreRead['done'][] = [];
  const answers: boolean[] = [];
  const has = vi.fn(() => false);
  const resume = (): void => void answers.push(prefetcher.ensureAllFetched(1, dependencies));
  const prefetcher: Prefetcher = new Prefetcher(
    new ValueBudget(),
    { has },
    { read: (_key, done) => void reads.push(done), decode: () => null, onReadError: vi.fn(), onRead: resume },
  );
  resume();
  if (staleAt !== null) prefetcher.onWriteDecided(dependencies[staleAt]!.key, 0, 2);
  for (const done of reads) done(null, undefined);
  expect(reads).toHaveLength(staleAt === null ? KEYS : KEYS + 1);
  expect(answers.indexOf(true)).toBe(reads.length);
  expect(has.mock.calls.length).toBeLessThanOrEqual(3 * KEYS);
});
