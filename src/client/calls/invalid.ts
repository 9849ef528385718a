/** How a bad argument is refused. A file of its own, since every other one of the client may need it. */
import { RingkeepError } from '../../common/errors.ts';

/** Returns the error for a bad argument. */
export function invalid(text: string, cause?: unknown): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', text, 'not_applied', { cause });
}

/** Whether `value` is a whole number in `[min, max]`. */
export function isIntegerIn(value: number, min: number, max = Number.MAX_SAFE_INTEGER): boolean {
  return Number.isInteger(value) && value >= min && value <= max;
}
