import { expect, it } from 'vitest';
import { type DiskMeasurement, DiskStatus } from './disk-status.ts';

const MIB = 1024 * 1024;

/** Returns what a node with a reserve of 192 MiB allows or asks for after a measurement. */
function decide(freeMib: number, facts: Partial<DiskMeasurement>): string {
  const disk = new DiskStatus({
    now: 0,
    options: { diskReserveBytes: 192 * MIB, valueBytesMax: MIB },
    valueBudget: { rewrittenBytes: 0, snapshotBytes: 0 },
    replicas: { byPartition: new Map() },
    event: () => {},
    onDiskStateChanged: () => {},
  });
  const freeBytes = freeMib * MIB;
  disk.onMeasured({ freeBytes, heldBytes: 0, borrowedBytes: 0, workingBytes: 0, isWalFull: false, ...facts });
  const answers = {
    transfers: !disk.isShortOfSpace,
    log: disk.mayKeepExtraLog,
    values: disk.admitsAnyWrite,
    delays: !disk.admitsAnyWrite && !disk.isFull,
    removals: !disk.isExhausted,
    reclaims: disk.needsReclaiming,
  };
  return Object.entries(answers)
    .flatMap(([name, isTrue]) => (isTrue ? [name] : []))
    .join(' ');
}

it.each<[number, Partial<DiskMeasurement>, string]>([
  [384, {}, 'transfers log values removals'],
  [383, {}, 'values removals'],
  [192, {}, 'values removals'],
  [192, { heldBytes: 1 }, 'delays removals'],
  [191, { borrowedBytes: MIB }, 'delays removals reclaims'],
  [191, {}, 'removals reclaims'],
  [64, {}, 'removals reclaims'],
  [63, {}, 'reclaims'],
  [99, { workingBytes: 100 * MIB }, 'reclaims'],
  [128, { workingBytes: 500 * MIB }, 'removals reclaims'],
  [1_000, { isWalFull: true }, ''],
])('a node with %i MiB free and %j decides on "%s"', (freeMib, facts, expected) => {
  expect(decide(freeMib, facts)).toBe(expected);
});
