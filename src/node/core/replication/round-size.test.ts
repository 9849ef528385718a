/** The size of expiry rounds, for given costs of a round trip and of an entry. */
import { expect, it } from 'vitest';
import { RoundSize } from './round-size.ts';

/** Returns the sizes of consecutive rounds of one backlog. `durationMs` gives the duration of each round. */
function sizesOf(rounds: number, durationMs: (entries: number, round: number) => number): number[] {
  const size = new RoundSize();
  let now = 0;
  return Array.from({ length: rounds }, (_, round) => {
    const entries = size.next(now, round > 0);
    now += durationMs(entries, round);
    return entries;
  });
}

it('grows until the entries cost about as much as the round trip', () => {
  expect(sizesOf(7, (entries) => 20 + 2 * entries)).toEqual([1, 2, 4, 8, 8, 8, 8]);
});

it('stays small where the entries determine the duration', () => {
  expect(sizesOf(5, (entries) => 1 + 5 * entries)).toEqual([1, 2, 2, 2, 2]);
});

it('stops at the limit of a round', () => {
  expect(sizesOf(12, () => 20).at(-1)).toBe(128);
});

it('shrinks when entries become expensive', () => {
  const sizes = sizesOf(9, (entries, round) => 20 + (round < 4 ? 0 : 50 * entries));
  expect(sizes).toEqual([1, 2, 4, 8, 16, 8, 4, 2, 1]);
});

it('starts small for each backlog', () => {
  const size = new RoundSize();
  expect([false, true, true, false].map((hasBacklog, at) => size.next(20 * at, hasBacklog))).toEqual([
    1, 2, 4, 1,
  ]);
});
