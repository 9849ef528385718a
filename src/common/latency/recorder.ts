/** Holds the latency histograms of one node or router, one for each operation. */
import { type HistogramData, LatencyHistogram } from './histogram.ts';

/** The latencies of the successful calls that a process has answered since it started. */
export interface LatencyData {
  readonly operations: Readonly<Record<string, HistogramData>>;
}

/** The operations whose latency is measured. Watches, reservations and snapshots wait by design. */
const OPERATIONS = [
  'get',
  'put',
  'delete',
  'increment',
  'scan',
  'touch',
  'batch',
  'salt',
  'transact',
  'validate',
] as const;

/** Records the latency of successful calls by operation. */
export class LatencyRecorder {
  readonly #histograms = new Map<string, LatencyHistogram>(
    OPERATIONS.map((operation) => [operation, new LatencyHistogram()]),
  );

  /**
   * Records a request that carried `calls` calls and took `ms`. If it coalesced writes, `deletes` of its
   * calls are deletes and the others are puts.
   */
  record(operation: string, calls: number, deletes: number, ms: number): void {
    if (deletes > 0) this.#histograms.get('delete')!.record(ms, deletes);
    if (calls > deletes) this.#histograms.get(operation)?.record(ms, calls - deletes);
  }

  toData(): LatencyData {
    const operations = [...this.#histograms].map(([name, histogram]) => [name, histogram.toData()]);
    return { operations: Object.fromEntries(operations) };
  }
}
