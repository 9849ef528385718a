/**
 * Every client writes a key of its own and reads it, all the time, so that a fault meets all of them at work, and what any one of them
 * has to wait shows. The checker judges the keys as registers.
 */
import { keysIn, VERIFY_MS, type Workbench, type Workload } from './workbench.ts';

/** What its keys begin with. */
export const CROWD = 'crowd';
/** Writes a second of all clients together, and as many reads: more clients do not take the processor from the cluster. */
const PER_SECOND = 50;

/** One lane that writes and one that reads for each client. */
export class Crowd implements Workload {
  readonly name = 'crowd';
  readonly text = 'every client writes and reads: how long any of them waits';
  readonly #keys: string[] = [];

  start(bench: Workbench): void {
    const { clients, partitions } = bench.options;
    const paceMs = (clients * 1_000) / PER_SECOND;
    for (let at = 0; at < clients; at += 1) {
      // Clients of both kinds in every partition.
      const key = keysIn((at >> 1) % partitions, partitions, 1, `${CROWD}-${at}`)[0]!;
      this.#keys.push(key);
      // Not all at the same moment.
      const firstMs = (paceMs * at) / clients;
      bench.lane(() => bench.client(at).put(key, bench.value()), paceMs, firstMs);
      bench.lane(() => bench.client(at).get(key), paceMs, firstMs + paceMs / 2);
    }
  }

  async verify(bench: Workbench): Promise<void> {
    await bench.client(0).getMany(this.#keys, { timeoutMs: VERIFY_MS });
    bench.held('G1', this.#keys.length);
  }
}
