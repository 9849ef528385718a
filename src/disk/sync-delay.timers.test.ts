import { expect, it, vi } from 'vitest';
import { settle, useVirtualTime } from '../../test/support/doubles/virtual-time.ts';
import { MemoryDisk } from '../testing/memory-disk.ts';
import { SyncDelay } from './sync-delay.ts';

useVirtualTime();

it('delays the fsyncs of files and directories, and applies a new delay to those that wait', async () => {
  const delay = new SyncDelay();
  const disk = delay.wrap(new MemoryDisk());
  const file = disk.openSync('a', true);
  const done = vi.fn();
  const doneAfter = async (ms: number): Promise<number> => {
    vi.advanceTimersByTime(ms);
    await settle();
    return done.mock.calls.length;
  };
  delay.set(400);
  file.write(0, [Uint8Array.of(7)], () => file.sync(done));
  disk.syncDirectory('', done);
  await settle();
  expect([...disk.readSync('a')]).toEqual([7]);
  expect(await doneAfter(399)).toBe(0);
  expect(await doneAfter(1)).toBe(2);

  file.sync(done);
  delay.set(Number.POSITIVE_INFINITY);
  expect(await doneAfter(3_600_000)).toBe(2);
  delay.set(0);
  expect(await doneAfter(1)).toBe(3);
  expect(await doneAfter(1_000)).toBe(3);
});
