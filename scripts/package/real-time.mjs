/**
 * Timers and clocks as they are when the package is loaded. The build puts them in the place of the global ones, in grpc-js too, so
 * that fake timers of a test stop neither a client nor a cluster.
 */
import timers from 'node:timers';
import promises from 'node:timers/promises';
import { runInNewContext, runInThisContext } from 'node:vm';

/** Jest runs tests, and what they load, in a context of their own, whose timers may be fakes from the start. */
const main = runInThisContext('globalThis');

export { performance } from 'node:perf_hooks';
export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate } = timers;
export const { setTimeout: delay, setImmediate: nextTurn } = promises;
export const { queueMicrotask } = main;
export const { nextTick, hrtime } = main.process;
export const RealDate = String(globalThis.Date.now).includes('[native code]')
  ? globalThis.Date
  : runInNewContext('Date');
