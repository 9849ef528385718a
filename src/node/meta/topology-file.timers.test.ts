import { expect, it, vi } from 'vitest';
import { settle, useVirtualTime } from '../../../test/support/doubles/virtual-time.ts';
import type { Topology } from '../../common/topology.ts';
import { MemoryDisk } from '../../testing/memory-disk.ts';
import { readTopology, TopologyFile } from './topology-file.ts';

const PAUSE_MS = 500;

useVirtualTime();

function topology(generation: number): Topology {
  return { generation } as unknown as Topology;
}

it('writes the first topology at once, and after a pause the newest of those that soon follow', async () => {
  const disk = new MemoryDisk();
  const file = new TopologyFile(disk, (error) => {
    throw error;
  });
  const storedAfter = async (ms: number): Promise<Topology | null> => {
    vi.advanceTimersByTime(ms);
    await settle();
    return readTopology(disk);
  };
  for (let at = 1; at <= 10; at += 1) file.save(topology(at));
  expect(await storedAfter(0)).toEqual(topology(1));
  for (let at = 11; at <= 20; at += 1) file.save(topology(at));
  expect(await storedAfter(PAUSE_MS - 1)).toEqual(topology(1));
  expect(await storedAfter(1)).toEqual(topology(20));
  // Closed in a pause: nothing more is written.
  file.save(topology(21));
  await file.close();
  expect(await storedAfter(10 * PAUSE_MS)).toEqual(topology(20));
});
