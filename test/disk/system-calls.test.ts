/**
 * Tests failing and slow system calls of a running node, under load. The node recovers from a failed fsync
 * without losing acknowledged writes, a full disk refuses only writes, and every history is linearizable.
 */
import { readFile } from 'node:fs/promises';
import { expect } from 'vitest';
import { DISK_CALL_FAULTS } from '../../lab/chaos/faults/disk-calls.ts';
import type { FaultDriver } from '../../lab/chaos/faults/fault.ts';
import { connect } from '../../src/client/index.ts';
import { RingkeepError } from '../../src/common/errors.ts';
import { faultTest, injectAndRecover, underLoad } from '../support/faults.ts';
import { expectEqualReplicas } from '../support/fixtures/replicas.ts';
import { keysOf } from '../support/generators/load.ts';
import { type ClusterProcess, partitionsLedBy, startCluster } from '../support/processes.ts';
import { sized } from '../support/scale.ts';
import { eventually } from '../support/wait.ts';

const PARTITIONS = 6;
const SEEDS = sized([1], [1, 2]);

function driverOf(kind: string): FaultDriver {
  return DISK_CALL_FAULTS.find((driver) => driver.kind === kind)!;
}

const missingOf = (kind: string): string | null => driverOf(kind).unsupportedReason({ nodes: [] });

/** Expects that the process is not traced, and has the limits of this process. */
async function expectUntouched(node: ClusterProcess): Promise<void> {
  expect(await readFile(`/proc/${node.pid}/status`, 'utf8')).toMatch(/^TracerPid:\s+0$/m);
  const sizeLimit = /^Max file size\s+(\S+)/m;
  const own = sizeLimit.exec(await readFile('/proc/self/limits', 'utf8'))?.[1];
  expect(sizeLimit.exec(await readFile(`/proc/${node.pid}/limits`, 'utf8'))?.[1]).toBe(own);
}

for (const kind of ['fsync-fails', 'write-fails', 'short-write']) {
  faultTest(
    missingOf(kind),
    `${kind}: the node ends by itself, and recovers what it had promised`,
    async () => {
      const cluster = await startCluster({ partitions: PARTITIONS });
      await underLoad(cluster, PARTITIONS, async () => {
        for (const seed of SEEDS) {
          const pids = new Map(cluster.nodes.map((node) => [node.name, node.pid]));
          let target = '';
          const proof = await injectAndRecover(cluster, driverOf(kind), {
            seed,
            holdMs: 500,
            during: async (fault) => {
              target = fault.target;
              expect(cluster.node(target).running).toBe(false);
              // A fail-stop, which says so, and no crash.
              expect(await cluster.node(target).kill()).toBe(70);
            },
          });
          expect(proof).toContain('exited on its own');
          expect(cluster.node(target).pid).not.toBe(pids.get(target));
        }
      });
      for (const node of cluster.nodes) await expectUntouched(node);
      await expectEqualReplicas(cluster, PARTITIONS);
    },
  );
}

faultTest(
  missingOf('slow-disk'),
  'slow-disk: writes take longer, and nothing else is different',
  async () => {
    const cluster = await startCluster({ partitions: PARTITIONS });
    await underLoad(cluster, PARTITIONS, async () => {
      const pids = cluster.nodes.map(({ pid }) => pid);
      for (const seed of SEEDS)
        expect(await injectAndRecover(cluster, driverOf('slow-disk'), { seed })).toContain('delayed by');
      expect(cluster.nodes.map(({ pid }) => pid)).toEqual(pids);
    });
    for (const node of cluster.nodes) await expectUntouched(node);
    await expectEqualReplicas(cluster, PARTITIONS);
  },
);

faultTest(
  missingOf('disk-full'),
  'disk-full: writes are refused with DISK_FULL, reads go on, and it recovers by itself',
  async () => {
    const cluster = await startCluster({ partitions: PARTITIONS });
    // A full node would otherwise hand its leaderships over, and refuse nothing.
    await cluster.moves({ order: 'MOVES_CONFIGURE', settings: { ignoreSickNodes: true } });
    const client = connect(cluster.url, { requestTimeoutMs: 10_000 });
    try {
      const keys = Array.from({ length: PARTITIONS }, (_, at) => keysOf(at, PARTITIONS, 1, 'read')[0]!);
      for (const key of keys) await client.put(key, `first of ${key}`);
      await underLoad(cluster, PARTITIONS, async () => {
        const pids = cluster.nodes.map(({ pid }) => pid);
        const during = async ({ target }: { target: string }): Promise<void> => {
          const led = partitionsLedBy(await cluster.topology(), target);
          expect(led.length).toBeGreaterThan(0);
          for (const partition of led) {
            const write = client.put(keys[partition]!, 'refused', { timeoutMs: 1_500 });
            const error = await write.then(
              () => null,
              (cause: unknown) => cause,
            );
            expect(error).toBeInstanceOf(RingkeepError);
            const { code, outcome } = error as RingkeepError;
            expect([code, outcome]).toEqual(['DISK_FULL', 'not_applied']);
            // Linearizable, at the leader that takes no writes.
            expect(await client.get(keys[partition]!)).toBe(`first of ${keys[partition]}`);
          }
          expect(partitionsLedBy(await cluster.topology(), target)).toEqual(led);
        };
        await injectAndRecover(cluster, driverOf('disk-full'), { during });
        await eventually('writes everywhere', async (missing) => {
          const results = await Promise.allSettled(keys.map((key) => client.put(key, `second of ${key}`)));
          const failed = results.filter(({ status }) => status === 'rejected');
          return failed.length === 0 ? true : missing(`${failed.length} are refused`);
        });
        expect(cluster.nodes.map(({ pid }) => pid)).toEqual(pids);
      });
      for (const node of cluster.nodes) await expectUntouched(node);
      await expectEqualReplicas(cluster, PARTITIONS);
    } finally {
      client.destroy();
    }
  },
);
