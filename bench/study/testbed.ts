/**
 * A throw-away cluster with its client processes, for studies that measure one load after the other on it: started, loaded
 * with what it lacks, put under load, ended. What is measured, and why, is the studies' own.
 * INVARIANT: nothing is left of it after `close`, nor after an `open` that fails.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { queryStorage, type StorageByNode } from '#src/cli/admin/query-processes.ts';
import { type BackgroundTask, createJob, runExperiment, unlessStopped } from '../experiment.ts';
import { Clients } from '../load/clients.ts';
import { monotonicMs } from '../load/monotonic.ts';
import { SILENT } from '../progress.ts';
import type { RunResult } from '../report/run-result.ts';
import { type ClusterUnderTest, spawnCluster } from '../servers/cluster.ts';
import { measureIdle } from '../servers/idle.ts';
import type { Settings } from '../settings.ts';
import type { Distribution } from '../workload/choosers.ts';
import { readParameters } from '../workload/parameters.ts';
import type { Workload } from '../workload/workload.ts';
import type { Context } from './runner.ts';

/** How everything is measured. */
export interface Pace {
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly processes: number;
}

/** The context of a study, with how it measures. */
export interface Host<P extends Pace = Pace> extends Context {
  readonly pace: P;
}

/** A cluster and its load. */
export interface Size {
  /** Records that are there when it is measured. */
  readonly records: number;
  readonly valueBytes: number;
  /** Of the cluster; on three nodes with three copies, each node has as many replicas. */
  readonly partitions: number;
  readonly nodes: number;
  /** Operations in flight over all client processes. */
  readonly inFlight: number;
  /** SDK clients in each client process. Default: 1. */
  readonly clients?: number;
  /** How records are chosen. Default: uniformly. */
  readonly distribution?: Distribution;
  /** With TLS, and a user with rights to the records. */
  readonly secure?: boolean;
  /** Further flags of its nodes. */
  readonly nodeArgs?: readonly string[];
}

/** What a load has written. */
export interface LoadStats {
  readonly records: number;
  readonly seconds: number;
}

const REQUEST_MS = 10_000;
/** Of 100 bytes: enough to make large groups, far from what a client may hold. */
const LOAD_IN_FLIGHT = 1_024;
/** Larger records are loaded with fewer at once. */
const LOAD_BYTES_IN_FLIGHT = 8 * 1024 * 1024;
/** Progress of a load is told this often. */
const LOG_INTERVAL_MS = 10_000;
const REPLICATION_FACTOR = 3;

/** Returns a run at a size as settings of the harness; `putShare` of the operations are puts, the others gets. */
export function settingsOf(
  { records, valueBytes, inFlight, clients = 1, distribution = 'uniform' }: Size,
  pace: Pace,
  putShare: number,
  url: string,
): Settings {
  const { workload } = readParameters({
    recordcount: `${records}`,
    ...{ readproportion: `${1 - putShare}`, updateproportion: `${putShare}` },
    ...{ requestdistribution: distribution, fieldcount: '1', fieldlength: `${valueBytes}` },
  });
  return {
    ...{ url, load: false, spawn: {}, servers: [], workload, workloadName: null, sweep: null, kill: null },
    ...{ mode: 'direct', ack: 'quorum', read: 'linearizable', processes: pace.processes, runs: 1, seed: 1 },
    ...{ warmUpMs: pace.warmUpSeconds * 1_000, durationMs: pace.seconds * 1_000, operations: null },
    ...{ rate: null, arrival: 'poisson', inFlightMax: inFlight, spin: false },
    ...{ requestTimeoutMs: REQUEST_MS, drainMs: REQUEST_MS, variant: { clients } },
  };
}

/** A cluster with its clients, and how many records it has. */
export class Testbed {
  readonly #host: Host;
  readonly cluster: ClusterUnderTest;
  /** From the start of its processes until it took writes. */
  readonly startSeconds: number;
  readonly #directory: string;
  readonly #clients: Clients;
  #loaded = 0;

  private constructor(host: Host, cluster: ClusterUnderTest, directory: string, startSeconds: number) {
    this.#host = host;
    this.cluster = cluster;
    this.startSeconds = startSeconds;
    this.#directory = directory;
    this.#clients = new Clients(host.pace.processes);
  }

  /** Starts a cluster of that size, without records. Rejects with what prevents it, and leaves nothing then. */
  static async open(
    { nodes, partitions, nodeArgs = [], secure = false }: Size,
    host: Host,
  ): Promise<Testbed> {
    const directory = join(host.directory, 'cluster');
    mkdirSync(directory);
    const shape = { nodes, partitions, replicationFactor: REPLICATION_FACTOR, secure };
    try {
      const from = monotonicMs();
      const cluster = await spawnCluster(shape, host.stopped, directory, nodeArgs);
      return new Testbed(host, cluster, directory, (monotonicMs() - from) / 1_000);
    } catch (error) {
      removeDirectory(directory);
      throw error;
    }
  }

  /** Writes the records that a size has and the cluster has not; resolves with what that took, null if it was nothing. */
  async load(size: Size): Promise<LoadStats | null> {
    const from = this.#loaded;
    if (from >= size.records) return null;
    const startedAt = monotonicMs();
    await this.#unlessStopped(
      this.#clients.connect(createJob(await this.#settings(size, 1), this.cluster.url)),
    );
    const fitting = Math.max(1, Math.floor(LOAD_BYTES_IN_FLIGHT / size.valueBytes));
    let loggedAt = startedAt;
    const logProgress = (loaded: number): void => {
      if (monotonicMs() - loggedAt < LOG_INTERVAL_MS) return;
      loggedAt = monotonicMs();
      this.#host.log(`  loaded ${from + loaded} of ${size.records} records`);
    };
    const inFlight = Math.min(LOAD_IN_FLIGHT, fitting);
    const records = await this.#unlessStopped(this.#clients.load(inFlight, logProgress, from));
    this.#loaded = size.records;
    return { records, seconds: (monotonicMs() - startedAt) / 1_000 };
  }

  /** Runs a load at a size; `putShare` of the operations are puts. `during` goes on beside it. Other `clients` may run beside its own. */
  async run(
    size: Size,
    putShare: number,
    changes: Partial<Settings> = {},
    background: BackgroundTask | null = null,
    clients = this.#clients,
  ): Promise<RunResult> {
    const settings = { ...(await this.#settings(size, putShare)), ...changes };
    const { steps } = await runExperiment(settings, SILENT, this.#host.stopped, clients, background);
    return steps[0]!.runs[0]!;
  }

  /** Returns what its runs at a size read and write. */
  workloadOf(size: Size): Workload {
    return settingsOf(size, this.#host.pace, 1, this.cluster.url).workload;
  }

  /** Ends its clients for good, and resolves with the CPU of the servers once they have settled, as `measureIdle` does. */
  async idle(settleSeconds: number): Promise<number | null> {
    const { pace, stopped } = this.#host;
    await this.#clients.close();
    return measureIdle(this.cluster.servers(), { settleSeconds, seconds: pace.seconds }, stopped);
  }

  /** Asks the nodes what their storage has cost since they started. */
  async storage(): Promise<StorageByNode> {
    const { nodes } = await this.#unlessStopped(this.cluster.status());
    return queryStorage(nodes, REQUEST_MS, this.cluster.reach.connector);
  }

  /** Ends the cluster and its clients, and removes its data. */
  async close(): Promise<void> {
    try {
      await this.#clients.close();
      await this.cluster.stop();
    } finally {
      removeDirectory(this.#directory);
    }
  }

  async #settings(size: Size, putShare: number): Promise<Settings> {
    const { url, reach } = this.cluster;
    const settings = settingsOf(size, this.#host.pace, putShare, url);
    return { ...settings, reach, access: await this.cluster.accessFor(settings.workload) };
  }

  #unlessStopped<T>(work: Promise<T>): Promise<T> {
    return unlessStopped(work, this.#host.stopped);
  }
}

function removeDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}
