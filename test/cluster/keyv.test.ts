/**
 * Keyv over `ringkeep/keyv`: the official test suite of its stores against a real cluster, none of it left out, and what a
 * cluster promises beyond that.
 */
import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite';
import { Keyv } from 'keyv';
import * as test from 'vitest';
import { connect, type RingkeepClient } from '../../src/client/index.ts';
import { KeyvRingkeep } from '../../src/keyv/index.ts';
import { type OperatedCluster, sharedCluster } from '../support/cluster.ts';

const { afterAll, beforeAll, describe, expect, it } = test;

let cluster: OperatedCluster;
let db: RingkeepClient;

beforeAll(async () => {
  cluster = await sharedCluster({ partitions: 6 });
  db = connect(cluster.url, { requestTimeoutMs: 60_000 });
}, 120_000);
afterAll(async () => {
  db?.destroy();
  await cluster?.close();
});

describe('the official suite', () => {
  const store = () => new KeyvRingkeep(db, { throwOnErrors: true });
  keyvTestSuite(test, Keyv, store);
  keyvIteratorTests(test, Keyv, store);
});

function openKeyv(namespace: string): Keyv {
  const store = new KeyvRingkeep(db, { throwOnErrors: true });
  return new Keyv({ store, namespace, throwOnErrors: true });
}

describe('a Keyv', () => {
  it('clears and lists its own namespace and nothing beside it', async () => {
    const [pages, other, plain] = ['pages', 'pages:old', ''].map(openKeyv);
    const entries = Array.from({ length: 600 }, (_, n) => ({ key: `k${n}`, value: n }));
    expect(await pages!.setMany(entries)).toEqual(entries.map(() => true));
    await other!.set('k1', 'other');
    await plain!.set('pages:k1', 'plain');
    const listed = new Map<string, number>();
    for await (const [key, value] of pages!.iterator!({})) listed.set(key, value);
    expect(listed).toEqual(new Map(entries.map(({ key, value }) => [key, value])));
    await pages!.clear();
    expect(await db.keyspace('keyv:pages').count()).toBe(0);
    expect([await other!.get('k1'), await plain!.get('pages:k1')]).toEqual(['other', 'plain']);
  });

  it('leaves the end of values to the cluster', async () => {
    const short = openKeyv('short');
    await short.set('stays', 1);
    await short.setMany(Array.from({ length: 20 }, (_, n) => ({ key: `k${n}`, value: n, ttl: 60_000.5 })));
    await cluster.advance(60_001);
    expect(await db.keyspace('keyv:short').count()).toBe(1);
    expect(await short.hasMany(['k0', 'stays'])).toEqual([false, true]);
  });

  it('loses nothing with a node that is lost while it writes', async () => {
    const keyv = openKeyv('kept');
    const entries = Array.from({ length: 600 }, (_, n) => ({ key: `k${n}`, value: n }));
    const write = (from: number) => keyv.setMany(entries.slice(from, from + 200));
    const busiest = await cluster.busiest();
    const before = await write(0);
    const underWay = write(200);
    await busiest.kill();
    const after = await write(400);
    expect([...before, ...(await underWay), ...after]).toEqual(entries.map(() => true));
    expect(await keyv.getMany(entries.map(({ key }) => key))).toEqual(entries.map(({ value }) => value));
  });
});
