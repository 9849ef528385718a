import { deflateSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { meta, WalMachine } from '../../../test/support/fixtures/wal-machine.ts';
import { SpaceReserve } from './space-reserve.ts';
import { makeRoomToStart } from './start-room.ts';
import { WAL_DEFAULTS } from './wal.ts';

const MIB = 1024 * 1024;
const PATH = 'wal/RESERVE';

function setUp(bytes: number, zeroes = 0) {
  const { disk, clock } = new WalMachine(1);
  disk.makeDirectorySync('wal');
  if (zeroes > 0) disk.replaceSync(PATH, new Uint8Array(zeroes));
  return { disk, clock, reserve: new SpaceReserve(disk, 'wal', bytes, 0) };
}

describe('the reserve', () => {
  test.each(['at the start', 'later'])('can be neither compressed nor deduplicated if made %s', (when) => {
    const { disk, clock, reserve } = setUp(2.5 * MIB, 3 * MIB);
    if (when === 'later') reserve.restore((error) => expect(error).toBeNull());
    else {
      reserve.allocateInitial();
      reserve.restore((error) => expect(error).toBeNull());
    }
    clock.run(1000);
    const bytes = Buffer.from(disk.readSync(PATH));
    expect(bytes.length).toBe(2.5 * MIB);
    expect(deflateSync(bytes).length).toBeGreaterThanOrEqual(bytes.length);
    expect(bytes.lastIndexOf(bytes.subarray(0, 64))).toBe(0);
  });

  test('replaces the zeroes of 0.1.0, once', () => {
    const { disk, clock, reserve } = setUp(WAL_DEFAULTS.reserveBytes, 40 * MIB);
    const head = () => [...disk.readSync(PATH).subarray(0, 64)];
    reserve.allocateInitial();
    reserve.restore((error) => expect(error).toBeNull());
    clock.run(1000);
    const first = head();
    expect(first.some(Boolean)).toBe(true);
    new SpaceReserve(disk, 'wal', WAL_DEFAULTS.reserveBytes, 0).allocateInitial();
    expect(head()).toEqual(first);
  });

  test('keeps its space if the disk fills up while it is being refilled', () => {
    const { disk, clock, reserve } = setUp(4 * MIB);
    reserve.allocateInitial();
    disk.limitFreeBytes(1.5 * MIB);
    const ends: unknown[] = [];
    reserve.restore((error) => ends.push(error?.code));
    clock.run(1000);
    expect([ends, disk.readSync(PATH).length]).toEqual([['ENOSPC'], 2 * MIB]);
    disk.limitFreeBytes(0);
    expect([reserve.free(), disk.freeBytesSync()]).toEqual([true, 2 * MIB]);
  });

  test('has no space to release after another process has used it up to start', () => {
    const { disk, reserve } = setUp(MIB, MIB);
    disk.limitFreeBytes(0);
    makeRoomToStart(disk, 'wal', MIB);
    expect([reserve.free(), reserve.isPresent]).toEqual([false, false]);
  });

  test('stops a refill that is running when its space is released', () => {
    const { disk, clock, reserve } = setUp(4 * MIB);
    reserve.allocateInitial();
    const ends: unknown[] = [];
    reserve.restore((error) => ends.push(error?.code));
    expect(reserve.free()).toBe(true);
    clock.run(1000);
    expect([ends, reserve.isPresent, disk.existsSync(PATH)]).toEqual([['ENOSPC'], false, false]);
  });

  test('lets a node promise on a disk that is full right after its first start', () => {
    const machine = new WalMachine(1, { reserveBytes: 4 * MIB });
    const { wal } = machine.open();
    expect(machine.disk.readSync(PATH).length).toBeLessThan(1.1 * MIB);
    machine.disk.limitFreeBytes(0);
    const lsn = wal.append({ type: 'meta', partition: 0, meta: meta('a', { promiseEpoch: 7 }) });
    wal.flush();
    machine.clock.run(100);
    expect([machine.durableLsn, machine.full]).toEqual([lsn, true]);
    machine.disk.limitFreeBytes(Number.POSITIVE_INFINITY);
    machine.clock.run(5_000);
    expect([machine.disk.readSync(PATH).length, machine.full]).toEqual([4 * MIB, false]);
  });

  test('keeps ahead of a log that grows at once, so that a start on a full disk can copy it', () => {
    const machine = new WalMachine(1, { segmentBytes: 3 * MIB, reserveBytes: 4 * MIB });
    machine.open().wal.append({ type: 'meta', partition: 0, meta: meta('a') });
    for (let index = 1; index <= 20; index++) {
      machine.entries(0, index, index, 1, 100_000);
      machine.clock.run(2);
    }
    machine.disk.limitFreeBytes(0);
    machine.crash('process');
    expect(machine.open().replicas).toMatchObject([{ lastIndex: 20, damage: null }]);
  });

  test('releases the space of an old reserve that it cannot replace on a full disk', () => {
    const { disk, reserve } = setUp(8192, 4096);
    disk.limitFreeBytes(0);
    expect(reserve.allocateInitial()).toBe(false);
    expect([reserve.free(), reserve.free()]).toEqual([true, false]);
    expect(disk.freeBytesSync()).toBe(4096);
  });
});
