/**
 * The sizes of tests. RINGKEEP_SCALE is `small`, the default, or `full`. At the small scale, a test has the smallest size at
 * which it still shows its behaviour. RINGKEEP_SEED selects the inputs, and the cases of a sample.
 */

export type Scale = 'small' | 'full';

const { RINGKEEP_SCALE, RINGKEEP_SEED } = process.env;

/** The scale of this run. */
export const SCALE = (RINGKEEP_SCALE || 'small') as Scale;
if (SCALE !== 'small' && SCALE !== 'full')
  throw new Error(`RINGKEEP_SCALE must be small or full, not "${RINGKEEP_SCALE}"`);

/** The seed of this run. */
export const SEED = Number(RINGKEEP_SEED ?? 1);
if (!Number.isSafeInteger(SEED) || SEED < 1)
  throw new Error(`RINGKEEP_SEED must be a positive integer, not "${RINGKEEP_SEED}"`);

/** Returns the value for the scale of this run. */
export function sized<T>(small: T, full: T): T {
  return SCALE === 'full' ? full : small;
}

/** Returns all cases at the full scale, and otherwise one in `step`. As many consecutive seeds cover them all. */
export function sample<T>(cases: readonly T[], step: number, seed = SEED): T[] {
  const period = sized(Math.min(step, cases.length), 1);
  return cases.filter((_, at) => at % period === (seed - 1) % period);
}
