/** Provides the waiting and retrying of consumers, which run for ever and must outlast every outage. */

import { setTimeout as delay } from 'node:timers/promises';
import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { isPermanentDataLoss, retryClass } from '../engine/index.ts';

/** The pause after an error of the cluster. The failed call has already made retries of its own. */
export const RETRY_PAUSE_MS = 250;

/** The errors that waiting does not end. */
const FATAL_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'CLOSED',
  'FORMAT_TOO_NEW',
  'INVALID_ARGUMENT',
  'PERMISSION_DENIED',
  'TLS_FAILED',
  'TOO_OLD',
  'UNAUTHENTICATED',
  'VERSION_MISMATCH',
  'WRONG_CLUSTER',
]);

/** Returns whether an error of a consumer's own calls must stop the consumer. */
export function isFatal(error: unknown): boolean {
  return !(error instanceof RingkeepError) || FATAL_CODES.has(error.code) || isPermanentDataLoss(error);
}

/** Returns whether an error shows that the cluster serves reads, but takes no new values at present. */
export function refusesWrites(error: unknown): boolean {
  return error instanceof RingkeepError && (error.code === 'DISK_FULL' || error.code === 'READ_ONLY');
}

/** Returns whether an error shows that the cluster cannot serve a call at present, whatever its arguments are. */
export function isOutage(error: unknown): boolean {
  if (!(error instanceof RingkeepError) || isFatal(error)) return false;
  const { code, outcome } = error;
  // The caller's own function can cause these two: by taking too long, or by aborting its signal.
  if (code === 'DEADLINE_EXCEEDED' || code === 'CANCELLED') return outcome === 'unknown';
  return refusesWrites(error) || retryClass(code) !== 'never';
}

/** Resolves after `ms` of real time, or as soon as `signal` is aborted. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return delay(ms, undefined, { signal }).catch(() => undefined);
}

/** Repeats `call` until it succeeds, and reports each error. Rejects with a fatal error, or once `signal` is aborted. */
export async function retryTransient<R>(
  call: () => Promise<R>,
  signal: AbortSignal,
  report: (error: unknown) => void,
): Promise<R> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (isFatal(error) || signal.aborted) throw error;
      report(error);
      await pause(RETRY_PAUSE_MS, signal);
      if (signal.aborted) throw error;
    }
  }
}
