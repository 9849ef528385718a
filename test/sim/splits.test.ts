/** Runs a few simulations with splits. `RINGKEEP_RECOVERY_SEEDS=FROM-TO` runs other recoveries than those of CI. */
import { expect, it } from 'vitest';
import { drawOnly } from './features.ts';
import { findUnreached } from './reach.ts';
import { simulateRecovery } from './recovery.ts';

const [FROM = 1, TO = 4] = process.env.RINGKEEP_RECOVERY_SEEDS?.split('-').map(Number) ?? [];
const RECOVERY_SEEDS = Array.from({ length: TO - FROM + 1 }, (_, at) => FROM + at);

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
