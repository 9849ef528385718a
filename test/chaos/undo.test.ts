/** Faults of clocks and limits leave nothing behind when they are undone. drivers.test.ts runs them under load. */
import { readFile } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { measureClockOffsetMs } from '../../lab/chaos/faults/clocks.ts';
import { DRIVERS } from '../../lab/chaos/faults/drivers.ts';
import { injectAndRecover } from '../support/faults.ts';
import { type ClusterProcess, startCluster } from '../support/processes.ts';
import { soon } from '../support/wait.ts';

/** Injects a fault into a cluster of one node, undoes it, and returns the node. */
async function nodeAfter(kind: string): Promise<ClusterProcess> {
  const cluster = await startCluster({ nodes: 1, partitions: 1 });
  await injectAndRecover(cluster, DRIVERS.find((driver) => driver.kind === kind)!, { holdMs: 0 });
  return cluster.nodes[0]!;
}

async function descriptorLimitOf(pid: number): Promise<number> {
  return Number(/^Max open files\s+(\d+)/m.exec(await readFile(`/proc/${pid}/limits`, 'utf8'))?.[1]);
}

it.each(['clock-forward', 'clock-rate'])('the clock is right again after %s', async (kind) => {
  const node = await nodeAfter(kind);
  const offsetMs = async (): Promise<number> => Math.abs(await measureClockOffsetMs(node));
  await soon(async () => expect(await offsetMs()).toBeLessThan(1_500));
});

it('the limit is restored after no-descriptors', async () => {
  const { pid } = await nodeAfter('no-descriptors');
  expect(await descriptorLimitOf(pid)).toBeGreaterThanOrEqual(await descriptorLimitOf(process.pid));
});

it('the heap has its default size after little-memory', async () => {
  const { pid } = await nodeAfter('little-memory');
  expect(await readFile(`/proc/${pid}/cmdline`, 'utf8')).not.toContain('max-old-space-size');
});
