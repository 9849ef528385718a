/**
 * What is measured of which system, and how the figures of two systems are put in relation. All systems have the same
 * value size, number of records and operations in flight; who is favoured by what is left is in docs/BENCHMARKS.md.
 * INVARIANT: a ratio is made of figures of one round only; what is said of all rounds is a median of ratios.
 */
import type { DependentWrite } from '../load/messages.ts';
import { type Spread, spreadOf } from '../report/spread.ts';

/** The systems, in the order in which the first round starts them. */
export const SYSTEMS = ['etcd', 'redis', 'ringkeep'] as const;

export type SystemName = (typeof SYSTEMS)[number];

export const VALUE_BYTES = 100;
/** Operations per second of the open loops. */
export const OPEN_RATE = 2_000;

/** One measurement of one system. */
export interface Measurement {
  readonly name: string;
  /** The peers know `put` and `get` only; `a` and `b` are YCSB's workloads. */
  readonly operation: 'put' | 'get' | DependentWrite | 'a' | 'b';
  /** Operations in flight; of an open loop, its bound. */
  readonly inFlight: number;
  /** Operations per second; null: a closed loop. */
  readonly rate: number | null;
  /** Of Ringkeep only: SDK clients, if more than one, and bytes of a value, if not `VALUE_BYTES`. */
  readonly clients?: number;
  readonly valueBytes?: number;
}

/** What a measurement has found. Latencies in ms, of successes. */
export interface MeasurementResult {
  /** Successes in the measured part. */
  readonly count: number;
  /** Null: the tool does not tell. */
  readonly errors: number | null;
  readonly seconds: number;
  /** Successes per second. */
  readonly throughput: number;
  readonly mean: number;
  readonly p50: number;
  readonly p99: number;
}

/** The figures of one measurement in one round, from 1. */
export interface Measured {
  readonly round: number;
  readonly system: SystemName;
  readonly name: string;
  readonly figures: MeasurementResult;
}

const closed = (name: string, operation: Measurement['operation'], inFlight: number): Measurement => ({
  ...{ name, operation, inFlight, rate: null },
});
/** An open loop's bound is one for memory, far above what is in flight. */
const OPEN_IN_FLIGHT = 4_096;

/** The measurements that etcd and Ringkeep share: latencies last, of servers that have been at work as those of users have. */
const SHARED: readonly Measurement[] = [
  closed('get_256', 'get', 256),
  closed('put_256', 'put', 256),
  closed('put_1024', 'put', 1_024),
  closed('put_1', 'put', 1),
  { name: 'put_at_2000', operation: 'put', inFlight: OPEN_IN_FLIGHT, rate: OPEN_RATE },
];

/** What is measured, in this order, which is the same for all systems. */
export const MEASUREMENTS: Readonly<Record<SystemName, readonly Measurement[]>> = {
  etcd: SHARED,
  redis: [
    closed('get_256', 'get', 256),
    closed('set_256', 'put', 256),
    closed('set_wait_256', 'put', 256),
    closed('set_wait_64', 'put', 64),
  ],
  ringkeep: [
    ...SHARED,
    closed('routed_put_256', 'put', 256),
    closed('put_64', 'put', 64),
    closed('if_version_256', 'ifVersion', 256),
    closed('increment_256', 'increment', 256),
    // Without a peer: they show whether a gain holds for other loads too.
    { ...closed('put_256_10_clients', 'put', 256), clients: 10 },
    closed('ycsb_a_256', 'a', 256),
    closed('ycsb_b_256', 'b', 256),
    // After all reads, which would find values of another length.
    { ...closed('put_256_1kib', 'put', 256), valueBytes: 1_024 },
  ],
};

/** The CPU of Ringkeep's servers without a client, after all else, and what it has to be: in percent of one core. */
export const IDLE = { name: 'idle', system: 'ringkeep', required: 3, goal: 1 } as const;

/** All that can be chosen. */
export const NAMES: readonly string[] = [
  ...new Set(SYSTEMS.flatMap((system) => MEASUREMENTS[system].map(({ name }) => name))),
  IDLE.name,
];

/** Returns what is measured of a system if `names` are chosen. */
export function selectMeasurements(
  system: SystemName,
  names: readonly string[],
): { readonly measurements: readonly Measurement[]; readonly idle: boolean } {
  return {
    measurements: MEASUREMENTS[system].filter(({ name }) => names.includes(name)),
    idle: system === IDLE.system && names.includes(IDLE.name),
  };
}

/** Returns those of `systems` of which something is measured if `names` are chosen. */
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

/** Two figures of one kind, and what their ratio has to be. */
export interface RatioPlan {
  readonly name: string;
  readonly figure: 'throughput' | 'p50' | 'p99';
  readonly numerator: Operand;
  readonly denominator: Operand;
  /** A throughput is at least that many times the other one; a latency at most. */
  readonly required: number;
  /** What is hoped for beyond that; null: nothing. */
  readonly goal: number | null;
}

const ringkeep = (name: string): Operand => ({ system: 'ringkeep', name });
const etcd = (name: string): Operand => ({ system: 'etcd', name });
const redis = (name: string): Operand => ({ system: 'redis', name });

const ratio = (
  name: string,
  figure: RatioPlan['figure'],
  numerator: Operand,
  denominator: Operand,
  [required, goal]: readonly [required: number, goal: number | null],
): RatioPlan => ({ name, figure, numerator, denominator, required, goal });

/** The ratios, by the names that they have in the document. */
export const RATIOS: readonly RatioPlan[] = [
  ratio('put_quorum_256_vs_etcd', 'throughput', ringkeep('put_256'), etcd('put_256'), [2, 4]),
  ratio('put_quorum_1024_vs_etcd', 'throughput', ringkeep('put_1024'), etcd('put_1024'), [3, 5]),
  ratio('get_linearizable_256_vs_etcd', 'throughput', ringkeep('get_256'), etcd('get_256'), [3, 8]),
  ratio('put_p99_at_2000_vs_etcd', 'p99', ringkeep('put_at_2000'), etcd('put_at_2000'), [1.5, 0.5]),
  ratio('put_1_p50_vs_etcd', 'p50', ringkeep('put_1'), etcd('put_1'), [1.2, 1]),
  ratio('put_quorum_256_vs_redis_wait', 'throughput', ringkeep('put_256'), redis('set_wait_256'), [1, 2]),
  ratio('put_quorum_256_vs_redis_wait_64', 'throughput', ringkeep('put_256'), redis('set_wait_64'), [1, 2]),
  ratio('put_quorum_64_vs_redis_wait_64', 'throughput', ringkeep('put_64'), redis('set_wait_64'), [1, 2]),
  ratio('routed_vs_direct', 'throughput', ringkeep('routed_put_256'), ringkeep('put_256'), [0.45, null]),
  ratio('routed_put_256_vs_etcd', 'throughput', ringkeep('routed_put_256'), etcd('put_256'), [1.2, 3]),
  ratio('if_version_256_vs_etcd', 'throughput', ringkeep('if_version_256'), etcd('put_256'), [0.8, 1.2]),
  ratio('increment_256_vs_etcd', 'throughput', ringkeep('increment_256'), etcd('put_256'), [0.8, 1.2]),
];

/** A ratio over all rounds that have both of its figures. */
export interface RatioResult extends Spread {
  /** By round; null where one of the figures is missing or zero. */
  readonly byRound: readonly (number | null)[];
  readonly met: boolean;
}

/** Returns whether a ratio is good enough. */
export function isMet({ figure, required }: RatioPlan, value: number): boolean {
  return figure === 'throughput' ? value >= required : value <= required;
}

/** Returns the ratio over `rounds` rounds; null if no round has both figures. */
export function computeRatio(
  plan: RatioPlan,
  measured: readonly Measured[],
  rounds: number,
): RatioResult | null {
  const find = ({ system, name }: Operand, round: number) =>
    measured.find((item) => item.system === system && item.name === name && item.round === round)?.figures[
      plan.figure
    ] ?? 0;
  const byRound = Array.from({ length: rounds }, (_, at) => {
    const [numerator, denominator] = [find(plan.numerator, at + 1), find(plan.denominator, at + 1)];
    return numerator > 0 && denominator > 0 ? numerator / denominator : null;
  });
  const known = byRound.filter((value) => value !== null);
  if (known.length === 0) return null;
  const spread = spreadOf(known);
  return { ...spread, byRound, met: isMet(plan, spread.median) };
}

/** How long and how often. */
export interface Pace {
  readonly rounds: number;
  /** Of the measured part. */
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly records: number;
}

/** Compactions and the last collections of garbage take longer to end than code takes to become warm. */
const SETTLE_WARM_UPS = 8;

/** Returns how long a cluster is left alone before it counts as idle. */
export function settleSecondsOf({ warmUpSeconds }: Pace): number {
  return SETTLE_WARM_UPS * warmUpSeconds;
}

/** Seconds of a system besides its measurements: its start and its end, about. */
const START_SECONDS: Readonly<Record<SystemName, number>> = { etcd: 4, redis: 3, ringkeep: 6 };
/** Records per second that are loaded, about. etcd has one only. */
const LOAD_RATE: Readonly<Record<SystemName, number>> = { etcd: Infinity, redis: 50_000, ringkeep: 6_000 };
/** Start and end of a load generator, about. */
const MEASUREMENT_SECONDS = 1.5;

/** Returns how long a comparison takes, about. */
export function estimateSeconds(
  systems: readonly SystemName[],
  pace: Pace,
  names: readonly string[] = NAMES,
): number {
  const each = pace.warmUpSeconds + pace.seconds + MEASUREMENT_SECONDS;
  const secondsPerSystem = systems.map((system) => {
    const { measurements, idle } = selectMeasurements(system, names);
    const idleSeconds = idle ? settleSecondsOf(pace) + pace.seconds : 0;
    return (
      START_SECONDS[system] + pace.records / LOAD_RATE[system] + measurements.length * each + idleSeconds
    );
  });
  return pace.rounds * secondsPerSystem.reduce((sum, seconds) => sum + seconds, 0);
}
