/** The session archive on real stores: it survives a restart of all nodes, and no read or watch shows it. */
import { randomBytes } from 'node:crypto';
import { expect, it, onTestFinished } from 'vitest';
import { InProcessCluster } from '../support/in-process-cluster.ts';
import { openingWrite, type RawRequest, RawSession } from '../support/raw-session.ts';
import { soon } from '../support/wait.ts';

const NODES = ['n1', 'n2', 'n3'];
const INCREMENT: RawRequest = {
  operation: 'increment',
  key: Buffer.from('counter'),
  increment: { delta: 1, ttlMs: 0 },
  sequence: 1,
  lowWater: 1,
};

it('recognises the retry of an archived client after all nodes were killed', async () => {
  const cluster = new InProcessCluster();
  await cluster.router('r1', { partitions: 1 });
  const startNodes = async (): Promise<void> => {
    await cluster.startNodes(['r1'], NODES, { residentSessionsMax: 0, walReserveBytes: 0 });
    await cluster.waitUntilSettled('r1');
  };
  const openSession = (clientId: Uint8Array): RawSession => {
    const session = new RawSession(cluster.address('r1'), clientId);
    onTestFinished(() => session.close());
    return session;
  };
  await startNodes();
  const db = cluster.client('r1');
  const changes = db.watch();
  await changes.ready;

  const clientId = randomBytes(16);
  const { sessionTime } = await openingWrite(openSession(clientId), INCREMENT);
  expect(await db.increment('counter')).toMatchObject({ value: 2 });
  await soon(async () => {
    for (const id of NODES) expect(await cluster.status(id)).toMatchObject({ dedupSessions: 0 });
  });
  await db.put('last', 'v');
  const changed: unknown[] = [];
  for await (const { key } of changes) if (changed.push(key) === 3) break;
  expect(changed).toEqual(['counter', 'counter', 'last']);

  for (const id of NODES) await cluster.kill(id);
  await startNodes();
  const retry = await openSession(clientId).send({ ...INCREMENT, sessionTime, attempt: 2 });
  expect(retry).toMatchObject({ receipt: { duplicate: true, counter: 1 } });
  expect(await db.increment('counter')).toMatchObject({ value: 3 });
  expect(await db.count()).toBe(2);
});
