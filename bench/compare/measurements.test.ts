import { describe, expect, it } from 'vitest';
import { rotateForRound } from '../study/cases.ts';
import {
  APPLICATION_NAMES,
  computeRatio,
  estimateSeconds,
  isMet,
  MEASUREMENTS,
  type MeasurementResult,
  RATIOS,
  type RoundResult,
  SYSTEMS,
  type SystemName,
  selectMeasurements,
  systemsFor,
} from './measurements.ts';

function measured(
  round: number,
  system: SystemName,
  name: string,
  figures: Partial<MeasurementResult>,
): RoundResult {
  const none = { count: 0, errors: 0, seconds: 1, throughput: 0, mean: 0, p50: 0, p99: 0 };
  return { round, system, name, figures: { ...none, ...figures } };
}

const plan = (name: string) => RATIOS.find((one) => one.name === name)!;
const PUT = plan('put_quorum_256_vs_etcd');

function puts(...rounds: readonly (readonly [number, number])[]): RoundResult[] {
  return rounds.flatMap(([ours, theirs], at) => [
    measured(at + 1, 'ringkeep', 'put_256', { throughput: ours }),
    measured(at + 1, 'etcd', 'put_256', { throughput: theirs }),
  ]);
}

describe('ratioOver', () => {
  it('is the median of the ratios of single rounds, not the ratio of medians', () => {
    // Medians: 300 and 100. Ratios: 0.3, 3, 4.
    const result = computeRatio(PUT, puts([300, 1_000], [300, 100], [40, 10]), 3);
    expect(result).toEqual({ median: 3, min: 0.3, max: 4, byRound: [0.3, 3, 4], met: true });
    expect(computeRatio(PUT, puts([10, 10], [30, 10]), 2)).toMatchObject({ median: 2, met: true });
  });

  it('skips rounds that lack a measurement, and gives no ratio if all do', () => {
    const all = puts([100, 100], [500, 100], [900, 0]);
    expect(computeRatio(PUT, all.slice(1), 3)).toMatchObject({ median: 5, byRound: [null, 5, null] });
    expect(computeRatio(PUT, [], 3)).toBeNull();
  });

  it('counts a round in which Ringkeep stalled as a ratio of 0', () => {
    const result = computeRatio(PUT, puts([0, 100], [0, 100], [300, 100]), 3);
    expect(result).toMatchObject({ median: 0, byRound: [0, 0, 3], met: false });
  });

  it('uses the percentile that the ratio names', () => {
    const figures = [
      measured(1, 'ringkeep', 'put_1', { p50: 3, p99: 70 }),
      measured(1, 'etcd', 'put_1', { p50: 2, p99: 10 }),
    ];
    expect(computeRatio(plan('put_1_p50_vs_etcd'), figures, 1)).toMatchObject({ median: 1.5, met: false });
  });
});

describe('isMet', () => {
  it('treats required throughputs as lower bounds and latencies as upper bounds', () => {
    expect([1.9, 2].map((value) => isMet(PUT, value))).toEqual([false, true]);
    expect([1.2, 1.3].map((value) => isMet(plan('put_p99_at_2000_vs_etcd'), value))).toEqual([true, false]);
    expect([0.4, 0.45].map((value) => isMet(plan('routed_vs_direct'), value))).toEqual([false, true]);
  });
});

describe('the plan', () => {
  it('includes every measurement that a ratio needs', () => {
    for (const { numerator: ours, denominator: theirs } of RATIOS) {
      for (const { system, name } of [ours, theirs]) {
        expect(MEASUREMENTS[system].map((one) => one.name)).toContain(name);
      }
    }
  });

  it('runs the selected measurements in a fixed order, and starts no unused system', () => {
    const { measurements, idle } = selectMeasurements('ringkeep', ['put_1', 'set_256', 'get_256']);
    expect([measurements.map(({ name }) => name), idle]).toEqual([['get_256', 'put_1'], false]);
    expect(systemsFor(SYSTEMS, ['put_256'])).toEqual(['etcd', 'ringkeep']);
    expect(systemsFor(SYSTEMS, ['idle'])).toEqual(['ringkeep']);
  });

  it('selects exactly the loads of applications, with the steady rate on warm servers', () => {
    const selected = (system: SystemName) =>
      selectMeasurements(system, APPLICATION_NAMES).measurements.map(({ name }) => name);
    const shared = [
      'routed_put_256_32_clients',
      'routed_put_64_32_clients',
      'put_at_2000',
      'routed_put_256_1kib',
      'routed_put_64_16kib',
    ];
    expect(selected('ringkeep')).toEqual(['routed_put_256', ...shared]);
    expect(selected('etcd')).toEqual(['put_256', ...shared]);
    expect(systemsFor(SYSTEMS, APPLICATION_NAMES)).toEqual(['etcd', 'ringkeep']);
  });

  it('starts each round with a different system, and includes all systems', () => {
    const orders = [1, 2, 3, 4].map((round) => rotateForRound(SYSTEMS, round));
    expect(orders.map(([first]) => first)).toEqual(['etcd', 'redis', 'ringkeep', 'etcd']);
    for (const order of orders) expect([...order].sort()).toEqual([...SYSTEMS]);
    expect(rotateForRound([], 1)).toEqual([]);
  });

  it('takes less than thirty minutes with the default settings', () => {
    const options = { rounds: 3, seconds: 8, warmUpSeconds: 5, records: 100_000 };
    const seconds = estimateSeconds(SYSTEMS, options);
    expect(seconds).toBeLessThan(30 * 60);
    expect(seconds).toBeGreaterThan(3 * 14 * 10);
  });
});
