/** Gets of one key that a router forwards as one, over real connections to scripted nodes. */
import { afterEach, expect, it } from 'vitest';
import {
  found,
  get,
  ProxyUnderTest,
  put,
  refusal,
  type ScriptedNodeServer,
} from '../../../test/support/fixtures/router.ts';
import { valueReply } from '../../../test/support/fixtures/wire.ts';
import { eventually } from '../../../test/support/wait.ts';
import type { Reply, Request } from '../../wire/protocol/messages.ts';
import { QUORUM_GET } from '../../wire/protocol/reads.ts';
import { KEY_IN_FLIGHT_MAX } from './single-flight.ts';

let router: ProxyUnderTest;
afterEach(() => router.stop());

/** Starts a router with two nodes that answer only when the test tells them to. n1 is the leader. */
async function start(): Promise<{ n1: ScriptedNodeServer; n2: ScriptedNodeServer }> {
  router = await ProxyUnderTest.start();
  const n1 = await router.node('n1');
  const n2 = await router.node('n2');
  router.apply(['n1', 'n1', 'n1', 'n1']);
  await eventually('the nodes are connected', () =>
    router.proxy.stats().nodes.every((node) => node.connected),
  );
  return { n1, n2 };
}

/** Answers the nth request of a node. */
function answer(node: ScriptedNodeServer, nth: number, reply: (request: Request) => Reply = found): void {
  node.sessions[0]!.connection.reply([reply(node.requests()[nth]!)]);
}

async function sent(node: ScriptedNodeServer, count: number): Promise<Request> {
  await eventually(`${count} requests at ${node.id}`, () => node.requests().length >= count);
  return node.requests()[count - 1]!;
}

function replyText(reply: Reply | undefined): string {
  return reply?.failure?.code ?? Buffer.from(reply?.value?.value ?? []).toString();
}

it('never lets a normal get wait for gets with a low priority, and merges those under their own priority', async () => {
  const { n1 } = await start();
  const client = router.client();
  for (let id = 1; id <= KEY_IN_FLIGHT_MAX + 2; id += 1)
    client.session.send(get(id, 0, { lowPriority: true }));
  client.session.send(get(100, 0));
  await sent(n1, KEY_IN_FLIGHT_MAX + 1);
  const priorities = n1.requests().map(({ lowPriority }) => lowPriority === true);
  expect(priorities.filter((isLow) => !isLow)).toHaveLength(1);
  answer(n1, priorities.indexOf(true));
  expect(await sent(n1, KEY_IN_FLIGHT_MAX + 2)).toMatchObject({ lowPriority: true, sharedReads: 1 });
});

it('forwards a few gets separately, and merges the others when one of those has ended', async () => {
  const { n1 } = await start();
  const [one, other] = [router.client(), router.client()];
  for (let id = 1; id <= 6; id += 1) for (const client of [one, other]) client.session.send(get(id, 0));
  await eventually('all have come', () => router.proxy.stats().requests === 12);
  await sent(n1, KEY_IN_FLIGHT_MAX);
  expect(n1.requests().map(({ sharedReads }) => sharedReads)).toEqual(new Array(KEY_IN_FLIGHT_MAX).fill(0));
  answer(n1, 0);
  expect((await sent(n1, KEY_IN_FLIGHT_MAX + 1)).sharedReads).toBe(12 - KEY_IN_FLIGHT_MAX - 1);
  // This get arrives after the merged request was sent.
  one.session.send(get(7, 0));
  await eventually('it has come', () => router.proxy.stats().requests === 13);
  answer(n1, KEY_IN_FLIGHT_MAX, ({ id }) => valueReply(id, Buffer.from('together')));
  await eventually(
    'their answers',
    () => one.replies.size + other.replies.size === 1 + 12 - KEY_IN_FLIGHT_MAX,
  );
  expect((await sent(n1, KEY_IN_FLIGHT_MAX + 2)).sharedReads).toBe(0);
  for (let nth = 1; nth < KEY_IN_FLIGHT_MAX; nth += 1) answer(n1, nth);
  answer(n1, KEY_IN_FLIGHT_MAX + 1, ({ id }) => valueReply(id, Buffer.from('later')));
  await eventually('all answers', () => one.replies.size + other.replies.size === 13);
  const all = [...one.replies.values(), ...other.replies.values()].map(replyText);
  expect(all.filter((value) => value === 'together')).toHaveLength(12 - KEY_IN_FLIGHT_MAX);
  expect(replyText(one.replies.get(7))).toBe('later');
  const { counters } = router.proxy;
  expect(counters.sharedReads).toBe(12 - KEY_IN_FLIGHT_MAX - 1);
  expect(counters.answered().filter(({ count }) => count > 0)).toEqual([
    { operation: 'get', code: 'OK', count: 13 },
  ]);
  await eventually('nothing is left', () => router.proxy.stats().requests === 0);
  expect(router.proxy.stats().requestBytes).toBe(0);
});

it('does not merge gets of different keys, levels or keyspaces, or anything but linearizable gets', async () => {
  const { n1, n2 } = await start();
  const client = router.client();
  const session = { ...QUORUM_GET, level: 'READ_STALE' as const };
  let id = 0;
  for (let times = 0; times <= KEY_IN_FLIGHT_MAX; times += 1) {
    for (const changes of [{}, { keyspace: 'x' }, { get: QUORUM_GET }, { get: session }]) {
      id += 1;
      client.session.send(get(id, 0, changes));
    }
    client.session.send(get(id + 100, 1));
    client.session.send(put(id + 200, 0));
  }
  await eventually('all have come', () => router.proxy.stats().requests === 6 * (KEY_IN_FLIGHT_MAX + 1));
  // Puts and stale gets all go.
  const count = (): number => n1.requests().length + n2.requests().length;
  await eventually('as many as go', () => count() === 4 * KEY_IN_FLIGHT_MAX + 2 * (KEY_IN_FLIGHT_MAX + 1));
});

it('ends a waiting get when its client cancels, leaves or times out, and answers the others', async () => {
  const { n1 } = await start();
  const [one, other, gone] = [router.client(), router.client(), router.client()];
  for (let id = 1; id <= KEY_IN_FLIGHT_MAX; id += 1) other.session.send(get(id, 0));
  await sent(n1, KEY_IN_FLIGHT_MAX);
  one.session.send(get(21, 0));
  one.session.send(get(23, 0));
  other.session.send(get(24, 0));
  gone.session.send(get(25, 0));
  await eventually('they wait', () => router.proxy.stats().requests === KEY_IN_FLIGHT_MAX + 4);
  one.session.send(get(22, 0, { timeLeftMs: 150 }));
  one.session.cancel(21);
  gone.session.close();
  await eventually('their ends', () => one.replies.has(21) && one.replies.has(22));
  expect([replyText(one.replies.get(21)), replyText(one.replies.get(22))]).toEqual([
    'CANCELLED',
    'DEADLINE_EXCEEDED',
  ]);
  expect(one.replies.get(22)!.failure!.outcome).toBe('not_applied');
  await eventually('the others wait', () => router.proxy.stats().requests === KEY_IN_FLIGHT_MAX + 2);
  answer(n1, 0);
  expect((await sent(n1, KEY_IN_FLIGHT_MAX + 1)).sharedReads).toBe(1);
  answer(n1, KEY_IN_FLIGHT_MAX);
  await eventually('the others’ answers', () => one.replies.has(23) && other.replies.has(24));
  for (let nth = 1; nth < KEY_IN_FLIGHT_MAX; nth += 1) answer(n1, nth);
  await eventually('nothing is left', () => router.proxy.stats().requests === 0);
});

it('waits until the last deadline of its clients, and reports a failure to all of them', async () => {
  const { n1 } = await start();
  const client = router.client();
  for (let id = 1; id <= KEY_IN_FLIGHT_MAX; id += 1) client.session.send(get(id, 0));
  await sent(n1, KEY_IN_FLIGHT_MAX);
  client.session.send(get(21, 0, { timeLeftMs: 60_000 }));
  client.session.send(get(22, 0, { timeLeftMs: 15_000 }));
  await eventually('they wait', () => router.proxy.stats().requests === KEY_IN_FLIGHT_MAX + 2);
  answer(n1, 1);
  const { timeLeftMs } = await sent(n1, KEY_IN_FLIGHT_MAX + 1);
  expect(timeLeftMs).toBeGreaterThan(15_000);
  answer(n1, KEY_IN_FLIGHT_MAX, (request) => refusal(request, { code: 'NO_QUORUM' }));
  await eventually('their ends', () => client.replies.has(21) && client.replies.has(22));
  expect([21, 22].map((id) => replyText(client.replies.get(id)))).toEqual(['NO_QUORUM', 'NO_QUORUM']);
});

it('abandons the gets that were sent to an old leader, and sends the waiting ones to the new leader', async () => {
  const { n1, n2 } = await start();
  const client = router.client();
  for (let id = 1; id <= KEY_IN_FLIGHT_MAX + 3; id += 1) client.session.send(get(id, 0));
  await eventually('all have come', () => router.proxy.stats().requests === KEY_IN_FLIGHT_MAX + 3);
  await sent(n1, KEY_IN_FLIGHT_MAX);
  router.apply(['n2', 'n1', 'n1', 'n1'], 2);
  expect((await sent(n2, 1)).sharedReads).toBe(2);
  answer(n2, 0);
  await eventually('all ends', () => client.replies.size === KEY_IN_FLIGHT_MAX + 3);
  const values = [...client.replies.values()].map(replyText).sort();
  expect(values).toEqual([...new Array(KEY_IN_FLIGHT_MAX).fill('NOT_LEADER'), 'value', 'value', 'value']);
  expect(n1.requests()).toHaveLength(KEY_IN_FLIGHT_MAX);
});

it('continues after the connection breaks', async () => {
  const { n1 } = await start();
  const client = router.client();
  for (let id = 1; id <= KEY_IN_FLIGHT_MAX + 2; id += 1) client.session.send(get(id, 0));
  await eventually('all have come', () => router.proxy.stats().requests === KEY_IN_FLIGHT_MAX + 2);
  await sent(n1, KEY_IN_FLIGHT_MAX);
  n1.sessions[0]!.connection.close();
  await eventually('those that were sent have failed', () => client.replies.size === KEY_IN_FLIGHT_MAX);
  await eventually(
    'the others are sent',
    () => n1.sessions.length === 2 && n1.sessions[1]!.requests.length === 1,
  );
  const [together] = n1.sessions[1]!.requests as [Request];
  expect(together.sharedReads).toBe(1);
  n1.sessions[1]!.connection.reply([found(together)]);
  await eventually('their answers', () => client.replies.size === KEY_IN_FLIGHT_MAX + 2);
  expect(router.proxy.stats().requests).toBe(0);
});

it('ignores a client’s count of merged gets', async () => {
  const { n1 } = await start();
  router.client().session.send(get(1, 0, { sharedReads: 1_000 }));
  expect((await sent(n1, 1)).sharedReads).toBe(0);
});

it('merges no gets of different keys, and sends no field of one request on behalf of the others', async () => {
  const { n1 } = await start();
  const { session } = router.client();
  // Joined by a zero byte, both names would be the same.
  const own = { keyspace: 'bank\0u', key: Buffer.from('{t}'), saltSet: 5 };
  for (let id = 1; id <= KEY_IN_FLIGHT_MAX + 2; id += 1) session.send(get(id, 0, own));
  session.send(get(99, 0, { keyspace: 'bank', key: Buffer.from('u\0{t}') }));
  expect((await sent(n1, KEY_IN_FLIGHT_MAX + 1)).keyspace).toBe('bank');
  answer(n1, 0);
  expect(await sent(n1, KEY_IN_FLIGHT_MAX + 2)).toMatchObject({
    keyspace: 'bank\0u',
    sharedReads: 1,
    saltSet: 0,
  });
});
