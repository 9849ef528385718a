/** Runs the simulations of recovery.ts. */
import { expect, it } from 'vitest';
import { SEED, sized } from '../support/scale.ts';
import { findUnreached } from './reach.ts';
import { simulateRaise, simulateRecovery } from './recovery.ts';

const SEEDS = Array.from({ length: sized(4, 200) }, (_, at) => SEED + at);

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
  expect(await findUnreached(missing, (seed) => simulateRecovery(SEEDS.at(-1)! + seed))).toEqual([]);
});

it('continues from the more advanced of two survivors, and shuts out the lost nodes', () => {
  for (const seed of [1, 2]) simulateRecovery(seed, null, 'lagging survivor');
});

it('keeps every guarantee while the versions are raised amid faults', async () => {
  for (const seed of SEEDS.slice(0, Math.ceil(SEEDS.length / 2)))
    expect((await simulateRaise(seed)).has('node index_jumped')).toBe(true);
});
