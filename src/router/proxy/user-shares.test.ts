/** How a router divides its limits among users, over real connections to a node that never answers. */
import { expect, it, onTestFinished } from 'vitest';
import { found, get, ProxyUnderTest, put } from '../../../test/support/fixtures/router.ts';
import { eventually } from '../../../test/support/wait.ts';
import type { ProxyLimits } from './options.ts';
import { KEY_IN_FLIGHT_MAX } from './single-flight.ts';

it.each<[string, Partial<ProxyLimits>, string | null]>([
  ['requests', { requestsMax: 32 }, 'n1'],
  ['request bytes', { requestBytesMax: 32 * 300 }, 'n1'],
  ['queue for a node', { nodeRequestsMax: 32 }, 'n1'],
  ['queue for partitions without a leader', { nodeRequestsMax: 32 }, null],
])('leaves room in its %s for a second user', async (_name, limits, leader) => {
  const router = await ProxyUnderTest.start({ limits });
  onTestFinished(() => router.stop());
  await router.node('n1');
  router.apply([leader, leader, leader, leader]);
  const [greedy, other] = [router.client(), router.client()];
  const handled = (): number => router.proxy.stats().requests + greedy.replies.size + other.replies.size;
  for (let id = 1; id <= 50; id++) greedy.session.send(put(id, 0, { userId: 1, timeLeftMs: 300_000 }));
  await eventually('the requests of the first user', () => handled() === 50);
  other.session.send(put(1, 0, { userId: 2, timeLeftMs: 300_000 }));
  await eventually('the request of the second user', () => handled() === 51);
  expect(greedy.replies.get(50)?.failure?.code).toBe('OVERLOADED');
  expect(other.replies.size).toBe(0);
});

it("keeps a part of a node's in-flight limit for a second user", async () => {
  const router = await ProxyUnderTest.start();
  onTestFinished(() => router.stop());
  const node = await router.node('n1', undefined, { limits: { inFlightMax: 16 } });
  router.apply(['n1', 'n1', 'n1', 'n1']);
  const [greedy, other] = [router.client(), router.client()];
  for (let id = 1; id <= 50; id++) greedy.session.send(put(id, 0, { userId: 1, timeLeftMs: 300_000 }));
  await eventually(
    'the first user',
    () => router.proxy.stats().requests === 50 && node.requests().length >= 14,
  );
  other.session.send(put(1, 0, { userId: 2, timeLeftMs: 300_000 }));
  await eventually('the request of the second user', () =>
    node.requests().some(({ userId }) => userId === 2),
  );
  expect(node.requests().map(({ userId }) => userId)).toEqual([...Array(14).fill(1), 2]);
});

it.each([
  [[1, 1], 1],
  [[1, 2], 0],
])('counts the shared get of users %j against user %i', async (users, expected) => {
  const router = await ProxyUnderTest.start();
  onTestFinished(() => router.stop());
  const node = await router.node('n1');
  router.apply(['n1', 'n1', 'n1', 'n1']);
  const client = router.client();
  const senders = [...Array(KEY_IN_FLIGHT_MAX).fill(1), ...users];
  for (const [index, userId] of senders.entries()) client.session.send(get(index + 1, 0, { userId }));
  await eventually(
    'the gets',
    () => router.proxy.stats().requests === senders.length && node.requests().length === KEY_IN_FLIGHT_MAX,
  );
  node.sessions[0]!.connection.reply([found(node.requests()[0]!)]);
  await eventually('the shared get', () => node.requests().length > KEY_IN_FLIGHT_MAX);
  expect(node.requests().at(-1)).toMatchObject({ sharedReads: 1, userId: expected });
});
