/**
 * Runs the application's callbacks in the async context of the call that has registered them, and the work that callers
 * share in none of theirs.
 */

import { AsyncResource } from 'node:async_hooks';

/** Binds `callback` to the present context. Each call gets its own copy, so that `enterWith` in one does not reach the next. */
export function bindContext<A extends unknown[], R>(callback: (...values: A) => R): (...values: A) => R {
  const origin = new AsyncResource('RingkeepCallback');
  return function (this: unknown, ...values: A): R {
    const copy = origin.runInAsyncScope(() => new AsyncResource('RingkeepCallback'));
    return copy.runInAsyncScope(() => callback.apply(this, values));
  };
}

/**
 * Runs `start` in the context in which the SDK was loaded. A socket, timer or loop that serves many callers would otherwise
 * keep the stores of the first one alive, and show them to callbacks.
 */
export const runDetached: <R>(start: () => R) => R = bindContext(<R>(start: () => R): R => start());

/** An AbortController whose listeners run in the context in which its signal was first read, whoever aborts it. */
export class BoundAbortController {
  /** Node.js creates its signal on first use. */
  readonly #controller = new AbortController();
  #reader: AsyncResource | null = null;

  get signal(): AbortSignal {
    this.#reader ??= new AsyncResource('RingkeepSignal');
    return this.#controller.signal;
  }

  abort(reason: unknown): void {
    if (this.#reader === null) this.#controller.abort(reason);
    else this.#reader.runInAsyncScope(() => this.#controller.abort(reason));
  }
}
