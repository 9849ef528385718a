/**
 * Builds a node's part of a cluster sample. The calls that came straight from clients are counted apart,
 * because the routers count those that they forward.
 */

import { ProcessMeter } from '../../admin/process-meter.ts';
import { callCounters, isCountedError, type LocalSample } from '../../admin/samples/index.ts';
import { LatencyRecorder } from '../../common/latency/index.ts';
import type { NodeStatus, Reply } from '../../wire/protocol/index.ts';
import type { RequestHandle } from '../core/index.ts';
import type { WriteGroup } from './node-latency.ts';

function add(counts: Map<string, number>, name: string, calls: number): void {
  counts.set(name, (counts.get(name) ?? 0) + calls);
}

/** Holds the counters of a node that only samples need. */
export class NodeSampler {
  /** The ids of the open streams whose caller is a client and not a router. */
  readonly directStreams = new Set<number>();
  readonly #meter = new ProcessMeter();
  readonly #direct = new LatencyRecorder();
  /** The number of calls that got an error, by operation. */
  readonly #errors = new Map<string, number>();
  readonly #directErrors = new Map<string, number>();

  /** Counts the `calls` calls of a request that is answered at `now`. */
  onReply(handle: RequestHandle, { failure, end }: Reply, calls: number, now: number): void {
    const { operation, receivedAt, queuedMs } = handle;
    if (receivedAt === null || !end) return;
    const isDirect = this.directStreams.has(handle.connection);
    if (!failure) {
      if (isDirect) this.#direct.record(operation, calls, handle.deletes, now - receivedAt + queuedMs);
    } else if (isCountedError(failure.code)) {
      add(this.#errors, operation, calls);
      if (isDirect) add(this.#directErrors, operation, calls);
    }
  }

  /** Counts successful writes of one connection. */
  onWriteGroup(connection: number, group: WriteGroup): void {
    if (this.directStreams.has(connection))
      this.#direct.record('put', group.calls, group.deletes, group.totalMs);
  }

  /** Returns the node's sample. `requests` holds the latencies of all its successful calls. */
  sample(requests: LatencyRecorder, { diskBytes, draining, vitals }: NodeStatus): LocalSample {
    const calls = callCounters(requests.toData(), this.#errors);
    const directCalls = callCounters(this.#direct.toData(), this.#directErrors);
    const space = vitals?.diskTotalBytes ? vitals : null;
    return {
      ...this.#meter.sample({ calls, directCalls }),
      draining,
      disk: {
        usedBytes: diskBytes,
        freeBytes: space?.diskFreeBytes ?? null,
        totalBytes: space?.diskTotalBytes ?? null,
      },
      followers: (vitals?.followers ?? []).map(({ node, entries, lagMs }) => ({ node, entries, ms: lagMs })),
    };
  }
}
