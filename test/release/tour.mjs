/** Uses each part of `ringkeep-client` that relies on the runtime: sockets, TLS, HTTP/2, timers, async context and time zones. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { connect, RingkeepError } from 'ringkeep-client';
import { KeyvRingkeep } from 'ringkeep-client/keyv';
import { RingkeepLevel } from 'ringkeep-client/level';

async function useKeys(db) {
  const value = { at: new Date(5), text: 'Zürich \u{1F375}', bytes: Buffer.from([0, 255]), big: 2n ** 60n };
  await db.put('value', value);
  assert.deepEqual(await db.get('value'), value);
  const large = Array.from({ length: 16 }, (_, at) => [`large:${at}`, randomBytes(900_000)]);
  await Promise.all(large.map(([key, bytes]) => db.put(key, bytes)));
  for (const [key, bytes] of large) assert.ok(bytes.equals(await db.get(key)));
  const counts = await Promise.all(Array.from({ length: 2_000 }, () => db.increment('count')));
  assert.equal(new Set(counts.map((count) => count.value)).size, 2_000);
  assert.equal(await db.count('large:'), 16);
  await assert.rejects(db.put('', 1), RingkeepError);
  await assert.rejects(db.get('value', { signal: AbortSignal.abort() }), { code: 'CANCELLED' });
  assert.equal(await db.getOrLoad('loaded', async () => 7, { ttlMs: 60_000 }), 7);
}

async function useFeatures(db, name) {
  const keys = db.keyspace(name);
  const watch = keys.watch('order:');
  await watch.ready();
  const queue = db.queue(name);
  await keys.transaction(async (tx) => {
    tx.put('order:7', 2);
    tx.queue(name).send(7);
  });
  for await (const { key } of watch) if (key === 'order:7') break;
  let worker;
  const received = await new Promise((resolve) => {
    worker = queue.consume(({ value }) => resolve(value));
  });
  assert.equal(received, 7);
  await worker.close();
  await queue.schedules.set('daily', 1, { cron: '0 6 * * *', timeZone: 'Europe/Berlin' });
  await (await keys.lock('lock', { ttlMs: 10_000 })).release();
  const keyv = new KeyvRingkeep(db);
  await keyv.set(name, 'cached');
  assert.equal(await keyv.get(name), 'cached');
  const level = new RingkeepLevel(db, { name: `${name}-level` });
  await level.put('a', 'stored');
  assert.deepEqual(await level.iterator().all(), [['a', 'stored']]);
  await level.close();
  assert.ok((await db.admin.status()).nodes.length > 0);
}

/** Resolves with `ok` if the cluster at `url` serves both kinds of client, and a port without a server is reported. */
export async function tour(url, closedUrl) {
  for (const mode of ['routed', 'direct']) {
    const db = connect(url, { mode, requestTimeoutMs: 60_000 });
    const name = `${mode}-${randomBytes(4).toString('hex')}`;
    await useKeys(db.keyspace(name));
    await useFeatures(db, name);
    await db.close();
  }
  const absent = connect(closedUrl, { requestTimeoutMs: 300 });
  await assert.rejects(absent.get('a'), { code: 'UNAVAILABLE' });
  await absent.close();
  return 'ok';
}
