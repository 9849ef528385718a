/**
 * Writes an export of a queue and a consumer group with rows of every kind. After `npm run build`, run
 * `node scripts/golden/make-queue.mjs test/golden/queue-format-N.jsonl`. Never replace an existing sample.
 */
import { execFile } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { startCluster } from 'ringkeep/testing';

const cluster = await startCluster();
const db = cluster.connect();
const queue = db.queue('sample');
const until = async (isReached) => {
  while (!(await isReached())) await delay(10);
};

await queue.send('dead', { group: 'first' });
await queue.send('claimed', { group: 'second' });
await queue.send('behind the claim', { group: 'second' });
const hang = new Promise(() => {});
queue.consume(({ value }) => (value === 'dead' ? Promise.reject(new Error('failed')) : hang), {
  attemptsMax: 1,
});
await until(async () => {
  const { active, dead } = await queue.stats();
  return active === 1 && dead === 1;
});
await queue.send('ready'.padEnd(600), { idempotencyKey: 'once' });
await db.queue('sample', { codec: 'json' }).send('delayed', { delayMs: 1_000 });

const consumer = db.consume('order:', { group: 'sample', attemptsMax: 1 }, () =>
  Promise.reject(new Error('failed')),
);
await consumer.ready();
await db.put('order:1', { amount: 2 });
await until(async () => (await db.group('sample').stats()).dead === 1);
await consumer.close();

await promisify(execFile)(process.execPath, [
  'bin/ringkeep.js',
  'export',
  '--url',
  cluster.url,
  '--all-keyspaces',
  process.argv[2],
]);
await cluster.close();
