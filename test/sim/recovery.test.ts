/** Runs the simulations of recovery.ts. `RINGKEEP_RECOVERY_SEEDS=FROM-TO` runs other seeds than those of CI. */
import { expect, it } from 'vitest';
import { findUnreached } from './reach.ts';
import { simulateRaise, simulateRecovery } from './recovery.ts';

const [FROM = 1, TO = 4] = process.env.RINGKEEP_RECOVERY_SEEDS?.split('-').map(Number) ?? [];
const SEEDS = Array.from({ length: TO - FROM + 1 }, (_, at) => FROM + at);

it('keeps all data of the survivor after a lost quorum, even when the lost nodes return', async () => {
  const paths = [
    'recovery lost committed entries',
    'recovery lost nothing',
    'survivor crashed in a recovery',
    'controller crashed in a recovery',
    'lost node refused a read',
    'rejected WRONG_NODE',
  ];
  const taken = new Set(SEEDS.flatMap((seed) => [...simulateRecovery(seed).keys()]));
  const missing = paths.filter((path) => !taken.has(path));
  expect(await findUnreached(missing, (seed) => simulateRecovery(TO + seed))).toEqual([]);
});

it('continues from the more advanced of two survivors, and shuts out the lost nodes', () => {
  for (const seed of [1, 2]) simulateRecovery(seed, null, 'lagging survivor');
});

it('keeps every guarantee while the versions are raised amid faults', async () => {
  for (const seed of SEEDS.slice(0, Math.ceil(SEEDS.length / 2)))
    expect((await simulateRaise(seed)).has('node index_jumped')).toBe(true);
});
