/**
 * Runs a benchmark from start to finish: starts the cluster and the client processes, loads the records, and
 * performs the runs, either at one rate or at rising rates up to the knee (the highest sustained rate). The
 * modules in report/ analyze the results.
 * INVARIANT: every process started here is stopped, even on failure.
 */
import { plainEndpoint } from '#src/cli/shared/index.ts';
import { ownerOf, partitionMapOf } from '#src/common/partition-map.ts';
import { Clients } from './load/clients.ts';
import { percentileMs } from './load/histogram.ts';
import type { Job, RunPlan } from './load/messages.ts';
import { monotonicMs } from './load/monotonic.ts';
import type { Progress } from './progress.ts';
import type { RunEvent } from './report/events.ts';
import { nextRate, type SweepPoint } from './report/knee.ts';
import { mergeRuns, type Step } from './report/merge.ts';
import { RunCollector, type RunResult } from './report/run-result.ts';
import { attachCluster, type ClusterUnderTest, spawnCluster } from './servers/cluster.ts';
import { analyzeFailover, type Kill, killDuring } from './servers/failover.ts';
import { fileSystemOf } from './servers/machine.ts';
import { ServerSampler } from './servers/sampler.ts';
import type { Settings } from './settings.ts';
import type { BalanceTotal } from './workload/accounts.ts';
import { Records } from './workload/records.ts';
import { isTransferWorkload } from './workload/workload.ts';

/** Describes the cluster that was benchmarked. */
export interface ClusterInfo {
  readonly clusterId: string;
  readonly nodes: number;
  readonly partitions: number;
  readonly replicationFactor: number;
  readonly spawned: boolean;
  /** The file system type of the data directory. Null if the benchmark did not start the cluster. */
  readonly fileSystem: string | null;
  /** Servers whose CPU and memory are sampled. */
  readonly sampled: readonly string[];
}

export interface LoadResult {
  readonly records: number;
  readonly elapsedMs: number;
}

/** The raw results of a whole benchmark. */
export interface Experiment {
  readonly startedAt: Date;
  readonly cluster: ClusterInfo;
  readonly load: LoadResult | null;
  /** The runs, grouped by target rate, in execution order. Only a rate sweep has more than one group. */
  readonly steps: readonly Step[];
  /** The sum of all balances. Present only for the transfer workload. */
  readonly total?: BalanceTotal;
}

/**
 * A task that runs concurrently with a benchmark run. It receives the bounds of the measured period, in
 * monotonic ms.
 */
export type BackgroundTask = (run: { readonly measureFrom: number; readonly endAt: number }) => Promise<void>;

/** The delay between planning a run and starting it, in which the client processes get ready. */
const RUN_START_DELAY_MS = 200;
/**
 * The throughput assumed for a run without a target rate, in operations per second. It is used to estimate
 * the number of operations in advance.
 */
const ASSUMED_CLOSED_LOOP_RATE = 20_000;
const LOAD_IN_FLIGHT = 256;

class Benchmark {
  readonly #settings: Settings;
  readonly #cluster: ClusterUnderTest;
  readonly #clients: Clients;
  readonly #progress: Progress;
  readonly #background: BackgroundTask | null;
  #runs = 0;

  constructor(
    settings: Settings,
    cluster: ClusterUnderTest,
    clients: Clients,
    progress: Progress,
    background: BackgroundTask | null,
  ) {
    this.#settings = settings;
    this.#cluster = cluster;
    this.#clients = clients;
    this.#progress = progress;
    this.#background = background;
  }

  async load(): Promise<LoadResult> {
    const { workload, inFlightMax } = this.#settings;
    const from = monotonicMs();
    this.#progress.log(`loading ${workload.recordCount} records`);
    const records = await this.#clients.load(Math.min(inFlightMax, LOAD_IN_FLIGHT), (loaded) =>
      this.#progress.log(`loaded ${loaded} of ${workload.recordCount} records`),
    );
    return { records, elapsedMs: monotonicMs() - from };
  }

  /** Performs all runs. In the transfer workload, adds up the balances before and after them. */
  async measure(): Promise<Pick<Experiment, 'steps' | 'total'>> {
    if (!isTransferWorkload(this.#settings.workload)) return { steps: await this.#steps() };
    const before = await this.#clients.sumBalances(null);
    const steps = await this.#steps();
    return { steps, total: { before, after: await this.#clients.sumBalances(before) } };
  }

  async #steps(): Promise<Step[]> {
    const { sweep, rate } = this.#settings;
    if (sweep === null) return [await this.#step(rate)];
    const steps: Step[] = [];
    const points: SweepPoint[] = [];
    for (let next = nextRate(points, sweep); next !== null; next = nextRate(points, sweep)) {
      const step = await this.#step(next);
      const merged = mergeRuns(step.runs);
      steps.push(step);
      const { offered, throughput: achieved, all } = merged;
      points.push({ rate: next, offered, achieved, p99Ms: percentileMs(all, 99) });
    }
    return steps;
  }

  async #step(rate: number | null): Promise<Step> {
    const { runs, kill } = this.#settings;
    const results: RunResult[] = [];
    for (let run = 1; run <= runs; run += 1) {
      this.#progress.logRunStart(run, runs, rate);
      results.push(await this.#run(rate));
      if (kill !== null && run < runs) await this.#cluster.waitUntilHealthy();
    }
    return { rate, runs: results };
  }

  #plan(rate: number | null): RunPlan {
    const { warmUpMs, durationMs, operations, arrival, inFlightMax, drainMs, spin, kill, seed } =
      this.#settings;
    this.#runs += 1;
    return {
      startAt: monotonicMs() + RUN_START_DELAY_MS,
      recordGaps: kill !== null || this.#background !== null,
      // Each run gets a different but reproducible sequence of arrival times.
      seed: seed + this.#runs * 1_000_000,
      warmUpMs,
      durationMs,
      operations,
      rate,
      arrival,
      inFlightMax,
      drainMs,
      spin,
    };
  }

  async #run(rate: number | null): Promise<RunResult> {
    const plan = this.#plan(rate);
    const measureFrom = plan.startAt + plan.warmUpMs;
    const collector = new RunCollector();
    const sampler = new ServerSampler(() => this.#cluster.servers(), measureFrom);
    const waiting = new Map<number, number>();
    const rows = this.#progress.startRows(measureFrom, collector, () =>
      [...waiting.values()].reduce((sum, count) => sum + count, 0),
    );
    const seenEvents = this.#cluster.events.length;
    const endAt = measureFrom + (plan.durationMs ?? 0);
    const killing = this.#kill(measureFrom);
    const background = this.#background?.({ measureFrom, endAt });
    // Prevent unhandled rejections: the node kill and the background task are awaited only after the client
    // processes have finished, and may fail before then.
    for (const task of [killing, background]) task?.catch(() => {});
    try {
      const reports = await this.#clients.run(plan, (update) => {
        waiting.set(update.process, update.waiting);
        collector.add(update.interval);
      });
      const kill = await killing;
      await background;
      const analysis =
        kill === null
          ? null
          : analyzeFailover(
              kill,
              reports.map(({ gaps }) => gaps),
              { measureFrom, endAt },
            );
      const { durationMs, operations } = plan;
      return collector.finish({ rate, measureFrom, durationMs, operations }, reports, {
        servers: sampler.stop(),
        events: [
          ...(analysis?.events ?? []),
          ...this.#processEvents(seenEvents, measureFrom, kill?.node ?? null),
        ].sort((a, b) => a.second - b.second),
        failover: analysis?.failover ?? null,
      });
    } finally {
      sampler.stop();
      rows();
      // Wait for the background task, so that it can undo its changes to the cluster.
      await background?.catch(() => {});
    }
  }

  async #kill(measureFrom: number): Promise<Kill | null> {
    const { kill, durationMs, workload, drainMs } = this.#settings;
    if (kill === null) return null;
    const { partitions, splits } = await this.#cluster.status();
    const map = partitionMapOf(splits ?? { partitions: partitions.length });
    const hotKey = new Records({ ...workload, part: 0, parts: 1 }).key(0);
    const isHot = workload.requestDistribution === 'hotkey';
    const hotPartition = isHot ? ownerOf(Buffer.from(hotKey), map) : null;
    const until = measureFrom + (durationMs ?? 0) + drainMs;
    const killing = await killDuring(this.#cluster, kill, { measureFrom, until, hotPartition });
    this.#progress.log(`killed ${killing.node}`);
    return killing;
  }

  #processEvents(from: number, measureFrom: number, killed: string | null): RunEvent[] {
    return this.#cluster.events.slice(from).flatMap(({ node, event, at, reason }): RunEvent[] => {
      const second = (at - measureFrom) / 1_000;
      if (event === 'restarted') return [{ event: 'node back', second, detail: `${node} was restarted` }];
      // The exit of the killed node is already reported as the `kill` event.
      return node === killed ? [] : [{ event: 'ended', second, detail: `${node} ${reason}` }];
    });
  }
}

async function readClusterInfo(cluster: ClusterUnderTest): Promise<ClusterInfo> {
  const { clusterId, nodes, partitions, replicationFactor } = await cluster.status();
  const { spawned, dataDirectory } = cluster;
  return {
    clusterId,
    nodes: nodes.length,
    partitions: partitions.length,
    replicationFactor,
    spawned,
    fileSystem: dataDirectory === null ? null : fileSystemOf(dataDirectory),
    sampled: cluster.servers().map(({ name }) => name),
  };
}

/** Builds the job description that is sent to the client processes. */
export function createJob(
  settings: Settings,
  url: string,
  access = settings.access ?? {},
): Omit<Job, 'part' | 'parts'> {
  const { mode, ack, read, requestTimeoutMs, workload, operations, durationMs, warmUpMs, rate, runs } =
    settings;
  const seconds = ((durationMs ?? 0) + warmUpMs) / 1_000;
  const expectedOperations = runs * (operations ?? seconds * (rate ?? ASSUMED_CLOSED_LOOP_RATE));
  const { seed, variant = {}, tail = false } = settings;
  return {
    url,
    access,
    mode,
    ack,
    read,
    requestTimeoutMs,
    workload,
    expectedOperations,
    seed,
    variant,
    tail,
  };
}

/** Settles like `work`, or rejects with the abort reason of `stopped` if that signal fires first. */
export async function unlessStopped<T>(work: Promise<T>, stopped: AbortSignal): Promise<T> {
  // Prevent an unhandled rejection if `work` fails after the abort.
  work.catch(() => {});
  stopped.throwIfAborted();
  return Promise.race([
    work,
    new Promise<never>((_, reject) => {
      stopped.addEventListener('abort', () => reject(stopped.reason as Error), { once: true });
    }),
  ]);
}

/**
 * Runs a benchmark. Rejects with RingkeepError, or with the reason of the abort signal `stopped`. If
 * `warmClients` is given, those running client processes are reused instead of starting `settings.processes`
 * new ones, and the caller must close them. The `background` task runs concurrently with every run.
 */
export async function runExperiment(
  settings: Settings,
  progress: Progress,
  stopped: AbortSignal,
  warmClients: Clients | null = null,
  background: BackgroundTask | null = null,
): Promise<Experiment> {
  const startedAt = new Date();
  if (settings.url === null) progress.log('starting a cluster');
  const cluster = await (settings.url === null
    ? spawnCluster(settings.spawn, stopped)
    : attachCluster(settings.endpoint ?? plainEndpoint(settings.url), settings.servers, settings.access));
  const clients = warmClients ?? new Clients(settings.processes);
  const benchmark = new Benchmark(settings, cluster, clients, progress, background);
  const work = async (): Promise<Experiment> => {
    await clients.connect(createJob(settings, cluster.url, await cluster.accessFor(settings.workload)));
    const load = settings.load ? await benchmark.load() : null;
    return { startedAt, cluster: await readClusterInfo(cluster), load, ...(await benchmark.measure()) };
  };
  try {
    return await unlessStopped(work(), stopped);
  } finally {
    if (warmClients === null) await clients.close();
    await cluster.stop();
  }
}
