/** Gives the right outcome to the error of a call that makes several commits. */

import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';

/** Returns the error of a call that has failed after some of its commits. `progress` says what they have done. */
export function asPartlyApplied(cause: unknown, progress: string): unknown {
  if (!(cause instanceof RingkeepError)) return cause;
  return new RingkeepError(cause.code, `${messageWithoutCode(cause)}; ${progress}`, 'unknown', { cause });
}
