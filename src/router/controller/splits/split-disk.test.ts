import { expect, it } from 'vitest';
import { DISK_RESERVE_BYTES, TRANSFER_RESERVE_FACTOR } from '../../../common/limits.ts';
import { estimateDiskNeeds } from './split-disk.ts';

/** Returns what each node needs beyond its reserve when twelve partitions of 100 bytes on `a` and `b` split. */
function needsOf(childNodes: string[], hostOf = (node: string) => node): number[] {
  const splits = Array.from({ length: 12 }, () => ({ bytes: 100, parentNodes: ['a', 'b'], childNodes }));
  return estimateDiskNeeds(splits, 2, (node) => ({ host: hostOf(node), freeBytes: 1, totalBytes: 2 })).map(
    ({ neededBytes }) => neededBytes - TRANSFER_RESERVE_FACTOR * DISK_RESERVE_BYTES,
  );
}

it('asks for room for the unpurged copies, and for what a node gains', () => {
  expect(needsOf(['a', 'c'])).toEqual([250, 850]);
});

it('adds up the needs of the nodes that share a disk', () => {
  expect(needsOf(['a', 'b'], () => 'host')).toEqual([500, 500]);
});
