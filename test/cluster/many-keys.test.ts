/** Deleting many keys, and keys and values of another realm, against a cluster. */
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { RingkeepClient } from '../../src/client/index.ts';
import { KeyvRingkeep } from '../../src/keyv/index.ts';
import { RingkeepLevel } from '../../src/level/index.ts';
import { type OperatedCluster, sharedCluster } from '../support/cluster.ts';
import { failureCodeOf } from '../support/fixtures/client-fixtures.ts';

let cluster: OperatedCluster;
let db: RingkeepClient;

beforeAll(async () => {
  cluster = await sharedCluster({ partitions: 3, replicationFactor: 1 });
  db = cluster.connect({ requestTimeoutMs: 60_000 });
});
afterAll(() => cluster?.close());

it('deleteMany returns a result for each key, and refuses a string in place of a list', async () => {
  await db.putMany(['a', 'b', 'c'].map((key) => [key, 1]));
  for (const wrong of ['abc', undefined, Buffer.from('c')])
    expect(await failureCodeOf(db.deleteMany(wrong as never))).toBe('INVALID_ARGUMENT not_applied');
  expect((await db.deleteMany(['a', '', 'absent', 'b'])).map(({ ok }) => ok)).toEqual([
    true,
    false,
    true,
    true,
  ]);
  expect(await db.getMany(['a', 'b', 'c'])).toEqual([undefined, undefined, 1]);
});

it('clear deletes the keys with its prefix in its keyspace, and nothing without a prefix', async () => {
  const space = db.keyspace('clear');
  const keys = [...Array.from({ length: 2_100 }, (_, at) => `p:${at}`), Buffer.from('p:\xff', 'latin1')];
  await Promise.all([db.put('p:1', 1), ...[...keys, 'p', 'p;'].map((key) => space.put(key, 1))]);
  for (const wrong of [undefined, null, [], {}])
    expect(await failureCodeOf(space.clear(wrong as never))).toBe('INVALID_ARGUMENT not_applied');
  expect(await failureCodeOf(space.clear('', { signal: AbortSignal.abort() }))).toBe('CANCELLED not_applied');
  expect(await space.clear('p:')).toBe(keys.length);
  expect(await space.clear('')).toBe(2);
  expect(await space.count()).toBe(0);
  expect(await db.clear('p:')).toBe(1);
});

it('a failed clear does not report not_applied once some keys are deleted', async () => {
  await db.put('s:plain', 1);
  await db.admin.saltCounter('s:salted', { copies: 1 });
  expect(await failureCodeOf(db.clear('s:'))).toBe('COUNTER_SALTED unknown');
  expect(await failureCodeOf(db.clear('s:'))).toBe('COUNTER_SALTED not_applied');
});

it('accepts dates and bytes of another realm, and reads them back as such', async () => {
  const bytes: Uint8Array = runInNewContext('new Uint8Array([0, 65, 66]).subarray(1)');
  const value = runInNewContext('({ at: [new Date(5)], bytes })', { bytes });
  const own = { at: [new Date(5)], bytes: Buffer.from('AB') };
  await db.put(bytes, value, { idempotencyKey: bytes });
  expect(await db.get('AB')).toStrictEqual(own);
  expect(await db.count(bytes, { gte: bytes, lte: bytes })).toBe(1);
  for (const code of ['new Map()', 'new Uint16Array(1)', 'new (class extends Date {})()'])
    expect(await failureCodeOf(db.put('AB', runInNewContext(code)))).toBe('INVALID_ARGUMENT not_applied');

  const raw = db.keyspace('raw', { codec: 'bytes' });
  await raw.batch([{ type: 'put', key: bytes, value: bytes }]);
  expect(await raw.get('AB')).toEqual(own.bytes);

  const keyv = new KeyvRingkeep(db);
  await keyv.set('k', value);
  expect(await keyv.get('k')).toStrictEqual(own);

  const level = new RingkeepLevel<Uint8Array, Uint8Array>(db, {
    name: 'l',
    keyEncoding: 'view',
    valueEncoding: 'view',
  });
  await level.put(bytes, bytes);
  expect(await level.iterator({ gte: bytes }).all()).toEqual([[own.bytes, own.bytes]]);
  await level.close();
});
