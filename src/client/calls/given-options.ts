/** Copies the options of a call that reads them later, when its caller may have changed or reused them. */

import { isUint8Array } from 'node:util/types';
import { ownCopy } from '../../common/bytes/bytes.ts';
import { isObjectPrototype } from './realms.ts';

/** Returns a copy of an object literal and its buffers. Anything else is returned as it is, for the call's own checks. */
export function copyOptions<O>(options: O): O {
  if (typeof options !== 'object' || options === null || !isObjectPrototype(Object.getPrototypeOf(options)))
    return options;
  const fields = Object.entries(options).map(([name, value]) => [
    name,
    isUint8Array(value) ? ownCopy(value) : value,
  ]);
  return Object.fromEntries(fields);
}

/** Returns checked options as an object literal. Unlike spreading, it also takes the `names` from getters and prototypes. */
export function pickOptions<O extends object>(options: O, names: ReadonlySet<string>): O {
  const picked = { ...options };
  if (isObjectPrototype(Object.getPrototypeOf(options))) return picked;
  for (const name of names as ReadonlySet<string & keyof O>)
    if (name in options) picked[name] = options[name];
  return picked;
}
