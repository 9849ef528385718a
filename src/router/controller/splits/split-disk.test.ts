import { expect, it } from 'vitest';
import { DISK_RESERVE_BYTES, TRANSFER_RESERVE_FACTOR } from '../../../common/limits.ts';
import { estimateDiskNeeds } from './split-disk.ts';

const GIB = 1024 ** 3;

/** Returns the GiB that each node needs beyond its reserve when twelve partitions of `gib` on `a` and `b` split. */
function needsOf(childNodes: string[], hostOf = (node: string) => node, gib = 100): number[] {
  const splits = Array.from({ length: 12 }, () => ({
    bytes: gib * GIB,
    parentNodes: ['a', 'b'],
    childNodes,
  }));
  return estimateDiskNeeds(
    splits,
    2,
    (node) => ({ host: hostOf(node), freeBytes: 1, totalBytes: 2 }),
    (node) => (node === 'c' ? 0 : 12 * gib * GIB),
  ).map(({ neededBytes }) => (neededBytes - TRANSFER_RESERVE_FACTOR * DISK_RESERVE_BYTES) / GIB);
}

it('asks for room for the unpurged copies, for what a node gains, for garbage and for the WAL', () => {
  expect(needsOf(['a', 'c'])).toEqual([250 + 180 + 0.5, 250 + 600 + 90 + 0.5]);
});

it('asks only for the reserve if there is no data', () => {
  expect(needsOf(['a', 'c'], undefined, 0)).toEqual([0, 0]);
});

it('adds up the needs of the nodes that share a disk', () => {
  expect(needsOf(['a', 'b'], () => 'host')).toEqual([861, 861]);
});
