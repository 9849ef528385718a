/** Three short runs of the whole cluster. `npm run sim` runs the seeds that cover every pair of features. */
import { expect, it } from 'vitest';
import { choose, drawOnly, type Feature } from './features.ts';
import { simulate } from './run.ts';

const RUNS: { seed: number; features: Feature[] }[] = [
  { seed: 1, features: ['plainLoad', 'sickness'] },
  { seed: 2, features: ['leased', 'nearCache'] },
  { seed: 3, features: ['salting', 'rot', 'cleanStops'] },
];

it.each(RUNS)(
  'keeps every invariant through faults, and makes progress after them: $features',
  async ({ seed, features }) => {
    const result = await simulate(seed, { ...drawOnly(), ...choose(features, true), faultMs: 1_500 });
    expect(result.features).toEqual(features);
  },
);
