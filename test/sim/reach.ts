/** Lets a test ask for paths instead of seeds, because any change of the code changes what a seed does. */
import { type SimulationOptions, simulate } from './run.ts';

/** The names of the paths that a run has taken are the keys of its counts. */
type Counts = ReadonlyMap<string, number>;

/** A path that one run in ten takes is missed by this many runs once in 38,000 times. */
const SEEDS_MAX = 100;

/**
 * Runs seeds from 1 on until each of `paths` has been taken, and returns the paths that none took. `run` is either the options of
 * the simulation or a function that runs one seed. Rejects if a run fails.
 */
export async function findUnreached(
  paths: readonly string[],
  run: SimulationOptions | ((seed: number) => Counts | Promise<Counts>),
): Promise<readonly string[]> {
  let missing = paths;
  for (let seed = 1; seed <= SEEDS_MAX && missing.length > 0; seed += 1) {
    const counts = typeof run === 'function' ? await run(seed) : (await simulate(seed, run)).counts;
    missing = missing.filter((path) => !counts.get(path));
  }
  return missing;
}
