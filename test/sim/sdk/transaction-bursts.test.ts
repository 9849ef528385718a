/** Many transactions, updates and loads of one client at once, and functions that never end. */
import { AsyncResource } from 'node:async_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import type { CallOptions, RingkeepClient, RingkeepError, Transaction } from '../../../src/client/index.ts';
import { numbers } from '../../support/consumers.ts';
import { eventually } from '../../support/wait.ts';
import { VirtualCluster } from './virtual-cluster.ts';

const cluster = new VirtualCluster({ nodes: 1, partitions: 6 });

async function connected(): Promise<RingkeepClient> {
  const db = cluster.connect();
  await db.ready();
  return db;
}

const never = (): Promise<never> => new Promise(() => {});

function burst<R>(count: number, call: (at: number) => Promise<R>): Promise<R[]> {
  return Promise.all(Array.from({ length: count }, (_, at) => call(at)));
}

/** Makes `count` calls at once, and counts their results by error code and outcome. */
async function tally(count: number, call: (at: number) => Promise<unknown>): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  const results = await burst(count, (at) =>
    call(at).then(
      () => 'ok',
      ({ code, outcome }: RingkeepError) => `${code}/${outcome}`,
    ),
  );
  for (const result of results) counts[result] = (counts[result] ?? 0) + 1;
  return counts;
}

async function addOne(tx: Transaction, key: string): Promise<void> {
  tx.put(key, ((await tx.get<number>(key)) ?? 0) + 1);
}

describe('a burst', () => {
  it('of collection puts is stored whole, without holding up other work, and close waits for it', () =>
    cluster.run(async () => {
      const warn = vi.fn();
      const client = cluster.connect({ logger: { debug() {}, info() {}, warn } });
      const users = client.collection('users', { indexes: { email: { on: 'email', unique: true } } });
      let stored = 0;
      const puts = burst(1_000, (at) =>
        users.put(`u${at}`, { email: `${at}@example.com` }).then(() => stored++),
      );
      await Promise.all([client.transaction((tx) => addOne(tx, 'beside')), client.queue('beside').send(1)]);
      expect(stored).toBeLessThan(500);
      await client.close();
      expect(await puts).toHaveLength(1_000);
      expect(warn).not.toHaveBeenCalled();
    }));

  it('on one key may take longer than the request timeout, and runs each function about twice', () =>
    cluster.run(async () => {
      const db = await connected();
      const client = cluster.connect({ requestTimeoutMs: 3_000 });
      let runs = 0;
      await burst(200, (at) =>
        client.transaction(async (tx) => {
          runs++;
          await addOne(tx, 'stock');
          await sleep(16);
          tx.put(`order:${at}`, 1);
        }),
      );
      expect(await db.get('stock')).toBe(200);
      expect(runs).toBeLessThan(440);
    }));

  it('of updates and transactions from two clients loses no write of one key', () =>
    cluster.run(async () => {
      const db = await connected();
      const clients = [db, cluster.connect()];
      await burst<unknown>(300, (at) =>
        at % 4 < 2
          ? clients[at % 2]!.update('shared', (count = 0) => (count as number) + 1)
          : clients[at % 2]!.transaction((tx) => addOne(tx, 'shared')),
      );
      expect(await db.get('shared')).toBe(300);
    }));

  it('takes turns on overlapping keys in any order, and on a range into which it inserts', () =>
    cluster.run(async () => {
      const db = await connected();
      let runs = 0;
      await burst(200, (at) =>
        db.transaction(async (tx) => {
          runs++;
          if (at % 4 > 0) {
            await addOne(tx, `ring:${at % 5}`);
            return addOne(tx, `ring:${(at + 1) % 5}`);
          }
          let seats = 0;
          for await (const _ of tx.scan('{seats}:')) seats++;
          if (seats < 40) tx.put(`{seats}:${at}`, 1);
        }),
      );
      expect(await db.getMany([0, 1, 2, 3, 4].map((at) => `ring:${at}`))).toEqual([60, 60, 60, 60, 60]);
      expect(await db.count('{seats}:')).toBe(40);
      expect(runs).toBeLessThan(500);
    }));

  it('does not count functions that wait for the application, or queue the transactions inside them', () =>
    cluster.run(async () => {
      const [db, other] = [await connected(), await connected()];
      let entered = 0;
      const allEntered = eventually('all functions to run', () => entered === 200);
      const results = await tally(200, (at) =>
        db.transaction(async () => {
          entered++;
          await allEntered;
          await other.transaction((tx) => tx.put(`nested:${at}`, 1));
        }),
      );
      expect(results).toEqual({ ok: 200 });
    }));

  it('starts each function during its call', () =>
    cluster.run(async () => {
      const db = await connected();
      const pending: Promise<void>[] = [];
      let number = 0;
      while (number++ < 200) pending.push(db.transaction((tx) => tx.put(`numbered:${number}`, 1)));
      await Promise.all(pending);
      expect(await db.count('numbered:')).toBe(200);
    }));

  it('starts no further function once the waiting ones fill the memory limit, and warns', () =>
    cluster.run(async () => {
      const warn = vi.fn();
      const client = cluster.connect({ logger: { debug() {}, info() {}, warn } });
      const [documents, value] = [client.collection('large'), Buffer.alloc(1_000_000)];
      await client.ready();
      let started = 0;
      const results = tally(320, () =>
        client.transaction((tx) => documents.within(tx).put(`${started++}`, value)),
      );
      expect(started).toBe(32 + Math.ceil(2 ** 28 / value.length));
      expect(warn).toHaveBeenCalledOnce();
      client.destroy();
      expect(await results).toEqual({ 'CLOSED/not_applied': 320 });
    }));

  it('does not count functions that wait for a loader', () =>
    cluster.run(async () => {
      const [db, other] = [await connected(), await connected()];
      let reads = 0;
      const allRead = eventually('all functions to read', () => reads >= 200);
      const results = await tally(200, (at) =>
        db.transaction(async (tx) => {
          await tx.get(`priced:${at}`);
          reads++;
          tx.put(`priced:${at}`, await other.getOrLoad('rate', () => allRead));
        }),
      );
      expect(results).toEqual({ ok: 200 });
    }));

  it.each([
    ['first', 0],
    ['first', 25],
    ['last', 0],
    ['last', 25],
  ])('repeats no slow function for a counter that it writes %s, with arrivals every %i ms', (order, gapMs) =>
    cluster.run(async () => {
      const db = await connected();
      const shop = cluster.connect({ requestTimeoutMs: 60_000 }).keyspace(`shop-${order}-${gapMs}`);
      const rival = db.keyspace(shop.name);
      const runs = await burst(100, async (at) => {
        let count = 0;
        const deposit = AsyncResource.bind(() => rival.put(`account:${at}`, 0));
        await sleep(at * gapMs);
        await shop.transaction(async (tx) => {
          if (order === 'first') tx.increment('takings');
          await addOne(tx, `account:${at}`);
          if (++count === 1 && at < 10) await deposit();
          await sleep(150);
          if (order === 'last') tx.increment('takings');
        });
        return count;
      });
      expect(await shop.get('takings')).toBe(100);
      expect(runs.reduce((sum, count) => sum + count)).toBeLessThanOrEqual(120);
    }),
  );

  it('goes on when a function hangs in its turn', () =>
    cluster.run(async () => {
      const db = await connected();
      const controller = new AbortController();
      let hasHung = false;
      let committed = 0;
      const results = await tally(10, async () => {
        let runs = 0;
        const body = (tx: Transaction): Promise<void> => {
          if (++runs === 1 || hasHung) return addOne(tx, 'hang');
          hasHung = true;
          return never();
        };
        await db.transaction(body, { signal: controller.signal });
        if (++committed === 9) controller.abort();
      });
      expect(results).toEqual({ ok: 9, 'CANCELLED/not_applied': 1 });
    }));

  it('keeps an explicit timeoutMs, commits what fits, and names the key to the others', () =>
    cluster.run(async () => {
      const db = await connected();
      const slowAdd = (tx: Transaction): Promise<void> => addOne(tx, 'sale').then(() => sleep(50));
      const errors = await burst(100, () =>
        db.transaction(slowAdd, { timeoutMs: 3_000 }).catch((error) => error),
      );
      expect(errors.filter((error) => error === undefined).length).toBeGreaterThan(10);
      // At most 60 fit, and they need not be the first.
      const conflicts = errors.filter((error) => error?.code === 'CONFLICT');
      expect(conflicts.length).toBeGreaterThan(35);
      for (const error of conflicts)
        expect(error).toMatchObject({
          outcome: 'not_applied',
          key: Buffer.from('sale'),
          keyText: 'sale',
          operation: 'transact',
        });
    }));

  it.each([
    [{ waitingBytesMax: 100 * 5_120 }, 1, 1_124],
    [{ waitingBytesMax: 1_000_000 }, 100_000, 177],
    [{ operationBytesMax: 4_050_000 }, 100_000, 40],
    [{ operationsMax: 50 }, 1, 50],
  ])('is refused beyond %o, with values of %i bytes', (limit, bytes, admitted) =>
    cluster.run(async () => {
      const documents = cluster.connect(limit).collection('limited');
      for (let round = 0; round < 2; round++) {
        const controller = new AbortController();
        const results = tally(admitted + 5, (at) =>
          documents.put(`${at}`, 'x'.repeat(bytes), { signal: controller.signal }),
        );
        controller.abort();
        expect(await results).toEqual({ 'CANCELLED/not_applied': admitted, 'OVERLOADED/not_applied': 5 });
      }
    }),
  );

  it('is limited also if its functions first wait for something else', () =>
    cluster.run(async () => {
      const db = await connected();
      const start = sleep(500);
      let reads = 0;
      const body = async (tx: Transaction): Promise<void> => {
        await start;
        await tx.get('waited');
        reads++;
      };
      const readsAtEnd = await burst(600, () => db.transaction(body).then(() => reads));
      expect(Math.min(...readsAtEnd)).toBeLessThan(50);
    }));

  it('ends with a shared signal, or with destroy', () =>
    cluster.run(async () => {
      const controller = new AbortController();
      const client = cluster.connect();
      await client.ready();
      const aborted = tally(2_000, () => client.transaction(never, { signal: controller.signal }));
      const destroyed = tally(2_000, () => client.transaction(never));
      controller.abort();
      expect(await aborted).toEqual({ 'CANCELLED/not_applied': 2_000 });
      client.destroy();
      expect(await destroyed).toEqual({ 'CLOSED/not_applied': 2_000 });
    }));

  it('for an unavailable partition ends, and does not hold up the other partitions', () =>
    cluster.run(
      async () => {
        const client = cluster.connect({ requestTimeoutMs: 4_000 });
        const healthy = [...'abcdefghijklmnop'].find(
          (key) => cluster.leaderOf(key) !== cluster.leaderOf('{down}'),
        )!;
        await client.ready();
        cluster.leaderOf('{down}').kill();
        let failed = 0;
        const stuck = burst(500, (at) =>
          client.transaction((tx) => addOne(tx, `{down}${at}`)).catch(() => failed++),
        );
        await client.transaction((tx) => addOne(tx, healthy));
        expect(failed).toBe(0);
        await stuck;
        expect(failed).toBe(500);
      },
      { nodes: 2, replicationFactor: 1, partitions: 4 },
    ));
});

type Hang = (db: RingkeepClient, body: () => Promise<number>, options: CallOptions) => Promise<unknown>;

describe.each<[string, Hang]>([
  [
    'a transaction',
    (db, body, options) => db.transaction(async (tx) => tx.put('late', await body()), options),
  ],
  ['an update', (db, body, options) => db.update('late', body, options)],
  ["a collection's update", (db, body, options) => db.collection('late').update('late', body, options)],
])('the function of %s', (_name, call) => {
  it('does not outlast the timeout', () =>
    cluster.run(async () => {
      const db = await connected();
      await expect(call(db, never, { timeoutMs: 300 })).rejects.toMatchObject({
        code: 'DEADLINE_EXCEEDED',
        operation: expect.stringMatching(/transact|update/),
        outcome: 'not_applied',
      });
    }));

  it('does not outlast the signal, and writes nothing if it continues', () =>
    cluster.run(async () => {
      const db = await connected();
      const controller = new AbortController();
      let resume = (_value: number): void => {};
      const body = (): Promise<number> =>
        new Promise((resolve) => {
          resume = resolve;
          setImmediate(() => controller.abort('gone'));
        });
      await expect(call(db, body, { signal: controller.signal })).rejects.toMatchObject({
        code: 'CANCELLED',
        outcome: 'not_applied',
        cause: 'gone',
      });
      resume(1);
      await db.put('after', 1);
      expect([await db.get('late'), await db.collection('late').get('late')]).toEqual([undefined, undefined]);
    }));
});

it('blames a function that hangs after a conflict, and not the key', () =>
  cluster.run(async () => {
    const db = await connected();
    let runs = 0;
    const body = (tx: Transaction): Promise<void> => (++runs > 2 ? never() : addOne(tx, 'blamed'));
    expect(await tally(2, () => db.transaction(body, { timeoutMs: 2_000 }))).toEqual({
      ok: 1,
      'DEADLINE_EXCEEDED/not_applied': 1,
    });
  }));

it('does not count the long polls of idle workers towards operationsMax', () =>
  cluster.run(async () => {
    const db = await connected();
    const client = cluster.connect({ operationsMax: 40 });
    for (let at = 0; at < 5; at++) {
      await db.queue(`idle${at}`).send(1);
      await new Promise((resolve) => client.queue(`idle${at}`).consume(resolve, { onError() {} }));
    }
    await eventually(
      '40 puts to be admitted',
      async () => (await tally(40, (at) => client.put(`free:${at}`, 1))).ok === 40,
    );
    expect(await tally(41, (at) => client.put(`free:${at}`, 1))).toHaveProperty('OVERLOADED/not_applied');
    await client.close();
  }));

it('getOrLoad gets a burst through that takes longer than the default timeout', () =>
  cluster.run(async () => {
    const db = cluster.connect({ requestTimeoutMs: 4_000 });
    cluster.slow('n1', 80);
    const values = await Promise.all(numbers(320).map((at) => db.getOrLoad(`{one}${at}`, () => at)));
    expect(values).toEqual(numbers(320));
  }));
