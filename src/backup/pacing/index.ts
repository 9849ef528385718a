/** Limits the speed of backups and restores, and runs their partitions side by side. */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '../../common/errors.ts';

/** The number of partitions that are copied or restored at a time. */
const BACKUP_PARTITIONS_AT_A_TIME = 4;

/** Waits for `ms`, or until `signal` aborts. */
export async function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  if (ms > 0) await delay(ms, undefined, signal && { signal }).catch(() => undefined);
}

/** Throws CANCELLED if `signal` has aborted. */
export function checkSignal(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new RingkeepError('CANCELLED', 'the command was interrupted');
}

/** Spreads work over time, so that it averages at most `bytesPerSecond`. */
export class Throttle {
  readonly bytesPerSecond: number;
  #nextAt = 0;

  constructor(bytesPerSecond = Number.POSITIVE_INFINITY) {
    this.bytesPerSecond = bytesPerSecond;
  }

  /** Accounts for work that was done, and resolves when the rate allows more. */
  async spend(bytes: number, signal: AbortSignal | undefined): Promise<void> {
    const now = performance.now();
    this.#nextAt = Math.max(this.#nextAt, now) + (1_000 * bytes) / this.bytesPerSecond;
    await pause(this.#nextAt - now, signal);
    checkSignal(signal);
  }
}

/**
 * Runs a job for each partition, a few at a time. After a failure, it aborts the signal of the running jobs, waits for
 * them, and rejects with the first error.
 */
export async function forEachPartition(
  partitions: readonly number[],
  outer: AbortSignal | undefined,
  job: (partition: number, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const failure = new AbortController();
  const signal = AbortSignal.any([failure.signal, ...(outer ? [outer] : [])]);
  const waiting = [...partitions];
  const work = async (): Promise<void> => {
    while (waiting.length > 0) {
      checkSignal(signal);
      await job(waiting.shift()!, signal);
    }
  };
  await Promise.all(
    Array.from({ length: BACKUP_PARTITIONS_AT_A_TIME }, () =>
      work().catch((error: unknown) => failure.abort(error)),
    ),
  );
  if (failure.signal.aborted) throw failure.signal.reason;
}
