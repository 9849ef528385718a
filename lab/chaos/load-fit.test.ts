import { expect, it } from 'vitest';
import { nextSlowdown, SLOWDOWN_MAX } from './load-fit.ts';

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
