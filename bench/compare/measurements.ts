/**
 * Defines the measurements of each compared system (Ringkeep, etcd and Redis) and the ratios between their
 * results. All systems use the same value size, number of records and operations in flight.
 * docs/verify/benchmarks.md lists where the setups still differ, and which system each difference favours.
 * INVARIANT: a ratio is computed from results of the same round; the overall value is the median of the
 * per-round ratios.
 */
import type { DependentWrite } from '../load/messages.ts';
import { type Spread, spreadIfAny } from '../report/spread.ts';

/** The systems, in the order in which the first round starts them. */
export const SYSTEMS = ['etcd', 'redis', 'ringkeep'] as const;

export type SystemName = (typeof SYSTEMS)[number];

export const VALUE_BYTES = 100;
/** The value size at which disk use is measured, and with which `--fill` fills Ringkeep. */
export const LARGE_VALUE_BYTES = 16 * 1_024;
/** The target rate of the open-loop measurements, in operations per second. */
export const OPEN_LOOP_RATE = 2_000;

/** One measurement of one system. */
export interface Measurement {
  readonly name: string;
  /** The operation to run. etcd and Redis support only `put` and `get`; `a` and `b` are YCSB workloads. */
  readonly operation: 'put' | 'get' | DependentWrite | 'a' | 'b';
  /** The number of operations in flight. With a target `rate` (an open loop), this is only an upper limit. */
  readonly inFlight: number;
  /** The target rate in operations per second. Null for a closed loop. */
  readonly rate: number | null;
  /** The number of Ringkeep's SDK clients (default 1), or of connections to etcd. Redis ignores it. */
  readonly clients?: number;
  /** The size of the values (default `VALUE_BYTES`). Redis ignores it. */
  readonly valueBytes?: number;
}

/** Ringkeep's use of the disk while values of `LARGE_VALUE_BYTES` are written. Each figure is a mean over the nodes. */
export interface DiskUse {
  /** The bytes written to storage per byte of acknowledged values. Absent if the kernel does not count them. */
  readonly writtenPerValueByte?: number;
  /** The peak size of the data directory, divided by the bytes of the live values. Absent without `--fill`. */
  readonly spaceOverLiveData?: number;
  /** The same for the store alone, without the WAL. */
  readonly storeOverLiveData?: number;
}

/** The result of one measurement. Latencies are in ms, cover successful operations, and are null if there were none. */
export interface MeasurementResult extends DiskUse {
  /** The number of successful operations in the measured period. */
  readonly count: number;
  /** The number of failed operations. Null if the load generator does not report errors. */
  readonly errors: number | null;
  readonly seconds: number;
  /** Successful operations per second. */
  readonly throughput: number;
  readonly mean: number | null;
  readonly p50: number | null;
  readonly p99: number | null;
}

/** The result of one measurement of one system in one round. Rounds are numbered from 1. */
export interface RoundResult {
  readonly round: number;
  readonly system: SystemName;
  readonly name: string;
  readonly figures: MeasurementResult;
}

const closedLoop = (name: string, operation: Measurement['operation'], inFlight: number): Measurement => ({
  name,
  operation,
  inFlight,
  rate: null,
});
/**
 * The maximum number of operations in flight in a fixed-rate (open-loop) measurement. The limit only bounds
 * memory, and is far above the expected concurrency.
 */
const OPEN_LOOP_IN_FLIGHT_MAX = 4_096;

const THROUGHPUT: readonly Measurement[] = [
  closedLoop('get_256', 'get', 256),
  closedLoop('put_256', 'put', 256),
  closedLoop('put_1024', 'put', 1_024),
];
const MANY_CLIENTS: readonly Measurement[] = [
  { ...closedLoop('routed_put_256_32_clients', 'put', 256), clients: 32 },
  { ...closedLoop('routed_put_64_32_clients', 'put', 64), clients: 32 },
];
/** These run after the throughput measurements, so that the servers have been under load, as production servers have. */
const LATENCY: readonly Measurement[] = [
  closedLoop('put_1', 'put', 1),
  { name: 'put_at_2000', operation: 'put', inFlight: OPEN_LOOP_IN_FLIGHT_MAX, rate: OPEN_LOOP_RATE },
];

/** The measurement of puts of 1 KiB. `--fill` takes effect before it. */
export const PUT_1KIB: Measurement = { ...closedLoop('routed_put_256_1kib', 'put', 256), valueBytes: 1_024 };
/** The measurement of puts of 16 KiB, which also measures Ringkeep's disk use. `--fill` takes effect before it. */
export const PUT_16KIB: Measurement = {
  ...closedLoop('routed_put_64_16kib', 'put', 64),
  valueBytes: LARGE_VALUE_BYTES,
};
/** These run last, so that the data that they leave behind slows down no other load. */
export const LARGE_VALUES: readonly Measurement[] = [PUT_1KIB, PUT_16KIB];

/**
 * The measurements of each system, in execution order. Measurements that are compared with each other run in
 * the same order on every system. The prefix `routed` sends Ringkeep's load through the router, and means
 * nothing to etcd.
 */
export const MEASUREMENTS: Readonly<Record<SystemName, readonly Measurement[]>> = {
  etcd: [...THROUGHPUT, ...MANY_CLIENTS, ...LATENCY, ...LARGE_VALUES],
  redis: [
    closedLoop('get_256', 'get', 256),
    closedLoop('set_256', 'put', 256),
    closedLoop('set_wait_256', 'put', 256),
    closedLoop('set_wait_64', 'put', 64),
  ],
  ringkeep: [
    ...THROUGHPUT,
    closedLoop('routed_put_256', 'put', 256),
    ...MANY_CLIENTS,
    ...LATENCY,
    closedLoop('put_64', 'put', 64),
    closedLoop('if_version_256', 'ifVersion', 256),
    closedLoop('increment_256', 'increment', 256),
    // The next four measurements have no etcd or Redis counterpart. They show whether an optimization of
    // Ringkeep also helps other loads.
    { ...closedLoop('put_256_10_clients', 'put', 256), clients: 10 },
    closedLoop('ycsb_a_256', 'a', 256),
    closedLoop('ycsb_b_256', 'b', 256),
    // This measurement overwrites records with longer values. It must run after all measurements that read,
    // because those verify the values that they get.
    { ...closedLoop('put_256_1kib', 'put', 256), valueBytes: 1_024 },
    ...LARGE_VALUES,
  ],
};

/**
 * The idle measurement, which runs last: the CPU usage of Ringkeep's servers without clients. `required` and
 * `goal` are upper bounds in percent of one core.
 */
export const IDLE = { name: 'idle', system: 'ringkeep', required: 3, goal: 1 } as const;

/** The figures of disk use. `required` and `goal` are upper bounds, and null where there is none. */
export const DISK_FIGURES = [
  {
    key: 'writtenPerValueByte',
    label: 'bytes written per byte of value and node, at 16 KiB',
    required: 2.5,
    goal: 1.2,
  },
  { key: 'storeOverLiveData', label: 'disk space of the store over live data', required: 2, goal: null },
  {
    key: 'spaceOverLiveData',
    label: 'disk space of the store and the WAL over live data',
    required: null,
    goal: null,
  },
] as const;

/** All measurement names that `--measure` accepts. */
export const NAMES: readonly string[] = [
  ...new Set(SYSTEMS.flatMap((system) => MEASUREMENTS[system].map(({ name }) => name))),
  IDLE.name,
];

/**
 * Returns the measurements of a system that `names` selects, and whether to measure its idle CPU. A name of the
 * form `system:name` selects a measurement of one system only.
 */
export function selectMeasurements(
  system: SystemName,
  names: readonly string[],
): { readonly measurements: readonly Measurement[]; readonly idle: boolean } {
  return {
    measurements: MEASUREMENTS[system].filter(
      ({ name }) => names.includes(name) || names.includes(`${system}:${name}`),
    ),
    idle: system === IDLE.system && names.includes(IDLE.name),
  };
}

/** Returns the systems that have at least one of the measurements in `names`. */
export function systemsFor(systems: readonly SystemName[], names: readonly string[]): SystemName[] {
  return systems.filter((system) => {
    const { measurements, idle } = selectMeasurements(system, names);
    return idle || measurements.length > 0;
  });
}

interface Operand {
  readonly system: SystemName;
  readonly name: string;
}

/** Defines a ratio between the same metric of two measurements, and the bound that the ratio must meet. */
export interface RatioPlan {
  readonly name: string;
  /** Describes the ratio in the chart and on the HTML page. */
  readonly label: string;
  readonly figure: 'throughput' | 'p50' | 'p99';
  readonly numerator: Operand;
  readonly denominator: Operand;
  /**
   * The bound that the ratio must meet: a minimum for a throughput ratio, a maximum for a latency ratio. It
   * only sets the `met` field of the JSON document.
   */
  readonly required: number;
  /** A stricter target for the ratio than the bound in `required`. Null if there is none. */
  readonly goal: number | null;
}

const ringkeep = (name: string): Operand => ({ system: 'ringkeep', name });
const etcd = (name: string): Operand => ({ system: 'etcd', name });
const redis = (name: string): Operand => ({ system: 'redis', name });

const ratio = (
  [name, label]: readonly [name: string, label: string],
  figure: RatioPlan['figure'],
  numerator: Operand,
  denominator: Operand,
  [required, goal]: readonly [required: number, goal: number | null],
): RatioPlan => ({ name, label, figure, numerator, denominator, required, goal });

const throughputVsEtcd = (
  name: string,
  label: string,
  bounds: readonly [required: number, goal: number],
): RatioPlan => ratio([`${name}_vs_etcd`, label], 'throughput', ringkeep(name), etcd(name), bounds);

/** The ratios of the loads that applications typically have. */
const APPLICATION_RATIOS: readonly RatioPlan[] = [
  throughputVsEtcd(PUT_16KIB.name, 'puts of 16 KiB, 64 in flight', [1, 2]),
  throughputVsEtcd(PUT_1KIB.name, 'puts of 1 KiB, 256 in flight', [1.4, 3]),
  throughputVsEtcd('routed_put_256_32_clients', 'puts of 100 B, 32 clients with 8 in flight each', [1.4, 3]),
  throughputVsEtcd('routed_put_64_32_clients', 'puts of 100 B, 32 clients with 2 in flight each', [1.2, 2]),
  ratio(
    ['routed_put_256_vs_etcd', 'puts of 100 B, one client with 256 in flight'],
    'throughput',
    ringkeep('routed_put_256'),
    etcd('put_256'),
    [2, 4],
  ),
  ratio(
    ['put_p99_at_2000_vs_etcd', 'p99 at 2,000 puts/s, direct'],
    'p99',
    ringkeep('put_at_2000'),
    etcd('put_at_2000'),
    [1.2, 0.5],
  ),
];

/** The measurements that `--applications` selects, in the form that `selectMeasurements` takes. */
export const APPLICATION_NAMES: readonly string[] = APPLICATION_RATIOS.flatMap(({ numerator, denominator }) =>
  [numerator, denominator].map(({ system, name }) => `${system}:${name}`),
);

/** The ratios to compute, with the names that they have in the JSON document. */
export const RATIOS: readonly RatioPlan[] = [
  ...APPLICATION_RATIOS,
  ratio(
    ['put_quorum_256_vs_etcd', 'direct puts, 256 in flight'],
    'throughput',
    ringkeep('put_256'),
    etcd('put_256'),
    [2, 4],
  ),
  ratio(
    ['put_quorum_1024_vs_etcd', 'direct puts, 1,024 in flight'],
    'throughput',
    ringkeep('put_1024'),
    etcd('put_1024'),
    [3, 5],
  ),
  ratio(
    ['get_linearizable_256_vs_etcd', 'direct gets, 256 in flight'],
    'throughput',
    ringkeep('get_256'),
    etcd('get_256'),
    [3, 8],
  ),
  ratio(
    ['put_1_p50_vs_etcd', 'p50 of one put at a time, direct'],
    'p50',
    ringkeep('put_1'),
    etcd('put_1'),
    [1.2, 1],
  ),
  ratio(
    ['put_quorum_256_vs_redis_wait', 'direct puts, 256 in flight, to Redis with 256'],
    'throughput',
    ringkeep('put_256'),
    redis('set_wait_256'),
    [1, 2],
  ),
  ratio(
    ['put_quorum_256_vs_redis_wait_64', 'direct puts, 256 in flight, to Redis with 64'],
    'throughput',
    ringkeep('put_256'),
    redis('set_wait_64'),
    [1, 2],
  ),
  ratio(
    ['put_quorum_64_vs_redis_wait_64', 'direct puts, 64 in flight, to Redis with 64'],
    'throughput',
    ringkeep('put_64'),
    redis('set_wait_64'),
    [1, 2],
  ),
  ratio(
    ['routed_vs_direct', 'routed puts to direct puts'],
    'throughput',
    ringkeep('routed_put_256'),
    ringkeep('put_256'),
    [0.45, null],
  ),
  ratio(
    ['if_version_256_vs_etcd', 'direct ifVersion on one partition'],
    'throughput',
    ringkeep('if_version_256'),
    etcd('put_256'),
    [0.8, 1.2],
  ),
  ratio(
    ['increment_256_vs_etcd', 'direct increment on one partition'],
    'throughput',
    ringkeep('increment_256'),
    etcd('put_256'),
    [0.8, 1.2],
  ),
];

/** A ratio summarized over all rounds in which both its numerator and its denominator were measured. */
export interface RatioResult extends Spread {
  /** The ratio in each round. An entry is null if the numerator or denominator is missing, or the denominator is 0. */
  readonly byRound: readonly (number | null)[];
  readonly met: boolean;
}

/** Returns whether the ratio `value` meets the bound in its plan's `required` field. */
export function isMet({ figure, required }: RatioPlan, value: number): boolean {
  return figure === 'throughput' ? value >= required : value <= required;
}

/**
 * Computes a ratio in each of `rounds` rounds and summarizes it. Returns null if no round measured both the
 * numerator and the denominator.
 */
export function computeRatio(
  plan: RatioPlan,
  measured: readonly RoundResult[],
  rounds: number,
): RatioResult | null {
  const find = ({ system, name }: Operand, round: number) =>
    measured.find((item) => item.system === system && item.name === name && item.round === round)?.figures[
      plan.figure
    ] ?? null;
  const byRound = Array.from({ length: rounds }, (_, at) => {
    const [numerator, denominator] = [find(plan.numerator, at + 1), find(plan.denominator, at + 1)];
    return numerator === null || denominator === null || denominator === 0 ? null : numerator / denominator;
  });
  const spread = spreadIfAny(byRound);
  return spread === null ? null : { ...spread, byRound, met: isMet(plan, spread.median) };
}

/** The options of a comparison: the number of rounds, the durations and the number of records. */
export interface CompareOptions {
  readonly rounds: number;
  /** The duration of each measurement in seconds, excluding the warm-up. */
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly records: number;
  /** The megabytes of large values that Ringkeep holds during the `LARGE_VALUES` measurements. Default: no fill. */
  readonly fillMegabytes?: number;
}

/**
 * The time to wait before measuring idle CPU, as a multiple of the warm-up duration. Compactions and final
 * garbage collections take longer to finish than code takes to warm up.
 */
const SETTLE_WARM_UPS = 8;

/** Returns how many seconds a cluster runs without load before its idle CPU is measured. */
export function settleSecondsOf({ warmUpSeconds }: CompareOptions): number {
  return SETTLE_WARM_UPS * warmUpSeconds;
}

/** Approximate seconds that each system takes to start and stop. */
const START_SECONDS: Readonly<Record<SystemName, number>> = { etcd: 4, redis: 3, ringkeep: 6 };
/** Approximate records loaded per second. The rate of etcd is infinite because it stores only one key. */
const LOAD_RATE: Readonly<Record<SystemName, number>> = { etcd: Infinity, redis: 50_000, ringkeep: 6_000 };
/** Approximate seconds that a load generator takes to start and stop, per measurement. */
const MEASUREMENT_SECONDS = 1.5;

/** Approximate seconds to write a megabyte of `--fill` and to overwrite it twice. */
const FILL_SECONDS_PER_MEGABYTE = 0.15;

/** Estimates the duration of a comparison in seconds. */
export function estimateSeconds(
  systems: readonly SystemName[],
  options: CompareOptions,
  names: readonly string[] = NAMES,
): number {
  const each = options.warmUpSeconds + options.seconds + MEASUREMENT_SECONDS;
  const secondsPerSystem = systems.map((system) => {
    const { measurements, idle } = selectMeasurements(system, names);
    const idleSeconds = idle ? settleSecondsOf(options) + options.seconds : 0;
    const isFilled = system === 'ringkeep' && measurements.some((item) => LARGE_VALUES.includes(item));
    const fillSeconds = isFilled ? (options.fillMegabytes ?? 0) * FILL_SECONDS_PER_MEGABYTE : 0;
    return (
      START_SECONDS[system] +
      fillSeconds +
      options.records / LOAD_RATE[system] +
      measurements.length * each +
      idleSeconds
    );
  });
  return options.rounds * secondsPerSystem.reduce((sum, seconds) => sum + seconds, 0);
}
