/**
 * Every process is killed at once under load, twice in a row, and restarts on its directory. No acknowledged
 * write may be lost.
 */
import { expect, it } from 'vitest';
import { Load } from '../support/generators/load.ts';
import { startCluster } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const PARTITIONS = 48;
const ROUNDS = 2;
/** Acknowledged before each kill. */
const WRITES = 500;

it('keeps every acknowledged write when all processes are killed at once', { timeout: 300_000 }, async () => {
  const cluster = await startCluster({ partitions: PARTITIONS });
  const load = new Load({ url: cluster.url, direct: cluster.nodeAddresses, partitions: PARTITIONS });
  await load.start();
  for (let round = 1; round <= ROUNDS; round += 1) {
    const before = load.writes;
    await eventually(`${WRITES} writes`, () => load.writes >= before + WRITES || null);
    for (const process of cluster.processes) process.signal('SIGKILL');
    await Promise.all(cluster.processes.map((process) => process.kill('SIGKILL')));
    const startedAt = performance.now();
    await cluster.start();
    await cluster.whenHealthy();
    const after = load.writes;
    await eventually('writes after the restart', () => (load.writes > after ? true : null));
    console.log(`round ${round}: all leaders back after ${Math.round(performance.now() - startedAt)} ms`);
    await load.verify();
  }
  await load.stop();
  await load.verify();
  console.log(load.summary());
  expect(load.violations).toEqual([]);
});
