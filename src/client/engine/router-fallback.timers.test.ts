/** A direct client that cannot reach a leader, over the in-memory wire. */
import { describe, expect, it } from 'vitest';
import {
  nodeRecord,
  routerRecord,
  ScriptedServer,
  topologyOf,
} from '../../../test/support/doubles/client-network.ts';
import { advanceTime, useAutoAdvancingTime } from '../../../test/support/doubles/virtual-time.ts';
import { failureCodeOf } from '../../../test/support/fixtures/client-fixtures.ts';
import { type DirectFixture, started } from '../../../test/support/fixtures/direct-fixture.ts';
import { eventually } from '../../../test/support/wait.ts';
import { RingkeepError } from '../../common/errors.ts';
import { UNREACHABLE_AFTER_MS } from './node-connections.ts';
import { FALLBACK_IDLE_MS } from './router-fallback.ts';

useAutoAdvancingTime();

/** Makes the nodes name the fixture's router, and an unreachable one, in their topology. */
function nameRouters(fixture: DirectFixture): void {
  fixture.network.add(Object.assign(new ScriptedServer('private.test:1'), { state: 'silent' }));
  const routers = [routerRecord('private'), { ...routerRecord('r'), clientAddress: 'r:1' }];
  for (const node of fixture.nodes.values()) node.push({ ...node.topology!, routers });
}

describe('a direct client that cannot reach a leader', () => {
  it.each<[string, Partial<ScriptedServer>]>([
    ['refuses connections', { state: 'down' }],
    ['is silent', { state: 'silent' }],
    ['leads to another node', { nodeId: 'n9' }],
    ['leads to a node of another cluster', { clusterId: 'cluster-2' }],
    ['has the certificate of another host', { refuse: new RingkeepError('TLS_FAILED', 'scripted') }],
  ])('uses a router while the address %s, and returns afterwards', async (_, fault) => {
    const fixture = started();
    const db = fixture.client();
    await db.put('k', 1);
    const n1 = fixture.node('n1');
    n1.stop();
    const stale = Object.assign(new ScriptedServer(n1.address, 'node', 'n1'), fault);
    fixture.network.add(stale);
    const began = performance.now();
    await Promise.all(Array.from({ length: 40 }, (_, at) => db.put(`k${at}`, at)));
    expect(await db.get('k', { read: 'quorum' })).toBe(1);
    expect(performance.now() - began).toBeLessThan(UNREACHABLE_AFTER_MS + 500);
    expect([fixture.model.applied, stale.requests.length]).toEqual([41, 0]);

    n1.state = 'up';
    n1.requests.length = 0;
    fixture.network.add(n1);
    // The in-memory wire has no timeout for connecting, so a new address has to end a silent attempt.
    if (stale.state === 'silent') {
      fixture.network.add(Object.assign(n1, { address: 'n1.test:9' }));
      fixture.router.push(topologyOf([{ ...nodeRecord('n1'), clientAddress: n1.address }], [], false));
    }
    while (n1.requests.length === 0) await db.get('k');
    const { length } = fixture.router.requests;
    await advanceTime(FALLBACK_IDLE_MS);
    while (fixture.router.sessions.size > 0) await db.put('k', 2);
    expect(fixture.router.requests).toHaveLength(length);
  });

  it('applies a write once, although its attempts take different paths', async () => {
    const fixture = started();
    const db = fixture.client();
    await db.increment('count');
    const n1 = fixture.node('n1');
    n1.script = (request, session) => {
      fixture.model.execute(request, session.clientId);
      n1.stop();
    };
    expect(await db.increment('count')).toMatchObject({ value: 2, duplicate: true });
  });

  it('finds a router through the topology if it knows only nodes, unless discovery is off', async () => {
    const fixture = started();
    nameRouters(fixture);
    fixture.node('n1').stop();
    const closed = fixture.client(['n2.test:1'], { discover: false, requestTimeoutMs: 700 });
    expect(await failureCodeOf(closed.put('k', 1))).toMatch(/ not_applied$/);
    expect(fixture.router.dials).toBe(0);
    await fixture.client(['n2.test:1'], { requestTimeoutMs: 700 }).put('k', 1);
  });

  it('is not failed by a stale address in its URL that leads to another cluster', async () => {
    const fixture = started();
    nameRouters(fixture);
    const db = fixture.client(['n1.test:1']);
    await db.put('k', 1);
    const n1 = fixture.node('n1');
    n1.stop();
    Object.assign(n1, { state: 'up', clusterId: 'cluster-2' });
    for (const began = performance.now(); performance.now() - began < 3_000; await advanceTime(100))
      await db.put('k', 2);
  });

  it('takes a call back from a router that cannot serve it, once the leader is reachable', async () => {
    const fixture = started();
    const db = fixture.client(['r:1'], { retry: { attemptMsMin: 60_000 } });
    await db.put('k', 1);
    fixture.router.script = () => {};
    fixture.node('n1').stop();
    const write = db.put('k', 2);
    await eventually('the router has it', () => fixture.router.requests.length === 1);
    fixture.node('n1').state = 'up';
    await write;
    expect(fixture.router.cancels).toHaveLength(1);
  });

  it('waits without a router for a leader that the controller considers dead', async () => {
    const fixture = started();
    const { nodes, records } = fixture.router.topology!;
    const topology = topologyOf(
      nodes.map((node) => ({ ...node, alive: node.id !== 'n1' })),
      records,
    );
    for (const server of [fixture.router, ...fixture.nodes.values()]) server.push(topology);
    fixture.node('n1').stop();
    const db = fixture.client(['r:1'], { requestTimeoutMs: 700 });
    expect(await failureCodeOf(db.put('k', 1))).toMatch(/ not_applied$/);
    expect(fixture.router.requests).toEqual([]);
  });
});
