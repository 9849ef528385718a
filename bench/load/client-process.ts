/**
 * The entry point of a benchmark client process. The benchmark command forks it and controls it through IPC
 * messages, and it exits when the command does. Its SDK clients and record state persist between runs.
 */

import { type EventLoopUtilization, performance } from 'node:perf_hooks';
import { connect, type Keyspace, type RingkeepClient } from '#src/client/index.ts';
import { messageWithoutCode, RingkeepError } from '#src/common/errors.ts';
import type { PartitionMap } from '#src/common/partition-map.ts';
import { createRandom } from '#src/common/random.ts';
import { formatBalance, OPENING_BALANCE } from '../workload/accounts.ts';
import {
  expectedRecords,
  isTransferWorkload,
  OperationGenerator,
  valueBytesMax,
} from '../workload/workload.ts';
import { createArrivals } from './arrivals.ts';
import { GapRecorder } from './gaps.ts';
import { encodeHistogram } from './histogram.ts';
import { Loop, type LoopDependencies, type LoopOptions, type Slot } from './loop.ts';
import type { ClientReport, FromClient, Job, RunPlan, ToClient } from './messages.ts';
import { monotonicMs } from './monotonic.ts';
import { Recorder } from './recorder.ts';
import {
  createDependentTarget,
  createTarget,
  createTimedTarget,
  describeFailure,
  type Target,
  targetPerSlot,
} from './target.ts';
import { createTransferTarget, sumBalances } from './transfer.ts';

const TICK_MS = 1;
/**
 * The SDK's limit on pending operations is set so high that the SDK never rejects one. The benchmark limits
 * concurrency itself, with `inFlightMax`.
 */
const CLIENT_OPERATIONS_MAX = 1e6;
const CLIENT_BYTES_MAX = 2 ** 32;
const LOAD_ATTEMPTS = 5;

function send(message: FromClient): void {
  process.send?.(message);
}

function everyTick(pump: () => void): () => void {
  const timer = setInterval(pump, TICK_MS);
  return () => clearInterval(timer);
}

function everyTurn(pump: () => void): () => void {
  let stopped = false;
  const turn = (): void => {
    if (stopped) return;
    pump();
    setImmediate(turn);
  };
  setImmediate(turn);
  return () => {
    stopped = true;
  };
}

/** Measures the CPU time and event loop utilization of this process since construction. */
class Usage {
  readonly #cpu = process.cpuUsage();
  readonly #loop: EventLoopUtilization = performance.eventLoopUtilization();
  readonly #at = monotonicMs();

  now(): { readonly cpuMs: number; readonly busy: number; readonly elapsedMs: number } {
    const { user, system } = process.cpuUsage(this.#cpu);
    const { utilization } = performance.eventLoopUtilization(this.#loop);
    return { cpuMs: (user + system) / 1_000, busy: utilization, elapsedMs: monotonicMs() - this.#at };
  }
}

function wait(untilMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, Math.max(0, untilMs - monotonicMs())));
}

/** An SDK client and its handle for the workload's keyspace. */
interface Connection {
  readonly client: RingkeepClient;
  readonly space: Keyspace<Uint8Array>;
}

class ClientProcess {
  readonly #job: Job;
  /** The SDK clients of this process. There is at least one, and the first loads the records. */
  readonly #connections: readonly Connection[];
  readonly #sequence: OperationGenerator;
  /** The keyspace of the transfer workload. Null in other workloads. */
  readonly #accounts: Keyspace<string> | null;
  #partitionMap: PartitionMap = { basePartitions: 0, partitions: 0 };

  constructor(job: Job) {
    const { url, mode, ack, requestTimeoutMs, workload, part, parts } = job;
    const limits = { operationsMax: CLIENT_OPERATIONS_MAX, operationBytesMax: CLIENT_BYTES_MAX };
    this.#job = job;
    this.#connections = Array.from({ length: job.variant.clients ?? 1 }, () => {
      const client = connect(url, { ...job.access, mode, requestTimeoutMs, ...limits });
      return { client, space: client.keyspace<Uint8Array>(workload.table, { codec: 'bytes', ack }) };
    });
    this.#accounts = isTransferWorkload(workload)
      ? this.#connections[0]!.client.keyspace<string>(workload.table, { codec: 'string', ack })
      : null;
    const expected = expectedRecords(workload, job.expectedOperations);
    this.#sequence = new OperationGenerator(workload, { part, parts, seed: job.seed, expected });
  }

  async open(): Promise<number> {
    const maps = await Promise.all(this.#connections.map(({ client }) => client.partitionMap()));
    this.#partitionMap = maps[0]!;
    return this.#partitionMap.partitions;
  }

  /**
   * Writes this process's share of the records, starting at record number `from`, and resolves with their
   * count. Rejects with the last error if a record cannot be written.
   */
  async load(inFlightMax: number, from: number): Promise<number> {
    const { workload, part, parts } = this.#job;
    const { records } = this.#sequence;
    let next = from + ((part + parts - (from % parts)) % parts);
    let loaded = 0;
    const worker = async (): Promise<void> => {
      for (; next < workload.recordCount; ) {
        const record = next;
        next += parts;
        await this.#write(records.key(record));
        loaded += 1;
      }
    };
    const progress = setInterval(() => send({ type: 'loading', records: loaded }), 1_000);
    try {
      await Promise.all(Array.from({ length: inFlightMax }, worker));
    } finally {
      clearInterval(progress);
    }
    return loaded;
  }

  async #write(key: string): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        if (this.#accounts === null) await this.#connections[0]!.space.put(key, this.#sequence.value(key));
        else await this.#accounts.put(key, formatBalance(OPENING_BALANCE));
        return;
      } catch (error) {
        // Retrying is safe even if the failed attempt was applied, because a record may be overwritten.
        if (attempt === LOAD_ATTEMPTS) throw error;
      }
    }
  }

  sumBalances(expected: number | null): Promise<number> {
    return sumBalances(this.#accounts!, expected);
  }

  async run(plan: RunPlan): Promise<ClientReport> {
    const measureFrom = plan.startAt + plan.warmUpMs;
    const endAt = plan.durationMs === null ? Number.POSITIVE_INFINITY : measureFrom + plan.durationMs;
    let loop: Loop | null = null;
    const recorder = new Recorder(measureFrom, (interval) => {
      send({ type: 'interval', interval, inFlight: loop?.inFlight ?? 0, waiting: loop?.waiting ?? 0 });
    });
    const gaps = plan.recordGaps ? new GapRecorder(this.#partitionMap.partitions, measureFrom) : null;
    loop = new Loop(
      this.#loopOptions(plan, measureFrom, endAt),
      this.#loopDependencies(plan, gaps),
      recorder,
    );
    await wait(plan.startAt);
    const usage = this.#usageBetween(measureFrom, endAt);
    await loop.run();
    recorder.flush();
    return {
      totals: loop.totals,
      ...usage(),
      rssBytes: process.memoryUsage.rss(),
      startDelay: plan.rate === null ? null : encodeHistogram(loop.startDelay),
      tail: loop.tail.buckets(),
      attempts: loop.attempts,
      gaps: gaps?.end(Math.max(monotonicMs(), measureFrom)) ?? [],
    };
  }

  #loopOptions(plan: RunPlan, measureFrom: number, endAt: number): LoopOptions {
    const { part, parts } = this.#job;
    const { rate, arrival: kind, startAt: from } = plan;
    const random = createRandom(plan.seed);
    return {
      arrivals: rate === null ? null : createArrivals({ kind, rate, from, part, parts }, random),
      inFlightMax: plan.inFlightMax,
      measureFrom,
      endAt,
      drainUntil: endAt + plan.drainMs,
      operationsMax: plan.operations ?? Number.POSITIVE_INFINITY,
    };
  }

  #target(trackPartition: boolean): Target {
    const { workload, read, part, variant } = this.#job;
    const { dependent } = variant;
    const optionsOf = (slot: number) => ({
      ...this.#connections[slot % this.#connections.length]!,
      table: workload.table,
      valueBytes: valueBytesMax(workload),
      read,
      trackPartition,
      sequence: this.#sequence,
      partitionMap: this.#partitionMap,
    });
    if (this.#accounts !== null) return createTransferTarget(this.#accounts, optionsOf(0));
    if (dependent !== undefined) {
      return targetPerSlot((slot) => createDependentTarget(optionsOf(slot), dependent, `${part}-${slot}`));
    }
    if (this.#job.tail) return targetPerSlot((slot) => createTimedTarget(optionsOf(slot)));
    if (this.#connections.length === 1) return createTarget(optionsOf(0));
    return targetPerSlot((slot) => createTarget(optionsOf(slot)));
  }

  #loopDependencies(plan: RunPlan, gaps: GapRecorder | null): LoopDependencies {
    const recordSuccess = (slot: Slot, now: number) => gaps?.success(slot.partition, now);
    return {
      now: monotonicMs,
      plan: (planned) => this.#sequence.next(planned),
      issue: this.#target(gaps !== null),
      describe: describeFailure,
      eachTick: plan.spin ? everyTurn : everyTick,
      ...(gaps === null ? {} : { succeeded: recordSuccess }),
    };
  }

  /**
   * Starts tracking resource usage between `from` and `to`. Returns a function that reports the usage in that
   * period, or in the part that has elapsed so far.
   */
  #usageBetween(from: number, to: number): () => ReturnType<Usage['now']> {
    let usage: Usage | null = null;
    let ended: ReturnType<Usage['now']> | null = null;
    const starting = setTimeout(() => {
      usage = new Usage();
    }, from - monotonicMs());
    const ending = Number.isFinite(to)
      ? setTimeout(() => {
          ended = usage?.now() ?? null;
        }, to - monotonicMs())
      : undefined;
    return () => {
      clearTimeout(starting);
      clearTimeout(ending);
      return ended ?? (usage ?? new Usage()).now();
    };
  }

  async close(): Promise<void> {
    await Promise.all(this.#connections.map(({ client }) => client.close()));
  }
}

let current: ClientProcess | null = null;

async function handleMessage(message: ToClient): Promise<void> {
  if (message.type === 'connect') {
    await current?.close();
    current = new ClientProcess(message.job);
    send({ type: 'connected', partitions: await current.open() });
    return;
  }
  if (message.type === 'load') {
    send({ type: 'loaded', records: (await current?.load(message.inFlightMax, message.from)) ?? 0 });
  } else if (message.type === 'run' && current !== null) {
    send({ type: 'done', report: await current.run(message.plan) });
  } else if (message.type === 'sum' && current !== null) {
    send({ type: 'summed', total: await current.sumBalances(message.expected) });
  } else if (message.type === 'close') {
    await current?.close();
    process.disconnect();
  }
}

process.on('message', (message: ToClient) => {
  handleMessage(message).catch((error: unknown) => {
    const known = error instanceof RingkeepError;
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    send({
      type: 'error',
      code: known ? error.code : 'INTERNAL',
      message: known ? messageWithoutCode(error) : text,
    });
  });
});
// Exit when the parent process does. A terminal sends SIGINT to the parent and to this process; it is ignored
// here so that the parent controls the shutdown.
process.on('disconnect', () => process.exit(0));
process.on('SIGINT', () => {});
