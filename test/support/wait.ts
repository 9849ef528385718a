/** Waits in tests: `eventually` for a condition or a value, and `soon`, which is built on it, for assertions. */
import { eventually } from '../../lab/chaos/cluster/eventually.ts';

export { eventually };

/** The limit of a wait, and the longest pause between two checks, in ms. */
interface Polling {
  readonly timeout?: number;
  readonly interval?: number;
}

/** Vitest's asynchronous assertions are thenables, but not promises. */
function isThenable<T>(value: T | PromiseLike<T>): value is PromiseLike<T> {
  return typeof (value as PromiseLike<T> | undefined)?.then === 'function';
}

/** Repeats `check` until it does not throw, and resolves with its result. On timeout, rejects with its last error. */
export async function soon<T>(
  check: () => T | PromiseLike<T>,
  { timeout, interval }: Polling = {},
): Promise<T> {
  let lastError: unknown;
  const passed = (value: T) => ({ value });
  const failed = (error: unknown): null => {
    lastError = error;
    return null;
  };
  const probe = () => {
    try {
      const result = check();
      return isThenable(result) ? Promise.resolve(result).then(passed, failed) : passed(result);
    } catch (error) {
      return failed(error);
    }
  };
  try {
    return (await eventually('a check to pass', probe, timeout, interval)).value;
  } catch {
    throw lastError;
  }
}
