/**
 * Builds the JSON document of a benchmark, from which the text table and the HTML page are generated. The
 * types below define the document. Fields may be added, but are never renamed or removed unless `format`
 * changes. Unless a name says otherwise, latencies are in ms and times are in seconds since the start of a
 * run's measured period.
 */

import type { ClusterInfo, Ending, Experiment } from '../experiment.ts';
import { curveOf, type Histogram, type Latency, latencyOf, percentileMs } from '../load/histogram.ts';
import type { FailureCount } from '../load/recorder.ts';
import { type Tail, tailOf } from '../load/tail.ts';
import type { Commit, Machine } from '../servers/machine.ts';
import type { CoreUsage, ServerSample } from '../servers/sample.ts';
import type { Settings } from '../settings.ts';
import type { BalanceTotal } from '../workload/accounts.ts';
import type { Kind } from '../workload/workload.ts';
import { type Comparison, compare } from './comparison.ts';
import type { Failover, RunEvent } from './events.ts';
import { findKnee, type SweepPoint } from './knee.ts';
import type { Baseline } from './measured.ts';
import { mergeRuns, type NamedCombination, type Step, sumCounts } from './merge.ts';
import { type FaultJson, toFaultJson } from './phases.ts';
import {
  type ClientUsage,
  type Counts,
  mergeFailures,
  type RunResult,
  type SeriesPoint,
} from './run-result.ts';
import type { WarmUp } from './settling.ts';
import { type Spread, spreadOf } from './spread.ts';
import { verdictOf } from './verdict.ts';
import { warningsOf } from './warnings.ts';

export const FORMAT = 1;

export interface LatencyJson extends Latency {
  /** Points of the percentile curve: [percentile, ms]. */
  readonly curve: readonly (readonly [number, number])[];
}

/** The fields that only results of the transfer workload have. */
interface TransferJson {
  /** How often a transfer's transaction ran on average, whether or not it succeeded. */
  readonly attemptsPerTransfer?: number;
}

export interface RunJson extends TransferJson {
  readonly elapsedSeconds: number;
  readonly throughput: number;
  readonly counts: Counts;
  readonly latency: Latency;
  readonly byKind: Readonly<Partial<Record<Kind, Latency>>>;
  readonly failedLatency: Latency;
  readonly failures: readonly FailureCount[];
  readonly startDelay: Latency | null;
  /** Where the time went. Null with `--no-tail`, or if no operation succeeded. */
  readonly tail: Tail | null;
  readonly series: readonly SeriesPoint[];
  readonly clients: readonly ClientUsage[];
  readonly servers: readonly ServerSample[];
  readonly events: readonly RunEvent[];
  readonly failover: Failover | null;
  readonly fault: FaultJson | null;
  /** Null if the run was too short to measure it. */
  readonly cores: CoreUsage | null;
}

export interface StepJson {
  /** Absent unless `--read`, `--ack` or `--mode` has a list. */
  readonly combination?: NamedCombination;
  readonly rate: number | null;
  /** All runs combined: counts are summed, and percentiles cover the operations of all runs. */
  readonly merged: TransferJson & {
    readonly offered: number;
    readonly throughput: number;
    readonly counts: Counts;
    readonly latency: LatencyJson;
    readonly byKind: Readonly<Partial<Record<Kind, LatencyJson>>>;
    readonly failedLatency: Latency;
    readonly failures: readonly FailureCount[];
    readonly tail: Tail | null;
    readonly fault: FaultJson | null;
  };
  /** The median, minimum and maximum of each metric across the individual runs. */
  readonly spread: Readonly<Record<'throughput' | 'p50' | 'p90' | 'p99' | 'p999' | 'max', Spread>>;
  readonly runs: readonly RunJson[];
}

export interface SweepJson {
  readonly achievedMin: number;
  /** The p99 latency up to which a rate of the sweep counts as sustained. Null if there is no limit. */
  readonly p99MsMax: number | null;
  /**
   * The highest request rate of the sweep that met the throughput and latency limits. Null if even the first
   * rate did not.
   */
  readonly knee: SweepPoint | null;
}

export interface Durability {
  /** The acknowledgement level of writes. With a list, that of the first step. */
  readonly ack: Settings['ack'];
  readonly description: string;
  readonly replicationFactor: number;
  /** The file system type of the data directory. Null if unknown. */
  readonly fileSystem: string | null;
}

export interface BenchmarkDocument {
  readonly format: typeof FORMAT;
  readonly version: string;
  readonly startedAt: string;
  readonly machine: Machine;
  readonly commit: Commit | null;
  readonly durability: Durability;
  readonly options: object;
  readonly cluster: ClusterInfo;
  readonly load: { readonly records: number; readonly elapsedSeconds: number } | null;
  /** The automatic warm-up. Null with `--warmup`. */
  readonly warmUp: WarmUp | null;
  /** Null unless the benchmark was interrupted or lost its cluster. */
  readonly ending: Ending | null;
  /** The reasons for which the benchmark has failed. */
  readonly errors: readonly string[];
  readonly steps: readonly StepJson[];
  /** The sum of all balances. Present only for the transfer workload. */
  readonly total?: BalanceTotal;
  readonly sweep: SweepJson | null;
  readonly warnings: readonly string[];
  /** The comparison with the `--compare-with` baseline. Null if no baseline was given. */
  readonly comparison: Comparison | null;
}

/** The version, commit and machine with which the benchmark ran. */
export interface DocumentEnvironment {
  readonly version: string;
  readonly machine: Machine;
  readonly commit: Commit | null;
}

function mapKinds<T>(
  byKind: ReadonlyMap<Kind, Histogram>,
  convert: (histogram: Histogram) => T,
): Partial<Record<Kind, T>> {
  return Object.fromEntries([...byKind].map(([kind, histogram]) => [kind, convert(histogram)]));
}

function toTransferJson(runs: readonly RunResult[]): TransferJson {
  const attempts = runs.reduce((sum, run) => sum + run.attempts, 0);
  const { succeeded, failed } = sumCounts(runs);
  return attempts === 0 ? {} : { attemptsPerTransfer: attempts / (succeeded + failed) };
}

function toRunJson(run: RunResult): RunJson {
  const { throughput, counts, failures, series, clients, servers, events, failover } = run;
  return {
    elapsedSeconds: run.elapsedMs / 1_000,
    throughput,
    counts,
    latency: latencyOf(run.all),
    byKind: mapKinds(run.byKind, latencyOf),
    failedLatency: latencyOf(run.failed),
    failures,
    startDelay: run.startDelay === null ? null : latencyOf(run.startDelay),
    tail: tailOf([run.tail]),
    ...toTransferJson([run]),
    series,
    clients,
    servers,
    events,
    failover,
    fault: toFaultJson([run]),
    cores: run.cores ?? null,
  };
}

function withCurve(histogram: Histogram): LatencyJson {
  return { ...latencyOf(histogram), curve: curveOf(histogram) };
}

function toStepJson({ combination, rate, runs }: Step): StepJson {
  const merged = mergeRuns(runs);
  const spreadBy = (pick: (run: RunResult) => number) => spreadOf(runs.map(pick));
  const percentile = (at: number) => spreadBy((run) => percentileMs(run.all, at));
  return {
    ...(combination && { combination }),
    rate,
    merged: {
      offered: merged.offered,
      throughput: merged.throughput,
      counts: sumCounts(runs),
      latency: withCurve(merged.all),
      byKind: mapKinds(merged.byKind, withCurve),
      failedLatency: latencyOf(merged.failed),
      failures: mergeFailures(runs.map(({ failures }) => failures)),
      tail: tailOf(runs.map(({ tail }) => tail)),
      fault: toFaultJson(runs),
      ...toTransferJson(runs),
    },
    spread: {
      throughput: spreadBy((run) => run.throughput),
      p50: percentile(50),
      p90: percentile(90),
      p99: percentile(99),
      p999: percentile(99.9),
      max: percentile(100),
    },
    runs: runs.map(toRunJson),
  };
}

function toSweepJson(steps: readonly StepJson[], { sweep }: Settings): SweepJson | null {
  if (sweep === null) return null;
  const points = steps.map(({ rate, merged }) => ({
    rate: rate ?? 0,
    offered: merged.offered,
    achieved: merged.throughput,
    p99Ms: merged.latency.p99,
  }));
  return {
    achievedMin: sweep.achievedMin,
    p99MsMax: Number.isFinite(sweep.p99MsMax) ? sweep.p99MsMax : null,
    knee: findKnee(points, sweep),
  };
}

const ACKNOWLEDGED = {
  leader: 'synced to the disk of the leader before a write is acknowledged',
  quorum: 'synced to the disks of a majority of the voters before a write is acknowledged',
  all: 'synced to the disks of all voters before a write is acknowledged',
} as const;

/** Returns the settings for the JSON document, without credentials. Null marks an option that was not set. */
export function toOptionsJson(settings: Settings): object {
  const { spawn, servers, sweep, url, endpoint, access: _, ...rest } = settings;
  return {
    url,
    ...(url === null ? { spawn } : {}),
    secure: url === null ? spawn.secure === true : Boolean(endpoint?.access.tls),
    ...rest,
    sweep:
      sweep === null ? null : { ...sweep, p99MsMax: Number.isFinite(sweep.p99MsMax) ? sweep.p99MsMax : null },
    servers: servers.map(({ name }) => name),
  };
}

/** Builds the JSON document of an experiment, including a comparison with `baseline` if one is given. */
export function createDocument(
  experiment: Experiment,
  settings: Settings,
  environment: DocumentEnvironment,
  baseline: Baseline | null = null,
): BenchmarkDocument {
  const { cluster, load, startedAt, total, warmUp = null, ending = null } = experiment;
  const steps = experiment.steps.map(toStepJson);
  const sweep = ending?.inWarmUp ? null : toSweepJson(steps, settings);
  const document: BenchmarkDocument = {
    format: FORMAT,
    version: environment.version,
    startedAt: startedAt.toISOString(),
    machine: environment.machine,
    commit: environment.commit,
    durability: {
      ack: settings.ack,
      description: ACKNOWLEDGED[settings.ack],
      replicationFactor: cluster.replicationFactor,
      fileSystem: cluster.fileSystem,
    },
    options: toOptionsJson(settings),
    cluster,
    load: load === null ? null : { records: load.records, elapsedSeconds: load.elapsedMs / 1_000 },
    warmUp,
    ending,
    errors: verdictOf(experiment, settings.p99LimitMs, sweep),
    steps,
    ...(total && { total }),
    sweep,
    warnings: warningsOf(experiment, settings),
    comparison: null,
  };
  return baseline === null || ending?.inWarmUp
    ? document
    : { ...document, comparison: compare(baseline, document) };
}
