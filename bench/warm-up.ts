/**
 * Performs the automatic warm-up, as a series of short runs, the *windows*. The first has the benchmark's own load and
 * gives the cold figures. A light load would take many minutes to warm V8, so a temporary cluster then gets full load,
 * and finally the benchmark's own again, which takes other paths through the code.
 * INVARIANT: a cluster that the benchmark has not started never gets more load than the user asked for.
 * INVARIANT: no window starts that would end after WARM_UP_SECONDS_MAX.
 */
import {
  type Figures,
  isLevel,
  WARM_OPERATIONS,
  WARM_OPERATIONS_MIN,
  WARM_UP_SECONDS_MAX,
  type WarmUp,
} from './report/settling.ts';
import { CLOSED_LOOP_IN_FLIGHT, type Settings } from './settings.ts';

export const WINDOW_SECONDS = 2;
/** Full load ends in time for the windows in which the benchmark's own load can be seen to be level. */
const FULL_LOAD_SECONDS_MAX = WARM_UP_SECONDS_MAX - 8 * WINDOW_SECONDS;
/** Below this target rate, even the whole time limit warms V8 too little to be worth the wait. */
const WARMING_RATE_MIN = 800;

/** How hard a run presses the cluster. */
export type Load = Pick<Settings, 'rate' | 'inFlightMax'>;

const FULL_LOAD: Load = { rate: null, inFlightMax: CLOSED_LOOP_IN_FLIGHT };

export interface WarmUpDependencies {
  /** Returns the seconds since the warm-up began. */
  seconds(): number;
  /** Applies a load for WINDOW_SECONDS. Resolves with null if the benchmark must end. */
  window(load: Load, isFirst: boolean): Promise<Figures | null>;
}

/** Warms a cluster up for the load `own`. Resolves with null if the benchmark ended within the first window. */
export async function warmUp(
  own: Load,
  isSpawned: boolean,
  { seconds, window }: WarmUpDependencies,
): Promise<WarmUp | null> {
  const cold = await window(own, true);
  if (cold === null) return null;
  let operations = cold.throughput * WINDOW_SECONDS;
  let hasEnded = false;
  const apply = async (load: Load, secondsMax: number, isDone: (windows: Figures[]) => boolean) => {
    const windows: Figures[] = [];
    while (!hasEnded && !isDone(windows) && seconds() + WINDOW_SECONDS <= secondsMax) {
      const figures = await window(load, false);
      if (figures === null) hasEnded = true;
      else windows.push(figures);
      operations += (figures?.throughput ?? 0) * WINDOW_SECONDS;
    }
    return windows;
  };
  const isOpenLoop = own.rate !== null;
  const usesFullLoad = isSpawned && (isOpenLoop || own.inFlightMax < FULL_LOAD.inFlightMax);
  if (usesFullLoad) await apply(FULL_LOAD, FULL_LOAD_SECONDS_MAX, () => operations >= WARM_OPERATIONS);
  // Waiting is of no use at a target rate that is too low to warm V8 in time, or if nothing succeeds.
  const isTooSlow = (own.rate ?? Number.POSITIVE_INFINITY) < WARMING_RATE_MIN;
  const hasEnough = (): boolean => isTooSlow || operations === 0 || operations >= WARM_OPERATIONS;
  const windows = await apply(own, WARM_UP_SECONDS_MAX, (all) => hasEnough() && isLevel(all, isOpenLoop));
  return {
    seconds: seconds(),
    operations: Math.round(operations),
    settled: !hasEnded && operations >= WARM_OPERATIONS_MIN && isLevel(windows, isOpenLoop),
    cold: { seconds: WINDOW_SECONDS, ...cold },
  };
}
