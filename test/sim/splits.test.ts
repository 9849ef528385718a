/** Runs a few simulations with splits. `RINGKEEP_RECOVERY_SEEDS=FROM-TO` runs other recoveries than those of CI. */
import { expect, it } from 'vitest';
import { simulateRecovery } from './recovery.ts';
import { simulate } from './run.ts';

const [FROM = 1, TO = 4] = process.env.RINGKEEP_RECOVERY_SEEDS?.split('-').map(Number) ?? [];
const RECOVERY_SEEDS = Array.from({ length: TO - FROM + 1 }, (_, at) => FROM + at);

it.each([
  ['salted keys, scans and watches', 12, false],
  ['transactions and snapshots', 2, true],
])('doubles the partitions twice amid faults, %s', async (_, seed, transactions) => {
  const { counts } = await simulate(seed, {
    splits: true,
    transactions,
    flags: transactions ? ' --splits --transactions' : ' --splits',
  });
  expect([...counts.keys()]).toEqual(
    expect.arrayContaining(['split target reached', 'reply PARTITION_SPLIT']),
  );
});

it.each(RECOVERY_SEEDS)(
  'recovers a quorum that is lost during a split, and finishes the splits (seed %i)',
  (seed) => {
    expect(simulateRecovery(seed, null, 'amid splits').has('split target reached')).toBe(true);
  },
);
