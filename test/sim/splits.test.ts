/** Runs a few simulations with splits. */
import { expect, it } from 'vitest';
import { SEED, sized } from '../support/scale.ts';
import { drawOnly } from './features.ts';
import { findUnreached } from './reach.ts';
import { simulateRecovery } from './recovery.ts';

const RECOVERY_SEEDS = Array.from({ length: sized(4, 200) }, (_, at) => SEED + at);

it('doubles the partitions twice amid faults, while clients follow their keys', async () => {
  const options = { ...drawOnly(), splits: true, shape: { partitions: 1 } };
  expect(await findUnreached(['split target reached', 'reply PARTITION_SPLIT'], options)).toEqual([]);
});

it.each(RECOVERY_SEEDS)(
  'recovers a quorum that is lost during a split, and finishes the splits (seed %i)',
  (seed) => {
    expect(simulateRecovery(seed, null, 'amid splits').has('split target reached')).toBe(true);
  },
);
