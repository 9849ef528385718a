import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { dialInTurn, TURN_DIALS_MAX } from './dial-turns.ts';

it('opens a burst of connections in order over several turns, without those that were given up', async () => {
  const dialed: number[] = [];
  const numbers = Array.from({ length: 3 * TURN_DIALS_MAX }, (_, at) => at);
  const cancels = numbers.map((number) => dialInTurn(() => dialed.push(number)));
  expect(dialed).toHaveLength(TURN_DIALS_MAX);
  cancels[TURN_DIALS_MAX]!();
  await nextTurn();
  expect(dialed).toHaveLength(2 * TURN_DIALS_MAX);
  await nextTurn();
  expect(dialed).toEqual(numbers.filter((number) => number !== TURN_DIALS_MAX));
  await nextTurn();
  expect(dialInTurn(() => {})).toBeUndefined();
});
