/**
 * Computes rates and latency percentiles for the time between two samples of a cluster.
 * INVARIANT: the cluster's totals count each call once, at the server to which its client sent it: a routed
 * call at its router, and a direct call at its node.
 * INVARIANT: no rate is negative or spans a restart. Percentiles come from the sum of the processes' buckets,
 * and are never averages of percentiles.
 */
import { RingkeepError } from '../../common/errors.ts';
import { percentileMs } from '../../common/latency/index.ts';
import type { CallCounters, ClusterSample, ProcessCounters, ProcessSample } from './sample.ts';

/** The rate and the latency of calls. Latencies are null if no call succeeded. */
export interface CallRates {
  /** The successful calls per second. */
  readonly perSecond: number;
  /** The calls per second that got an error, whether or not the client then retried them. */
  readonly errorsPerSecond: number;
  /** The mean latency of the successful calls, in ms. */
  readonly meanMs: number | null;
  /** The median latency in ms. Like all percentiles, it is interpolated within a latency bucket. */
  readonly p50Ms: number | null;
  /** The 99th percentile of the latency, in ms. */
  readonly p99Ms: number | null;
  /** The 99.9th percentile of the latency, in ms. */
  readonly p999Ms: number | null;
}

/** The rates of all calls that one router or node has answered. */
export interface ProcessRates extends CallRates {
  /** The CPU use of the process, in percent of one core. */
  readonly cpuPercent: number;
}

/** The operations on keys per second, indexed by partition. Each key of a batch counts; scans do not. */
export interface PartitionRates {
  /** The reads per second of each partition. */
  readonly reads: readonly number[];
  /** The writes per second of each partition. */
  readonly writes: readonly number[];
}

/** The rates of a cluster between two samples. */
export interface ClusterRates {
  /** The time between the samples, in seconds. */
  readonly seconds: number;
  /** All calls of clients, each counted once. */
  readonly total: CallRates;
  /** The same calls by operation, such as `get` or `put`. Operations without calls are omitted. */
  readonly operations: Readonly<Record<string, CallRates>>;
  /**
   * The rates of each router, in the order of the later sample. Null for a router that lacks counters in
   * either sample, unless it started between them. Its calls are then missing from the totals.
   */
  readonly routers: readonly (ProcessRates | null)[];
  /** The rates of each node, in the same way. They include the calls that routers forwarded. */
  readonly nodes: readonly (ProcessRates | null)[];
  /** Present if both samples were taken with `partitionCounts`. It covers the nodes that have rates. */
  readonly partitions?: PartitionRates;
}

/** The counters of one process at the start and at the end of an interval. */
interface Interval {
  /** Null if the process started during the interval, so that all its counters were 0. */
  readonly before: ProcessCounters | null;
  readonly after: ProcessCounters;
  readonly ms: number;
}

/** The calls of one operation that one process answered in an interval of `ms`. */
interface Calls extends CallCounters {
  readonly operation: string;
  readonly ms: number;
}

function intervalOf(
  earlier: readonly ProcessSample[],
  { id, counters: after }: ProcessSample,
  elapsedMs: number,
): Interval | null {
  if (after === null) return null;
  const before = earlier.find((other) => other.id === id)?.counters;
  if (before?.run === after.run) {
    // The process's own clock is exact even if it answered late, or if two routers took the samples.
    const ms = after.uptimeMs - before.uptimeMs;
    return ms > 0 ? { before, after, ms } : null;
  }
  return elapsedMs > 0 && after.uptimeMs <= elapsedMs ? { before: null, after, ms: elapsedMs } : null;
}

function callsIn(interval: Interval | null, field: 'calls' | 'directCalls'): Calls[] {
  if (interval === null) return [];
  return Object.entries(interval.after[field] ?? {}).map(([operation, after]) => {
    const before = interval.before?.[field]?.[operation];
    return {
      operation,
      ms: interval.ms,
      counts: after.counts.map((count, bucket) => count - (before?.counts[bucket] ?? 0)),
      sumMs: after.sumMs - (before?.sumMs ?? 0),
      errors: after.errors - (before?.errors ?? 0),
    };
  });
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

function ratesOf(all: readonly Calls[]): CallRates {
  const counts: number[] = [];
  for (const calls of all)
    for (const [bucket, count] of calls.counts.entries()) counts[bucket] = (counts[bucket] ?? 0) + count;
  const succeeded = sum(counts);
  const percentile = (fraction: number) => percentileMs(counts, fraction);
  return {
    perSecond: sum(all.map((calls) => (1_000 * sum(calls.counts)) / calls.ms)),
    errorsPerSecond: sum(all.map(({ errors, ms }) => (1_000 * errors) / ms)),
    meanMs: succeeded === 0 ? null : sum(all.map(({ sumMs }) => sumMs)) / succeeded,
    p50Ms: percentile(0.5),
    p99Ms: percentile(0.99),
    p999Ms: percentile(0.999),
  };
}

function processRates(interval: Interval | null): ProcessRates | null {
  if (interval === null) return null;
  const cpuMs = interval.after.cpuMs - (interval.before?.cpuMs ?? 0);
  return { ...ratesOf(callsIn(interval, 'calls')), cpuPercent: (100 * cpuMs) / interval.ms };
}

function partitionRates(
  nodes: readonly (Interval | null)[],
  count: number,
): Pick<ClusterRates, 'partitions'> {
  const counted = nodes.filter(
    (node): node is Interval =>
      node?.after.partitions !== undefined && (node.before === null || node.before.partitions !== undefined),
  );
  if (counted.length === 0) return {};
  const [reads, writes] = [new Array<number>(count).fill(0), new Array<number>(count).fill(0)];
  for (const { before, after, ms } of counted) {
    const earlier = new Map(before?.partitions?.map((counts) => [counts[0], counts]));
    for (const [partition, readCount, writeCount] of after.partitions!) {
      if (partition >= count) continue;
      const [, readsBefore = 0, writesBefore = 0] = earlier.get(partition) ?? [];
      reads[partition]! += (1_000 * (readCount - readsBefore)) / ms;
      writes[partition]! += (1_000 * (writeCount - writesBefore)) / ms;
    }
  }
  return { partitions: { reads, writes } };
}

/**
 * Computes the throughput, errors and latency percentiles between two results of `db.admin.sample()`, for the
 * cluster and for each process. `before` must be the earlier sample and `after` the later one. Processes may
 * restart, join, leave or be unreachable between them.
 *
 * @example
 * const before = await db.admin.sample();
 * await db.put('user:1', { name: 'Ada' });
 * const { total } = ratesBetween(before, await db.admin.sample());
 * console.log(total.perSecond, total.p99Ms);
 */
export function ratesBetween(before: ClusterSample, after: ClusterSample): ClusterRates {
  if (![before, after].every((sample) => Array.isArray(sample?.nodes)))
    throw new RingkeepError('INVALID_ARGUMENT', 'ratesBetween takes two results of db.admin.sample()');
  const elapsedMs = Math.max(0, after.time - before.time);
  const routers = after.routers.map((router) => intervalOf(before.routers, router, elapsedMs));
  const nodes = after.nodes.map((node) => intervalOf(before.nodes, node, elapsedMs));
  const fromClients = [
    ...routers.flatMap((interval) => callsIn(interval, 'calls')),
    ...nodes.flatMap((interval) => callsIn(interval, 'directCalls')),
  ].filter(({ counts, errors }) => sum(counts) + errors > 0);
  const names = [...new Set(fromClients.map(({ operation }) => operation))].sort();
  const ratesFor = (name: string) => ratesOf(fromClients.filter(({ operation }) => operation === name));
  return {
    seconds: elapsedMs / 1_000,
    total: ratesOf(fromClients),
    operations: Object.fromEntries(names.map((name) => [name, ratesFor(name)])),
    routers: routers.map(processRates),
    nodes: nodes.map(processRates),
    ...partitionRates(nodes, after.partitions),
  };
}
