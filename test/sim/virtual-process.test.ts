/** Code with promises and timers behaves in a world as it does in Node.js, and leaves the process as it was. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { stat } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { newId } from '../../src/client/messages/ids.ts';
import { runTask, runVirtually } from './virtual-process.ts';
import { World } from './world.ts';

const HOUR_MS = 3_600_000;

function run<R>(task: () => Promise<R>, seed = 1): Promise<R> {
  const world = new World(seed);
  return runVirtually(world, () => runTask(world, 2 * HOUR_MS, () => 'the task', task()));
}

it('runs callbacks in the order and the context that Node.js gives them', async () => {
  const context = new AsyncLocalStorage<string>();
  const observe = (): Promise<string[]> =>
    context.run('caller', async () => {
      const seen: string[] = [];
      const note = (name: string): number => seen.push(`${name} in ${context.getStore()}`);
      await delay(1);
      clearTimeout(setTimeout(note, 1, 'cleared'));
      setTimeout(() => void Promise.resolve('promise of the first timer').then(note), 1);
      setTimeout(note, 1, 'second timer');
      process.nextTick(note, 'tick');
      queueMicrotask(() => note('microtask'));
      await delay(1);
      await delay(HOUR_MS, null, { signal: AbortSignal.abort() }).catch(({ code }) => note(code));
      return seen;
    });
  const real = await observe();
  expect(real).toHaveLength(5);
  expect(await run(observe)).toEqual(real);
});

it('derives times, random numbers and ids from the seed alone', async () => {
  const draw = async (): Promise<unknown[]> => {
    await once(AbortSignal.timeout(HOUR_MS), 'abort');
    expect(new Date()).toEqual(new Date(performance.timeOrigin + HOUR_MS));
    return [performance.now(), Date.now(), Math.random(), randomBytes(8), newId()];
  };
  const first = await run(draw);
  expect(first[0]).toBe(HOUR_MS);
  expect(await run(draw, 2)).not.toEqual(first);
  expect(await run(draw)).toEqual(first);
});

it.each<[string, (fail: () => never) => unknown]>([
  ['a timer', (fail) => setTimeout(fail)],
  ['a tick', (fail) => process.nextTick(fail)],
  ['a promise that nobody awaits', (fail) => Promise.resolve().then(fail)],
])('fails for an error in %s, and restores the process', async (_, start) => {
  const globals = (): unknown[] => [setTimeout, delay, randomBytes, Date.now, performance.now, process.pid];
  const before = globals();
  const failing = run(async () => {
    start(() => {
      throw new Error('a bug');
    });
    await delay(10);
  });
  await expect(failing).rejects.toThrow(/^seed 1: .* a bug/);
  expect(globals()).toEqual(before);
});

it('keeps the path of the checkout out of the stacks of errors', async () => {
  const stack = await run(async () => new Error('stored').stack);
  expect(stack).toMatch(/^Error: stored(\n {4}at \S+ \(test\/sim\/[\w.-]+\))+$/);
});

it('reports a task that waits for real I/O as hung', async () => {
  await expect(run(() => stat('.'))).rejects.toThrow('not ended within');
});
