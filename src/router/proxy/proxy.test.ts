import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import {
  CLIENT_ID,
  found,
  get,
  keyOf,
  nodeRecord,
  ProxyUnderTest,
  partitionRecord,
  put,
  refusal,
  type ScriptedNodeServer,
  topologyOf,
} from '../../../test/support/fixtures/router.ts';
import { receiptReply } from '../../../test/support/fixtures/wire.ts';
import { eventually } from '../../../test/support/wait.ts';
import { ByteBuffer } from '../../common/bytes/byte-buffer.ts';
import type { Request } from '../../wire/protocol/messages.ts';
import { writePlainRequest } from '../../wire/protocol/plain-requests.ts';
import { QUORUM_GET } from '../../wire/protocol/reads.ts';
import { FORWARDS_MAX } from './forwarded-request.ts';
import { KEY_IN_FLIGHT_MAX } from './single-flight.ts';

let router: ProxyUnderTest;
afterEach(() => router.stop());

function answer(request: Request) {
  return request.operation === 'get' ? found(request) : receiptReply(request);
}

/** A router with nodes n1 and n2; n1 leads every partition unless `leaders` says otherwise. */
async function start(
  first: ((request: Request) => ReturnType<typeof answer> | undefined) | undefined,
  options: Parameters<typeof ProxyUnderTest.start>[0] = {},
  second: typeof first = answer,
): Promise<{ n1: ScriptedNodeServer; n2: ScriptedNodeServer; client: ReturnType<ProxyUnderTest['client']> }> {
  router = await ProxyUnderTest.start(options);
  const n1 = await router.node('n1', first);
  const n2 = await router.node('n2', second);
  router.apply(['n1', 'n1', 'n1', 'n1']);
  await eventually('the nodes are connected', () =>
    router.proxy.stats().nodes.every((node) => node.connected),
  );
  return { n1, n2, client: router.client() };
}

async function replyTo(client: ReturnType<ProxyUnderTest['client']>, id: number) {
  await eventually(`a reply to request ${id}`, () => client.replies.has(id));
  return client.replies.get(id)!;
}

async function failureOf(client: ReturnType<ProxyUnderTest['client']>, id: number) {
  const { failure } = await replyTo(client, id);
  return { code: failure?.code, outcome: failure?.outcome };
}

describe('routing', () => {
  it('sends every request to the leader of its partition, and returns the answer under the client’s id', async () => {
    const { n1, n2, client } = await start(answer);
    router.apply(['n1', 'n2', 'n1', 'n2'], 2);
    for (let partition = 0; partition < 4; partition += 1) {
      client.session.send(put(10 + partition, partition));
      client.session.send(get(20 + partition, partition));
    }
    client.session.send({ ...get(30, 0), operation: 'scan', get: null, scan: scanOf(3) });
    await eventually('all replies', () => client.replies.size === 9);
    const keys = (node: ScriptedNodeServer) => new Set(node.requests().map(({ key }) => key.toString()));
    expect(keys(n1)).toEqual(new Set([0, 2].map((partition) => keyOf(partition).toString())));
    expect(n2.requests().filter(({ operation }) => operation === 'scan')).toHaveLength(1);
    expect(client.replies.get(11)?.receipt?.version).toBe(11);
    expect(n1.sessions[0]?.peer.hello.role).toBe('router');
    for (const { clientId } of n1.requests()) expect(Buffer.from(clientId)).toEqual(CLIENT_ID);
  });

  it('keeps the order of plain and ordinary requests on real streams, and resends a refused record whole', async () => {
    const { n1, n2, client } = await start((request) => refusal(request, { leader: 'n2', epoch: 2 }));
    const requests = [1, 2, 3, 4].map((id) => put(id, 0, { clientId: CLIENT_ID }));
    for (const request of requests) {
      const record = new ByteBuffer();
      if (request.id === 2) client.session.send(request);
      else if (writePlainRequest(record, request)) client.session.sendPlain!(record.bytes, 0, record.length);
    }
    for (const { id } of requests) expect((await replyTo(client, id)).receipt?.version).toBe(id);
    const valuesOf = (seen: Request[]) => seen.map((request) => `${request.put!.value}`);
    for (const node of [n1, n2]) expect(valuesOf(node.requests())).toEqual(valuesOf(requests));
    expect(router.proxy.stats()).toMatchObject({ requests: 0, requestBytes: 0 });
  });

  it('sends the reads of a read view to the node that holds it, regardless of the leader', async () => {
    let answers = true;
    const { n1, n2, client } = await start(answer, {}, (request) => (answers ? answer(request) : undefined));
    const scan = { ...scanOf(0), view: 'n2/1234' };
    client.session.send({ ...get(1, 0), operation: 'scan', get: null, scan });
    await replyTo(client, 1);
    expect([n1.requests().length, n2.requests().length]).toEqual([0, 1]);
    // Also while its partition gets another leader.
    answers = false;
    client.session.send({ ...get(2, 0), operation: 'scan', get: null, scan });
    await eventually('the second page', () => n2.requests().length === 2);
    router.apply(['n2', 'n1', 'n1', 'n1'], 2);
    router.apply(['n1', 'n1', 'n1', 'n1'], 3);
    expect(client.replies.has(2)).toBe(false);
  });

  it("adds its wait for a leader to the wait that a node's reply states", async () => {
    const { client } = await start((request) => ({ ...answer(request), waitedMs: 7 }));
    client.session.send(put(1, 0));
    expect((await replyTo(client, 1)).waitedMs).toBe(7);
    router.apply([null, null, null, null], 2);
    client.session.send(put(2, 0));
    await eventually('the request is held', () => router.proxy.stats().held === 1);
    await delay(20);
    router.apply(['n1', 'n1', 'n1', 'n1'], 3);
    expect((await replyTo(client, 2)).waitedMs).toBeGreaterThan(7 + 15);
  });

  it('states the wait of a get also to those that have waited for it', async () => {
    const { client } = await start(answer);
    router.apply([null, null, null, null], 2);
    const ids = [1, 2, 3, 4, 5, 6, 7];
    for (const id of ids) client.session.send(get(id, 0));
    await eventually('the first gets are held', () => router.proxy.stats().held === KEY_IN_FLIGHT_MAX);
    await delay(20);
    router.apply(['n1', 'n1', 'n1', 'n1'], 3);
    for (const id of ids) expect((await replyTo(client, id)).waitedMs).toBeGreaterThan(15);
  });

  it('ends waiting watches when it is about to stop', async () => {
    const { client } = await start(() => undefined);
    const range = { from: Buffer.alloc(0), to: Buffer.alloc(0), allKeyspaces: false, keysOnly: false };
    const watch = { partition: 0, after: 1, now: false, ...range, bytesMax: 1, waitMs: 60_000 };
    client.session.send({ ...get(1, 0), operation: 'watch', get: null, watch });
    client.session.send(get(2, 0));
    await eventually('both requests at the node', () =>
      router.proxy.stats().nodes.some(({ sent }) => sent === 2),
    );
    router.proxy.endWatches();
    expect(await failureOf(client, 1)).toEqual({ code: 'SHUTTING_DOWN', outcome: 'not_applied' });
    client.session.send({ ...get(3, 0), operation: 'watch', get: null, watch });
    expect(await failureOf(client, 3)).toEqual({ code: 'SHUTTING_DOWN', outcome: 'not_applied' });
    expect(client.replies.has(2)).toBe(false);
  });

  it('refuses a scan outside of the partitions and a write without a client id', async () => {
    const { n1, client } = await start(answer);
    client.session.send({ ...get(1, 0), operation: 'scan', get: null, scan: scanOf(4) });
    client.session.send(put(2, 0, { clientId: Buffer.from('short') }));
    expect(await failureOf(client, 1)).toEqual({ code: 'INVALID_ARGUMENT', outcome: 'not_applied' });
    expect(await failureOf(client, 2)).toEqual({ code: 'INVALID_ARGUMENT', outcome: 'not_applied' });
    expect(n1.requests()).toHaveLength(0);
  });

  it('refuses sessions until a topology is known', async () => {
    router = await ProxyUnderTest.start();
    const client = router.client();
    await eventually('the end of the session', () => client.ends.length > 0);
    expect(client.ends[0]?.code).toBe('NOT_READY');
    expect(client.ends[0]?.message).toContain('2 more of 3 nodes');
  });

  it('leaves the credit of a node to calls, however many subscriptions wait there', async () => {
    router = await ProxyUnderTest.start();
    const n1 = await router.node('n1', undefined, { limits: { inFlightMax: 2 } });
    router.apply(['n1', 'n1', 'n1', 'n1']);
    await eventually('the connection', () => router.proxy.stats().nodes[0]?.connected === true);
    const client = router.client();
    const bounds = { from: Buffer.alloc(0), to: Buffer.alloc(0) };
    const subscription = {
      id: 'a',
      removed: [],
      ranges: [{ keyspace: '', ...bounds, keysOnly: false }],
      logs: [{ partition: 0, modulus: 4, index: 1, joinedFrom: 0 }],
    };
    const flags = { now: false, allKeyspaces: false, keysOnly: true };
    const watch = { partition: 0, after: 1, ...bounds, ...flags, bytesMax: 0, waitMs: 5_000, subscription };
    for (let id = 1; id <= 9; id += 1)
      client.session.send(get(id, 0, { operation: 'watch', get: null, watch }));
    client.session.send(get(10, 0));
    await eventually('all requests are sent', () => n1.requests().length === 10);
    expect(router.proxy.stats()).toMatchObject({ requests: 1, nodes: [{ queued: 0, sent: 1 }] });
  });

  it('keeps the open requests at a node within the credit from its welcome', async () => {
    router = await ProxyUnderTest.start();
    const n1 = await router.node('n1', undefined, { limits: { inFlightMax: 2 } });
    router.apply(['n1', 'n1', 'n1', 'n1']);
    const client = router.client();
    for (let id = 1; id <= 5; id += 1) client.session.send(get(id, 0, { keyspace: `${id}` }));
    await eventually(
      'two requests are sent',
      () => n1.requests().length === 2 && router.proxy.stats().requests === 5,
    );
    expect(router.proxy.stats().nodes[0]).toMatchObject({ queued: 3, sent: 2 });
    let answered = 0;
    while (answered < 5) {
      const session = n1.sessions[0]!;
      await eventually('the next request', () => session.requests.length > answered);
      expect(session.requests.length - answered).toBeLessThanOrEqual(2);
      session.connection.reply([found(session.requests[answered]!)]);
      answered += 1;
    }
    await eventually('all replies', () => client.replies.size === 5);
  });
});

describe('a read that any voter may answer', () => {
  // Of one key they would go together.
  const later = (id: number, changes: Partial<Request> = {}) =>
    get(id, 0, { get: QUORUM_GET, attempt: 1, keyspace: `${id}`, ...changes });

  it('goes to all voters, also without a leader; every second attempt goes to the leader', async () => {
    const { n1, n2, client } = await start(answer);
    for (let id = 1; id <= 20; id += 1) client.session.send(later(id));
    await eventually('all replies', () => client.replies.size === 20);
    expect(Math.min(n1.requests().length, n2.requests().length)).toBeGreaterThan(2);
    const before = n2.requests().length;
    for (let id = 21; id <= 30; id += 1) client.session.send(later(id, { attempt: 2 }));
    await eventually('all replies', () => client.replies.size === 30);
    expect(n2.requests().length).toBe(before);
    router.apply([null, null, null, null], 2);
    client.session.send(later(31));
    expect((await replyTo(client, 31)).result).toBe('value');
  });

  it('avoids a voter that does not answer', async () => {
    const { n1, n2, client } = await start(answer, {}, () => undefined);
    let sent = 0;
    while (n2.requests().length === 0) {
      sent += 1;
      client.session.send(later(sent));
      await eventually('the request is somewhere', () => client.replies.size + n2.requests().length === sent);
    }
    for (let id = sent + 1; id <= sent + 20; id += 1) {
      client.session.send(later(id));
      await replyTo(client, id);
    }
    expect(n2.requests()).toHaveLength(1);
    expect(n1.requests()).toHaveLength(sent + 19);
  });

  it('goes to the leader if the node says that it is not a voter', async () => {
    const { n1, n2, client } = await start(answer, {}, (request) =>
      refusal(request, { leader: 'n1', epoch: 1 }),
    );
    for (let id = 1; id <= 20; id += 1) client.session.send(later(id));
    await eventually('all replies', () => client.replies.size === 20);
    expect([...client.replies.values()].map(({ result }) => result)).toEqual(Array(20).fill('value'));
    expect(n2.requests().length).toBeGreaterThan(0);
    expect(n1.requests()).toHaveLength(20);
  });
});

describe('a node that does not lead', () => {
  it('makes the router forward to the leader it names', async () => {
    const { n2, client } = await start((request) => refusal(request, { leader: 'n2', epoch: 2 }));
    client.session.send(put(1, 0));
    expect((await replyTo(client, 1)).result).toBe('receipt');
    expect(n2.requests()).toHaveLength(1);
    expect(router.proxy.counters.forwardedAgain).toBe(1);
  });

  it('has its error passed to the client if no other leader is known', async () => {
    const { n1, n2, client } = await start((request) => refusal(request, { epoch: 1 }));
    client.session.send(put(1, 0));
    expect(await failureOf(client, 1)).toEqual({ code: 'NOT_LEADER', outcome: 'not_applied' });
    expect([n1.requests().length, n2.requests().length]).toEqual([1, 0]);
  });

  it('has its error passed to the client if the outcome is unknown, even if another node leads', async () => {
    const { n2, client } = await start((request) =>
      refusal(request, { outcome: 'unknown', leader: 'n2', epoch: 2 }),
    );
    client.session.send(put(1, 0));
    expect(await failureOf(client, 1)).toEqual({ code: 'NOT_LEADER', outcome: 'unknown' });
    expect(n2.requests()).toHaveLength(0);
  });

  it('gets the request again a few times while it has not yet learned of its leadership', async () => {
    let refused = 0;
    const { client, n1 } = await start((request) => {
      refused += 1;
      return refused < FORWARDS_MAX ? refusal(request, { epoch: 0 }) : receiptReply(request);
    });
    client.session.send(put(1, 0));
    expect((await replyTo(client, 1)).result).toBe('receipt');
    client.session.send(put(2, 0));
    refused = Number.NEGATIVE_INFINITY;
    expect(await failureOf(client, 2)).toEqual({ code: 'NOT_LEADER', outcome: 'not_applied' });
    expect(n1.requests()).toHaveLength(2 * FORWARDS_MAX);
  });
});

describe('a partition without a leader', () => {
  it('makes its requests wait for a leader, for their remaining time', async () => {
    const { n2, client } = await start(answer);
    router.apply([null, 'n1', 'n1', 'n1'], 2);
    client.session.send(put(1, 0, { timeLeftMs: 5_000 }));
    await eventually('the request is held', () => router.proxy.stats().held === 1);
    router.apply(['n2', 'n1', 'n1', 'n1'], 3);
    expect((await replyTo(client, 1)).result).toBe('receipt');
    expect(n2.requests()[0]?.timeLeftMs).toBeLessThan(5_000);
    expect(n2.requests()[0]?.timeLeftMs).toBeGreaterThan(0);
    expect(router.proxy.stats()).toMatchObject({ held: 0, requests: 0, requestBytes: 0 });
  });

  it('fails its requests before the deadline as not applied, with the reason', async () => {
    const { client } = await start(answer);
    router.apply([null, null, 'n1', 'n1'], 2);
    router.unavailable.set(0, 'n2 and n3 do not answer');
    client.session.send(put(1, 0, { timeLeftMs: 100 }));
    client.session.send(put(2, 1, { timeLeftMs: 100 }));
    expect(await failureOf(client, 1)).toEqual({ code: 'NO_QUORUM', outcome: 'not_applied' });
    expect(client.replies.get(1)?.failure?.message).toContain('n2 and n3 do not answer');
    expect(await failureOf(client, 2)).toEqual({ code: 'UNAVAILABLE', outcome: 'not_applied' });
    expect(router.proxy.stats()).toMatchObject({ held: 0, requests: 0, requestBytes: 0 });
  });

  it('drops requests that were cancelled meanwhile', async () => {
    const { n2, client } = await start(answer);
    router.apply([null, 'n1', 'n1', 'n1'], 2);
    client.session.send(put(1, 0));
    await eventually('the request is held', () => router.proxy.stats().held === 1);
    client.session.cancel(1);
    expect(await failureOf(client, 1)).toEqual({ code: 'CANCELLED', outcome: 'not_applied' });
    router.apply(['n2', 'n1', 'n1', 'n1'], 3);
    client.session.send(put(2, 0));
    await replyTo(client, 2);
    expect(n2.requests()).toHaveLength(1);
  });
});

describe('a node that is slow or lost', () => {
  it('leaves a write unknown and a read not applied when it does not answer in time', async () => {
    const { n1, client } = await start(undefined);
    client.session.send(put(1, 0, { timeLeftMs: 60 }));
    client.session.send(get(2, 0, { timeLeftMs: 60 }));
    expect(await failureOf(client, 1)).toEqual({ code: 'DEADLINE_EXCEEDED', outcome: 'unknown' });
    expect(await failureOf(client, 2)).toEqual({ code: 'DEADLINE_EXCEEDED', outcome: 'not_applied' });
    await eventually('the node is told', () => n1.sessions[0]?.cancels.length === 2);
    expect(router.proxy.stats().requests).toBe(2);
    n1.sessions[0]?.connection.reply(n1.requests().map(found));
    await eventually('the bounds are free again', () => router.proxy.stats().requests === 0);
  });

  it('leaves a sent write unknown and a read not applied when another node leads, except reads that any voter may answer', async () => {
    const { n1, n2, client } = await start(undefined, {}, () => undefined);
    client.session.send(put(1, 0));
    client.session.send(get(2, 0));
    client.session.send(put(3, 1));
    await eventually('they are sent', () => n1.requests().length === 3);
    for (let id = 4; id < 10; id += 1)
      client.session.send(get(id, 0, { get: QUORUM_GET, keyspace: `${id}` }));
    await eventually('the others are sent', () => n1.requests().length + n2.requests().length === 9);
    router.apply(['n2', 'n1', 'n1', 'n1'], 2);
    expect(await failureOf(client, 1)).toEqual({ code: 'NOT_LEADER', outcome: 'unknown' });
    expect(await failureOf(client, 2)).toEqual({ code: 'NOT_LEADER', outcome: 'not_applied' });
    await eventually('the node is told', () => n1.sessions[0]?.cancels.length === 2);
    expect([...client.replies.keys()].sort()).toEqual([1, 2]);
  });

  it('leaves a sent write unknown and a read not applied when its connection breaks', async () => {
    const { n1, client } = await start(undefined);
    client.session.send(put(1, 0));
    client.session.send(get(2, 0));
    await eventually('both are sent', () => n1.requests().length === 2);
    n1.sessions[0]?.connection.close();
    expect(await failureOf(client, 1)).toEqual({ code: 'UNAVAILABLE', outcome: 'unknown' });
    expect(await failureOf(client, 2)).toEqual({ code: 'UNAVAILABLE', outcome: 'not_applied' });
    client.session.send(put(3, 0));
    await eventually(
      'it is connected and used again',
      () => n1.sessions.length === 2 && n1.requests().length === 3,
    );
  });

  it('leaves its unsent requests queued, for itself or for the next leader', async () => {
    const { n1, n2, client } = await start(undefined);
    await n1.server.stop(0);
    await eventually('the connection is gone', () => router.proxy.stats().nodes[0]?.connected === false);
    client.session.send(put(1, 0));
    client.session.send(put(2, 1, { timeLeftMs: 100 }));
    expect(await failureOf(client, 2)).toEqual({ code: 'UNAVAILABLE', outcome: 'not_applied' });
    router.apply(['n2', 'n1', 'n1', 'n1'], 2);
    expect((await replyTo(client, 1)).result).toBe('receipt');
    expect(n2.requests()).toHaveLength(1);
  });

  it('gets no new requests after its goaway, and answers the open ones', async () => {
    const { n1, n2, client } = await start(undefined);
    client.session.send(put(1, 0));
    await eventually('the first is sent', () => n1.requests().length === 1);
    n1.sessions[0]?.connection.goaway();
    await eventually('the router has heard', () => router.proxy.stats().nodes[0]?.connected === false);
    client.session.send(put(2, 1));
    await eventually('the second waits', () => router.proxy.stats().nodes[0]?.queued === 1);
    n1.sessions[0]?.connection.reply([receiptReply(n1.requests()[0]!)]);
    expect((await replyTo(client, 1)).result).toBe('receipt');
    router.apply(['n1', 'n2', 'n1', 'n1'], 2);
    expect((await replyTo(client, 2)).result).toBe('receipt');
    expect(n2.requests()).toHaveLength(1);
  });
});

describe('a node that is forgotten', () => {
  function forget({ id, server }: ScriptedNodeServer, leader: string): void {
    const gone = { ...nodeRecord(id, server.address), membership: 'NODE_GONE' as const };
    router.proxy.applyTopology({ ...topologyOf([gone], [partitionRecord(0, leader, 2)], 2), full: false });
  }

  it('is disconnected, and is dialed again only if it rejoins', async () => {
    const { n1, client } = await start(undefined);
    client.session.send(put(1, 0));
    await eventually('it is sent', () => n1.requests().length === 1);
    forget(n1, 'n2');
    expect(router.proxy.stats().nodes.map(({ node }) => node)).toEqual(['n2']);
    expect(await failureOf(client, 1)).toEqual({ code: 'UNAVAILABLE', outcome: 'unknown' });
    await eventually('its stream has ended', () => n1.sessions.every(({ ends }) => ends > 0));
    router.apply(['n1', 'n1', 'n1', 'n1'], 3);
    await eventually('it is dialed again', () => n1.sessions.length === 2);
  });

  it('leaves its waiting requests to the next leader', async () => {
    const { n1, n2, client } = await start(undefined);
    await n1.server.stop(0);
    await eventually('the connection is gone', () => router.proxy.stats().nodes[0]?.connected === false);
    client.session.send(put(1, 0));
    client.session.send(put(2, 1));
    await eventually('both wait', () => router.proxy.stats().nodes[0]?.queued === 2);
    forget(n1, 'n2');
    expect((await replyTo(client, 1)).result).toBe('receipt');
    expect(router.proxy.stats()).toMatchObject({ held: 1, nodes: [{ node: 'n2' }] });
    expect(n2.requests()).toHaveLength(1);
  });
});

describe('clients that cancel or leave', () => {
  it('have their cancellations forwarded, which the node answers', async () => {
    const { n1, client } = await start(undefined);
    client.session.send(put(1, 0));
    await eventually('it is sent', () => n1.requests().length === 1);
    client.session.cancel(1);
    await eventually('the cancel arrives', () => n1.sessions[0]?.cancels.length === 1);
    expect(n1.sessions[0]?.cancels[0]).toBe(n1.requests()[0]?.id);
    n1.sessions[0]?.connection.reply([refusal(n1.requests()[0]!, { code: 'CANCELLED', outcome: 'unknown' })]);
    expect(await failureOf(client, 1)).toEqual({ code: 'CANCELLED', outcome: 'unknown' });
  });

  it('have their open requests cancelled on leaving, which count until the node has ended them', async () => {
    const { n1, client } = await start(undefined);
    client.session.send(put(1, 0));
    await eventually('it is sent', () => n1.requests().length === 1);
    client.session.close();
    await eventually('the cancel arrives', () => n1.sessions[0]?.cancels.length === 1);
    expect(router.proxy.stats()).toMatchObject({ sessions: 0, requests: 1 });
    n1.sessions[0]?.connection.reply([receiptReply(n1.requests()[0]!)]);
    await eventually('it is forgotten', () => router.proxy.stats().requests === 0);
  });
});

describe('the limits of a router', () => {
  const limitsOf = (requestsMax: number, requestBytesMax: number, nodeRequestsMax: number) => ({
    limits: { requestsMax, requestBytesMax, nodeRequestsMax },
  });

  async function refusedAfter(client: ReturnType<ProxyUnderTest['client']>, id: number): Promise<void> {
    expect(await failureOf(client, id)).toEqual({ code: 'OVERLOADED', outcome: 'not_applied' });
    expect(client.replies.get(id)?.failure?.retryAfterMs).toBeGreaterThan(0);
  }

  it('refuse requests beyond the maximum number, and admit more when some have ended', async () => {
    const { n1, client } = await start(undefined, limitsOf(2, 1e6, 100));
    for (const id of [1, 2, 3]) client.session.send(put(id, 0));
    await refusedAfter(client, 3);
    n1.sessions[0]?.connection.reply(n1.requests().map(receiptReply));
    await eventually('the others are answered', () => client.replies.size === 3);
    client.session.send(put(4, 0));
    await eventually('the fourth is sent', () => n1.requests().length === 3);
  });

  it('refuse requests beyond the maximum of bytes', async () => {
    const { client } = await start(undefined, limitsOf(100, 3_000, 100));
    client.session.send(put(1, 0, { put: { value: Buffer.alloc(2_000), codec: 1, ttlMs: 0 } }));
    client.session.send(put(2, 0, { put: { value: Buffer.alloc(2_000), codec: 1, ttlMs: 0 } }));
    await refusedAfter(client, 2);
  });

  it('refuse requests beyond the maximum for one node, while the other nodes are still served', async () => {
    const { client } = await start(undefined, limitsOf(100, 1e6, 2));
    router.apply(['n1', 'n2', 'n1', 'n1'], 2);
    for (const id of [1, 2, 3]) client.session.send(put(id, 0));
    client.session.send(put(4, 1));
    await refusedAfter(client, 3);
    expect((await replyTo(client, 4)).result).toBe('receipt');
    expect(router.proxy.counters.refusals()).toContainEqual({ bound: 'node', count: 1 });
  });

  it('refuse requests beyond the queue for partitions without a leader', async () => {
    const { client } = await start(answer, limitsOf(100, 1e6, 2));
    router.apply([null, 'n1', 'n1', 'n1'], 2);
    for (const id of [1, 2, 3]) client.session.send(put(id, 0));
    client.session.send(put(4, 1));
    await refusedAfter(client, 3);
    expect((await replyTo(client, 4)).result).toBe('receipt');
  });
});

describe('UNAVAILABLE from a node', () => {
  it.each([
    { name: 'another node', leader: 'n2', redirects: 3 },
    { name: 'itself', leader: 'n1', redirects: 0 },
    { name: 'nobody', leader: '', redirects: 0 },
  ])('that names $name as leader counts as $redirects redirected reads', async ({ leader, redirects }) => {
    const { client } = await start((request) => refusal(request, { code: 'UNAVAILABLE', leader }));
    // The second and third get share one request to the node.
    for (const id of [1, 2, 3]) client.session.send(get(id, 0));
    client.session.send(put(4, 1));
    await eventually('all replies', () => client.replies.size === 4);
    const { counters } = router.proxy;
    expect(counters.redirectedReads).toBe(redirects);
    expect(counters.answered()).toContainEqual({ operation: 'get', code: 'UNAVAILABLE', count: 3 });
  });
});

function scanOf(partition: number) {
  return { partition, cursor: new Uint8Array(0), bytesMax: 1000, allKeyspaces: true };
}
