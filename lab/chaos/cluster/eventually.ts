/** Waits for a condition by polling. The tests wait with it too (test/support/wait.ts). */
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises';
import { RingkeepError } from '#src/common/errors.ts';

/**
 * The timeout for a cluster to become healthy, in ms. It is meant to catch a cluster that never recovers, not
 * a slow one, and is generous because the machine may be shared.
 */
export const HEALTHY_TIMEOUT_MS = 60_000;
const POLL_MS = 25;

/**
 * Polls `probe` until it returns something other than null or false, and resolves with that. While the probe is not
 * satisfied, it can return `notYet(reason)`, which records the reason and returns null. On timeout, rejects with
 * RingkeepError NOT_READY and the last recorded reason. An error of the probe ends the wait at once.
 */
export async function eventually<T>(
  description: string,
  probe: (notYet: (text: string) => null) => Promise<T | null | false> | T | null | false,
  timeoutMs: number = HEALTHY_TIMEOUT_MS,
  pollMs: number = POLL_MS,
): Promise<T> {
  const startedAt = performance.now();
  let reason = '';
  const notYet = (text: string): null => {
    reason = text;
    return null;
  };
  for (;;) {
    const result = probe(notYet);
    const value = await result;
    if (value !== null && value !== false) return value;
    const waitedMs = performance.now() - startedAt;
    if (waitedMs > timeoutMs)
      throw new RingkeepError(
        'NOT_READY',
        `timeout after ${timeoutMs} ms waiting for ${description} (${reason})`,
      );
    // A synchronous probe makes no calls, so it is cheap enough to be repeated more often at first.
    const pauseMs = result instanceof Promise ? pollMs : Math.min(pollMs, waitedMs / 10);
    await (pauseMs < 1 ? nextTurn() : delay(pauseMs));
  }
}
