/** Deletes and expiry empty a real file system that writes have filled, until the nodes accept writes again by themselves. */
import { randomBytes } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { missingTmpfsDisk, type TmpfsDisk } from '../../lab/chaos/os/mounts.ts';
import { DISK_FLOOR_BYTES_MIN, DISK_RESERVE_BYTES } from '../../src/common/limits.ts';
import { faultTest } from '../support/faults.ts';
import { expectEqualReplicas } from '../support/fixtures/replicas.ts';
import { sample, sized } from '../support/scale.ts';
import { eventually } from '../support/wait.ts';
import {
  type Client,
  freeBytesOf,
  leaveFree,
  MIB,
  PARTITIONS,
  putRound,
  startOnDisks,
  watchFreeBytes,
  whenWritable,
} from './small-disks.ts';

const TEST_MS = 480_000;

/** Puts values until one is refused. Resolves with the number of bytes that were stored. */
async function fill(db: Client, valueBytes: number): Promise<number> {
  for (let round = 0; ; round++) {
    const errors = await putRound(db, round, valueBytes);
    if (errors.length === 0) continue;
    expect(new Set(errors)).toEqual(new Set(['DISK_FULL']));
    return round * MIB;
  }
}

/** Starts one node on a disk of 400 MiB, and waits until its WAL has taken its own reserve. */
async function startAlone(): ReturnType<typeof startOnDisks> {
  const started = await startOnDisks(1, () => 400 * MIB);
  await eventually(
    "the WAL's reserve",
    (say) => freeBytesOf(started.disks[0]!) < 360 * MIB || say('it is incomplete'),
  );
  return started;
}

/** Waits until each disk has at least this much free space above its reserve. */
async function whenFreed(disks: TmpfsDisk[], bytes: number, timeoutMs = 120_000): Promise<void> {
  const roomOf = (): number[] => disks.map((disk) => freeBytesOf(disk) - DISK_RESERVE_BYTES);
  await eventually(
    `${bytes} free bytes`,
    (say) => Math.min(...roomOf()) >= bytes || say(`there are ${roomOf()}`),
    timeoutMs,
  );
}

function storeBytesOf({ path }: TmpfsDisk): number {
  const store = join(path, 'store');
  // A compaction may remove a file meanwhile.
  const sizeOf = (name: string): number => statSync(join(store, name), { throwIfNoEntry: false })?.size ?? 0;
  return readdirSync(store).reduce((sum, name) => sum + sizeOf(name), 0);
}

const SHAPES: [name: string, valueBytes: number, diskMib: number[]][] = [
  ['small values on one node', 900, [480]],
  ['large values on three nodes', MIB / 4, [400, 400, 400]],
  ['small values on three nodes, of which two are full', 900, [360, 376, 1_024]],
];

for (const [name, valueBytes, diskMib] of sized(SHAPES.slice(1), SHAPES))
  faultTest(
    missingTmpfsDisk(),
    `gets the space of ${name} back with clear, after a restart`,
    async () => {
      const { cluster, disks, db } = await startOnDisks(diskMib.length, (at) => diskMib[at]! * MIB);
      const bytes = await fill(db, valueBytes);
      await Promise.all(cluster.nodes.map((node) => node.kill()));
      await Promise.all(cluster.nodes.map((node) => node.start()));
      const pids = cluster.nodes.map(({ pid }) => pid);
      // A compaction that has ended since may have borrowed the last space, so keep the small disks full.
      for (const disk of disks.slice(0, 2)) leaveFree(disk, DISK_RESERVE_BYTES - 4 * MIB);
      // A node whose disk was full before the others lacks the last values. Its WAL may not make up for them, because it
      // shrinks only until the disk has room again.
      const held = disks.map((disk) => Math.min(bytes, storeBytesOf(disk)));
      expect(Math.min(...held)).toBeGreaterThan(bytes / 2);
      const least = await watchFreeBytes(disks[0]!, async () => {
        await db.values.clear('data:');
        // The margin is for the WAL of the deletes, and for tables with too little garbage to be compacted.
        for (const [at, disk] of disks.entries()) await whenFreed([disk], 0.75 * held[at]! - 4 * MIB);
      });
      expect(least).toBeGreaterThan(DISK_FLOOR_BYTES_MIN);
      await whenWritable(db);
      await expectEqualReplicas(cluster, PARTITIONS);
      expect(cluster.nodes.map(({ pid }) => pid)).toEqual(pids);
    },
    TEST_MS,
  );

for (const valueBytes of sample([900, MIB / 4], 2))
  faultTest(
    missingTmpfsDisk(),
    `gets the space of values of ${valueBytes} bytes back when they expire`,
    async () => {
      const { cluster, disks, db } = await startAlone();
      for (let round = 0; round < 48; round++)
        expect(await putRound(db, round, valueBytes, { ttlMs: 30_000 })).toEqual([]);
      // The node is down while its disk fills, so that it cannot expire the last values before.
      await cluster.nodes[0]!.kill('SIGTERM');
      leaveFree(disks[0]!, DISK_RESERVE_BYTES - 16 * MIB);
      await cluster.nodes[0]!.start();
      // This comes first, because a count would itself remove the expired values that it meets.
      await whenFreed(disks, 16 * MIB, 240_000);
      await eventually(
        'the expiry',
        async (say) => (await db.values.count('data:')) === 0 || say('values remain'),
        120_000,
      );
      await whenWritable(db);
    },
    TEST_MS,
  );

faultTest(
  missingTmpfsDisk(),
  'stops a flood of deletes that free nothing at the floor, and goes on when there is space',
  async () => {
    const { cluster, disks, db } = await startAlone();
    const [disk] = disks;
    const { pid } = cluster.nodes[0]!;
    await db.values.put('kept', Buffer.of(1));
    leaveFree(disk!, DISK_FLOOR_BYTES_MIN + 4 * MIB);
    // Each of these deletes leaves a record of its idempotency key.
    const flood = async (): Promise<never> => {
      for (;;) await db.values.delete(randomBytes(900), { idempotencyKey: randomBytes(16).toString('hex') });
    };
    const least = await watchFreeBytes(disk!, async () => {
      const errors = await Promise.all(
        Array.from({ length: 64 }, () => flood().catch((error: Error) => error)),
      );
      for (const error of errors)
        expect(error).toMatchObject({
          code: 'DISK_FULL',
          message: expect.stringContaining('not even for deletes'),
        });
    });
    expect(least).toBeGreaterThan(DISK_FLOOR_BYTES_MIN - 16 * MIB);
    expect(await db.values.get('kept')).toEqual(Buffer.of(1));
    await disk!.release();
    await whenWritable(db);
    expect(cluster.nodes[0]).toMatchObject({ pid, running: true });
  },
  TEST_MS,
);
