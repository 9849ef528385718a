/** Senders and workers of 0.2.0, in queues that the current build pauses, and in which it cancels messages. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import type { RingkeepClient } from '../../src/client/index.ts';
import { checkRetryPolicy } from '../../src/client/queues/index.ts';
import { type OperatedCluster, sharedCluster } from '../support/cluster.ts';
import { claimOne, drainValues, numbers, rowsOf, statsReach } from '../support/consumers.ts';
import { BEFORE_SPLITS } from '../support/releases.ts';
import { INSTALL_MS, makeProject } from '../support/user-project.ts';
import { soon } from '../support/wait.ts';

let project: string;
let cluster: OperatedCluster;
let db: RingkeepClient;
let released: RingkeepClient;

beforeAll(async () => {
  project = await makeProject(BEFORE_SPLITS.packed);
  const { connect } = await import(
    pathToFileURL(join(project, 'node_modules/ringkeep/dist/package/client.js')).href
  );
  cluster = await sharedCluster({ nodes: 1, partitions: 3 });
  db = cluster.connect();
  released = connect(cluster.url);
}, INSTALL_MS);
afterAll(async () => {
  released.destroy();
  await cluster.close();
  rmSync(project, { recursive: true, force: true });
});

const inBothBuilds = (name: string) => [db.queue(name), released.queue(name)] as const;

it('an old worker ignores a pause, and waits for the time of a message', async () => {
  const [queue, old] = inBothBuilds('paused');
  const seen: unknown[] = [];
  const worker = old.consume(({ value }) => seen.push(value));
  await queue.send('before');
  await statsReach(old);
  await queue.pause();
  await queue.send('later', { at: Date.now() + 3_600_000 });
  await queue.send('past', { at: Date.now() - 3_600_000 });
  await statsReach(old, { delayed: 1 });
  await worker.close();
  expect(seen).toEqual(['before', 'past']);
});

it('old senders and workers continue a group in which messages of both builds were cancelled', async () => {
  const [queue, old] = inBothBuilds('group');
  const ids: string[] = [];
  for (const value of numbers(8)) ids.push((await (value % 2 ? old : queue).send(value, { group: 'g' })).id);
  for (const at of [3, 4, 7, 0, 1]) expect(await queue.cancel(ids[at]!)).toBe(true);
  await old.send(8, { group: 'g' });
  expect(await drainValues(old)).toEqual([2, 5, 6, 8]);
  expect(await rowsOf(db, 'group')).toEqual([]);
});

it('a message keeps its key while an old worker fails it', async () => {
  const [queue, old] = inBothBuilds('retried');
  const { id } = await queue.send(1, { key: 'k' });
  await (await claimOne(old))!.fail('no', checkRetryPolicy({ attemptsMax: 1 }));
  expect(await old.deadLetters.retry(id)).toBe(true);
  const claim = await claimOne(old);
  expect(await queue.cancel({ key: 'k' })).toBe(false);
  await claim!.fail('no', checkRetryPolicy({ backoffMs: 3_600_000 }));
  expect(await queue.cancel({ key: 'k' })).toBe(true);
  expect(await rowsOf(db, 'retried')).toEqual([]);
});

it('the key rows that an old worker leaves have no effect, and later sends delete only those', async () => {
  const [queue, old] = inBothBuilds('keys');
  await Promise.all(numbers(20).map((value) => queue.send(value, { key: `old:${value}` })));
  expect(await drainValues(old)).toHaveLength(20);
  expect(await queue.cancel({ key: 'old:0' })).toBe(false);
  expect(await queue.send(0, { key: 'old:0' })).toMatchObject({ replaced: false });
  // Every send then sweeps.
  const random = vi.spyOn(Math, 'random').mockReturnValue(0);
  onTestFinished(() => random.mockRestore());
  for (const value of numbers(80)) await queue.send(value, { key: `new:${value}` });
  await soon(async () => expect(await db.keyspace('@queue:keys').count('key:')).toBe(81));
  await drainValues(queue);
  expect(await rowsOf(db, 'keys')).toEqual([]);
});
