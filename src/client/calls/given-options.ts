/** Copies the options of a call that reads them later, when its caller may have changed or reused them. */

import { isUint8Array } from 'node:util/types';
import { copyBytes, isPlain } from './realms.ts';

/** Returns a copy of an object literal and its buffers. Anything else is returned as it is, for the call's own checks. */
export function copyOptions<O>(options: O): O {
  if (typeof options !== 'object' || options === null || !isPlain(Object.getPrototypeOf(options)))
    return options;
  const fields = Object.entries(options).map(([name, value]) => [
    name,
    isUint8Array(value) ? copyBytes(value) : value,
  ]);
  return Object.fromEntries(fields);
}
