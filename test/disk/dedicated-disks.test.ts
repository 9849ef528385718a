/**
 * Tests nodes whose data directories are separate file systems, under load. One fills up, and others lose
 * power, on one node and on all at once. No write that was acknowledged at quorum may be lost.
 */
import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect } from 'vitest';
import { fullDiskFault, powerCutFaults } from '../../lab/chaos/faults/dedicated-disks.ts';
import { missingPowerCutDisk, missingTmpfsDisk, PowerCutDisk, TmpfsDisk } from '../../lab/chaos/os/mounts.ts';
import { connect } from '../../src/client/index.ts';
import { faultTest, injectAndRecover, underLoad } from '../support/faults.ts';
import { expectEqualReplicas } from '../support/fixtures/replicas.ts';
import { keysOf } from '../support/generators/load.ts';
import { type ProcessCluster, partitionsLedBy, prepareCluster } from '../support/processes.ts';
import { sized } from '../support/scale.ts';
import { eventually } from '../support/wait.ts';

const PARTITIONS = 6;
const MIB = 1024 * 1024;

const open: { close(): Promise<void> }[] = [];
// Before the cluster is stopped: its directory is removed then.
afterEach(async () => {
  for (const disk of open.splice(0)) await disk.close();
});

async function startOn<T extends { close(): Promise<void> }>(
  make: (path: string) => Promise<T>,
): Promise<{ cluster: ProcessCluster; disks: Map<string, T> }> {
  const cluster = await prepareCluster({ partitions: PARTITIONS });
  const disks = new Map<string, T>();
  for (const node of cluster.nodes) {
    const disk = await make(node.data);
    open.push(disk);
    disks.set(node.name, disk);
  }
  await cluster.start();
  await cluster.whenHealthy();
  return { cluster, disks };
}

faultTest(
  missingPowerCutDisk(),
  'loses nothing acknowledged when the power of one node, and of all nodes, is cut',
  async () => {
    const { cluster, disks } = await startOn((path) => PowerCutDisk.mount(path, 512 * MIB));
    const [one, all] = powerCutFaults(disks);
    await underLoad(
      cluster,
      PARTITIONS,
      async () => {
        for (const driver of sized([one!, all!], [one!, all!, one!, all!, all!])) {
          const proof = await injectAndRecover(cluster, driver, { holdMs: 200 });
          expect(proof).toContain('unsynced data was lost');
        }
      },
      { acks: ['quorum', 'all'], paceMs: 5 },
    );
    await expectEqualReplicas(cluster, PARTITIONS);
  },
);

faultTest(
  missingPowerCutDisk(),
  'keeps every large value when the power is cut while the value log collects garbage',
  async () => {
    const { cluster, disks } = await startOn((path) => PowerCutDisk.mount(path, 1024 * MIB));
    const [, all] = powerCutFaults(disks);
    const client = connect(cluster.url, { requestTimeoutMs: 120_000 });
    const db = client.keyspace<Uint8Array>('large', { codec: 'bytes' });
    const model = new Map<string, Buffer>();
    let [writtenBytes, isOver] = [0, false];
    const write = async (_: unknown, writer: number): Promise<void> => {
      while (!isOver) {
        const [key, value] = [`${writer}:${Math.floor(Math.random() * 40)}`, randomBytes(64 * 1024)];
        await db.put(key, value);
        model.set(key, value);
        writtenBytes += value.length;
      }
    };
    try {
      const writing = Promise.all(Array.from({ length: 4 }, write));
      const cutting = async (): Promise<void> => {
        for (let cuts = 0; cuts < 3; cuts++) {
          const wanted = writtenBytes + 40 * MIB;
          await eventually(
            'more writes',
            async (say) => writtenBytes >= wanted || say(`${writtenBytes} bytes`),
          );
          await injectAndRecover(cluster, all!, { holdMs: 200 });
        }
      };
      await Promise.all([writing, cutting().finally(() => (isOver = true))]);
      for (const [key, value] of model) expect(value.equals((await db.get(key))!), key).toBe(true);
      await expectEqualReplicas(cluster, PARTITIONS);
      for (const node of cluster.nodes) {
        expect(await node.logged('replica_damaged'), node.name).toEqual([]);
        const files = readdirSync(join(node.data, 'store')).filter((name) => name.endsWith('.values'));
        // The first file has been collected.
        expect(files.sort()[0]! > '000001.values', `${files}`).toBe(true);
      }
    } finally {
      client.destroy();
    }
  },
);

faultTest(
  missingTmpfsDisk(),
  'refuses writes on a full file system, reads on, and recovers by itself',
  async () => {
    const { cluster, disks } = await startOn((path) => TmpfsDisk.mount(path, 256 * MIB));
    // A full node would otherwise hand its leaderships over, and refuse nothing.
    await cluster.moves({ order: 'MOVES_CONFIGURE', settings: { ignoreSickNodes: true } });
    const client = connect(cluster.url, { requestTimeoutMs: 10_000 });
    try {
      const keys = Array.from({ length: PARTITIONS }, (_, at) => keysOf(at, PARTITIONS, 1, 'read')[0]!);
      for (const key of keys) await client.put(key, `first of ${key}`);
      await underLoad(cluster, PARTITIONS, async () => {
        const pids = cluster.nodes.map(({ pid }) => pid);
        await injectAndRecover(cluster, fullDiskFault(disks), {
          during: async ({ target }) => {
            const led = partitionsLedBy(await cluster.topology(), target);
            expect(led.length).toBeGreaterThan(0);
            for (const partition of led) {
              const write = client.put(keys[partition]!, 'refused', { timeoutMs: 1_500 });
              await expect(write).rejects.toMatchObject({ code: 'DISK_FULL', outcome: 'not_applied' });
              expect(await client.get(keys[partition]!)).toBe(`first of ${keys[partition]}`);
            }
          },
        });
        await eventually('writes everywhere', async (say) => {
          const results = await Promise.allSettled(keys.map((key) => client.put(key, `second of ${key}`)));
          const failed = results.filter(({ status }) => status === 'rejected');
          return failed.length === 0 ? true : say(`${failed.length} are refused`);
        });
        expect(cluster.nodes.map(({ pid }) => pid)).toEqual(pids);
      });
      await expectEqualReplicas(cluster, PARTITIONS);
    } finally {
      client.destroy();
    }
  },
);
