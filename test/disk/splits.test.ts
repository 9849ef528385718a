/** Splits partitions on a real file system that has just enough space, or too little. */
import { expect } from 'vitest';
import { missingTmpfsDisk } from '../../lab/chaos/os/mounts.ts';
import { DISK_RESERVE_BYTES } from '../../src/common/limits.ts';
import { faultTest } from '../support/faults.ts';
import { soon } from '../support/wait.ts';
import {
  leaveFree,
  MIB,
  PARTITIONS,
  putRound,
  startOnDisks,
  watchFreeBytes,
  whenWritable,
} from './small-disks.ts';

const TEST_MS = 480_000;
const SPLIT_MS = 120_000;
const DATA_MIB = 240;
const VALUE_BYTES = MIB / 64;
const KEYS = (DATA_MIB * MIB) / VALUE_BYTES;
const DOUBLING = { partitions: 2 * PARTITIONS };

/** Starts one node with data, and waits until the controller knows most of its size. */
async function startFilled(): ReturnType<typeof startOnDisks> {
  const started = await startOnDisks(1, () => 1_536 * MIB);
  const { db } = started;
  for (let round = 0; round < DATA_MIB; round++) expect(await putRound(db, round, VALUE_BYTES)).toEqual([]);
  await soon(async () =>
    expect((await db.client.admin.planSplit()).copyBytes).toBeGreaterThan(0.9 * DATA_MIB * MIB),
  );
  return started;
}

faultTest(
  missingTmpfsDisk(),
  'splits within the free space that its plan asks for, without using the reserve',
  async () => {
    const { disks, db } = await startFilled();
    const { admin } = db.client;
    leaveFree(disks[0]!, (await admin.planSplit()).nodes[0]!.neededBytes);
    // The split is forced because the next estimate may be slightly higher.
    const least = await watchFreeBytes(disks[0]!, async () => {
      await admin.splitPartitions({ ...DOUBLING, force: true, timeoutMs: SPLIT_MS });
    });
    expect(least).toBeGreaterThan(DISK_RESERVE_BYTES);
    expect(await db.values.count('data:')).toBe(KEYS);
  },
  TEST_MS,
);

faultTest(
  missingTmpfsDisk(),
  'waits while another program fills the disk during a purge, and finishes afterwards',
  async () => {
    const { cluster, disks, db } = await startFilled();
    const { admin } = db.client;
    const { pid } = cluster.nodes[0]!;
    const status = () => admin.configureSplits({});
    await admin.splitPartitions({ ...DOUBLING, wait: false });
    await soon(async () => expect((await status()).purging).toBeGreaterThan(0));
    await disks[0]!.fill();
    await soon(async () => expect((await status()).waitingFor).toBe('the disk of n1 is full'));
    expect(await db.values.count('data:')).toBe(KEYS);
    await expect(admin.splitPartitions({ partitions: 4 * PARTITIONS })).rejects.toThrow('of free space');
    await disks[0]!.release();
    await admin.splitPartitions({ ...DOUBLING, timeoutMs: SPLIT_MS });
    await whenWritable(db);
    expect(await db.values.count('data:')).toBe(KEYS);
    expect(cluster.nodes[0]).toMatchObject({ pid, running: true });
  },
  TEST_MS,
);
