/** A few seeds of the whole cluster, with and without damaged rows. `npm run sim` runs hundreds, and asks that every fault is met. */
import { expect, it } from 'vitest';
import { simulate } from './run.ts';

const SEEDS = [1, 501].flatMap((first) => Array.from({ length: 10 }, (_, at) => first + at));

it.each(SEEDS)('keeps every invariant through faults, and makes progress after them (seed %i)', (seed) => {
  expect(() => simulate(seed)).not.toThrow();
});
