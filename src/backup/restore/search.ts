/**
 * Searches for an intact way to a moment. Damage shows only when a file is read, so it tries the newest backup first,
 * and goes on with older ones and the archive as it finds damage.
 */
import { DamagedFileError } from '../files/index.ts';
import type { Inspection } from '../restorable/index.ts';
import { choosePoint, type Moment, type RestorePoint } from './point.ts';
import { RestoredState, type StateOptions } from './state.ts';

function isSame(a: RestorePoint, b: RestorePoint): boolean {
  return (
    a.backup === b.backup &&
    a.segments.length === b.segments.length &&
    a.segments.every((segment, at) => segment === b.segments[at])
  );
}

/**
 * Loads the state of a moment, and has `read` read all its rows. Resolves with both for the first way without damage,
 * or in a salvage for the way that loses least. The caller closes the state. Rejects like `choosePoint` and
 * `RestoredState.load`.
 */
export async function findState<T>(
  inspection: Inspection,
  moment: Moment,
  options: StateOptions,
  read: (state: RestoredState) => Promise<T>,
): Promise<{ state: RestoredState; result: T }> {
  for (;;) {
    const point = choosePoint(inspection, moment);
    const { findings } = inspection;
    const knowsOtherWay = (): boolean =>
      inspection.findings > findings && !isSame(point, choosePoint(inspection, moment));
    let state: RestoredState | undefined;
    try {
      state = await RestoredState.load(inspection, point, options);
      const result = await read(state);
      if (state.losses.length === 0 || !knowsOtherWay()) return { state, result };
    } catch (error) {
      if (!(error instanceof DamagedFileError && knowsOtherWay())) {
        await state?.close();
        throw error;
      }
    }
    await state?.close();
  }
}
