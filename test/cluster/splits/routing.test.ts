/** Calls, retries and sessions of the SDK, and unary gRPC calls, while a real cluster splits twice. */
import { Client, credentials } from '@grpc/grpc-js';
import { expect, it, onTestFinished } from 'vitest';
import { Session } from '../../../src/client/index.ts';
import { methods } from '../../../src/wire/codecs/index.ts';
import { grpcConnector } from '../../../src/wire/dial/index.ts';
import type { RequestStream } from '../../../src/wire/protocol/index.ts';
import { openCluster } from '../../support/cluster.ts';
import { clientFor } from '../../support/fixtures/client-fixtures.ts';
import { putRequest } from '../../support/fixtures/wire.ts';
import { keysInSlice } from '../../support/keys-in-slice.ts';
import { soon } from '../../support/wait.ts';

const KEYS = [3, 2, 1, 0].flatMap((partition) => keysInSlice(partition, 4, 3));
const PATIENT = { requestTimeoutMs: 60_000 };

it('fails no call, counts each once, and tells idle clients the new count', async () => {
  const cluster = await openCluster({ partitions: 1 });
  const idle = cluster.connect();
  await idle.ready();
  const grpc = new Client(cluster.address, credentials.createInsecure());
  onTestFinished(() => grpc.close());
  const { path, requestSerialize, responseDeserialize } = methods.increment;
  const incrementOverGrpc = (key: string) =>
    new Promise((resolve) => {
      const request = {
        ...putRequest(0),
        keyspace: 'grpc',
        key: Buffer.from(key),
        sessionTime: 0,
        timeLeftMs: 60_000,
        put: null,
        operation: 'increment',
        increment: { delta: 1, ttlMs: 0, unread: false },
      } as const;
      grpc.makeUnaryRequest(
        path,
        requestSerialize,
        responseDeserialize,
        { hello: null, request },
        (error, receipt) => resolve(error?.details ?? Number(receipt!.counter)),
      );
    });
  const steps = (['routed', 'direct'] as const).map((mode) => {
    const db = cluster.connect({ ...PATIENT, mode, circuitBreaker: { probeTimeoutMs: 30_000 } });
    const [counters, values] = [db.keyspace(`${mode}-counters`), db.keyspace(mode)];
    return async (key: string, round: number) => {
      await Promise.all([counters.increment(key), values.put(key, round)]);
      expect(Number(await counters.get(key))).toBe(round);
      for (const read of ['session', 'quorum'] as const) expect(await values.get(key, { read })).toBe(round);
    };
  });
  steps.push(async (key, round) => expect(await incrementOverGrpc(key)).toBe(round));

  let isSplit = false;
  const load = steps.map(async (step) => {
    for (let round = 1, after = 0; after < 2; round++, after += Number(isSplit))
      await Promise.all(KEYS.map((key) => step(key, round)));
  });
  const splitting = cluster
    .connect()
    .admin.splitPartitions({ partitions: 4 })
    .finally(() => {
      isSplit = true;
    });
  await Promise.all([splitting, ...load]);
  await soon(async () => expect(await idle.partitions()).toBe(4));
});

it.each(['routed', 'direct'] as const)(
  'recognizes the retries of a %s client that has missed two splits and a restart',
  async (mode) => {
    const cluster = await openCluster({ nodes: 1, partitions: 1 });
    const db = cluster.connect(PATIENT);
    const streams: RequestStream[] = [];
    let isDeaf = false;
    const openStream: typeof grpcConnector.openStream = (
      address,
      hello,
      { onPlainReplies: _, onSplit: __, ...handlers },
    ) => {
      const stream = grpcConnector.openStream(address, hello, {
        ...handlers,
        onWelcome: (welcome) => (isDeaf ? stream.close() : handlers.onWelcome(welcome)),
        onReplies: (replies) => isDeaf || handlers.onReplies(replies),
      });
      streams.push(stream);
      return stream;
    };
    const deaf = clientFor(
      { openStream, watchTopology: (...args) => grpcConnector.watchTopology(...args) },
      cluster.url,
      { ...PATIENT, mode },
    );
    await deaf.keyspace('early').put(KEYS[0]!, 'kept', { ack: 'leader' });
    const { token } = deaf.defaultSession;

    isDeaf = true;
    const calls = Promise.all([
      ...KEYS.map((key) => deaf.increment(key)),
      ...KEYS.map((key) => deaf.keyspace('values').put(key, 'first')),
      deaf.transaction(
        async (tx) => {
          for (const key of KEYS) tx.increment(key, 10);
        },
        { timeoutMs: 60_000 },
      ),
    ]);
    const read = (name: string) =>
      Promise.all(KEYS.map(async (key) => String(await (name ? db.keyspace(name) : db).get(key))));
    await soon(async () =>
      expect([await read(''), await read('values')]).toEqual([KEYS.map(() => '11'), KEYS.map(() => 'first')]),
    );
    for (const stream of streams) stream.close();
    await Promise.all(KEYS.map((key) => db.keyspace('values').put(key, 'second')));
    await db.admin.splitPartitions({ partitions: 4 });
    await cluster.nodes[0]!.restart();
    isDeaf = false;
    await calls;

    await Promise.all(KEYS.map((key) => deaf.increment(key)));
    expect([await read(''), await read('values')]).toEqual([KEYS.map(() => '12'), KEYS.map(() => 'second')]);
    expect(await db.keyspace('early').get(KEYS[0]!, { read: 'session', session: Session.from(token) })).toBe(
      'kept',
    );
  },
);
