import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { ConnectOptions, Message, RingkeepClient, Transaction } from '../../src/client/index.ts';
import { keysOf, packRow, partitionOfShard } from '../../src/client/messages/index.ts';
import { RETRY_PAUSE_MS } from '../../src/client/queues/index.ts';
import { WatchFeed } from '../../src/client/watches/index.ts';
import { RingkeepError } from '../../src/common/errors.ts';
import { QUEUE_SHARDS } from '../../src/common/limits.ts';
import { clusterForFile, type OperatedCluster, openCluster } from '../support/cluster.ts';
import { collect, latch, numbers, statsReach } from '../support/consumers.ts';
import { soon } from '../support/wait.ts';

let cluster: OperatedCluster;
const clients: RingkeepClient[] = [];
beforeAll(async () => {
  cluster = await clusterForFile();
});
afterEach(async () => {
  for (const client of clients.splice(0)) client.destroy();
  await cluster.clear();
});
afterAll(() => cluster.close());

function connect(options: Partial<ConnectOptions> = {}): RingkeepClient {
  return clients[clients.push(cluster.connect(options)) - 1]!;
}

/** Claims messages as a worker does that then never makes another call. */
function claimAndVanish(name: string, count = 1, attemptsMax = 5) {
  const { signal } = new AbortController();
  return connect().queue(name).receive({ count, waitMs: 20_000, claimMs: 60_000, attemptsMax, signal });
}

describe('a message', () => {
  it('reaches the handler with its fields, and leaves only the head behind', async () => {
    const db = connect();
    const queue = db.queue('mail');
    const seen: Message[] = [];
    const worker = queue.consume((message) => seen.push(message));
    const { id, repeated } = await queue.send({ to: 'ada', at: new Date(5) });
    await soon(() => expect(seen.length).toBe(1));
    await worker.close();
    expect(repeated).toBe(false);
    expect(seen[0]).toMatchObject({ id, value: { to: 'ada', at: new Date(5) }, group: null, attempt: 1 });
    expect(Math.abs(seen[0]!.sentAt - Date.now())).toBeLessThan(60_000);
    const keys = await collect(db.keyspace('@queue:mail').keys());
    expect(keys.map(({ key }) => key.split(':')[0])).toEqual(['head']);
    expect(await db.queues()).toEqual(['mail']);
  });

  it('is sent exactly if its transaction commits, and once if that is run again', async () => {
    const db = connect();
    const failing = db.transaction((tx) => {
      tx.queue('mail').send('never');
      throw new Error('no');
    });
    await expect(failing).rejects.toThrow('no');
    let runs = 0;
    await db.transaction(async (tx) => {
      await tx.get('stock');
      if (++runs === 1) await connect().put('stock', 1);
      tx.queue('mail').send(runs);
      tx.put('order', 7);
    });
    const deliveries = await claimAndVanish('mail', 10);
    expect(deliveries.map(({ body }) => [...body.value])).toEqual([[2]]);
  });

  it('is not sent if the transaction has not awaited the branch that sends it', async () => {
    const db = connect();
    const send = (tx: Transaction): Promise<void> => {
      tx.queue('mail').send(1, { group: 'a', idempotencyKey: 'k' });
      return tx.get('x').then(() => tx.queue('mail').send(2));
    };
    await expect(db.transaction((tx) => void send(tx))).rejects.toThrow('its call of get was pending');
    expect(await db.queue('mail').stats()).toMatchObject({ ready: 0 });
  });

  it('is stored in the partition of the first write of its transaction', async () => {
    const db = connect();
    for (const key of ['a', 'b', 'c', 'd']) {
      const watch = db.keyspace('@queue:mail').watch('schedule:');
      await watch.ready();
      await db.transaction((tx) => {
        tx.queue('mail').send(key);
        tx.put(key, 1);
      });
      const { value: change } = await watch[Symbol.asyncIterator]().next();
      watch.close();
      expect(change!.partition).toBe((await db.getEntry(key))!.partition);
    }
  });

  it('may have the size of any value, and one that is too large fails alone', async () => {
    const db = connect();
    const queue = db.queue<Uint8Array>('files', { codec: 'bytes' });
    const sizes = [1, 2 ** 20, 2 ** 20 + 1];
    const results = await Promise.allSettled(sizes.map((size) => queue.send(Buffer.alloc(size, 7))));
    expect(results.map((result) => (result.status === 'rejected' ? result.reason.code : 'sent'))).toEqual([
      'sent',
      'sent',
      'VALUE_TOO_LARGE',
    ]);
    const seen: number[] = [];
    queue.consume(({ value }) => seen.push(value.length));
    await soon(() => expect(seen).toEqual(sizes.slice(0, 2)));
    await soon(async () => expect(await db.keyspace('@queue:files').count('body:')).toBe(0));
  });

  it('is sent once with an idempotency key, which no other message can use for a day', async () => {
    const db = connect();
    const queue = db.queue('mail');
    const idempotencyKey = 'welcome:{1}';
    const [first, second] = await Promise.all([1, 1].map((value) => queue.send(value, { idempotencyKey })));
    expect(second).toEqual({ id: first!.id, repeated: true });
    const conflict = { code: 'IDEMPOTENCY_CONFLICT', outcome: 'not_applied' };
    await expect(queue.send(2, { idempotencyKey })).rejects.toMatchObject(conflict);
    for (const other of [
      { group: 'a' },
      { group: 'b' },
      { key: 'a' },
      { delayMs: 1 },
      { at: Date.now() },
      { replaces: first!.id },
    ])
      await expect(queue.send(1, { idempotencyKey, ...other })).rejects.toMatchObject(conflict);
    await db.transaction((tx) => tx.queue('mail').send(1, { idempotencyKey }));
    await statsReach(queue, { ready: 1 });
    await cluster.advance(24 * 3_600_000);
    expect((await queue.send(5, { idempotencyKey })).repeated).toBe(false);
  });

  it('repeats a send of an earlier version, and keeps the stored form of its fingerprint', async () => {
    const db = connect();
    const rows = db.keyspace('@queue:mail');
    const { id } = await db.queue('mail').send('welcome', { idempotencyKey: 'k', group: 'a', delayMs: 5 });
    const [marker, fingerprint] = await collect(rows.scan('meta:key:'));
    expect([marker!.value, fingerprint!.key, fingerprint!.value]).toEqual([
      id,
      `${marker!.key}:fingerprint`,
      2_540_052_342,
    ]);
    await rows.delete(fingerprint!.key);
    expect(await db.queue('mail').send('welcome', { idempotencyKey: 'k' })).toEqual({ id, repeated: true });
  });

  it('can be sent again after a lost reply', async () => {
    const queue = connect().queue('mail');
    await queue.stats();
    await cluster.loseNextReply();
    await expect(queue.send(1, { idempotencyKey: 'k' })).rejects.toMatchObject({ outcome: 'unknown' });
    expect((await queue.send(1, { idempotencyKey: 'k' })).repeated).toBe(true);
    await statsReach(queue, { ready: 1 });
  });

  it('waits for its delay by the clock of the cluster', async () => {
    // The clock of this machine is now a year behind.
    await cluster.advance(365 * 86_400_000);
    const queue = connect().queue<string>('mail');
    const seen: string[] = [];
    await queue.send('late', { delayMs: 3_600_000 });
    connect()
      .queue<string>('mail')
      .consume(({ value }) => seen.push(value));
    await cluster.advance(3_500_000);
    await queue.send('now');
    await statsReach(queue, { delayed: 1 });
    expect(seen).toEqual(['now']);
    await cluster.advance(100_000);
    await soon(() => expect(seen).toEqual(['now', 'late']));
  });

  it('is not delivered before a short delay has passed', async () => {
    const queue = connect().queue<number>('mail');
    const waitedMs: number[] = [];
    queue.consume(({ value }) => waitedMs.push(performance.now() - value), { concurrency: 20 });
    for (const _ of numbers(20)) await queue.send(performance.now(), { delayMs: 100 });
    await soon(() => expect(waitedMs.length).toBe(20));
    expect(Math.min(...waitedMs)).toBeGreaterThanOrEqual(99);
  });

  it.each([
    [(db: RingkeepClient) => db.queue(''), /name of a queue must have 1 to 56 bytes/],
    [(db: RingkeepClient) => db.queue('é'.repeat(29)), /not 58/],
    [(db: RingkeepClient) => db.queue('q').send(undefined), /undefined cannot be stored/],
    [(db: RingkeepClient) => db.queue('q').send(1, { delay: 5 } as never), /no option "delay"/],
    [(db: RingkeepClient) => db.queue('q').send(1, { delayMs: -1 }), /delayMs must be/],
    [(db: RingkeepClient) => db.queue('q').send(1, { group: 7 as never }), /group must be/],
    [(db: RingkeepClient) => db.queue('q').consume({} as never), /takes a function/],
    [(db: RingkeepClient) => db.queue('q').consume(() => {}, { concurrency: 0 }), /concurrency must be/],
    [(db: RingkeepClient) => db.queue('q').consume(() => {}, { claimMs: 5 }), /claimMs must be/],
    [(db: RingkeepClient) => db.queue('q').deadLetters.retry('a:b'), /take it from the list/],
  ])('is refused with a clear reason for a mistake: %$', async (call, reason) => {
    await expect((async () => call(connect()))()).rejects.toThrow(reason);
  });
});

describe('a worker', () => {
  it('takes a backlog that is larger than its windows, the oldest first', async () => {
    const db = connect();
    const queue = db.queue<number>('jobs');
    for (const value of numbers(150)) await queue.send(value);
    const seen: number[] = [];
    const first = queue.consume(({ value }) => seen.push(value));
    await statsReach(queue);
    await first.close();
    expect(seen).toEqual(numbers(150));

    await Promise.all(numbers(6_000).map((value) => queue.send(value)));
    const partitions = new Set<number>();
    for (const shard of numbers(QUEUE_SHARDS))
      if (await db.keyspace('@queue:jobs').count(keysOf(shard).dues))
        partitions.add(partitionOfShard(shard, { basePartitions: 3, partitions: 3 }));
    expect(partitions.size).toBe(3);
    seen.length = 0;
    queue.consume(({ value }) => seen.push(value), { concurrency: 200 });
    await soon(() => expect(seen.length).toBe(6_000));
    await statsReach(queue);
    expect(seen.toSorted((a, b) => a - b)).toEqual(numbers(6_000));
  });

  it('runs no more handlers than its concurrency, and claims no more', async () => {
    const queue = connect().queue('jobs');
    const { opened, open } = latch();
    let started = 0;
    await Promise.all(numbers(10).map((value) => queue.send(value)));
    const worker = queue.consume(() => ++started && opened, { concurrency: 3 });
    await statsReach(queue, { ready: 7, active: 3 });
    await soon(() => expect(started).toBe(3));
    const closing = worker.close();
    open();
    await closing;
    expect(await queue.stats()).toEqual({ ready: 7, delayed: 0, active: 0, dead: 0 });
  });

  it('retries with growing pauses, and then keeps a dead letter that can be retried or deleted', async () => {
    const queue = connect().queue<string>('jobs');
    const attempts: number[] = [];
    const errors: unknown[] = [];
    let isBroken = true;
    const handler = ({ attempt }: Message): void => {
      attempts.push(attempt);
      if (isBroken) throw new TypeError(`failure ${attempt} \ud800`);
    };
    queue.consume(handler, { attemptsMax: 3, backoffMs: 100_000, onError: (error) => errors.push(error) });
    const { id } = await queue.send('poison');
    for (const [attempt, pauseMs] of [100_000, 200_000].entries()) {
      await soon(() => expect(attempts.length).toBe(attempt + 1));
      await statsReach(queue, { delayed: 1 });
      await cluster.advance(pauseMs * 0.4);
      expect(await queue.stats()).toMatchObject({ delayed: 1 });
      await cluster.advance(pauseMs * 0.6);
    }
    await statsReach(queue, { dead: 1 });
    expect([attempts, errors.length]).toEqual([[1, 2, 3], 3]);
    const error = 'TypeError: failure 3 \ufffd';
    expect(await collect(queue.deadLetters.list())).toEqual([
      {
        id,
        value: 'poison',
        group: null,
        change: null,
        attempts: 3,
        error,
        details: expect.stringContaining(`${error}\n    at `),
        failedAt: expect.any(Number),
      },
    ]);
    isBroken = false;
    expect(await Promise.all([id, id].map((each) => queue.deadLetters.retry(each)))).toContain(false);
    await statsReach(queue);
    expect(attempts).toEqual([1, 2, 3, 1]);
  });

  it('lists dead letters in pages, and deletes them with their values', async () => {
    const db = connect();
    const queue = db.queue<number>('jobs');
    const worker = queue.consume(() => Promise.reject(Object.create(null)), {
      attemptsMax: 1,
      concurrency: 9,
    });
    const sent = await Promise.all(numbers(9).map((value) => queue.send(value, { group: `g${value}` })));
    await statsReach(queue, { dead: 9 });
    await worker.close();
    const page = await collect(queue.deadLetters.list({ after: sent[2]!.id, limit: 3 }));
    expect(page.map(({ value, group }) => [value, group])).toEqual(
      [3, 4, 5].map((value) => [value, `g${value}`]),
    );
    expect(await queue.deadLetters.delete(sent[0]!.id)).toBe(true);
    expect(await queue.deadLetters.delete(sent[0]!.id)).toBe(false);
    expect(await queue.deadLetters.deleteAll()).toBe(8);
    expect(await db.keyspace('@queue:jobs').count()).toBe(await db.keyspace('@queue:jobs').count('head:'));
  });

  it("gets a dead worker's message when the claim expires, and makes a dead letter of one that kills every worker", async () => {
    const queue = connect().queue('jobs');
    await queue.send('fatal');
    await claimAndVanish('jobs');
    await cluster.advance(50_000);
    await statsReach(queue, { active: 1 });
    await cluster.advance(10_001);
    await statsReach(queue, { ready: 1 });
    const [second] = await claimAndVanish('jobs');
    expect(second!.claim.row.attempts).toBe(2);
    let calls = 0;
    queue.consume(() => calls++, { attemptsMax: 2 });
    await cluster.advance(60_001);
    await statsReach(queue, { dead: 1 });
    const [letter] = await collect(queue.deadLetters.list());
    expect([calls, letter!.attempts, letter!.error]).toEqual([
      0,
      2,
      expect.stringContaining('may have crashed'),
    ]);
    expect(await second!.claim.acknowledge()).toBe(false);
  });

  it('makes no dead letters of the messages that were running beside one that kills every worker', async () => {
    const queue = connect().queue<string>('jobs');
    await Promise.all(['a', 'b', 'fatal', 'c'].map((value) => queue.send(value)));
    for (const _ of numbers(2)) {
      expect(await claimAndVanish('jobs', 4)).toHaveLength(4);
      await cluster.advance(60_001);
    }
    const handled: string[] = [];
    let hasCrashed = false;
    const start = (db: RingkeepClient): unknown =>
      db.queue<string>('jobs').consume(
        async ({ value, complete }) => {
          if (value === 'fatal') {
            db.destroy();
            hasCrashed = true;
          }
          await complete();
          handled.push(value);
        },
        { attemptsMax: 3, concurrency: 4 },
      );
    start(connect());
    await soon(() => expect(hasCrashed).toBe(true));
    await cluster.advance(30_001);
    start(connect());
    await statsReach(queue, { dead: 1 });
    await soon(() => expect(handled.toSorted()).toEqual(['a', 'b', 'c']));
  });

  it('keeps its claim for as long as the handler runs', async () => {
    const queue = connect().queue('jobs');
    const { opened, open } = latch();
    const attempts: number[] = [];
    for (const db of [connect(), connect()])
      db.queue('jobs').consume(({ attempt }) => attempts.push(attempt) && opened, { claimMs: 60_000 });
    await queue.send(1);
    await soon(() => expect(attempts).toEqual([1]));
    for (const _ of numbers(6)) await cluster.advance(30_000);
    await statsReach(queue, { active: 1 });
    open();
    await statsReach(queue);
    expect(attempts).toEqual([1]);
  });

  it('keeps many claims of different ages while it closes', async () => {
    const queue = connect().queue<number>('jobs');
    const { opened, open } = latch();
    const attempts: number[] = [];
    const errors: unknown[] = [];
    const worker = queue.consume(({ attempt, value }) => attempts.push(attempt) && value > 0 && opened, {
      concurrency: 200,
      claimMs: 60_000,
      onError: (error) => errors.push(error),
    });
    // The first handler ends at once, and leaves the timer of its first extension to the others.
    for (const values of [[0], numbers(150).fill(1), [1]]) {
      const expected = attempts.length + values.length;
      await Promise.all(values.map((value) => queue.send(value)));
      await soon(() => expect(attempts.length).toBe(expected));
      await cluster.advance(7_000);
    }
    const closing = worker.close();
    for (const _ of numbers(3)) await cluster.advance(25_000);
    await statsReach(queue, { active: 151 });
    const claims = await collect(connect().keyspace<number[]>('@queue:jobs').scan('schedule:'));
    const expiries = claims.map(({ value }) => value[3]!);
    expect(Math.min(...expiries)).toBeGreaterThan(cluster.now());
    open();
    await closing;
    await statsReach(queue);
    expect([new Set(attempts), errors]).toEqual([new Set([1]), []]);
  });

  it('cannot complete after it has lost its claim', async () => {
    const db = connect();
    const { opened, open } = latch();
    const errors: unknown[] = [];
    let signal: AbortSignal | undefined;
    const handler = async (message: Message): Promise<void> => {
      signal = message.signal;
      await opened;
      await message.complete((tx) => tx.increment('done', 100));
    };
    const worker = db
      .queue('jobs')
      .consume(handler, { claimMs: 60_000, onError: (error) => errors.push(error) });
    await db.queue('jobs').send(1);
    await soon(() => expect(signal).toBeDefined());
    // The claim expires without an extension, as it does while a worker is paused.
    const rows = db.keyspace<unknown[]>('@queue:jobs');
    const [claim] = await collect(rows.scan('schedule:'));
    await rows.put(claim!.key, claim!.value.with(3, 1));
    connect()
      .queue('jobs')
      .consume((message) => message.complete((tx) => tx.increment('done')));
    await soon(async () => expect(await db.get('done')).toBe(1));
    await cluster.advance(20_000);
    expect(signal!.reason).toMatchObject({ code: 'FENCED' });
    open();
    await worker.close();
    expect(errors).toMatchObject([{ code: 'FENCED', outcome: 'not_applied' }]);
    expect(await db.get('done')).toBe(1);
  });

  it('applies a completion once although its reply is lost', async () => {
    const db = connect();
    const errors: unknown[] = [];
    const handler = async (message: Message): Promise<void> => {
      await cluster.loseNextReply({ key: 'done' });
      await message.complete((tx) => tx.increment('done'));
    };
    const worker = db
      .queue('jobs')
      .consume(handler, { backoffMs: 0, onError: (error) => errors.push(error) });
    await db.queue('jobs').send(1);
    await soon(() => expect(errors).toMatchObject([{ outcome: 'unknown' }]));
    await worker.close();
    await statsReach(db.queue('jobs'));
    expect(await db.get('done')).toBe(1);
  });

  it('retries a message whose completion fails, whether the handler catches that error or ignores it', async () => {
    const db = connect();
    const seen: Message[] = [];
    const handler = async (message: Message): Promise<void> => {
      seen.push(message);
      const completing = message.complete(async (tx) => {
        tx.put('seen', [await tx.get('seen'), message.attempt]);
        if (message.attempt < 3) throw new Error('not yet');
      });
      if (message.attempt === 2) await completing.catch(() => {});
    };
    db.queue('jobs').consume(handler, { backoffMs: 0 });
    await db.queue('jobs').send(1);
    await soon(async () => expect(await db.get('seen')).toEqual([undefined, 3]));
    await expect(seen[0]!.complete()).rejects.toThrow('the handler has ended');
  });

  it.each([
    ['its claim', 'claim'],
    ['its completion', 'complete'],
    ['its acknowledgement', 'return'],
  ])('makes no dead letter of a message because %s meets a fault of the cluster', async (_, phase) => {
    const db = connect({ requestTimeoutMs: 300 });
    const queue = db.queue('jobs');
    await connect().queue('jobs').send(1);
    await soon(() => queue.stats());
    if (phase === 'claim') await cluster.loseNextReply();
    const attempts: number[] = [];
    const errors: unknown[] = [];
    const handler = async ({ attempt, complete }: Message): Promise<void> => {
      if (attempts.push(attempt) === 1 && phase !== 'claim')
        for (const node of cluster.nodes) await node.fillDisk({ includingReserve: true });
      if (phase === 'complete') await complete();
    };
    queue.consume(handler, { attemptsMax: 1, backoffMs: 0, onError: (error) => errors.push(error) });
    await soon(() => expect(errors.length).toBeGreaterThan(0));
    for (const node of cluster.nodes) await node.freeDisk();
    await soon(async () => expect(await db.keyspace('@queue:jobs').count('schedule:')).toBe(0));
    await statsReach(queue);
    expect(attempts).toEqual(phase === 'complete' ? [1, 1] : [1]);
  });

  it.each(['succeeds', 'is lost to another process', 'meets a full disk'])(
    'acknowledges a message together with the next claim, and alone unless that claim %s',
    async (fate) => {
      const db = connect();
      const rows = connect().keyspace('@queue:jobs');
      const row = { attempts: 0, time: 0, group: '', sequence: 0, error: '', change: null };
      const dues = ['a', 'b'].map((id) => keysOf(0).due(1_000, id));
      for (const id of dues)
        await rows.put(id, packRow({ ...row, id, body: { codec: 0, value: Buffer.of(1) } }));
      const { runner } = db.context;
      const submit = runner.submit.bind(runner);
      const commits: string[] = [];
      vi.spyOn(runner, 'submit').mockImplementation(async (spec) => {
        const deleted =
          spec.batch?.filter((item) => item.delete).map(({ key }) => `${Buffer.from(key)}`) ?? [];
        const commit = deleted.map((key) => (key.includes(':due:') ? 'claim' : 'acknowledge')).join();
        if (commit !== '' && commits.push(commit) === 2 && fate !== 'succeeds') {
          await rows.delete(dues[1]!);
          if (fate === 'meets a full disk') throw new RingkeepError('DISK_FULL', 'refused by the test');
        }
        return submit(spec);
      });
      const handled: string[] = [];
      const errors: unknown[] = [];
      const worker = db
        .queue('jobs')
        .consume(({ id }) => handled.push(id), { onError: (error) => errors.push(error) });
      await statsReach(db.queue('jobs'));
      await worker.close();
      // After an error, the worker also gives back the claim that it may have made, which deletes a claim row too.
      const last = fate === 'meets a full disk' ? 'acknowledge,acknowledge' : 'acknowledge';
      expect(commits.slice(0, 3)).toEqual(['claim', 'claim,acknowledge', last]);
      expect(handled).toEqual(fate === 'succeeds' ? dues : dues.slice(0, 1));
      expect(errors).toMatchObject(fate === 'meets a full disk' ? [{ code: 'DISK_FULL' }] : []);
    },
  );

  it('spaces its long polls while it works through old messages', async () => {
    const db = connect();
    const row = { attempts: 0, time: 0, group: '', sequence: 0, error: '', change: null };
    const stored = (id: string) => packRow({ ...row, id, body: { codec: 0, value: Buffer.of(1) } });
    const rows = db.keyspace('@queue:jobs');
    await rows.putMany(
      numbers(100).map((number) => [keysOf(0).due(1_000, `${number}`), stored(`${number}`)]),
    );
    const { nextChanges } = WatchFeed.prototype;
    await db.ready();
    const partition = partitionOfShard(0, db.context.cluster);
    const pauses: number[] = [];
    let answeredAt: number | null = null;
    let handled = 0;
    const waits = vi.spyOn(WatchFeed.prototype, 'nextChanges').mockImplementation(async function (
      this: WatchFeed,
      waitMs,
    ) {
      if (this.slice.partition !== partition) return nextChanges.call(this, waitMs);
      if (answeredAt !== null) pauses.push(performance.now() - answeredAt);
      const changes = await nextChanges.call(this, waitMs);
      answeredAt = handled > 0 && handled < 99 ? performance.now() : null;
      return changes;
    });
    onTestFinished(() => waits.mockRestore());
    const worker = db.queue('jobs').consume(() => handled++);
    await soon(() => expect(pauses.length).toBeGreaterThan(0));
    // A claim in flight could otherwise move its message past the clean-up, into the next test.
    await worker.close();
    // The pause is 10 ms, but a timer counts from the start of its turn.
    expect(Math.max(...pauses)).toBeGreaterThan(5);
  });

  it('finds messages before the head, where a restore or a slow send has put them', async () => {
    const db = connect();
    const rows = db.keyspace('@queue:jobs');
    const keys = keysOf(3);
    await rows.put(keys.head, [cluster.now(), cluster.now()]);
    const row = { attempts: 0, time: 0, body: 4, group: '', sequence: 0, error: '', change: null };
    const ids = numbers(700).map((number) => `m${number}`);
    await rows.putMany(ids.slice(1).map((id) => [keys.body(id), id]));
    await rows.putMany(ids.map((id) => [keys.due(1_000, id), packRow({ ...row, id })]));
    await rows.delete(keys.due(1_000, 'm1'));
    await rows.put(keys.claim(1_000, 'x'), packRow({ ...row, id: 'm1', attempts: 1, time: 2_000 }));
    const seen: unknown[] = [];
    db.queue('jobs').consume(({ value }) => seen.push(value), { concurrency: 50 });
    await statsReach(db.queue('jobs'), { dead: 1 });
    expect(seen.toSorted()).toEqual(ids.slice(1).toSorted());
    expect(await collect(db.queue('jobs').deadLetters.list())).toMatchObject([
      { id: 'm0', value: undefined, error: expect.stringContaining('is missing') },
    ]);
  });

  it('pauses between claims that are refused at once, while other writes succeed', async () => {
    const db = connect();
    await connect().queue('jobs').send(1);
    const { runner } = db.context;
    const submit = runner.submit.bind(runner);
    const times: number[] = [];
    vi.spyOn(runner, 'submit').mockImplementation((spec) => {
      const isClaim = spec.batch?.some((item) => item.delete && Buffer.from(item.key).includes(':due:'));
      if (!isClaim || times.length === 3) return submit(spec);
      times.push(performance.now());
      return Promise.reject(new RingkeepError('OVERLOADED', 'refused by the test'));
    });
    db.queue('jobs').consume(() => {});
    await statsReach(connect().queue('jobs'));
    expect(times[2]! - times[0]!).toBeGreaterThan(RETRY_PAUSE_MS);
  });

  it('stops with an error at a row of a later format, and quietly when its client closes', async () => {
    const db = connect();
    await db.keyspace('@queue:new').put(keysOf(0).due(5, 'x'), [2, 'x']);
    await expect(db.queue('new').consume(() => {}).done).rejects.toMatchObject({ code: 'FORMAT_TOO_NEW' });
    let signal: AbortSignal | undefined;
    const worker = db.queue('jobs').consume((message) => {
      signal = message.signal;
      return new Promise((resolve) => signal!.addEventListener('abort', resolve));
    });
    await db.queue('jobs').send(1);
    await soon(() => expect(signal).toBeDefined());
    await db.close();
    await expect(worker.done).resolves.toBeUndefined();
    await statsReach(connect().queue('jobs'), { ready: 1 });
  });
});

describe('the messages of a group', () => {
  it('wait for the delay and the retries of the first, and continue after a dead letter', async () => {
    const queue = connect().queue<string>('jobs');
    const group = 'a {b}:1';
    const seen: string[] = [];
    await Promise.all([
      queue.send('poison', { group, delayMs: 100_000 }),
      queue.send('second', { group }),
      queue.send('other', { group: 'a {b}' }),
    ]);
    const handler = ({ value }: Message<string>): void => {
      seen.push(value);
      if (value === 'poison') throw new Error('no');
    };
    queue.consume(handler, { concurrency: 4, attemptsMax: 2, backoffMs: 100_000 });
    await statsReach(queue, { ready: 1, delayed: 1 });
    await cluster.advance(100_000);
    await soon(() => expect(seen).toEqual(['other', 'poison']));
    await statsReach(queue, { ready: 1, delayed: 1 });
    await cluster.advance(100_000);
    await statsReach(queue, { dead: 1 });
    expect(seen).toEqual(['other', 'poison', 'poison', 'second']);
  });

  it('are acknowledged once if a receipt is used twice at the same time', async () => {
    const queue = connect().queue<number>('jobs');
    await Promise.all([1, 2].map((value) => queue.send(value, { group: 'g' })));
    const [first] = await claimAndVanish('jobs', 10);
    const claim = (await queue.findClaim(first!.claim.receipt))!;
    expect(await Promise.all([claim.acknowledge(), claim.extend(1_000), claim.acknowledge()])).toEqual([
      true,
      false,
      false,
    ]);
    await queue.send(3, { group: 'g' });
    expect((await claimAndVanish('jobs', 10)).map(({ body }) => body.value[0])).toEqual([2]);
    await statsReach(queue, { ready: 1, active: 1 });
  });
});

it('a claim that waits for a partition does not block the only slot of a worker', async () => {
  const own = await openCluster({ replicationFactor: 1 });
  const db = own.connect({ requestTimeoutMs: 120_000 });
  const queue = db.queue<string>('jobs');
  const groupIn = (isSame: boolean): string =>
    numbers(50)
      .map(String)
      .find((group) => (own.leaderOf(group) === own.leaderOf('0')) === isSame)!;
  const { opened, open } = latch();
  const seen: string[] = [];
  queue.consume(({ value }) => seen.push(value) && opened);
  await queue.send('first', { group: groupIn(false) });
  await soon(() => expect(seen).toEqual(['first']));
  await queue.send('stuck', { group: groupIn(true) });
  await queue.send('free', { group: groupIn(false) });
  await own.leaderOf('0').pause();
  open();
  await soon(() => expect(seen).toEqual(['first', 'free']));
  await own.leaderOf('0').resume();
  await soon(() => expect(seen).toEqual(['first', 'free', 'stuck']));
});
