/**
 * Defines the measurements of each compared system (Ringkeep, etcd and Redis) and the ratios between their
 * results. All systems use the same value size, number of records and operations in flight.
 * bench/README.md lists where the setups still differ, and which system each difference favours.
 */
import type { DependentWrite } from '../load/messages.ts';
import type { Ratio } from '../study/index.ts';

/** The systems, in the order in which the first round starts them. */
export const SYSTEMS = ['etcd', 'redis', 'ringkeep'] as const;

export type SystemName = (typeof SYSTEMS)[number];

export const VALUE_BYTES = 100;
/** The value size at which disk use is measured, and with which `--fill` fills Ringkeep. */
export const LARGE_VALUE_BYTES = 16 * 1_024;
/** The target rate of the open-loop measurements, in operations per second. */
const OPEN_LOOP_RATE = 2_000;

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

/** The idle measurement, which runs last: the CPU usage of Ringkeep's servers without clients. */
export const IDLE = { name: 'idle', system: 'ringkeep' } as const;

/** All measurement names that `--measure` accepts. */
export const NAMES: readonly string[] = [
  ...new Set(SYSTEMS.flatMap((system) => MEASUREMENTS[system].map(({ name }) => name))),
  IDLE.name,
];

/** Returns the name that a measurement of a system has as a case of the report, and in `selectMeasurements`. */
export function caseNameOf(system: SystemName, measurement: string): string {
  return `${system}:${measurement}`;
}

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
      ({ name }) => names.includes(name) || names.includes(caseNameOf(system, name)),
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

const ringkeep = (name: string): string => caseNameOf('ringkeep', name);
const etcd = (name: string): string => caseNameOf('etcd', name);
const redis = (name: string): string => caseNameOf('redis', name);

function ratio(
  name: string,
  label: string,
  numerator: string,
  denominator: string,
  metric = 'throughput',
): Ratio {
  return { name, label, metric, numerator, denominator };
}

/** Defines the ratio of Ringkeep's result of a measurement to etcd's result of the same measurement. */
function toEtcd(measurement: string, label: string, name = measurement, metric?: string): Ratio {
  return ratio(`${name}_vs_etcd`, `${label} / etcd`, ringkeep(measurement), etcd(measurement), metric);
}

/** Defines the ratio of Ringkeep's throughput in a measurement to etcd's with 256 puts in flight. */
function toEtcdPuts(measurement: string, label: string): Ratio {
  return ratio(`${measurement}_vs_etcd`, `${label} / etcd's puts`, ringkeep(measurement), etcd('put_256'));
}

/** Defines the ratio of Ringkeep's put throughput to that of Redis's SET with WAIT. */
function toRedis(name: string, inFlight: number, connections: number): Ratio {
  const label = `direct puts, ${inFlight} in flight / Redis with ${connections}`;
  return ratio(name, label, ringkeep(`put_${inFlight}`), redis(`set_wait_${connections}`));
}

/** The ratios of the loads that applications typically have. */
const APPLICATION_RATIOS: readonly Ratio[] = [
  toEtcd(PUT_16KIB.name, 'routed puts of 16 KiB, 64 in flight'),
  toEtcd(PUT_1KIB.name, 'routed puts of 1 KiB, 256 in flight'),
  toEtcd('routed_put_256_32_clients', 'routed puts, 32 clients with 8 in flight each'),
  toEtcd('routed_put_64_32_clients', 'routed puts, 32 clients with 2 in flight each'),
  toEtcdPuts('routed_put_256', 'routed puts, 256 in flight'),
  toEtcd('put_at_2000', 'p99 at 2,000 direct puts/s', 'put_p99_at_2000', 'p99'),
];

/** The measurements that `--applications` selects, in the form that `selectMeasurements` takes. */
export const APPLICATION_NAMES: readonly string[] = APPLICATION_RATIOS.flatMap(
  ({ numerator, denominator }) => [numerator, denominator],
);

/** The ratios to compute. */
export const RATIOS: readonly Ratio[] = [
  ...APPLICATION_RATIOS,
  toEtcd('put_256', 'direct puts, 256 in flight', 'put_quorum_256'),
  toEtcd('put_1024', 'direct puts, 1,024 in flight', 'put_quorum_1024'),
  toEtcd('get_256', 'direct gets, 256 in flight', 'get_linearizable_256'),
  toEtcd('put_1', 'p50 of one direct put at a time', 'put_1_p50', 'p50'),
  toRedis('put_quorum_256_vs_redis_wait', 256, 256),
  toRedis('put_quorum_256_vs_redis_wait_64', 256, 64),
  toRedis('put_quorum_64_vs_redis_wait_64', 64, 64),
  ratio('routed_vs_direct', 'routed puts / direct puts', ringkeep('routed_put_256'), ringkeep('put_256')),
  toEtcdPuts('if_version_256', 'direct ifVersion on one partition'),
  toEtcdPuts('increment_256', 'direct increment on one partition'),
];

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
