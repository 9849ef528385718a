/** Validates the options that say when a message is due. */

import { isDate } from 'node:util/types';
import { TTL_MS_MAX } from '../../common/limits.ts';
import { checkNumber, invalid } from '../calls/index.ts';

/** A time in March 1973. A smaller number is probably a duration, or a time in seconds. */
const PLAUSIBLE_TIME_MIN = 1e11;

/** Returns the option `delayMs` in whole ms, or 0 without it. Throws INVALID_ARGUMENT. */
export function checkDelay(delayMs: number | undefined): number {
  if (delayMs === undefined) return 0;
  if (isDate(delayMs) || (typeof delayMs === 'number' && (delayMs < 0 || delayMs > TTL_MS_MAX)))
    throw invalid(
      `delayMs must be a number from 0 to ${TTL_MS_MAX}; for a point in time, which may have passed, use the option \`at\``,
    );
  return Math.ceil(checkNumber('delayMs', delayMs, 0, 0, TTL_MS_MAX));
}

/** Returns the option `at` in whole ms since 1970, or 0 without it. Throws INVALID_ARGUMENT. */
export function checkDueTime(at: Date | number | undefined): number {
  if (at === undefined) return 0;
  const time = isDate(at) ? at.getTime() : at;
  if (!Number.isFinite(time)) throw invalid('at must be a valid Date, or a number of ms since 1970');
  if (time < PLAUSIBLE_TIME_MIN)
    throw invalid(
      `at is only ${time} ms since 1970; multiply a time in seconds by 1000, and use delayMs for a duration`,
    );
  if (time > Date.now() + TTL_MS_MAX)
    throw invalid(`at must be at most ten years from now, but is ${time} ms since 1970`);
  return Math.ceil(time);
}
