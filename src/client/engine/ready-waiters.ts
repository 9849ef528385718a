/**
 * Tracks the callers of `db.ready()` that are waiting for a connection to the cluster. They have no timers of
 * their own; the periodic timeout check in runner.ts enforces their deadlines.
 */
import { RingkeepError } from '../../common/errors.ts';
import { copyError } from './retry-decision.ts';

interface Waiter {
  readonly deadline: number;
  readonly resolve: () => void;
  readonly reject: (error: RingkeepError) => void;
}

/** The calls of `db.ready()` that are waiting for a connection. */
export class ReadyWaiters {
  #waiters: Waiter[] = [];

  get size(): number {
    return this.#waiters.length;
  }

  /**
   * Returns a promise that `resolveAll` resolves and `rejectAll` rejects. It rejects with UNAVAILABLE at
   * `deadline` (monotonic ms).
   */
  wait(deadline: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ deadline, resolve, reject });
    });
  }

  resolveAll(): void {
    for (const waiter of this.#waiters.splice(0)) waiter.resolve();
  }

  rejectAll(error: RingkeepError): void {
    for (const waiter of this.#waiters.splice(0)) waiter.reject(copyError(error));
  }

  /**
   * Rejects the waiters whose deadline has passed, with the connection error as the cause if one is known.
   */
  expire(now: number, connectionError: RingkeepError | null): void {
    const due = this.#waiters.filter((waiter) => now >= waiter.deadline);
    if (due.length === 0) return;
    this.#waiters = this.#waiters.filter((waiter) => now < waiter.deadline);
    const text =
      connectionError === null ? 'timeout while connecting to the cluster' : connectionError.message;
    const error = new RingkeepError('UNAVAILABLE', text, 'not_applied', {
      cause: connectionError ?? undefined,
    });
    for (const waiter of due) waiter.reject(copyError(error));
  }
}
