/**
 * Carries the calls of a simulated router to etcd, and runs the generators of its election.
 * INVARIANT: calls are sent and answered only inside their process: not while that is paused, and never after its end.
 */
import { RingkeepError } from '../../../src/common/errors.ts';
import type { SimEtcd } from './sim-etcd.ts';
import type { SimProcess } from './sim-process.ts';

/** What a task waits for. */
export type Call = Promise<unknown>;

/** Work of the election that waits for etcd now and then. */
export type Task<T = void> = Generator<Call, T, unknown>;

/** Waits for a promise in a task. */
export function* waitFor<T>(call: Promise<T>): Task<T> {
  return (yield call) as T;
}

/** Has `effect` run in etcd, and resolves with its result. Rejects with UNAVAILABLE if that is not here in time. */
export function callEtcd<T>(
  { etcd, process }: { readonly etcd: SimEtcd; readonly process: SimProcess },
  timeoutMs: number,
  effect: () => T,
  isLocal = false,
): Promise<T> {
  return new Promise((resolve, reject) =>
    process.enter(() => {
      const cancel = process.after(timeoutMs, () =>
        reject(new RingkeepError('UNAVAILABLE', 'etcd does not answer', 'unknown')),
      );
      const onResult = (result: T): void => {
        cancel();
        resolve(result);
      };
      etcd.deliverCall(process.id, effect, (result) => process.enter(() => onResult(result)), isLocal);
    }),
  );
}

/** Begins a task. */
export function launch(process: SimProcess, task: Task): void {
  const advance = (step: IteratorResult<Call, void>): void => {
    if (step.done) return;
    step.value.then(
      (result) => process.enter(() => advance(task.next(result))),
      (error) => process.enter(() => advance(task.throw(error))),
    );
  };
  advance(task.next());
}
