/**
 * The time of a call that is made of several operations, such as `update` or `lock`: each of them gets what is left of it, and the pauses
 * between them end with it, or when the caller aborts. It sends nothing, and knows nothing of what is waited for.
 */

import { RingkeepError } from '../../common/errors.ts';
import type { CallOptions } from '../calls/index.ts';

/** How long one call goes on. */
export class CallDeadline {
  readonly #options: Pick<CallOptions, 'signal' | 'session'>;
  /** Monotonic ms. */
  readonly #deadline: number;

  constructor({ signal, session }: CallOptions, timeoutMs: number) {
    this.#options = {
      ...(signal === undefined ? {} : { signal }),
      ...(session === undefined ? {} : { session }),
    };
    this.#deadline = performance.now() + timeoutMs;
  }

  /** Options of the next operation. */
  get nextOptions(): CallOptions {
    return { timeoutMs: Math.max(1, this.#deadline - performance.now()), ...this.#options };
  }

  /**
   * Resolves after `ms` with true, or at once with false if the time of the call is over by then. Rejects with CANCELLED, `not_applied`, when
   * the caller aborts.
   */
  async pause(ms: number): Promise<boolean> {
    if (performance.now() + ms >= this.#deadline) return false;
    const { signal } = this.#options;
    await new Promise<void>((resolve, reject) => {
      const end = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', end);
        if (!signal?.aborted) return resolve();
        const { reason: cause } = signal;
        reject(new RingkeepError('CANCELLED', 'aborted by the caller', 'not_applied', { cause }));
      };
      const timer = setTimeout(end, ms);
      if (signal?.aborted) end();
      else signal?.addEventListener('abort', end, { once: true });
    });
    return true;
  }
}
