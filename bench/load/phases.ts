/**
 * Divides the operations of a run into those before, during and after a fault.
 * INVARIANT: an operation that the fault may have delayed counts as `during`, however late it ends.
 */
import { createHistogram, encodeHistogram, recordMs } from './histogram.ts';

export const PHASES = ['before', 'during', 'after'] as const;
export type Phase = (typeof PHASES)[number];

/** A span of time, in monotonic ms. */
export interface Period {
  readonly from: number;
  readonly to: number;
}

/** The results of one client process in one phase. */
export interface PhaseReport {
  /** The encoded latency histogram of the phase's successful operations. */
  readonly succeeded: string;
  readonly failed: number;
  /** The operations of any phase that succeeded while this one lasted. They give its throughput. */
  readonly completed: number;
}

/** Returns the index in `PHASES` of something that lasted from `from` to `to`. Any overlap with the fault is `during`. */
export function phaseOf(from: number, to: number, fault: Period): number {
  if (to < fault.from) return 0;
  return from < fault.to ? 1 : 2;
}

/** Records the operations of one client process by phase. */
export class PhaseRecorder {
  readonly #fault: Period;
  readonly #endAt: number;
  readonly #phases = PHASES.map(() => ({ succeeded: createHistogram(), failed: 0, completed: 0 }));

  /** `endAt` is the end of the measured period. */
  constructor(fault: Period, endAt: number) {
    this.#fault = fault;
    this.#endAt = endAt;
  }

  succeeded(latencyMs: number, now: number): void {
    recordMs(this.#phases[phaseOf(now - latencyMs, now, this.#fault)]!.succeeded, latencyMs);
    if (now <= this.#endAt) this.#phases[phaseOf(now, now, this.#fault)]!.completed += 1;
  }

  failed(latencyMs: number, now: number): void {
    this.#phases[phaseOf(now - latencyMs, now, this.#fault)]!.failed += 1;
  }

  reports(): PhaseReport[] {
    return this.#phases.map((phase) => ({ ...phase, succeeded: encodeHistogram(phase.succeeded) }));
  }
}
