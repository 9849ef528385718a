import { expect, it } from 'vitest';
import { nextSlowdown, SLOWDOWN_MAX, warmUpMsMax } from './load-fit.ts';

it.each([
  [0.2, 1],
  [2, 5],
  [8, 20],
  [100, SLOWDOWN_MAX],
])('if the full load needs %d event loops, the slowdown is %d by the first round', (demand, expected) => {
  let slowdown = SLOWDOWN_MAX;
  for (let samples = 0; samples < 9; samples += 1)
    slowdown = nextSlowdown(slowdown, Math.min(1, demand / slowdown));
  expect(slowdown).toBeCloseTo(expected);
});

it.each([
  [1, 15_000],
  [3, 6_000],
  [10, 3_000],
])('with a slack of %d, the warm-up takes at most %d ms', (slack, expected) => {
  expect(warmUpMsMax(slack)).toBe(expected);
});
