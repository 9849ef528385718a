/**
 * The result of a benchmark as one JSON document, which is also what the table and the page are made of. Its shape is
 * described by the types below: fields are added, never renamed or removed while `format` stays the same.
 * Latencies are in ms, times in s since the measured part of a run began, unless a name says otherwise.
 */

import type { ClusterFacts, Experiment } from '../experiment.ts';
import { curveOf, type Histogram, type Latency, latencyOf, percentileMs } from '../load/histogram.ts';
import type { FailureCount } from '../load/recorder.ts';
import type { Commit, Machine } from '../servers/machine.ts';
import type { ServerSample } from '../servers/sample.ts';
import type { Settings } from '../settings.ts';
import type { Kind } from '../workload/workload.ts';
import { type Comparison, compare } from './comparison.ts';
import type { Failover, RunEvent } from './events.ts';
import { findKnee, type SweepPoint } from './knee.ts';
import type { Baseline } from './measured.ts';
import { mergeRuns, type Step, sumCounts } from './merge.ts';
import {
  type ClientUsage,
  type Counts,
  mergeFailures,
  type RunResult,
  type SeriesPoint,
} from './run-result.ts';
import { type Spread, spreadOf } from './spread.ts';
import { warningsOf } from './warnings.ts';

export const FORMAT = 1;

export interface ShownLatency extends Latency {
  /** Points of the percentile curve: [percentile, ms]. */
  readonly curve: readonly (readonly [number, number])[];
}

export interface ShownRun {
  readonly elapsedSeconds: number;
  readonly throughput: number;
  readonly counts: Counts;
  readonly latency: Latency;
  readonly byKind: Readonly<Partial<Record<Kind, Latency>>>;
  readonly failedLatency: Latency;
  readonly failures: readonly FailureCount[];
  readonly startDelay: Latency | null;
  readonly series: readonly SeriesPoint[];
  readonly clients: readonly ClientUsage[];
  readonly servers: readonly ServerSample[];
  readonly events: readonly RunEvent[];
  readonly failover: Failover | null;
}

export interface ShownStep {
  readonly rate: number | null;
  /** Over all runs: sums, and percentiles of all operations together. */
  readonly merged: {
    readonly offered: number;
    readonly throughput: number;
    readonly counts: Counts;
    readonly latency: ShownLatency;
    readonly byKind: Readonly<Partial<Record<Kind, ShownLatency>>>;
    readonly failedLatency: Latency;
    readonly failures: readonly FailureCount[];
  };
  /** Over the figures of the single runs. */
  readonly spread: Readonly<Record<'throughput' | 'p50' | 'p90' | 'p99' | 'p999' | 'max', Spread>>;
  readonly runs: readonly ShownRun[];
}

export interface ShownSweep {
  readonly achievedMin: number;
  /** Null: none. */
  readonly p99MsMax: number | null;
  /** Null: even the first rate was beyond the limits. */
  readonly knee: SweepPoint | null;
}

export interface Durability {
  /** Of writes. */
  readonly ack: Settings['ack'];
  readonly description: string;
  readonly replicationFactor: number;
  /** Under the data; null if it is not known. */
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
  readonly cluster: ClusterFacts;
  readonly load: { readonly records: number; readonly elapsedSeconds: number } | null;
  readonly steps: readonly ShownStep[];
  readonly sweep: ShownSweep | null;
  readonly warnings: readonly string[];
  /** With the benchmark of `--compare-with`; null without one. */
  readonly comparison: Comparison | null;
}

/** What a document says besides what was measured. */
export interface Circumstances {
  readonly version: string;
  readonly machine: Machine;
  readonly commit: Commit | null;
}

function showKinds<T>(
  byKind: ReadonlyMap<Kind, Histogram>,
  show: (histogram: Histogram) => T,
): Partial<Record<Kind, T>> {
  return Object.fromEntries([...byKind].map(([kind, histogram]) => [kind, show(histogram)]));
}

function showRun(run: RunResult): ShownRun {
  const { throughput, counts, failures, series, clients, servers, events, failover } = run;
  return {
    elapsedSeconds: run.elapsedMs / 1_000,
    throughput,
    counts,
    latency: latencyOf(run.all),
    byKind: showKinds(run.byKind, latencyOf),
    failedLatency: latencyOf(run.failed),
    failures,
    startDelay: run.startDelay === null ? null : latencyOf(run.startDelay),
    ...{ series, clients, servers, events, failover },
  };
}

function withCurve(histogram: Histogram): ShownLatency {
  return { ...latencyOf(histogram), curve: curveOf(histogram) };
}

function showStep({ rate, runs }: Step): ShownStep {
  const merged = mergeRuns(runs);
  const of = (pick: (run: RunResult) => number) => spreadOf(runs.map(pick));
  const percentile = (at: number) => of((run) => percentileMs(run.all, at));
  return {
    rate,
    merged: {
      offered: merged.offered,
      throughput: merged.throughput,
      counts: sumCounts(runs),
      latency: withCurve(merged.all),
      byKind: showKinds(merged.byKind, withCurve),
      failedLatency: latencyOf(merged.failed),
      failures: mergeFailures(runs.map(({ failures }) => failures)),
    },
    spread: {
      throughput: of((run) => run.throughput),
      ...{ p50: percentile(50), p90: percentile(90), p99: percentile(99) },
      ...{ p999: percentile(99.9), max: percentile(100) },
    },
    runs: runs.map(showRun),
  };
}

function showSweep(steps: readonly ShownStep[], { sweep }: Settings): ShownSweep | null {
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

/** Returns the settings as they are shown: what is null or infinite was not asked for. */
export function showOptions(settings: Settings): object {
  const { spawn, servers, sweep, url, reach, access: _, ...rest } = settings;
  return {
    url,
    ...(url === null ? { spawn } : {}),
    secure: url === null ? spawn.secure === true : Boolean(reach?.access.tls),
    ...rest,
    sweep:
      sweep === null ? null : { ...sweep, p99MsMax: Number.isFinite(sweep.p99MsMax) ? sweep.p99MsMax : null },
    servers: servers.map(({ name }) => name),
  };
}

/** Returns the document of an experiment, compared with `baseline` if there is one. */
export function createDocument(
  experiment: Experiment,
  settings: Settings,
  circumstances: Circumstances,
  baseline: Baseline | null = null,
): BenchmarkDocument {
  const { cluster, load, startedAt } = experiment;
  const steps = experiment.steps.map(showStep);
  const document: BenchmarkDocument = {
    format: FORMAT,
    version: circumstances.version,
    startedAt: startedAt.toISOString(),
    machine: circumstances.machine,
    commit: circumstances.commit,
    durability: {
      ack: settings.ack,
      description: ACKNOWLEDGED[settings.ack],
      replicationFactor: cluster.replicationFactor,
      fileSystem: cluster.fileSystem,
    },
    options: showOptions(settings),
    cluster,
    load: load === null ? null : { records: load.records, elapsedSeconds: load.elapsedMs / 1_000 },
    steps,
    sweep: showSweep(steps, settings),
    warnings: warningsOf(experiment.steps, settings, cluster),
    comparison: null,
  };
  return baseline === null ? document : { ...document, comparison: compare(baseline, document) };
}
