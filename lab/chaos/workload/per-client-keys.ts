/**
 * Every client writes a key of its own and reads it, all the time, so that a fault meets all of them at work, and what any one of them
 * has to wait shows. The checker judges the keys as registers.
 */
import { keysIn, VERIFY_TIMEOUT_MS, type Workload, type WorkloadHarness } from './harness.ts';

/** What its keys begin with. */
export const PER_CLIENT_PREFIX = 'crowd';
/** Writes a second of all clients together, and as many reads: more clients do not take the processor from the cluster. */
const PER_SECOND = 50;

/** One lane that writes and one that reads for each client. */
export class PerClientKeys implements Workload {
  readonly name = 'crowd';
  readonly text = 'every client writes and reads: how long any of them waits';
  readonly #keys: string[] = [];

  start(harness: WorkloadHarness): void {
    const { clients, partitions } = harness.options;
    const paceMs = (clients * 1_000) / PER_SECOND;
    for (let at = 0; at < clients; at += 1) {
      // Clients of both kinds in every partition.
      const key = keysIn((at >> 1) % partitions, partitions, 1, `${PER_CLIENT_PREFIX}-${at}`)[0]!;
      this.#keys.push(key);
      // Not all at the same moment.
      const firstMs = (paceMs * at) / clients;
      harness.startWorker(() => harness.client(at).put(key, harness.nextValue()), paceMs, firstMs);
      harness.startWorker(() => harness.client(at).get(key), paceMs, firstMs + paceMs / 2);
    }
  }

  async verify(harness: WorkloadHarness): Promise<void> {
    await harness.client(0).getMany(this.#keys, { timeoutMs: VERIFY_TIMEOUT_MS });
    harness.markExercised('G1', this.#keys.length);
  }
}
