/** Runs the application's callbacks in the async context of the call that has registered them. */

import { AsyncResource } from 'node:async_hooks';

/** Binds `callback` to the present context. Each call gets its own copy, so that `enterWith` in one does not reach the next. */
export function bindContext<A extends unknown[], R>(callback: (...values: A) => R): (...values: A) => R {
  const origin = new AsyncResource('RingkeepCallback');
  return function (this: unknown, ...values: A): R {
    const copy = origin.runInAsyncScope(() => new AsyncResource('RingkeepCallback'));
    return copy.runInAsyncScope(() => callback.apply(this, values));
  };
}
