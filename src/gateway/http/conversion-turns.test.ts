import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { ConversionTurns } from './conversion-turns.ts';

it('admits one large value in each turn, and smaller ones ahead of those that wait', async () => {
  const turns = new ConversionTurns();
  const admitted: string[] = [];
  const take = (name: string, bytes: number) => turns.take(bytes).then(() => admitted.push(name));
  const all = Promise.all([take('a', 1e6), take('b', 1e6), take('c', 1e6), take('small', 2_000)]);
  await nextTurn();
  expect(admitted).toEqual(['a', 'small', 'b']);
  await all;
  expect(admitted.at(-1)).toBe('c');
});
