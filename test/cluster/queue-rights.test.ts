/** The rights to queues, consumer groups and collections: each suffices for its calls, and allows no others. */
import { expect, it } from 'vitest';
import type { RingkeepClient } from '../../src/client/index.ts';
import { startWithUsers } from '../support/cluster-users.ts';
import { collect, numbers, statsReach } from '../support/consumers.ts';
import { outcomeOf } from '../support/secure-cluster.ts';
import { soon } from '../support/wait.ts';

async function expectDenied(calls: Record<string, () => Promise<unknown>>, hint: string): Promise<void> {
  for (const [name, call] of Object.entries(calls))
    expect(await outcomeOf(call()), name).toMatch(new RegExp(`^PERMISSION_DENIED.*${hint}`));
}

function fail(): never {
  throw new Error('poison');
}

it('lets a sender set a schedule, a consumer fire it, and an inspector list it', async () => {
  const { addUser } = await startWithUsers();
  const queueFor = async (right: string) => (await addUser(right, `${right} --queue mail`)).db.queue('mail');
  const [sender, consumer, inspector] = [
    await queueFor('send'),
    await queueFor('consume'),
    await queueFor('inspect'),
  ];
  await sender.schedules.set('tick', 'secret', { cron: '* * * * * *', group: 'g' });
  const values: unknown[] = [];
  const worker = consumer.consume(({ value }) => values.push(value));
  await soon(() => expect(values).toContain('secret'));
  await worker.close();
  expect(await collect(inspector.schedules.list())).toMatchObject([{ value: 'secret' }]);
  const calls = {
    list: () => collect(sender.schedules.list()),
    set: () => inspector.schedules.set('tick', 1, { cron: '@daily' }),
    delete: () => inspector.schedules.delete('tick'),
  };
  await expectDenied(calls, '--queue mail');
  expect(await sender.schedules.delete('tick')).toBe(true);
});

it('separates the senders, consumers and inspectors of a queue', async () => {
  const { admin, addUser } = await startWithUsers();
  const sender = await addUser(
    'sender',
    'send --queue mail',
    'write --prefix order:',
    'inspect --queue open',
  );
  const consumer = await addUser('consumer', 'consume --queue mail', 'read,write --prefix count');
  const inspector = await addUser('inspector', 'inspect --queue mail');
  const mail = ({ db }: { db: RingkeepClient }) => db.queue('mail');
  const hint = '`ringkeep role allow ROLE RIGHTS --queue mail`.*send,consume,inspect';

  await mail(sender).send('poison');
  await mail(sender).send('poison', { group: 'g' });
  await mail(sender).send('later', { delayMs: 3_600_000 });
  await mail(sender).send('once', { idempotencyKey: 'k' });
  expect(await mail(sender).send('once', { idempotencyKey: 'k' })).toMatchObject({ repeated: true });
  await expect(mail(sender).send('twice', { idempotencyKey: 'k' })).rejects.toThrow('IDEMPOTENCY_CONFLICT');
  // These transactions conflict on their group, so they also need the right to reserve its keys.
  const sendInTransaction = (db: RingkeepClient, number: number) =>
    db.transaction((tx) => {
      tx.put(`order:${number}`, number);
      tx.queue('mail').send(number, { group: 'g', idempotencyKey: `order:${number}` });
    });
  await Promise.all(numbers(6).map((number) => sendInTransaction(sender.db, number)));
  expect(await mail(inspector).stats()).toEqual({ ready: 9, delayed: 1, active: 0, dead: 0 });

  const worker = mail(consumer).consume(
    ({ value, complete }) => (value === 'poison' ? fail() : complete((tx) => tx.increment('count'))),
    { attemptsMax: 2, backoffMs: 1 },
  );
  await statsReach(mail(consumer), { delayed: 1, dead: 2 });
  await worker.close();
  expect(await admin.get('count')).toBe(7);
  const [first, second] = await collect(mail(inspector).deadLetters.list());
  expect(first).toMatchObject({ value: 'poison' });

  const changes = (user: typeof sender) => ({
    retry: () => mail(user).deadLetters.retry(first!.id),
    delete: () => mail(user).deadLetters.deleteAll(),
    consume: () => mail(user).consume(() => expect.unreachable()).done,
  });
  await expectDenied(
    {
      ...changes(sender),
      stats: () => mail(sender).stats(),
      list: () => collect(mail(sender).deadLetters.list()),
      bodies: () => collect(sender.db.keyspace('@queue:mail').scan('body:')),
      states: () => collect(sender.db.keyspace('@queue:mail').scan('schedule:')),
    },
    hint,
  );
  await expectDenied({ ...changes(inspector), send: () => mail(inspector).send(1) }, hint);
  await expectDenied(
    {
      send: () => sender.db.queue('mail2').send(1),
      transaction: () =>
        sender.db.transaction((tx) => {
          tx.put('order:9', 9);
          tx.queue('mail2').send(9);
        }),
      consume: () => consumer.db.queue('mail2').consume(() => {}).done,
    },
    '--queue mail2`',
  );
  expect(await admin.get('order:9')).toBeUndefined();
  // The hint is about the keyspace that was refused, and repeats no name that a shell would interpret.
  expect(await outcomeOf(sendInTransaction(consumer.db, 9))).toMatch(/^PERMISSION_DENIED.*needs$/);
  await expectDenied({ send: () => sender.db.queue('$(x)').send(1) }, '--queue NAME`');

  expect(await mail(consumer).deadLetters.retry(first!.id)).toBe(true);
  expect(await mail(consumer).deadLetters.delete(second!.id)).toBe(true);
  await admin.queue('open').send(1);
  expect(await sender.run('queue')).toEqual({
    status: 3,
    stdout: expect.stringMatching(/\nmail +- +- +- +-\nopen +1 +0 +0 +0\n$/),
    stderr: expect.stringContaining('cannot inspect queue "mail": PERMISSION_DENIED'),
  });
  expect(JSON.parse((await sender.run('queue --json')).stdout).queues).toMatchObject([
    { name: 'mail', error: { code: 'PERMISSION_DENIED' } },
    { name: 'open', ready: 1 },
  ]);
  await expect(inspector.run('queue show open')).rejects.toThrow('PERMISSION_DENIED');
});

it('revokes one right to a queue and leaves the others, and stops a worker that has lost its right', async () => {
  const { run, addUser } = await startWithUsers();
  const { db } = await addUser('app', 'send,consume,inspect --queue mail');
  const queue = db.queue('mail');
  const stopped = outcomeOf(queue.consume(() => {}).done);
  await queue.send(1);
  await statsReach(queue);
  const revoke = (rights: string) => run(`role disallow app ${rights} --queue mail`);
  expect((await revoke('inspect')).stderr).toContain('other rights of role app still include inspect');
  await expect(revoke('inspect')).rejects.toThrow('was not given inspect on queue "mail", but other rights');
  expect(await revoke('consume')).toMatchObject({ status: 0, stderr: '' });
  expect(await stopped).toMatch(/^PERMISSION_DENIED/);
  await queue.send(2, { group: 'g' });
  await expectDenied({ stats: () => queue.stats() }, '--queue mail');
  await revoke('send');
  await expectDenied({ send: () => queue.send(3) }, '--queue mail');
  expect(JSON.parse((await run('role list --json')).stdout).roles).toContainEqual({
    name: 'app',
    grants: [],
  });

  for (const [rest, reason] of [
    ['send', 'Use one or more of read,write,watch,administer'],
    ['send --group g', 'Use one or more of consume,inspect'],
    ['send --queue=', "'--queue' is empty"],
    ['send --queue mail --prefix a', 'cannot be used with'],
    ['consume --queue mail --group g', 'cannot be used with'],
  ])
    await expect(run(`role allow app ${rest}`)).rejects.toThrow(reason);
});

it('separates the consumers and inspectors of a group, and the readers and writers of a collection', async () => {
  const { admin, run, addUser } = await startWithUsers();
  const consumer = await addUser('consumer', 'consume --group totals', 'read,write --prefix count');
  const inspector = await addUser('inspector', 'inspect --group totals');
  const consume = ({ db }: typeof consumer) =>
    db.consume('order:', { group: 'totals', snapshot: true, attemptsMax: 1 }, ({ value, complete }) =>
      value === 'poison' ? fail() : complete((tx) => tx.increment('count')),
    );
  await admin.put('order:1', 1);
  await expectDenied({ consume: () => consume(consumer).done }, '');
  await run('role allow consumer read,watch --prefix order:');
  const member = consume(consumer);
  await soon(async () => expect(await admin.get('count')).toBe(1));
  await admin.put('order:2', 'poison');
  await soon(async () =>
    expect(await consumer.db.group('totals').stats()).toMatchObject({ lag: 0, dead: 1 }),
  );
  await member.close();

  const group = inspector.db.group('totals');
  expect(await collect(group.deadLetters.list())).toMatchObject([{ value: 'poison' }]);
  expect((await inspector.run('group')).stderr).toContain('cannot inspect group "totals": PERMISSION_DENIED');
  await run('role allow inspector watch --prefix order:');
  expect(await group.stats()).toMatchObject({ lag: 0, dead: 1 });
  await expectDenied(
    {
      consume: () => consume(inspector).done,
      retry: () => group.deadLetters.retryAll(),
      reset: () => group.reset(),
      delete: () => group.delete(),
    },
    '--group totals`.*consume,inspect',
  );
  for (const action of ['retry totals --all', 'reset totals --yes', 'delete totals --yes'])
    expect(await consumer.run(`group ${action}`)).toMatchObject({ status: 0 });

  const indexes = { email: { on: 'email', unique: true } };
  const writer = (await addUser('writer', 'write --collection users')).db;
  const reader = (await addUser('reader', 'read,watch --collection users')).db;
  const [written, read] = [writer, reader].map((db) => db.collection('users', { indexes }));
  const watch = (db: RingkeepClient) =>
    db.keyspace('@collection:users').watch('doc:', { snapshot: true })[Symbol.asyncIterator]().next();
  await written!.put('ada', { email: 'a', age: 1 });
  await writer.collection('users', { indexes: { ...indexes, age: { on: 'age' } } }).buildIndexes();
  expect(await written!.dropIndex('age')).toBe(true);
  expect(await read!.findOne('email', 'a')).toMatchObject({ key: 'ada' });
  expect(await read!.verify()).toMatchObject({ ok: true, documents: 1 });
  expect((await watch(reader)).value).toMatchObject({ key: 'doc:ada' });
  await expectDenied(
    {
      put: () => read!.put('bob', { email: 'b' }),
      delete: () => read!.delete('ada'),
      watch: () => watch(writer),
    },
    '--collection users`.*read,write,watch',
  );
});

it('lets a sender pause, and cancel or replace only if it may also inspect', async () => {
  const { addUser } = await startWithUsers();
  const mailOf = async (name: string, rights: string) =>
    (await addUser(name, `${rights} --queue mail`)).db.queue('mail');
  const sender = await mailOf('sender', 'send');
  const inspector = await mailOf('inspector', 'inspect');
  const both = await mailOf('both', 'send,inspect');
  const { id } = await sender.send(1);
  await sender.pause();
  await expectDenied(
    {
      key: () => sender.send(2, { key: 'k' }),
      cancel: () => sender.cancel(id),
      cancelAsInspector: () => inspector.cancel(id),
      resume: () => inspector.resume(),
    },
    '--queue mail',
  );
  await both.send(2, { key: 'k' });
  expect(await both.send(3, { key: 'k' })).toMatchObject({ replaced: true });
  expect([await both.cancel(id), await both.cancel(id)]).toEqual([true, false]);
  await statsReach(inspector, { ready: 1, paused: true });
});
