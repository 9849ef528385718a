/** Simulated clusters whose stores have damaged rows, keys included; and that the checks see it if a store does not. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { simulate } from './run.ts';
import { onlyFaults } from './shrink.ts';
import { SimStore } from './sim-store.ts';
import { ROWS_FROM_SEED } from './storage-faults.ts';

function runSeeds(): string[] {
  const faults = { ...onlyFaults(['crash', 'move', 'split']), damage: 30 };
  const options = { faults, shape: { nodes: 4, replicationFactor: 3 } };
  return Array.from({ length: 16 }, (_, at) => [
    ...simulate(ROWS_FROM_SEED + at, options).counts.keys(),
  ]).flat();
}

it('keeps every invariant while keys and values of rows are damaged, and rows are gone', {
  timeout: 180_000,
}, () => {
  const wanted = ['row damaged: key', 'row damaged: value', 'row damaged: gone', 'node replica_damaged'];
  expect(runSeeds()).toEqual(expect.arrayContaining(wanted));
});

it('fails with a store that hides such rows in silence', { timeout: 180_000 }, () => {
  const { damageRow } = SimStore.prototype;
  const spy = vi.spyOn(SimStore.prototype, 'damageRow').mockImplementation(function (this: SimStore, range) {
    const how = damageRow.call(this, range);
    if (how !== 'value') this.lost.pop();
    return how;
  });
  onTestFinished(() => spy.mockRestore());
  expect(runSeeds).toThrow(/absent|committed is|rows of/);
});
