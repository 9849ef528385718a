/**
 * Runs Ringkeep for the comparison, using the harness of `ringkeep bench`: a cluster with default settings
 * and one client process with the SDK. The client process is reused across measurements, so its code is
 * JIT-compiled as in any long-running Node.js program. Values are derived from keys, and every read is
 * verified.
 */
import { join } from 'node:path';
import { RingkeepError } from '#src/common/errors.ts';
import { isRouter } from '#src/tools/up/routers.ts';
import { type BackgroundTask, createJob, runExperiment, unlessStopped } from '../experiment.ts';
import { Clients } from '../load/clients.ts';
import { measuredLatencyOf } from '../load/histogram.ts';
import { SILENT } from '../progress.ts';
import { type ClusterUnderTest, spawnCluster } from '../servers/cluster.ts';
import { measureIdle } from '../servers/idle.ts';
import { readVersion } from '../servers/machine.ts';
import type { Settings } from '../settings.ts';
import { PRESETS, type Properties, readParameters } from '../workload/parameters.ts';
import { type DiskActivity, type NodeOnDisk, overwriteUntilSteady, readSpace, watchDisk } from './disk.ts';
import {
  type CompareOptions,
  LARGE_VALUE_BYTES,
  LARGE_VALUES,
  type Measurement,
  type MeasurementResult,
  PUT_1KIB,
  PUT_16KIB,
  settleSecondsOf,
  VALUE_BYTES,
} from './measurements.ts';
import type { RunningSystem, SystemContext, SystemUnderTest } from './system.ts';

const REQUEST_TIMEOUT_MS = 10_000;
const NODES = 3;
const CLIENT_PROCESSES = 1;
const REPLICATION_FACTOR = 3;
/** The settings for writing the initial records, independent of which measurement runs first. */
const LOAD: Measurement = { name: 'load', operation: 'put', inFlight: 256, rate: null };

/** The keyspace of the values of 16 KiB. Other measurements must not replace them with smaller ones. */
const LARGE_TABLE = 'large';

/** Returns the number of keys of a measurement. With `--fill`, puts of 16 KiB overwrite the filled records. */
function recordsOf({ valueBytes }: Measurement, { records, fillMegabytes }: CompareOptions): number {
  if (valueBytes !== LARGE_VALUE_BYTES || fillMegabytes === undefined) return records;
  return Math.ceil((fillMegabytes * 1e6) / LARGE_VALUE_BYTES);
}

/** Returns the bytes of all values after the fill. With a replica of everything on each node, that is one node's live data. */
function liveBytesOf(options: CompareOptions): number {
  return LARGE_VALUES.reduce((sum, item) => sum + recordsOf(item, options) * item.valueBytes!, 0);
}

function mixOf(operation: Measurement['operation']): Properties {
  const [readproportion, updateproportion] = operation === 'get' ? ['1', '0'] : ['0', '1'];
  return PRESETS[operation] ?? { readproportion, updateproportion, requestdistribution: 'uniform' };
}

/** Converts a measurement into settings for the benchmark harness. */
export function settingsOf(
  measurement: Measurement,
  { options, seed }: { readonly options: CompareOptions; readonly seed: number },
  url: string,
): Settings {
  const { operation, clients = 1, valueBytes = VALUE_BYTES } = measurement;
  const isDependent = operation === 'ifVersion' || operation === 'increment';
  const { workload } = readParameters({
    recordcount: `${recordsOf(measurement, options)}`,
    ...(valueBytes === LARGE_VALUE_BYTES && { table: LARGE_TABLE }),
    ...mixOf(operation),
    fieldcount: '1',
    fieldlength: `${valueBytes}`,
    dataintegrity: 'true',
  });
  return {
    url,
    load: false,
    variant: isDependent ? { clients, dependent: operation } : { clients },
    spawn: {},
    servers: [],
    workload,
    workloadName: null,
    sweep: null,
    kill: null,
    mode: measurement.name.startsWith('routed') ? 'routed' : 'direct',
    ack: 'quorum',
    read: 'linearizable',
    processes: CLIENT_PROCESSES,
    runs: 1,
    seed,
    warmUpMs: options.warmUpSeconds * 1_000,
    durationMs: options.seconds * 1_000,
    operations: null,
    // Operations start at evenly spaced times, as those of etcd's load generator h2load do.
    rate: measurement.rate,
    arrival: 'fixed',
    inFlightMax: measurement.inFlight,
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
    drainMs: REQUEST_TIMEOUT_MS,
    spin: false,
  };
}

class Ringkeep implements RunningSystem {
  readonly #context: SystemContext;
  readonly #cluster: ClusterUnderTest;
  readonly #clients = new Clients(CLIENT_PROCESSES);
  #loaded = false;
  #filled = false;

  constructor(context: SystemContext, cluster: ClusterUnderTest) {
    this.#context = context;
    this.#cluster = cluster;
  }

  async measure(measurement: Measurement): Promise<MeasurementResult> {
    await this.#load();
    if (LARGE_VALUES.includes(measurement)) await this.#fill();
    const settings = settingsOf(measurement, this.#context, this.#cluster.url);
    return measurement === PUT_16KIB ? this.#runWatchingDisk(settings) : this.#run(settings);
  }

  async #runWatchingDisk(settings: Settings): Promise<MeasurementResult> {
    const { options, stopped } = this.#context;
    let activity!: DiskActivity;
    const result = await this.#run(settings, async (period) => {
      activity = await watchDisk(this.#nodes(), period, stopped);
    });
    const { writtenBytes, allBytes, storeBytes } = activity;
    const [valueBytes, liveBytes] = [result.count * LARGE_VALUE_BYTES, liveBytesOf(options)];
    return {
      ...result,
      ...(writtenBytes !== null && valueBytes > 0 && { writtenPerValueByte: writtenBytes / valueBytes }),
      ...(this.#filled && {
        spaceOverLiveData: allBytes / liveBytes,
        storeOverLiveData: storeBytes / liveBytes,
      }),
    };
  }

  async #run(settings: Settings, background: BackgroundTask | null = null): Promise<MeasurementResult> {
    const { steps } = await runExperiment(settings, SILENT, this.#context.stopped, this.#clients, background);
    const { counts, elapsedMs, throughput, all } = steps[0]!.runs[0]!;
    const { mean, p50, p99 } = measuredLatencyOf(all);
    return {
      count: counts.succeeded - counts.late,
      errors: counts.failed + counts.abandoned,
      seconds: elapsedMs / 1_000,
      throughput,
      mean,
      p50,
      p99,
    };
  }

  async idle(): Promise<number | null> {
    const { options, stopped } = this.#context;
    await this.#load();
    await this.#clients.close();
    const times = { settleSeconds: settleSecondsOf(options), seconds: options.seconds };
    return measureIdle(this.#cluster.servers(), times, stopped);
  }

  async #load(): Promise<void> {
    if (this.#loaded) return;
    await this.#writeRecords(LOAD);
    this.#loaded = true;
  }

  /** Writes each record of a measurement once. */
  async #writeRecords(measurement: Measurement): Promise<void> {
    const { url } = this.#cluster;
    const connected = this.#clients.connect(createJob(settingsOf(measurement, this.#context, url), url));
    const loaded = connected.then(() => this.#clients.load(measurement.inFlight, () => {}));
    await unlessStopped(loaded, this.#context.stopped);
  }

  /** Carries out `--fill`, if it was given and has not been done yet. */
  async #fill(): Promise<void> {
    const { options, log, seed } = this.#context;
    if (this.#filled || options.fillMegabytes === undefined) return;
    log(`  ringkeep: filling with ${options.fillMegabytes} MB`);
    // The records of 1 KiB are written too. As new live data, they would postpone collection in their measurement.
    await this.#writeRecords(PUT_1KIB);
    await this.#writeRecords(PUT_16KIB);
    const settings = settingsOf(PUT_16KIB, this.#context, this.#cluster.url);
    let step = 0;
    const overwrites = await overwriteUntilSteady(async (fraction) => {
      const operations = Math.ceil(fraction * settings.workload.recordCount);
      step += 1;
      // With the same seed, every step and the measurement would overwrite the same keys in the same order.
      const { errors } = await this.#run({
        ...settings,
        seed: seed + 1_000 * step,
        warmUpMs: 0,
        durationMs: null,
        operations,
      });
      if (errors !== 0) throw new RingkeepError('UNAVAILABLE', `${errors} puts failed during the fill`);
      const { storeBytes } = readSpace(this.#nodes());
      log(
        `  ringkeep: the store takes ${(storeBytes / liveBytesOf(options)).toFixed(2)} times the live data`,
      );
      return storeBytes;
    });
    log(`  ringkeep: steady after overwriting the data ${overwrites} times`);
    this.#filled = true;
  }

  #nodes(): NodeOnDisk[] {
    const nodes = this.#cluster.servers().filter(({ name }) => !isRouter(name));
    return nodes.map(({ name, pid }) => ({ pid, directory: join(this.#context.directory, name) }));
  }

  async stop(): Promise<void> {
    await this.#clients.close();
    await this.#cluster.stop();
  }
}

/** The definition of Ringkeep as a system under test, with its own SDK as the load generator. */
export const ringkeepSystem: SystemUnderTest = {
  name: 'ringkeep',
  programs: [],
  install: '',
  setting: `${NODES} nodes, replication factor ${REPLICATION_FACTOR}, default partitions, one client process; direct mode unless the measurement is named routed`,
  versions: () => ({ ringkeep: readVersion() }),
  start: async (context) => {
    const shape = { nodes: NODES, replicationFactor: REPLICATION_FACTOR };
    return new Ringkeep(context, await spawnCluster(shape, context.stopped, context.directory));
  },
};
