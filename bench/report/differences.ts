/**
 * Lists the differences in setup between two benchmarks: load, settings, cluster and machine. Settings are
 * reported by their command-line names, so that the reader knows which option to change.
 */
import { formatNumber } from '#lab/report/index.ts';
import { type ComparableBenchmark, printable } from './measured.ts';

/**
 * Settings whose differences are not reported here. They either do not affect the results, or are covered by
 * the separate warnings about differing clusters and target rates.
 */
const IGNORED = new Set([
  'url',
  'spawn',
  'servers',
  'runs',
  'seed',
  'rate',
  'p99LimitMs',
  'connectTimeoutMs',
]);

/**
 * The display names of settings. A setting not listed uses its lowercase field name, which is its YCSB name.
 */
const NAMES: Readonly<Record<string, string>> = {
  workloadName: '--workload',
  mode: '--mode',
  ack: '--ack',
  read: '--read',
  arrival: '--arrival',
  processes: '--processes',
  spin: '--spin',
  kill: '--kill',
  fault: '--fault',
  settle: 'the automatic warm-up',
  sweep: '--sweep',
  durationMs: '--maxexecutiontime',
  operations: '--operationcount',
  inFlightMax: '--threadcount',
  warmUpMs: '--warmup',
  requestTimeoutMs: '--timeout',
  drainMs: '--drain',
  recordCount: '--recordcount',
  requestDistribution: '--requestdistribution',
  hotspotRequestFraction: 'hotspotopnfraction',
  load: 'loading of records',
  tail: 'timing of the tail',
};

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? { ...value } : {};
}

function formatValue(value: unknown): string {
  if (value === null || value === undefined) return 'none';
  if (typeof value === 'boolean') return value ? 'on' : 'off';
  return printable(typeof value === 'string' ? value : JSON.stringify(value));
}

function formatSetting(name: string, value: unknown): string {
  if (value === null) return 'none';
  const { who, kind, nodes, delayMs, second, seconds, p99MsMax } = fieldsOf(value);
  if (name === 'fault') {
    const delay = delayMs === undefined ? '' : `=${formatValue(delayMs)}ms`;
    return `${formatValue(kind)}${delay}:${[nodes].flat().map(formatValue)}@${formatValue(second)}s+${formatValue(seconds)}s`;
  }
  if (name === 'kill') return `${formatValue(who)}@${formatValue(second)}s`;
  if (name === 'sweep') return typeof p99MsMax === 'number' ? `up to a p99 of ${p99MsMax} ms` : 'on';
  return name.endsWith('Ms') && typeof value === 'number' ? `${value / 1_000} s` : formatValue(value);
}

function settingsOf(options: object): Map<string, string> {
  const { workload, ...rest } = fieldsOf(options);
  // The fault that stands for `--kill` is reported under that name.
  const named = rest.kill ? { ...rest, fault: null } : rest;
  const { proportions, ...parameters } = fieldsOf(workload);
  const shares = Object.entries(fieldsOf(proportions)).map(
    ([kind, share]) => [`${kind.replaceAll('-', '')}proportion`, share] as const,
  );
  const all = [...Object.entries(named), ...shares, ...Object.entries(parameters)];
  return new Map(
    all.filter(([name]) => !IGNORED.has(name)).map(([name, value]) => [name, formatSetting(name, value)]),
  );
}

function sentence(subject: string, parts: readonly string[]): string[] {
  return parts.length === 0 ? [] : [`${subject}: ${parts.join('; ')}`];
}

/**
 * Returns a warning if the `options` of two documents differ. Options present in only one are ignored, except
 * those that change the results and were off in the versions that lacked them.
 */
export function settingDifferences(before: object, now: object): string[] {
  const earlier = settingsOf({ tail: false, settle: false, fault: null, ...before });
  const parts = [...settingsOf(now)]
    .filter(([name, text]) => (earlier.get(name) ?? text) !== text)
    .map(
      ([name, text]) => `${NAMES[name] ?? name.toLowerCase()} was ${earlier.get(name)} and is now ${text}`,
    );
  return sentence('the settings differ', parts);
}

/** Returns a warning if two target rates differ. A null rate means a closed loop. */
export function loadDifferences(before: number | null, now: number | null): string[] {
  const load = (rate: number | null) => (rate === null ? 'a closed loop' : `${formatNumber(rate)} ops/s`);
  if (before === now) return [];
  return [
    `the loads differ, and latencies depend on the load: it was ${load(before)} and is now ${load(now)}`,
  ];
}

function fieldDifferences<T extends object>(
  before: T,
  now: T,
  names: { [Name in keyof T]?: string },
): string[] {
  return (Object.keys(names) as (keyof T)[])
    .filter((name) => before[name] !== now[name])
    .map((name) => `${names[name]} was ${formatValue(before[name])} and is now ${formatValue(now[name])}`);
}

/** Returns warnings about all differences in setup between two benchmarks that are compared at `rates`. */
export function differencesOf(
  before: ComparableBenchmark,
  now: ComparableBenchmark,
  rates: { readonly before: number | null; readonly now: number | null },
): string[] {
  const cluster = fieldDifferences(before.cluster, now.cluster, {
    nodes: 'the number of nodes',
    partitions: 'the number of partitions',
    spawned: '--spawn',
    replicationFactor: 'the replication factor',
    fileSystem: 'the file system',
  });
  const machine = fieldDifferences(before.machine, now.machine, {
    cpu: 'the CPU',
    cores: 'the number of cores',
    node: 'Node.js',
  });
  return [
    ...loadDifferences(rates.before, rates.now),
    ...settingDifferences(before.options, now.options),
    ...sentence('the clusters differ', cluster),
    ...sentence('the machines differ', machine),
  ];
}
