import { expect, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { MixedLoad } from '../support/generators/mixed-load.ts';
import { eventually } from '../support/wait.ts';

const PARTITIONS = 4;
const ROUNDS = 3;

it('every kind of write keeps its guarantee across killed and paused leaders', {
  timeout: 300_000,
}, async () => {
  const cluster = await openCluster({ partitions: PARTITIONS });
  const load = new MixedLoad(cluster.url);
  await load.start();
  const least = () => (load.counts.size < 9 ? 0 : Math.min(...load.counts.values()));
  const more = (from = least()) => eventually('more of every kind', () => least() > from + 6 || null);
  for (let round = 0; round < ROUNDS; round += 1) {
    await more();
    const killed = await cluster.busiest();
    await killed.kill();
    await cluster.settle();
    await killed.restart();
    await more();
    const paused = await cluster.busiest();
    await paused.pause();
    await cluster.settle();
    await more();
    await paused.resume();
  }
  await cluster.settle();
  await load.stop();
  expect(load.violations).toEqual([]);
  // Every kind was there, all the time.
  expect(Math.min(...load.counts.values())).toBeGreaterThan(50);
  expect(load.counts.size).toBe(9);
});
