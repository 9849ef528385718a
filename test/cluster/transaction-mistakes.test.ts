/** A transaction's function that forgets an `await` or writes through the client, and the correct ones that look alike. */
import { AsyncResource } from 'node:async_hooks';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Collection, Keyspace, RingkeepClient, Transaction } from '../../src/client/index.ts';
import { type OperatedCluster, sharedCluster } from '../support/cluster.ts';
import { keysOf } from '../support/collections.ts';

type User = { credit: number };
type Body = (tx: Transaction<number>) => unknown;

let cluster: OperatedCluster;
let db: RingkeepClient;
let other: RingkeepClient;
let space: Keyspace<number>;
let users: Collection<User>;
let warn: ReturnType<typeof vi.fn<(fields: object, text: string) => void>>;
let tests = 0;

beforeAll(async () => {
  cluster = await sharedCluster({ nodes: 1, partitions: 4 });
  other = cluster.connect({ requestTimeoutMs: 60_000 });
});
afterAll(() => cluster.close());
beforeEach(async () => {
  warn = vi.fn();
  db = cluster.connect({ requestTimeoutMs: 60_000, logger: { debug() {}, info() {}, warn } });
  space = db.keyspace(`space-${++tests}`);
  users = db.collection(space.name, { indexes: { credit: { on: 'credit' } } });
  await Promise.all([space.put('a', 100), space.put('b', 100), users.put('ada', { credit: 100 })]);
  return () => db.close();
});

const debit = (user: User | undefined): User => ({ credit: user!.credit - 10 });
const take = async (tx: Transaction<number>, key: string): Promise<void> =>
  tx.put(key, (await tx.get(key))! - 10);
const state = async (): Promise<unknown[]> => [
  ...(await space.getMany(['order', 'a', 'b'])),
  await users.get('ada'),
];
const UNCHANGED = [undefined, 100, 100, { credit: 100 }];
const ordering = (body: Body): Promise<void> =>
  space.transaction(async (tx) => {
    await body(tx);
    tx.put('order', 1);
  });

describe('a forgotten await', () => {
  it.each<[string, string, Body]>([
    ['forEach(async)', 'get', (tx) => ['a', 'b'].forEach((key) => void take(tx, key))],
    ['getEntry', 'getEntry', (tx) => void tx.getEntry('a').then(() => tx.delete('a'))],
    ['getMany', 'getMany', (tx) => void tx.getMany(['a']).then(() => tx.delete('a'))],
    ['a scan', 'scan', (tx) => void keysOf(tx.scan()).then(() => tx.delete('a'))],
    [
      'a write after a pause',
      'get',
      (tx) => void tx.get('a').then(() => nextTurn().then(() => tx.delete('a'))),
    ],
    ['a send', 'get', (tx) => void tx.get('a').then((value) => tx.queue('mail').send(value))],
    ['update', 'update', (tx) => void users.within(tx).update('ada', debit)],
    [
      'an update that was started before other work',
      'update',
      (tx) => {
        const read = tx.get('a');
        void users.within(tx).update('ada', (user) => read.then(() => nextTurn(debit(user))));
        return read;
      },
    ],
    [
      'reads that were started before other work',
      'get',
      (tx) => {
        void take(tx, 'a').then(() => take(tx, 'b'));
        return nextTurn();
      },
    ],
    [
      'an update that fails without I/O',
      'update',
      async (tx) => {
        await users.within(tx).get('ada');
        const failing = users.within(tx).update('ada', async () => {
          for (let step = 0; step < 50; step++) await null;
          throw new Error('no credit');
        });
        failing.catch(() => {});
      },
    ],
  ])('is refused, and writes nothing: %s', async (_, method, body) => {
    await expect(ordering(body)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      outcome: 'not_applied',
      message: expect.stringContaining(`its call of ${method} was pending`),
    });
    expect(await state()).toEqual(UNCHANGED);
  });

  it.each<[string, () => Promise<unknown>]>([
    ['a get', () => space.get('a')],
    ['two gets', () => space.get('a').then(() => other.get('a'))],
    ['an increment', () => space.increment('ids')],
    ['a scan', () => keysOf(space.scan())],
    ['a lookup', () => users.findOne('credit', 100)],
    ['a send', () => db.queue(space.name).send(1)],
    ['another transaction', () => space.transaction((inner) => inner.get('a'))],
  ])('is refused if its write follows %s through a client', async (_, call) => {
    await expect(ordering((tx) => void call().then(() => tx.put('b', 0)))).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('other work of it was pending'),
    });
    expect(await state()).toEqual(UNCHANGED);
  });

  it.each<[string, string, Body]>([
    ['a promise that is used as the value', 'get', (tx) => tx.put('b', tx.get('a') === undefined ? 0 : 1)],
    ['a document', 'get', (tx) => void users.within(tx).get('ada')],
    ['documents', 'getMany', (tx) => void users.within(tx).getMany(['ada'])],
    ['findOne', 'findOne', (tx) => void users.within(tx).findOne('credit', 100)],
    ['find', 'find', (tx) => void keysOf(users.within(tx).find('credit', {}))],
    ['a scan of documents', 'scan', (tx) => void keysOf(users.within(tx).scan())],
  ])('is warned of once if it leads to no write: %s', async (_, method, body) => {
    await ordering(body);
    await ordering(body);
    expect(await space.get('order')).toBe(1);
    expect(warn.mock.calls).toEqual([[{}, expect.stringContaining(`its call of ${method} was pending`)]]);
  });

  it('is refused inside complete', async () => {
    const queue = db.queue(space.name);
    await queue.send(1);
    const outcome = await new Promise((resolve) => {
      const worker = queue.consume(async ({ complete }) => {
        await complete((tx) => void users.within(tx).update('ada', debit)).then(resolve, resolve);
        await complete();
        void worker.close();
      });
    });
    expect(outcome).toMatchObject({ message: expect.stringContaining('its call of update was pending') });
    expect(await state()).toEqual(UNCHANGED);
  });

  it('commits the writes that waited for no I/O', async () => {
    const later = async (tx: Transaction<number>): Promise<void> => {
      for (let step = 0; step < 50; step++) await null;
      tx.put('a', 1);
    };
    await ordering((tx) => void later(tx));
    expect(await space.getMany(['order', 'a'])).toEqual([1, 1]);
  });

  const readBoth = async (tx: Transaction<number>): Promise<unknown> => [
    await tx.get('b'),
    await tx.get('c'),
  ];
  it.each<[string, Body]>([
    [
      'a race of reads',
      (tx) => Promise.race([tx.get('a'), tx.get('b'), users.within(tx).findOne('credit', 100)]),
    ],
    ['a race of functions', (tx) => Promise.any([tx.get('a'), readBoth(tx), keysOf(tx.scan())])],
    ['a race against a timer', (tx) => Promise.race([readBoth(tx), nextTurn()])],
    ['a write through the client that nothing awaits', () => void space.increment('runs')],
    ['a call of the client that fails later', () => void space.increment('a').catch(() => {})],
    ['an abandoned iterator', (tx) => tx.scan('', { pageBytes: 1 }).next()],
    ['an unused iterator', (tx) => void users.within(tx).find('credit', {})],
    [
      'a read that turned out to be needless',
      (tx) => [tx.get('a'), users.within(tx).findOne('credit', 1)][0],
    ],
  ])('is not suspected after %s', async (_, body) => {
    await ordering(body);
    expect(await space.get('order')).toBe(1);
  });
});

it('lets an update decline after it has changed its argument, with one warning', async () => {
  const plain = db.keyspace<User>(space.name);
  const decline = (user: User | undefined): undefined => void user!.credit--;
  await plain.put('ada', { credit: 100 });
  expect(await plain.update('ada', decline)).toMatchObject({ value: { credit: 100 }, receipt: null });
  expect(await users.update('ada', async (user) => decline(user))).toEqual({ credit: 100 });
  await space.transaction((tx) => users.within(tx).update('ada', decline));
  expect([await plain.get('ada'), await state()]).toEqual([{ credit: 100 }, UNCHANGED]);
  expect(warn.mock.calls).toEqual([
    [{}, expect.stringContaining('changed its argument but returned nothing')],
  ]);
});

it('lets an update replace the argument that it has changed, unless it returns the result of the change', async () => {
  const plain = db.keyspace(space.name);
  type Cart = { items: string[]; owner: { name?: string } };
  const update = (change: (cart: Cart) => unknown): Promise<unknown> =>
    plain.update('cart', (cart) => change(cart as Cart));
  await plain.put('cart', { items: ['tea', 'jam'], owner: { name: 'Ada' } });
  const mistakes: ((cart: Cart) => unknown)[] = [
    ({ items }) => items.push('oil'),
    ({ items }) => items.shift(),
    ({ owner }) => (owner.name = 'Eve'),
    ({ owner }) => delete owner.name,
  ];
  for (const mistake of mistakes) await expect(update(mistake)).rejects.toThrow('so nothing was written');
  expect(await update(({ items }) => items.sort()[0])).toMatchObject({ value: 'jam' });
  expect(warn.mock.calls).toEqual([[{}, expect.stringContaining('a string, which is stored instead')]]);
});

describe('a write through the client', () => {
  const expectRefusal = (call: Promise<unknown>, key: string): Promise<void> =>
    expect(call).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      key: Buffer.from(key),
      message: expect.stringContaining('conflicts with itself'),
    });
  const debitA = (): Promise<unknown> => space.update('a', (value) => value! - 10);

  it.each<[string, Body, () => Promise<unknown>]>([
    ['a put', (tx) => tx.get('a'), async () => space.put('a', (await space.get('a'))! - 10)],
    ['an update', (tx) => tx.getMany(['a', 'b']), debitA],
    ['a nested transaction', (tx) => tx.get('a'), () => space.transaction((inner) => take(inner, 'a'))],
    ['a write inside a nested transaction', (tx) => tx.get('a'), () => space.transaction(debitA)],
    ['a write into a scanned range', (tx) => keysOf(tx.scan('', { lt: 'b' })), debitA],
    ['a write whose error is caught', (tx) => tx.get('a'), () => debitA().catch(() => {})],
  ])('happens only once if it makes the transaction conflict: %s', async (_, read, write) => {
    const call = ordering(async (tx) => {
      await read(tx);
      await db.queue(space.name).send('receipt');
      await space.increment('fees');
      await write();
    });
    await expectRefusal(call, 'a');
    expect(await space.getMany(['order', 'a', 'fees'])).toEqual([undefined, 90, 1]);
    expect(await db.queue(space.name).stats()).toMatchObject({ ready: 1 });
  });

  it('happens only once through a collection without within', async () => {
    const call = ordering((tx) =>
      users
        .within(tx)
        .get('ada')
        .then(() => users.update('ada', debit)),
    );
    await expectRefusal(call, 'doc:ada');
    expect(await users.get('ada')).toEqual({ credit: 90 });
  });

  it('happens only once inside the function of an update', async () => {
    await expectRefusal(
      space.update('a', () => debitA().then(() => 0)),
      'a',
    );
    await expectRefusal(
      users.update('ada', () => users.update('ada', debit)),
      'doc:ada',
    );
    expect(await state()).toEqual([undefined, 90, 100, { credit: 90 }]);
  });

  it('happens only once if it creates the key that it then changes', async () => {
    await expectRefusal(
      ordering((tx) => tx.get('new').then(() => space.increment('new'))),
      'new',
    );
    expect(await space.get('new')).toBe(1);
  });

  it.each<[string, Body]>([
    [
      'creates missing keys',
      async (tx) => {
        await space.increment('runs');
        if ((await tx.get('x')) === undefined) await space.put('x', 1);
        else if ((await tx.get('y')) === undefined) await space.put('y', 1);
      },
    ],
    [
      'repairs a key once',
      async (tx) => {
        if ((await tx.get('a')) === 100) await space.put('a', 1);
        await space.increment('runs');
      },
    ],
    ['precedes the read', (tx) => space.put('a', 1).then(() => tx.get('a'))],
  ])('only causes a warning if it %s', async (_, body) => {
    await ordering(async (tx) => {
      if ((await tx.get('b')) === 100) await other.keyspace(space.name).put('b', 0);
      await body(tx);
    });
    expect(await space.get('order')).toBe(1);
    expect(warn.mock.calls).toEqual([[{}, expect.stringContaining('has written through a client')]]);
  });

  it('ends after a few runs if each creates a new key', async () => {
    let runs = 0;
    await expectRefusal(
      ordering((tx) => tx.get(`new:${++runs}`).then(() => space.put(`new:${runs}`, 1))),
      'new:4',
    );
  });

  it('may provoke conflicts with RINGKEEP_ALLOW_SELF_CONFLICTS', async () => {
    vi.stubEnv('RINGKEEP_ALLOW_SELF_CONFLICTS', '1');
    onTestFinished(() => void vi.unstubAllEnvs());
    await ordering(async (tx) => (await tx.get('a'))! > 80 && debitA());
    expect(await space.getMany(['order', 'a'])).toEqual([1, 80]);
    expect(warn).toHaveBeenCalledOnce();
  });

  it('of other keys succeeds, with a warning if the function is repeated', async () => {
    await ordering(() => space.increment('runs'));
    expect(warn).not.toHaveBeenCalled();
    await ordering(async (tx) => {
      await tx.get('a');
      if ((await space.increment('runs')).value === 2) await other.keyspace(space.name).put('a', 1);
    });
    expect(await space.get('runs')).toBe(3);
    expect(warn.mock.calls).toEqual([[{}, expect.stringContaining('has written through a client')]]);
  });

  it('is not blamed on the function if other code makes it meanwhile', async () => {
    const elsewhere = AsyncResource.bind(debitA);
    let runs = 0;
    await ordering(async (tx) => {
      await tx.get('a');
      if (++runs < 3) await elsewhere();
    });
    expect(await space.getMany(['order', 'a'])).toEqual([1, 80]);
    expect(warn).not.toHaveBeenCalled();
  });

  it('is not blamed on a function that has only started the work that makes it', async () => {
    const inherited = await space.transaction(() => AsyncResource.bind(debitA));
    let runs = 0;
    await ordering(async (tx) => {
      await tx.get('a');
      if (++runs < 3) await inherited();
    });
    expect(await space.getMany(['order', 'a'])).toEqual([1, 80]);
  });
});

describe('a unique index that is not built', () => {
  const indexes = { credit: { on: 'credit' }, email: { on: 'email', unique: true } };
  const UNBUILT = { ok: false, problems: [{ kind: 'unbuilt', index: 'email' }] };

  it('lets writes continue, warns once, and fails the verification until it is ready', async () => {
    const next = db.collection(users.name, { indexes });
    for (const key of ['ada', 'eve']) await next.put(key, { email: 'ada@example.com' });
    expect(warn.mock.calls).toEqual([[{}, expect.stringMatching(/"email" is not built.*buildIndexes/)]]);
    expect(await next.verify({ repair: true })).toMatchObject(UNBUILT);
    await expect(next.buildIndexes()).rejects.toThrow('UNIQUE_VIOLATION');
    expect(await db.collection(users.name).verify()).toMatchObject(UNBUILT);
    await next.delete('eve');
    await next.buildIndexes();
    expect(await next.verify()).toMatchObject({ ok: true });
  });

  it('causes a process warning if the client has no logger', async () => {
    const emitWarning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    await other.collection(users.name, { indexes }).put('eve', { email: 'ada@example.com' });
    expect(emitWarning).toHaveBeenCalledWith(
      expect.stringContaining('"email" is not built'),
      'RingkeepWarning',
    );
    emitWarning.mockRestore();
  });

  it('does not result from a delete in an empty collection', async () => {
    await db.collection('empty').delete('test-user');
    const empty = db.collection('empty', { indexes });
    expect(await empty.verify()).toMatchObject({ ok: true });
    await empty.put('ada', { email: 'ada@example.com' });
    await expect(empty.put('eve', { email: 'ada@example.com' })).rejects.toThrow('UNIQUE_VIOLATION');
    expect(warn).not.toHaveBeenCalled();
  });

  it('is reported if the stored index of that name is not unique', async () => {
    const stricter = db.collection(users.name, { indexes: { credit: { on: 'credit', unique: true } } });
    expect(await stricter.verify()).toMatchObject({
      ok: false,
      problems: [{ kind: 'unbuilt', index: 'credit' }],
    });
  });
});

it('warns that a codec without fields leaves the indexes empty', async () => {
  await db.collection('texts', { codec: 'string', indexes: { id: { on: 'id' } } }).put('a', '{"id":1}');
  expect(warn.mock.calls).toEqual([[{}, expect.stringContaining('have no fields')]]);
});

it('warns that a document which is JSON text is in no index', async () => {
  await users.put('eve', JSON.stringify({ credit: 1 }) as never);
  expect(warn.mock.calls).toEqual([[{}, expect.stringContaining('have no fields')]]);
});

it('warns that a Date finds nothing that the codec json has stored', async () => {
  const events = db.collection('events', { codec: 'json', indexes: { at: { on: 'at' } } });
  await events.put('a', { at: new Date(0) });
  expect(await events.findOne('at', new Date(0).toJSON())).toMatchObject({ key: 'a' });
  expect(warn).not.toHaveBeenCalled();
  expect(await keysOf(events.find('at', { gte: new Date(0) }))).toEqual([]);
  expect(warn.mock.calls).toEqual([[{}, expect.stringContaining('has a Date or bytes')]]);
});

it.each<[string, (body: () => User) => Promise<unknown>]>([
  ['a transaction', (body) => space.transaction(body, { idempotencyKey: 'request' })],
  ['an update', (body) => users.update('ada', body, { idempotencyKey: 'request' })],
])('warns if %s is mistaken for a repeat of another function', async (_, run) => {
  for (let call = 0; call < 2; call++) await run(() => ({ credit: 1 }));
  expect(warn).not.toHaveBeenCalled();
  expect(await run(() => ({ credit: 2 }))).toEqual({ credit: 1 });
  expect(warn.mock.calls).toEqual([[{}, expect.stringContaining('its function did not run')]]);
});
