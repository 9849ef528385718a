/** The stored format of queues and consumer groups: the golden sample works in a cluster with other partitions. */
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { collect, drainValues, rowsOf, statsReach } from '../support/consumers.ts';
import { soon } from '../support/wait.ts';

const SAMPLE = fileURLToPath(new URL('../golden/queue-format-1.jsonl', import.meta.url));
const PAUSED_SAMPLE = fileURLToPath(new URL('../golden/paused-queue-format-1.jsonl', import.meta.url));

it('delivers the messages and dead letters of format 1', async () => {
  const cluster = await openCluster({ nodes: 1, partitions: 5 });
  const db = cluster.connect();
  expect(await cluster.run(['import', SAMPLE])).toMatchObject({ status: 0 });
  // The sample's delay and claim have then ended, whatever today's date is.
  await cluster.advance(10 * 365 * 86_400_000);

  const queue = db.queue('sample');
  await statsReach(queue, { ready: 4, dead: 1 });
  expect(await collect(queue.deadLetters.list())).toMatchObject([
    { value: 'dead', group: 'first', attempts: 1, error: 'Error: failed' },
  ]);
  await queue.send('new', { group: 'second' });
  const seen: [string | null, unknown, number][] = [];
  queue.consume(({ group, value, attempt }) => seen.push([group, value, attempt]));
  await statsReach(queue, { dead: 1 });
  expect(seen.toSorted(([one], [other]) => String(one).localeCompare(String(other)))).toEqual([
    [null, 'ready'.padEnd(600), 1],
    [null, 'delayed', 1],
    ['second', 'claimed', 2],
    ['second', 'behind the claim', 1],
    ['second', 'new', 1],
  ]);

  const group = db.group('sample');
  expect(await group.stats()).toMatchObject({ keyspace: '', prefix: 'order:', dead: 1, isLagExact: false });
  await group.deadLetters.retryAll();
  const changes: string[] = [];
  let gaps = 0;
  db.consume('order:', { group: 'sample', onGap: () => gaps++ }, ({ key, value, late, initial }) =>
    changes.push(JSON.stringify([key, value, late, initial])),
  );
  await soon(() =>
    expect([gaps, changes.toSorted()]).toEqual([
      5,
      ['["order:1",{"amount":2},false,true]', '["order:1",{"amount":2},true,false]'],
    ]),
  );
});

it('keeps the pause, the keys and the ids of format 1', async () => {
  const cluster = await openCluster({ nodes: 1, partitions: 5 });
  const db = cluster.connect();
  expect(await cluster.run(['import', PAUSED_SAMPLE])).toMatchObject({ status: 0 });
  const queue = db.queue('sample');
  expect(await queue.stats()).toMatchObject({ paused: true });
  for (const id of (await db.get<string[]>('ids'))!) expect(await queue.cancel(id)).toBe(true);
  expect(await queue.send('new', { key: 'moved', group: 'g' })).toMatchObject({ replaced: true });
  await queue.resume();
  expect(await drainValues(queue)).toEqual(['first', 'last', 'new']);
  expect(await rowsOf(db, 'sample')).toEqual([]);
});

it('reads the details of dead letters', async () => {
  const cluster = await openCluster({ nodes: 1, partitions: 1 });
  const db = cluster.connect();
  expect(await cluster.run(['import', SAMPLE.replace('.jsonl', '-details.jsonl')])).toMatchObject({
    status: 0,
  });
  for (const { deadLetters } of [db.queue('sample'), db.group('sample')])
    expect(await collect(deadLetters.list())).toMatchObject([
      { error: 'Error: failed', details: 'Error: failed\n    at handle (app.js:1:1)' },
    ]);
});
