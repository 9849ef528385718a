/** Seeds with splits that reach the small limits of the simulation. Repeat one with `npm run sim -- --seed N --splits --steps`. */
import { expect, it } from 'vitest';
import { simulate } from './run.ts';

it.each([319, 901, 1_063])(
  'finishes splits whose copies get a long log at the lowest rate (seed %i)',
  async (seed) => {
    expect((await simulate(seed, { splits: true })).counts.get('split target reached')).toBe(1);
  },
);

it('resumes the writes of a child while partitions without a quorum get none (seed 693)', async () => {
  expect((await simulate(693, { splits: true })).counts.get('calm phase with a sick node')).toBe(1);
});

it('goes on with a split that waits for a sick node once the rule is turned off (seed 1697)', async () => {
  expect((await simulate(1_697, { splits: true })).counts.get('split target reached')).toBe(1);
});

it('goes on with a split after two restores of etcd in a row (seed 1992)', async () => {
  expect((await simulate(1_992, { splits: true })).counts.get('split target reached')).toBe(1);
});

it('lets a view end whose client has closed it without getting the reply (seed 2756)', async () => {
  expect((await simulate(2_756, { splits: true })).counts.get('view gone after an unanswered close')).toBe(1);
});
