/** Runs a few seeds of the operator in ../operator/. `npm run test:search -- operator` runs many. */
import { expect, it } from 'vitest';
import { findUnreached } from '../reach.ts';
import { simulate } from '../run.ts';

it('loses no write without a report, and is put in order by following the advice', async () => {
  const paths = [
    'operator met a rollback',
    'operator met a recovery',
    'operator met a restore',
    'operator met a split',
    'operator met a full disk',
    'operator met a wrong clock',
    'operator checked a following standby',
    'operator was advised to rejoin',
    'operator was advised to add --copy-again',
    'operator refused',
    "operator's switch-over succeeded",
    "operator's switch-over was interrupted",
    "operator's promote succeeded",
    "operator's import succeeded",
  ];
  expect(await findUnreached(paths, { operator: true })).toEqual([]);
});

it('repeats the run of an operator from its seed', async () => {
  const hashOf = async (seed: number): Promise<string> =>
    (await simulate(seed, { operator: true })).traceHash;
  const [first, other, again] = [await hashOf(2), await hashOf(1), await hashOf(2)];
  expect(again).toBe(first);
  expect(other).not.toBe(first);
});
