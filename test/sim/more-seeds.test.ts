/** The seeds that follow those of seeds.test.ts, without and with damaged rows. */
import { expect, it } from 'vitest';
import { simulate } from './run.ts';

const range = (first: number, last: number): number[] =>
  Array.from({ length: last - first + 1 }, (_, at) => first + at);

it.each([...range(3, 10), ...range(502, 510)])('the simulation passes with seed %i', async (seed) => {
  await expect(simulate(seed)).resolves.toBeDefined();
});

it('a paused controller notices that etcd was restored to an older and then to a newer snapshot', async () => {
  await expect(simulate(5_731_730)).resolves.toBeDefined();
});
