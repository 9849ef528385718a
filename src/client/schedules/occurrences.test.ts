/** Which occurrences each policy sends, on time and after downtime. */
import { expect, it } from 'vitest';
import { type CatchUp, planOccurrences } from './occurrences.ts';

/** All times are in seconds. The first unsent occurrence is at 0. */
it.each<[CatchUp, number, number, number[], number]>([
  ['all', 100, -0.001, [], 0],
  ['all', 100, 0, [0], 100],
  ['all', 100, 270, [0, 100, 200], 300],
  ['all', 100, 1e6, [0, 100, 200, 300], 400],
  ['latest', 100, 99.999, [0], 100],
  ['latest', 100, 270, [200], 300],
  ['latest', 1, 1e9, [1e9], 1e9 + 1],
  ['latest', 30, 60, [0, 30, 60], 90],
  ['none', 100, 60, [0], 100],
  ['none', 100, 61, [], 100],
  ['none', 100, 230, [200], 300],
  ['none', 100, 270, [], 300],
])(
  'with catchUp %s and a period of %d, sends at %d the occurrences %j',
  (catchUp, period, now, times, nextAt) => {
    const next = (after: number): number => (Math.floor(after / 1_000 / period) + 1) * period * 1_000;
    expect(planOccurrences(next, { nextAt: 0, catchUp }, now * 1_000, 4)).toEqual({
      times: times.map((time) => time * 1_000),
      nextAt: nextAt * 1_000,
    });
  },
);
