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

async function listOf(keyv: Keyv): Promise<unknown[]> {
  const listed = [];
  for await (const entry of keyv.iterator!({})) listed.push(entry);
  return listed.sort();
}

describe("Keyv 5's prefix", () => {
  it('is found, listed, replaced, deleted and cleared where 0.1.0 has stored it', async () => {
    const [keyv, rows] = [openKeyv('old'), db.keyspace('keyv:old')];
    await keyv.set('d', 'written before');
    for (const key of 'abcd') await rows.put(`old:${key}`, '{"value":1}');
    expect([await keyv.get('a'), await keyv.has('a'), await keyv.get('d')]).toEqual([1, true, 1]);
    await keyv.set('a', 2, 60_000);
    expect(await rows.get('old:a')).toBeUndefined();
    expect(await listOf(keyv)).toEqual(Object.entries({ a: 2, b: 1, c: 1, d: 1 }));
    expect(await keyv.deleteMany(['b', 'd'])).toBe(true);
    expect(await keyv.getMany([...'abcd'])).toEqual([2, undefined, 1, undefined]);
    await keyv.clear();
    expect(await rows.count()).toBe(0);
  });

  it('is taken off, though not off keys of Keyv 6 that only look like it', async () => {
    await openKeyv('both').set('a', 1);
    const six = new KeyvRingkeep(db);
    // What Keyv 6 does with its store; test/release has the package itself.
    void six.capabilities;
    six.namespace = 'both';
    await six.set('both:a', 'another');
    expect(await six.getMany(['a', 'both:a'])).toEqual(['{"value":1}', 'another']);
    expect(await six.deleteMany(['a', 'absent', 'both:a'])).toEqual([true, false, true]);
  });

  it('is not added for a Keyv that uses none', async () => {
    const keyv = new Keyv({ store: new KeyvRingkeep(db), namespace: 'bare', useKeyPrefix: false });
    const entries = Object.entries({ a: 1, 'bare:': 2, 'bare:b': 3, 'bare:bare:b': 4 });
    for (const [key, value] of entries) await keyv.set(key, value);
    expect(await listOf(keyv)).toEqual(entries);
  });

  it('stays with keepPrefix', async () => {
    await new Keyv({ store: new KeyvRingkeep(db, { keepPrefix: true }), namespace: 'stay' }).set('a', 1);
    expect(await db.keyspace('keyv:stay').get('stay:a')).toBe('{"value":1}');
  });
});
