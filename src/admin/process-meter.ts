/** Measures the uptime, CPU time and memory that a router or node reports in its samples. */
import { randomUUID } from 'node:crypto';
import type { LocalSample, ProcessCounters } from './samples/index.ts';

/** Measures the resource use of this process. Create it together with the counters that it accompanies. */
export class ProcessMeter {
  readonly #run = randomUUID();
  readonly #startedAt = performance.now();
  readonly #cpuAtStart = process.cpuUsage();

  /** Returns the sample of this process with the given call counters. */
  sample(calls: Pick<ProcessCounters, 'calls' | 'directCalls'>): LocalSample {
    const { user, system } = process.cpuUsage(this.#cpuAtStart);
    const uptimeMs = performance.now() - this.#startedAt;
    return {
      memoryBytes: process.memoryUsage.rss(),
      counters: { run: this.#run, uptimeMs, cpuMs: (user + system) / 1_000, ...calls },
    };
  }
}
