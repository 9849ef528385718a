import { describe, expect, it } from 'vitest';
import { rotateForRound } from '../study/cases.ts';
import {
  APPLICATION_NAMES,
  caseNameOf,
  estimateSeconds,
  MEASUREMENTS,
  RATIOS,
  SYSTEMS,
  type SystemName,
  selectMeasurements,
  systemsFor,
} from './measurements.ts';

describe('the plan', () => {
  it('includes every measurement that a ratio needs', () => {
    const cases = SYSTEMS.flatMap((system) =>
      MEASUREMENTS[system].map(({ name }) => caseNameOf(system, name)),
    );
    for (const { numerator, denominator } of RATIOS)
      expect(cases).toEqual(expect.arrayContaining([numerator, denominator]));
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
