/**
 * A node joins whose disk has no room for its share. No client request is refused because of it. The replicas
 * that do not fit wait with a reason, and are moved once there is room.
 */

import { randomBytes } from 'node:crypto';
import { rm, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect } from 'vitest';
import { missingTmpfsDisk, TmpfsDisk } from '../../lab/chaos/os/mounts.ts';
import { connect } from '../../src/client/index.ts';
import { DISK_RESERVE_BYTES, TRANSFER_RESERVE_FACTOR } from '../../src/common/limits.ts';
import { faultTest, underLoad } from '../support/faults.ts';
import { expectEqualReplicas } from '../support/fixtures/replicas.ts';
import { keysOf } from '../support/generators/load.ts';
import { prepareCluster } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const PARTITIONS = 6;
const MIB = 1024 * 1024;
/** Of each partition, in values that no table gets smaller by. */
const VALUES = 160;
const VALUE_BYTES = 64 * 1024;
const MOVES_MS = 60_000;

const open: TmpfsDisk[] = [];
// Before the cluster is stopped: its directory is removed then.
afterEach(async () => {
  for (const disk of open.splice(0)) await disk.close();
});

faultTest(
  missingTmpfsDisk(),
  'a target that runs out of room rolls its copies back, says so, and gets them when there is room',
  async () => {
    const cluster = await prepareCluster({ partitions: PARTITIONS, spares: 1 });
    const disk = await TmpfsDisk.mount(cluster.spares[0]!.data, 1_024 * MIB);
    open.push(disk);
    await cluster.start();
    await cluster.whenHealthy();
    const client = connect(cluster.url, { requestTimeoutMs: 10_000 });
    try {
      for (let partition = 0; partition < PARTITIONS; partition += 1)
        for (const key of keysOf(partition, PARTITIONS, VALUES, 'large'))
          await client.put(key, randomBytes(VALUE_BYTES));
      await cluster.moves({ order: 'MOVES_CONFIGURE', settings: { automatic: false } });
      await cluster.join();
      await cluster.whenHealthy();
      // Room for a replica or two.
      const { bavail, bsize } = await statfs(disk.path);
      const ballast = join(disk.path, 'ballast-of-the-test');
      await writeFile(
        ballast,
        Buffer.alloc(bavail * bsize - TRANSFER_RESERVE_FACTOR * DISK_RESERVE_BYTES - 15 * MIB),
      );
      await underLoad(cluster, PARTITIONS, async () => {
        await cluster.moves({ order: 'MOVES_RUN' });
        const waiting = await eventually(
          'a move that has no room',
          async (missing) => {
            const { moves } = await cluster.moves({ order: 'MOVES_TELL' });
            const found = moves.filter(({ reason }) => /^the disk of n4 (is|was) full/.test(reason));
            return found.length > 0 ? found : missing(JSON.stringify(moves));
          },
          MOVES_MS,
        );
        expect(waiting.length).toBeGreaterThan(0);
        for (let partition = 0; partition < PARTITIONS; partition += 1)
          await client.put(keysOf(partition, PARTITIONS, 1, 'beside')[0]!, 'taken');
        await rm(ballast);
        await cluster.waitForMoves(MOVES_MS);
        const { records } = await cluster.topology();
        const votes = records.filter(({ voters }) => voters.some(({ node }) => node === 'n4'));
        expect(votes.length).toBeGreaterThanOrEqual(3);
      });
      await expectEqualReplicas(cluster, PARTITIONS);
    } finally {
      client.destroy();
    }
  },
  240_000,
);
