/**
 * How a simulated router calls etcd. Promises cannot run on virtual time, so a task is a generator in which
 * `yield*` takes the place of `await`. The tasks are those of the production election and of `term-store.ts`.
 * INVARIANT: a task runs only inside its process: not while that is paused, and never after its end.
 */
import { RingkeepError } from '../../../src/common/errors.ts';
import type { SimEtcd } from './sim-etcd.ts';
import type { SimProcess } from './sim-process.ts';

/** One request to the simulated etcd. */
export interface Call {
  readonly timeoutMs: number;
  readonly isLocal: boolean;
  /** Runs in etcd. */
  effect(): unknown;
}

/** Work that waits for etcd now and then. */
export type Task<T = void> = Generator<Call, T, unknown>;

/** Has `effect` run in etcd, and returns its result. Throws RingkeepError UNAVAILABLE if that is not here in time. */
export function* call<T>(timeoutMs: number, effect: () => T, isLocal = false): Task<T> {
  return (yield { timeoutMs, effect, isLocal }) as T;
}

/** Begins a task. */
export function launch(etcd: SimEtcd, process: SimProcess, task: Task): void {
  const advance = (step: IteratorResult<Call, void>): void => {
    if (step.done) return;
    const { timeoutMs, effect, isLocal } = step.value;
    let isOpen = true;
    const cancel = process.after(timeoutMs, () => {
      isOpen = false;
      advance(task.throw(new RingkeepError('UNAVAILABLE', 'etcd does not answer', 'unknown')));
    });
    const onResult = (result: unknown): void => {
      cancel();
      if (isOpen) advance(task.next(result));
    };
    etcd.deliverCall(process.id, effect, (result) => process.enter(() => onResult(result)), isLocal);
  };
  advance(task.next());
}

/** Returns a caught error if it is an expected failure, and throws it otherwise. */
export function requireExpected(error: unknown): RingkeepError {
  if (error instanceof RingkeepError) return error;
  throw error;
}
