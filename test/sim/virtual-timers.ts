/**
 * Implements the timers of Node.js on a world's time. Like the real ones, they keep the async context of their caller.
 * Numeric ids, `promisify(setTimeout)` and the `setInterval` of `node:timers/promises` are not supported.
 */
import { AsyncResource } from 'node:async_hooks';
import { runGuarded } from './sim-clock.ts';
import type { World } from './world.ts';

/** Time must pass in each iteration of the event loop, or a loop of immediates would stop the world. */
const IMMEDIATE_MS = 0.01;
/** Node.js replaces a longer delay with 1 ms. */
const DELAY_MS_MAX = 2 ** 31 - 1;

type Callback = (...values: unknown[]) => void;

class VirtualTimer {
  readonly #world: World;
  readonly #delayMs: number;
  readonly #repeats: boolean;
  readonly #context = new AsyncResource('VirtualTimer');
  /** Null once the timer is cleared. */
  #run: (() => void) | null;
  #starts = 0;
  #hasRef = true;

  constructor(world: World, delayMs: number, repeats: boolean, run: () => void) {
    this.#world = world;
    this.#delayMs = delayMs;
    this.#repeats = repeats;
    this.#run = run;
    this.refresh();
  }

  refresh(): this {
    const start = ++this.#starts;
    this.#world.schedule(this.#delayMs, () => {
      const run = this.#run;
      if (run === null || start !== this.#starts) return;
      if (this.#repeats) this.refresh();
      runGuarded(this.#world, 'a timer', () => this.#context.runInAsyncScope(run));
    });
    return this;
  }

  close(): void {
    this.#run = null;
  }

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef;
  }
}

function limitDelay(delayMs = 1): number {
  return delayMs >= 1 && delayMs <= DELAY_MS_MAX ? Math.trunc(delayMs) : 1;
}

/** Returns the replacements of the global timer functions. */
export function callbackTimers(world: World): object {
  const starter =
    (repeats: boolean) =>
    (run: Callback, delayMs?: number, ...values: unknown[]): VirtualTimer =>
      new VirtualTimer(world, limitDelay(delayMs), repeats, () => run.apply(undefined, values));
  const clearer =
    <Handle>(clearReal: (handle: Handle) => void) =>
    (handle: Handle): void =>
      handle instanceof VirtualTimer ? handle.close() : clearReal(handle);
  return {
    setTimeout: starter(false),
    setInterval: starter(true),
    setImmediate: (run: Callback, ...values: unknown[]) =>
      new VirtualTimer(world, IMMEDIATE_MS, false, () => run.apply(undefined, values)),
    clearTimeout: clearer(clearTimeout),
    clearInterval: clearer(clearInterval),
    clearImmediate: clearer(clearImmediate),
  };
}

/** Returns the replacements of the functions of `node:timers/promises`. */
export function promiseTimers(world: World): object {
  const wait = (delayMs: number, value: unknown, { signal }: { signal?: AbortSignal } = {}) =>
    new Promise((resolve, reject) => {
      const timer = new VirtualTimer(world, delayMs, false, () => {
        signal?.removeEventListener('abort', abort);
        resolve(value);
      });
      const abort = (): void => {
        timer.close();
        const error = new Error('The operation was aborted', { cause: signal?.reason });
        reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }));
      };
      if (signal?.aborted) abort();
      else signal?.addEventListener('abort', abort, { once: true });
    });
  return {
    setTimeout: (delayMs?: number, value?: unknown, options?: object) =>
      wait(limitDelay(delayMs), value, options),
    setImmediate: (value?: unknown, options?: object) => wait(IMMEDIATE_MS, value, options),
  };
}
