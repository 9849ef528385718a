/**
 * Tests iterators of `ringkeep/level` when the leader of their database fails. They keep showing the same
 * state or fail with an error, and never end early.
 */
import { expect, it } from 'vitest';
import { RingkeepLevel } from '../../src/level/index.ts';
import { openCluster } from '../support/cluster.ts';

const KEYS = Array.from({ length: 2_500 }, (_, n) => `key-${String(n).padStart(4, '0')}`);
const PARTITIONS = 4;

async function fill(db: RingkeepLevel, value: string): Promise<void> {
  for (let at = 0; at < KEYS.length; at += 1_000)
    await db.batch(KEYS.slice(at, at + 1_000).map((key) => ({ type: 'put', key, value })));
}

it('an iterator continues across a failover, and shows the same moment to the end', async () => {
  const cluster = await openCluster({ partitions: PARTITIONS });
  const db = new RingkeepLevel(cluster.connect({ requestTimeoutMs: 60_000 }), { name: 'a' });
  await fill(db, 'before');
  const iterator = db.iterator({ highWaterMarkBytes: 4_096 } as object);
  expect(await iterator.nextv(10)).toEqual(KEYS.slice(0, 10).map((key) => [key, 'before']));

  const paused = cluster.leaderOf('{a}');
  await paused.pause();
  await cluster.settle();
  await fill(db, 'after');
  await paused.resume();
  expect(await iterator.all()).toEqual(KEYS.slice(10).map((key) => [key, 'before']));
  expect(await db.values({ limit: 1 }).all()).toEqual(['after']);
  await db.close();
});

it('an iterator whose node is lost fails, and clear() continues', async () => {
  const cluster = await openCluster({ partitions: PARTITIONS });
  const db = new RingkeepLevel(cluster.connect({ requestTimeoutMs: 60_000 }), { name: 'a' });
  await fill(db, 'before');
  const iterator = db.iterator({ highWaterMarkBytes: 4_096 } as object);
  expect(await iterator.nextv(10)).toHaveLength(10);

  const killed = cluster.leaderOf('{a}');
  const cleared = db.clear();
  await killed.kill();
  await cluster.settle();
  await cleared;
  // Reads of the views that it held are retried until it is back.
  await killed.restart();
  await expect(iterator.all()).rejects.toMatchObject({ code: 'VIEW_GONE' });
  expect(await db.keys().all()).toEqual([]);
  await db.close();
});
