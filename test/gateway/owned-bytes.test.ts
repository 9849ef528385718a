/**
 * Tests that nothing that lives long keeps a shared buffer, in the SDK, the gateway, routers or nodes (G9). All of them run in
 * this process, and so share its pool.
 */
import { once, setMaxListeners } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { connect, type RingkeepClient } from '../../src/client/index.ts';
import { clusterForFile, type OperatedCluster } from '../support/cluster.ts';
import { openGateway } from '../support/gateway.ts';
import { slabsUsedBy, survivorsOf } from '../support/shared-buffers.ts';
import { soon } from '../support/wait.ts';

const STEPS = 40;
/** A leak keeps a slab in every step. A few slabs are those of each partition's latest entries, or of libraries' last calls. */
const SLABS_MAX = STEPS / 4;

let cluster: OperatedCluster;
let db: RingkeepClient;

beforeAll(async () => {
  cluster = await clusterForFile({ nodes: 1, partitions: 2 });
  db = cluster.connect();
  for (let at = 0; at < STEPS; at++) await db.put(`user:${at}:name`, { photo: Buffer.from('photo') });
});
afterAll(() => cluster.close());

/** Checks the results of `open`, which are kept until the end of the test. */
async function expectNoSlabs(open: (at: number, signal: AbortSignal) => Promise<unknown>): Promise<void> {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  onTestFinished(() => controller.abort());
  const kept: unknown[] = [];
  const slabs = await slabsUsedBy(STEPS, async (at) => kept.push(await open(at, controller.signal)));
  // Recent writes keep theirs until the store has them.
  await soon(async () => expect(await survivorsOf(slabs)).toBeLessThanOrEqual(SLABS_MAX));
  expect(kept).toHaveLength(STEPS);
}

it.each(['routed', 'direct'] as const)('keeps no slab for a %s client', (mode) =>
  expectNoSlabs(async () => {
    const client = cluster.connect({ mode });
    onTestFinished(() => client.destroy());
    return [client, await client.get('absent')];
  }),
);

it('keeps no slab for a watch and the change that it has delivered', () =>
  expectNoSlabs(async (at, signal) => {
    const watch = db.watch(`user:${at}:`, {
      gt: `user:${at}:a`,
      lte: `user:${at}:z`,
      snapshot: true,
      signal,
    });
    return [watch, await watch[Symbol.asyncIterator]().next()];
  }));

it('keeps no slab for an unfinished scan and its entry', () =>
  expectNoSlabs(async (at) => {
    const scan = db.scan(Buffer.from('user:'), { gte: `user:${at}` })[Symbol.asyncIterator]();
    return [scan, await scan.next()];
  }));

it('keeps no slab for a read view', () => expectNoSlabs((at) => db.view(`{tag-${at}}`)));

it('keeps no slab for a lock or a lease', () =>
  expectNoSlabs(async (at) => {
    const held = [await db.lock(`lock-${at}`), await db.lease(`lease-${at}`, 'holder')];
    onTestFinished(async () => void (await Promise.all(held.map((each) => each.release()))));
    return held;
  }));

it('keeps no slab for a value that is cached or returned', async () => {
  const cached = db.keyspace('cached', { cache: {} });
  await expectNoSlabs(async (at) => {
    await cached.put(`key-${at}`, Buffer.from('value'));
    return [await cached.get(`key-${at}`), await db.get(`user:${at}:name`)];
  });
});

it('keeps no slab for a worker that has handled a message', () =>
  expectNoSlabs(async (at) => {
    const queue = db.queue(`queue-${at}`);
    const { promise: handled, resolve: onMessage } = Promise.withResolvers<unknown>();
    const worker = queue.consume(onMessage);
    onTestFinished(() => worker.close());
    await queue.send(Buffer.from('job'));
    return [worker, await handled];
  }));

it('keeps no slab for an open transaction', () =>
  expectNoSlabs(async (at, signal) => {
    const { promise: isOpen, resolve: onOpen } = Promise.withResolvers<void>();
    const run = db.transaction(
      async (tx) => {
        await tx.get(`read-${at}`);
        tx.put(`written-${at}`, 'value');
        onOpen();
        await once(signal, 'abort');
      },
      { signal, timeoutMs: 60_000 },
    );
    await Promise.race([isOpen, run]);
  }));

it('keeps no slab for a call that waits for a connection', async () => {
  // This server never answers the hello.
  const silent = createServer((socket) => socket.on('error', () => {}).resume());
  onTestFinished(() => void silent.close());
  await once(silent.listen(0, '127.0.0.1'), 'listening');
  const client = connect(`ringkeep://127.0.0.1:${(silent.address() as AddressInfo).port}`);
  onTestFinished(() => client.destroy());
  await expectNoSlabs(async (at, signal) => [
    client.put(`key-${at}`, 'value', { ifAbsent: true, signal, timeoutMs: 60_000 }).catch(() => {}),
  ]);
});

it('keeps no slab for a watch over HTTP', async () => {
  const { http } = await openGateway(cluster.url);
  await expectNoSlabs(async (at) =>
    (await http.events(`/v1/watch?prefix=user:${at}:&gt=user:${at}:a`)).next(),
  );
});
