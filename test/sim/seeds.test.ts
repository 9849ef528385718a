/** Three seeds of the whole cluster; the last one damages rows. `npm run sim` runs hundreds, and requires that every fault occurs. */
import { expect, it } from 'vitest';
import { simulate } from './run.ts';

it.each([1, 2, 501])(
  'keeps every invariant through faults, and makes progress after them (seed %i)',
  async (seed) => {
    await expect(simulate(seed)).resolves.toBeDefined();
  },
);
