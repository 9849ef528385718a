/**
 * Owns a temporary cluster and its client processes, for studies that measure several loads in sequence. It
 * starts the cluster, writes missing records, runs loads and stops everything. The studies decide what to
 * measure.
 * INVARIANT: no process or data remains after `close`, or after a failed `open`.
 */

import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseStatus } from '#src/admin/model/index.ts';
import { askNodes } from '#src/admin/survey/index.ts';
import { statusRequester } from '#src/cli/base/index.ts';
import type { StorageStats } from '#src/disk/storage-stats.ts';
import { createJob, runOnce, unlessStopped } from '../../experiment.ts';
import { Clients } from '../../load/clients.ts';
import { monotonicMs } from '../../load/monotonic.ts';
import type { RunResult } from '../../report/run-result.ts';
import type { BackgroundTask } from '../../run.ts';
import { type ClusterUnderTest, spawnCluster } from '../../servers/cluster.ts';
import { measureIdle } from '../../servers/idle.ts';
import type { Settings } from '../../settings.ts';
import type { Distribution } from '../../workload/choosers.ts';
import { readParameters } from '../../workload/parameters.ts';
import type { Workload } from '../../workload/workload.ts';
import type { Context } from './sections.ts';

/** The duration, warm-up and number of client processes of each run in a study. */
export interface StudyOptions {
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly processes: number;
}

/** The directory, abort signal and logging functions of a running study, together with its options. */
export interface StudyContext<P extends StudyOptions = StudyOptions> extends Context {
  readonly options: P;
}

/** The size of a cluster, its data set and its load. */
export interface Size {
  /** The number of records that must exist before measuring. */
  readonly records: number;
  readonly valueBytes: number;
  /** The cluster's partition count. With three nodes, each node has a replica of every partition. */
  readonly partitions: number;
  readonly nodes: number;
  /** The number of operations in flight across all client processes. */
  readonly inFlight: number;
  /** SDK clients in each client process. Default: 1. */
  readonly clients?: number;
  /** The distribution of requests over the records. Default: uniform. */
  readonly distribution?: Distribution;
  /** Whether the cluster uses TLS and a user whose rights are limited to the records. */
  readonly secure?: boolean;
  /** Additional command-line flags for the nodes, and for the router. */
  readonly nodeArgs?: readonly string[];
  readonly routerArgs?: readonly string[];
}

/** The number of records that a loading phase wrote, and its duration. */
export interface LoadStats {
  readonly records: number;
  readonly seconds: number;
}

const REQUEST_TIMEOUT_MS = 10_000;
/**
 * Writes in flight while loading small (100-byte) records: enough to form large batches, and far below the
 * client's limit.
 */
const LOAD_IN_FLIGHT = 1_024;
/** Limits the bytes in flight while loading, so that larger records are written with lower concurrency. */
const LOAD_BYTES_IN_FLIGHT = 8 * 1024 * 1024;
/** The interval between progress messages while records are loaded. */
const LOG_INTERVAL_MS = 10_000;
const REPLICATION_FACTOR = 3;

/** Builds the harness settings for one run. `putShare` is the fraction of puts; the rest are gets. */
export function settingsOf(
  { records, valueBytes, inFlight, clients = 1, distribution = 'uniform' }: Size,
  options: StudyOptions,
  putShare: number,
  url: string,
): Settings {
  const { workload } = readParameters({
    recordcount: `${records}`,
    readproportion: `${1 - putShare}`,
    updateproportion: `${putShare}`,
    requestdistribution: distribution,
    fieldcount: '1',
    fieldlength: `${valueBytes}`,
  });
  return {
    url,
    load: false,
    spawn: {},
    servers: [],
    workload,
    workloadName: null,
    sweep: null,
    kill: null,
    mode: 'direct',
    ack: 'quorum',
    read: 'linearizable',
    processes: options.processes,
    runs: 1,
    seed: 1,
    warmUpMs: options.warmUpSeconds * 1_000,
    durationMs: options.seconds * 1_000,
    operations: null,
    rate: null,
    arrival: 'poisson',
    inFlightMax: inFlight,
    spin: false,
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
    drainMs: REQUEST_TIMEOUT_MS,
    variant: { clients },
  };
}

/** A temporary cluster with its client processes. It tracks how many records have been loaded. */
export class Testbed {
  readonly #study: StudyContext;
  readonly cluster: ClusterUnderTest;
  /** The seconds from starting the cluster's processes until it accepted writes. */
  readonly startSeconds: number;
  readonly #directory: string;
  readonly #clients: Clients;
  #loaded = 0;

  private constructor(
    study: StudyContext,
    cluster: ClusterUnderTest,
    directory: string,
    startSeconds: number,
  ) {
    this.#study = study;
    this.cluster = cluster;
    this.startSeconds = startSeconds;
    this.#directory = directory;
    this.#clients = new Clients(study.options.processes);
  }

  /** Starts an empty cluster of the given size. On failure, it cleans up and rejects. */
  static async open(
    { nodes, partitions, nodeArgs = [], routerArgs = [], secure = false }: Size,
    study: StudyContext,
  ): Promise<Testbed> {
    const directory = join(study.directory, 'cluster');
    mkdirSync(directory);
    const shape = { nodes, partitions, replicationFactor: REPLICATION_FACTOR, secure };
    try {
      const from = monotonicMs();
      const cluster = await spawnCluster(shape, study.stopped, directory, { nodeArgs, routerArgs });
      return new Testbed(study, cluster, directory, (monotonicMs() - from) / 1_000);
    } catch (error) {
      removeDirectory(directory);
      throw error;
    }
  }

  /**
   * Writes those of the `size.records` records that the cluster still lacks. Resolves with their count and
   * the duration, or with null if none were missing.
   */
  async load(size: Size): Promise<LoadStats | null> {
    const from = this.#loaded;
    if (from >= size.records) return null;
    const startedAt = monotonicMs();
    await this.#unlessStopped(
      this.#clients.connect(createJob(await this.#settings(size, 1), this.cluster.url)),
    );
    const inFlightByBytes = Math.max(1, Math.floor(LOAD_BYTES_IN_FLIGHT / size.valueBytes));
    let loggedAt = startedAt;
    const logProgress = (loaded: number): void => {
      if (monotonicMs() - loggedAt < LOG_INTERVAL_MS) return;
      loggedAt = monotonicMs();
      this.#study.log(`  loaded ${from + loaded} of ${size.records} records`);
    };
    const inFlight = Math.min(LOAD_IN_FLIGHT, inFlightByBytes);
    const records = await this.#unlessStopped(this.#clients.load(inFlight, logProgress, from));
    this.#loaded = size.records;
    return { records, seconds: (monotonicMs() - startedAt) / 1_000 };
  }

  /**
   * Performs one run in which `putShare` is the fraction of puts. The `background` task runs concurrently
   * with the run. To run two loads at the same time, call this method again with separate client processes in
   * `clients`.
   */
  async run(
    size: Size,
    putShare: number,
    changes: Partial<Settings> = {},
    background: BackgroundTask | null = null,
    clients = this.#clients,
  ): Promise<RunResult> {
    const settings = { ...(await this.#settings(size, putShare)), ...changes };
    return runOnce(settings, clients, background, this.#study.stopped);
  }

  /** Returns the workload that describes the records and keyspace used at `size`. */
  workloadOf(size: Size): Workload {
    return settingsOf(size, this.#study.options, 1, this.cluster.url).workload;
  }

  /**
   * Closes the clients permanently, waits `settleSeconds`, and resolves with the idle servers' CPU usage in
   * percent of one core. Resolves with null if the usage cannot be read.
   */
  async idle(settleSeconds: number): Promise<number | null> {
    const { options, stopped } = this.#study;
    await this.#clients.close();
    return measureIdle(this.cluster.servers(), { settleSeconds, seconds: options.seconds }, stopped);
  }

  /** Fetches each node's storage statistics, such as write amplification, accumulated since it started. */
  async storage(): Promise<ReadonlyMap<string, StorageStats>> {
    const { nodes } = await this.#unlessStopped(this.cluster.status());
    const alive = nodes.filter((node) => node.alive);
    const replies = await askNodes(alive, statusRequester(this.cluster.endpoint), REQUEST_TIMEOUT_MS);
    return new Map(
      [...replies].flatMap(([id, reply]) => {
        const { storage } = parseStatus(reply);
        return storage ? [[id, storage] as const] : [];
      }),
    );
  }

  /** Stops the client processes and the cluster, and removes the cluster's data. */
  async close(): Promise<void> {
    try {
      await this.#clients.close();
      await this.cluster.stop();
    } finally {
      removeDirectory(this.#directory);
    }
  }

  async #settings(size: Size, putShare: number): Promise<Settings> {
    const { url, endpoint } = this.cluster;
    const settings = settingsOf(size, this.#study.options, putShare, url);
    return { ...settings, endpoint, access: await this.cluster.accessFor(settings.workload) };
  }

  #unlessStopped<T>(work: Promise<T>): Promise<T> {
    return unlessStopped(work, this.#study.stopped);
  }
}

function removeDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}
