/** The SDK inside an application: reused arguments, async contexts, several copies of a module, and ambiguous schedules. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { checkIdempotencyKey } from '../../src/client/calls/index.ts';
import { type Keyspace, type RingkeepClient, RingkeepError } from '../../src/client/index.ts';
import { withFormat } from '../../src/client/messages/index.ts';
import { stateKey } from '../../src/client/schedules/rows.ts';
import { MANAGED_PREFIXES } from '../../src/common/managed-keyspaces.ts';
import { type OperatedCluster, sharedCluster } from '../support/cluster.ts';
import { numbers } from '../support/consumers.ts';
import { eventually } from '../support/wait.ts';

let cluster: OperatedCluster;
let db: RingkeepClient;
let space: Keyspace;
let warnings: string[];
let tests = 0;

beforeAll(async () => {
  cluster = await sharedCluster({ nodes: 1, partitions: 4 });
});
afterAll(() => cluster.close());
beforeEach(() => {
  warnings = [];
  const logger = { debug() {}, info() {}, warn: (_: object, text: string) => void warnings.push(text) };
  db = cluster.connect({ requestTimeoutMs: 60_000, logger });
  space = db.keyspace(`space-${++tests}`);
  return () => db.close();
});

describe('putMany', () => {
  it('refuses what is no list of pairs, before any write', async () => {
    for (const entries of [['name', 'Ada'], [['a', 1], Buffer.from('ab')], { a: 1 }, 'ab', null])
      await expect(space.putMany(entries as never)).rejects.toThrow('[key, value] pairs');
    expect(await space.count()).toBe(0);
  });

  it("applies an entry's options, and warns of another third element", async () => {
    await space.putMany([
      ['code', 1, { ttlMs: 600_000 }],
      ['row', 2, 'a column'],
    ] as never);
    expect(await space.getEntry('code')).toMatchObject({ expiresAt: expect.any(Number) });
    expect([await space.get('row'), warnings]).toEqual([2, [expect.stringContaining('third element')]]);
  });

  it('copies the buffers and objects that a generator reuses, as deleteMany does', async () => {
    const [key, row] = [Buffer.alloc(1), { id: 0, text: 'x'.repeat(2_000) }];
    function* each<R>(make: () => R): Generator<R> {
      for (row.id = 0; row.id < 10; row.id++) yield make();
    }
    await space.putMany(each(() => [key.fill(row.id), row] as const));
    expect(await space.getMany(each(() => key.fill(row.id)))).toMatchObject(
      numbers(10).map((id) => ({ id })),
    );
    await space.deleteMany(each(() => key.fill(row.id)));
    expect(await space.count()).toBe(0);
  });

  it.each(['keyspace', 'collection'])('of a %s stores a list as it was during the call', async (kind) => {
    const target = kind === 'keyspace' ? space : db.collection(space.name);
    const pages = new Map(numbers(1_100).map((at) => [`${at}`, { views: 1 }]));
    const stored = target.putMany(pages);
    for (const page of pages.values()) page.views = 0;
    await stored;
    expect(await target.getMany(pages.keys())).toEqual(Array(1_100).fill({ views: 1 }));
  });
});

it('hashes a long idempotency key into a fixed form', async () => {
  const long = 'x'.repeat(64);
  for (const end of 'aba') await space.increment('paid', 1, { idempotencyKey: long + end });
  expect(await space.get('paid')).toBe(2);
  expect(String(checkIdempotencyKey(`${long}a`))).toBe('sha256:gSMGfR0m1P5ALDBHvrzXyji27kOqASJ1ageS0yIbl30');
});

it('runs each handler and listener in the context of its registration', async () => {
  const tenant = new AsyncLocalStorage<string>();
  onTestFinished(() => tenant.disable());
  const seen: [string, string | undefined][] = [];
  const register = <R>(name: string, start: (callback: () => void) => R): R =>
    tenant.run(name, start, () => {
      seen.push([name, tenant.getStore()]);
      tenant.enterWith('of the last job');
    });
  const removed = vi.fn();
  register('listener', (listener) =>
    db.on('connect', listener).on('connect', removed).off('connect', removed),
  );
  for (const name of 'ab') register(name, (handler) => db.queue(space.name).consume(handler));
  await register('group', (handler) => space.consume('', handler, { group: space.name })).ready();
  await Promise.all(numbers(10).flatMap((at) => [db.queue(space.name).send(at), space.put('k', at)]));
  await eventually('all callbacks', () => seen.length >= 21);
  expect(seen.filter(([own, found]) => own !== found)).toEqual([]);
  expect(removed).not.toHaveBeenCalled();
});

describe('an error', () => {
  it('is recognized by another copy of the module, but not by a subclass', async () => {
    const path = '../../src/common/errors.ts?copy';
    const { RingkeepError: Copy } = (await import(path)) as { RingkeepError: typeof RingkeepError };
    class Special extends RingkeepError {}
    const values = [
      new Copy('CLOSED', ''),
      new Special('CLOSED', ''),
      new Error(),
      null,
      'text',
    ] as unknown[];
    expect(Copy).not.toBe(RingkeepError);
    expect(values.map((value) => value instanceof RingkeepError)).toEqual([true, true, false, false, false]);
    expect(values.map((value) => value instanceof Special)).toEqual([false, true, false, false, false]);
  });

  it('names its request, its key and the caller of a transaction, but has no key in its stack', async () => {
    await space.put('oolong', 5);
    const named = { keyspace: space.name, key: Buffer.from('oolong'), keyText: 'oolong' };
    await expect(space.increment('oolong')).rejects.toMatchObject({ ...named, operation: 'increment' });
    async function checkOut(): Promise<void> {
      await space.transaction((tx) => [tx.put('order', 1), tx.increment('oolong')]);
    }
    const error = await checkOut().catch((thrown) => thrown);
    expect(error).toMatchObject({ ...named, operation: 'transact' });
    expect(error.stack).toContain('checkOut');
    expect(error.stack).not.toContain('oolong');
  });
});

describe('a schedule', () => {
  const set = (cron: string, timeZone?: string) =>
    db.queue(space.name).schedules.set('job', null, { cron, timeZone });

  it('warns of an ambiguous time zone', async () => {
    for (const zone of ['UTC', 'Europe/London', 'BST', 'BST', 'Etc/GMT+5']) await set('0 9 1 * MON', zone);
    expect(warnings).toEqual([
      expect.stringContaining('BST of a schedule is read as Asia/Dhaka'),
      expect.stringContaining('GMT-05:00'),
    ]);
  });

  it('needs both the day and the weekday after a step, as in Vixie cron', async () => {
    const schedule = await set('0 0 */2 * MON');
    const next = new Date(schedule.nextAt);
    expect([schedule.cron, next.getUTCDay(), next.getUTCDate() % 2]).toEqual(['0 0 */2 * +MON', 1, 1]);
    expect(await set('0 0 */2 * MON')).toEqual(schedule);
    expect(warnings).toEqual([expect.stringContaining('only when both match')]);
  });

  it('keeps the meaning with which version 0.3.0 has stored it', async () => {
    const [cron, nextAt] = ['0 0 */2 * MON', Date.UTC(2100, 0, 1)];
    await db
      .keyspace(MANAGED_PREFIXES.queue + space.name)
      .put(stateKey('job'), withFormat(cron, 'UTC', 'all', null, nextAt, null));
    expect(await set(cron)).toMatchObject({ cron, nextAt });
    expect(warnings).toEqual([expect.stringContaining('keeps running when either matches')]);
  });
});
