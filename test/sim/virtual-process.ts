/**
 * Lets code with promises run in a world, unchanged. The world supplies the process's timers, clocks and random numbers,
 * and all pending promise callbacks run after each of its events.
 * INVARIANT: the real event loop does not turn during a run. So no real timer or I/O can affect a trace, and no other code
 * sees the replaced globals. A task that awaits real I/O or `import()` never ends.
 */
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import plainTimers from 'node:timers';
import timers from 'node:timers/promises';
import { callbackify } from 'node:util';
import zlib from 'node:zlib';
import { resetIds } from '../../src/client/messages/ids.ts';
import { createRandom } from '../../src/common/random.ts';
import { runGuarded } from './sim-clock.ts';
import { callbackTimers, promiseTimers } from './virtual-timers.ts';
import { WALL_START_MS, type World } from './world.ts';

/** Two readings of the monotonic clock differ by at least this, so that they show their order within one event. */
const CLOCK_STEP_MS = 1e-7;
const ROOT = new URL('../../', import.meta.url).pathname;
const STACK_FRAMES = 10;

/** Runs the queues of `process.nextTick` and of promises. It has no effect on promises inside the callback of one. */
const { _tickCallback: runMicrotasks } = process as unknown as { _tickCallback(): void };

type Replacement = readonly [target: object, members: object];

function clocksOf(world: World): Replacement[] {
  let lastMs = 0;
  const now = (): number => {
    lastMs = Math.max(world.now, lastMs + CLOCK_STEP_MS);
    return lastMs;
  };
  const eventLoopUtilization = (before?: { idle: number }) => ({
    idle: world.now - (before?.idle ?? 0),
    active: 0,
    utilization: 0,
  });
  const timeout = (delayMs: number): AbortSignal => {
    const controller = new AbortController();
    setTimeout(() => controller.abort(new DOMException('The operation timed out', 'TimeoutError')), delayMs);
    return controller.signal;
  };
  const construct = (real: DateConstructor, values: unknown[]): Date =>
    Reflect.construct(real, values.length > 0 ? values : [world.wallMs]);
  return [
    [globalThis, { ...callbackTimers(world), Date: new Proxy(Date, { construct }) }],
    [plainTimers, callbackTimers(world)],
    [AbortSignal, { timeout }],
    [timers, promiseTimers(world)],
    [performance, { now, eventLoopUtilization, timeOrigin: WALL_START_MS }],
    [process.hrtime, { bigint: () => BigInt(Math.round(now() * 1e6)) }],
    [Date, { now: () => world.wallMs }],
  ];
}

/** Consumers store the stacks of errors, so a stack must not depend on the checkout's path, the test runner or Node.js. */
function prepareStackTrace(error: Error, sites: readonly NodeJS.CallSite[]): string {
  const frames = sites.flatMap((site) => {
    const file = site.getFileName()?.split(ROOT)[1];
    return file?.endsWith('.ts') ? [`\n    at ${site.getFunctionName() ?? '<anonymous>'} (${file})`] : [];
  });
  return `${error.name}: ${error.message}${frames.slice(0, STACK_FRAMES).join('')}`;
}

function identityOf({ seed }: World): Replacement[] {
  const random = createRandom(~seed >>> 0);
  const randomBytes = (length: number): Buffer =>
    crypto.createHash('shake128', { outputLength: length }).update(random.id()).digest();
  return [
    [Math, { random: () => random.next() }],
    [crypto, { randomBytes }],
    [Error, { prepareStackTrace, stackTraceLimit: 2 * STACK_FRAMES }],
    [os, { hostname: () => 'host' }],
    [process, { pid: 1 }],
  ];
}

/** Replaces the calls that would wait for the thread pool. Keys are derived at the lowest cost. */
function threadPoolCalls(): Replacement[] {
  const inline = (run: typeof zlib.brotliCompressSync) =>
    callbackify(async (bytes: Buffer, options: zlib.BrotliOptions) =>
      run(bytes, { ...options, chunkSize: 4_096 }),
    );
  const scrypt = callbackify(async (key: string, salt: Buffer, length: number, _cost: object) =>
    crypto.scryptSync(key, salt, length, { N: 2 }),
  );
  return [
    [
      zlib,
      {
        brotliCompress: inline(zlib.brotliCompressSync),
        brotliDecompress: inline(zlib.brotliDecompressSync),
      },
    ],
    [crypto, { scrypt }],
  ];
}

/** Passes the errors that would end a real process to `onError`. */
function errorTrapsOf(onError: (error: unknown) => void): Replacement[] {
  const trapping =
    (enqueue: (run: () => void) => void) =>
    (run: (...values: unknown[]) => void, ...values: unknown[]): void =>
      enqueue(() => {
        try {
          run.apply(undefined, values);
        } catch (error) {
          onError(error);
        }
      });
  const emitReally = process.emit;
  const emit = (...values: unknown[]): boolean => {
    if (values[0] !== 'unhandledRejection') return Reflect.apply(emitReally, process, values);
    onError(values[1]);
    return true;
  };
  return [
    [process, { emit, nextTick: trapping(process.nextTick) }],
    [globalThis, { queueMicrotask: trapping(queueMicrotask) }],
  ];
}

/** Makes the replacements, and returns a function that undoes them. */
function replace(replacements: readonly Replacement[]): () => void {
  const undos = replacements.flatMap(([target, members]) =>
    Object.entries(members).map(([name, value]) => {
      const own = Object.getOwnPropertyDescriptor(target, name);
      Object.defineProperty(target, name, { value, configurable: true, writable: true });
      return () => (own ? Object.defineProperty(target, name, own) : Reflect.deleteProperty(target, name));
    }),
  );
  syncBuiltinESMExports();
  resetIds();
  return () => {
    for (const undo of undos) undo();
    syncBuiltinESMExports();
    resetIds();
  };
}

function runReplaced<R>(world: World, body: () => R): R {
  const errors: unknown[] = [];
  const undo = replace([
    ...clocksOf(world),
    ...identityOf(world),
    ...threadPoolCalls(),
    ...errorTrapsOf((error) => errors.push(error)),
  ]);
  let isInMicrotask = false;
  world.afterEvent = () => {
    world.check(!isInMicrotask, () => 'an async function cannot run the world; await a timer instead');
    isInMicrotask = true;
    runMicrotasks();
    isInMicrotask = false;
    if (errors.length > 0)
      runGuarded(world, 'a background task', () => {
        throw errors[0];
      });
  };
  try {
    return body();
  } finally {
    // After a failure, callbacks may be left that would otherwise start real timers.
    runMicrotasks();
    world.afterEvent = null;
    undo();
  }
}

/**
 * Calls the synchronous `body` with the process inside `world`, and settles like it. Async functions advance while `body`
 * runs the world. An unhandled rejection or an uncaught exception fails the simulation.
 */
export function runVirtually<R>(world: World, body: () => R): Promise<R> {
  return new Promise((resolve, reject) => {
    setImmediate(() => {
      try {
        resolve(runReplaced(world, body));
      } catch (error) {
        reject(error);
      }
    });
  });
}

/** Runs the world until `task` has settled, and returns its value or throws its error. Call it within `runVirtually`. */
export function runTask<R>(world: World, limitMs: number, describe: () => string, task: Promise<R>): R {
  const results: PromiseSettledResult<R>[] = [];
  void Promise.allSettled([task]).then(([result]) => results.push(result));
  world.run(world.now + limitMs, () => results.length > 0);
  const [result] = results;
  world.check(result !== undefined, () => `not ended within ${limitMs} ms: ${describe()}`);
  if (result.status === 'rejected') throw result.reason;
  return result.value;
}
