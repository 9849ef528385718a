/**
 * Tests that damaged blocks of the store give no wrong answer and are repaired, and that the checks would
 * detect a store that hid them.
 */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { BadBlocks } from './faults/bad-blocks.ts';
import { drawOnly } from './features.ts';
import { findUnreached } from './reach.ts';
import { type SimulationOptions, simulate } from './run.ts';
import { onlyFaults } from './shrink.ts';

const SEEDS = 12;
/** These features fill and read further tables. */
const DRAWN = drawOnly('salting', 'rangeReaders', 'archivedSessions');
const ROT = {
  ...DRAWN,
  shape: { nodes: 3, replicationFactor: 3, clients: 1 },
  faults: onlyFaults(['rot']),
  faultEveryMs: 100,
};

/** Runs the seeds, and returns the names of the paths that they have taken. */
async function pathsOf(options: SimulationOptions): Promise<string[]> {
  const paths: string[] = [];
  for (let seed = 1; seed <= SEEDS; seed += 1)
    for (const path of (await simulate(seed, { ...DRAWN, ...options })).counts.keys()) paths.push(path);
  return paths;
}

afterEach(() => {
  vi.restoreAllMocks();
});

describe('bad blocks', { timeout: 300_000 }, () => {
  it('break no guarantee in any table, however they are found', async () => {
    const wanted = [
      ...[1, 2, 3, 4, 5, 6, 7].map((table) => `rot in table ${table}`),
      'rot at rest',
      'rot while running',
      'rows lost at a start',
      'bad block stopped a node',
      'bad block failed a get',
      'bad block failed a readView',
    ];
    expect(await findUnreached(wanted, { ...ROT, rangeReaders: true })).toEqual([]);
  });

  it('are repaired in one of two voters, also amid crashes, splits and changes of the controller', async () => {
    const faults = { ...onlyFaults(['crash', 'split', 'controller', 'move']), rot: 20 };
    const paths = await pathsOf({ shape: { nodes: 3, replicationFactor: 2 }, faults, faultEveryMs: 150 });
    expect(paths.filter((path) => path === 'rot in one of two voters').length).toBeGreaterThan(SEEDS / 2);
  });

  it('fail the checks when a store cuts them out silently', async () => {
    const { takeFound } = BadBlocks.prototype;
    vi.spyOn(BadBlocks.prototype, 'takeFound').mockImplementation(function (this: BadBlocks) {
      const found = takeFound.call(this);
      this.lost = [];
      return found;
    });
    // In some seeds, another check notices a consequence of the lost rows first.
    const isCaught = async (seed: number): Promise<boolean> => {
      try {
        await simulate(seed, ROT);
        return false;
      } catch (error) {
        return /, committed is |rows of \d+: without|invariant 10/.test(String(error));
      }
    };
    let seed = 1;
    while (seed <= SEEDS && !(await isCaught(seed))) seed += 1;
    expect(seed).toBeLessThanOrEqual(SEEDS);
  });
});
