/**
 * Runs generators as the asynchronous functions of simulated clients. Promises would run outside the world's event
 * queue, so a task says `yield*` where the SDK says `await`.
 * INVARIANT: a task resumes in an event of its own, never inside the callback that it has waited for.
 */
import { RingkeepError } from '../../../src/common/errors.ts';
import { runGuarded } from '../sim-clock.ts';
import type { World } from '../world.ts';

/** Starts something, and calls `resume` once when it has ended. */
type Wait = (resume: (result: unknown) => void, world: World) => void;

/** A function in progress that results in a `T`. */
export type Task<T = void> = Generator<Wait, T, unknown>;

/** Runs a task to its end. An error that it does not catch fails the simulation. */
export function spawn<T>(world: World, task: Task<T>, done: (result: T) => void = () => {}): void {
  const step = (input: unknown): void =>
    runGuarded(world, 'a client task', () => {
      const next = task.next(input);
      if (next.done) done(next.value);
      else next.value((result) => world.schedule(0, () => step(result)), world);
    });
  step(undefined);
}

/** Waits until `start` calls back, and returns the callback's argument. */
export function* wait<T>(start: (resume: (result: T) => void, world: World) => void): Task<T> {
  return (yield start) as T;
}

/** Waits for some virtual time. */
export function sleep(delayMs: number): Task {
  return wait<void>((resume, world) => world.schedule(delayMs, resume));
}

/** Returns the result of a task, or the `RingkeepError` that it has thrown. */
export function* settled<T>(task: Task<T>): Task<T | RingkeepError> {
  try {
    return yield* task;
  } catch (error) {
    if (error instanceof RingkeepError) return error;
    throw error;
  }
}

/** Returns a result, or throws it if it is an error. */
export function unwrap<T>(result: T | RingkeepError): T {
  if (result instanceof RingkeepError) throw result;
  return result;
}

/** Runs tasks concurrently, and returns the result or error of each once all have ended. */
export function* allSettled<T>(tasks: readonly Task<T>[]): Task<(T | RingkeepError)[]> {
  const results: (T | RingkeepError)[] = [];
  let running = tasks.length;
  if (running === 0) return results;
  yield* wait<void>((resume, world) => {
    for (const [at, task] of tasks.entries())
      spawn(world, settled(task), (result) => {
        results[at] = result;
        if (--running === 0) resume();
      });
  });
  return results;
}

/** Like `allSettled`, but throws the error of the first task that has failed. */
export function* all<T>(tasks: readonly Task<T>[]): Task<T[]> {
  return (yield* allSettled(tasks)).map(unwrap);
}
