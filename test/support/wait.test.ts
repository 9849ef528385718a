import { expect, it } from 'vitest';
import { eventually, soon } from './wait.ts';

it('waits while a probe returns null or false, and accepts 0', async () => {
  const results = [null, false as const, 0];
  expect(await eventually('a number', () => results.shift())).toBe(0);
});

it('names the condition and the last reason when the time is up', async () => {
  const wait = eventually('a leader', (notYet) => notYet('no quorum'), 0);
  await expect(wait).rejects.toThrow('waiting for a leader (no quorum)');
});

it('repeats an asynchronous assertion until it passes', async () => {
  let calls = 0;
  await soon(() => expect(Promise.resolve(++calls)).resolves.toBe(3));
  expect(calls).toBe(3);
});

it('reports the failed assertion when the time is up', async () => {
  await expect(soon(() => expect(1).toBe(2), { timeout: 0 })).rejects.toThrow('expected 1 to be 2');
});
