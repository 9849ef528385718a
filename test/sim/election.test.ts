/**
 * Tests that the faults of controllers with a lease really occur and break no guarantee, and that the checks
 * would detect a missing fence.
 */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { ELECTION_FAULT_KINDS } from './faults/nemesis.ts';
import { drawOnly } from './features.ts';
import { findUnreached } from './reach.ts';
import { type SimulationOptions, simulate } from './run.ts';
import { SimEtcd } from './servers/sim-etcd.ts';
import { onlyFaults } from './shrink.ts';
import { ELECTION_PATHS } from './summary.ts';

const SEEDS = 40;
const ELECTION_OPTIONS: SimulationOptions = {
  ...drawOnly(),
  leased: true,
  shape: { clients: 1 },
  faults: onlyFaults([...ELECTION_FAULT_KINDS, 'crash', 'store']),
  faultEveryMs: 350,
};

/** Runs the seeds, and returns the names of the paths that they have taken, each once for a seed. */
async function pathsOf(options: SimulationOptions): Promise<string[]> {
  const paths: string[] = [];
  for (let seed = 1; seed <= SEEDS; seed += 1)
    for (const path of (await simulate(seed, options)).counts.keys()) paths.push(path);
  return paths;
}

afterEach(() => {
  vi.restoreAllMocks();
});

describe('faults of controllers with a lease', { timeout: 300_000 }, () => {
  it('each occur in a fifth of the seeds, and lead to every relevant state', async () => {
    const paths = await pathsOf(ELECTION_OPTIONS);
    const seedsWith = (kind: string): number => paths.filter((path) => path === `fault ${kind}`).length;
    expect(ELECTION_FAULT_KINDS.filter((kind) => seedsWith(kind) < SEEDS / 5)).toEqual([]);
    // A write whose response times out within a tenure is rare in the full mix. A slow etcd alone causes
    // one in about every eighth seed.
    const slow = { ...ELECTION_OPTIONS, faults: onlyFaults(['slowEtcd', 'crash']) };
    const runMore = async (seed: number) =>
      (await simulate(SEEDS + seed, seed % 2 === 0 ? ELECTION_OPTIONS : slow)).counts;
    expect(
      await findUnreached(
        ELECTION_PATHS.filter((path) => !paths.includes(path)),
        runMore,
      ),
    ).toEqual([]);
  });

  it('fail the checks when writes name no term', async () => {
    const { holds } = SimEtcd.prototype;
    vi.spyOn(SimEtcd.prototype, 'holds').mockImplementation(function (this: SimEtcd, condition) {
      return condition.key.endsWith('/controller') || holds.call(this, condition);
    });
    await expect(pathsOf(ELECTION_OPTIONS)).rejects.toThrow('invariant 14');
  });
});
