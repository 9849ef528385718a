/** A routed client that is given one router and told of others, over the in-memory wire and on virtual time. */
import { describe, expect, it } from 'vitest';
import {
  routerRecord,
  ScriptedNetwork,
  ScriptedServer,
  StoreModel,
} from '../../../test/support/doubles/client-network.ts';
import {
  advanceTime,
  advanceUntilSettled,
  settle,
  useVirtualTime,
} from '../../../test/support/doubles/virtual-time.ts';
import { clientFor } from '../../../test/support/fixtures/client-fixtures.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { ConnectOptions } from '../api/connect-options.ts';
import { ROUTER_SWITCH_DELAY_MS } from './routed.ts';

useVirtualTime();

/** Each in the zone of its name. */
const ROUTERS = ['a', 'b', 'c'].map((id) => routerRecord(id, id));

/** The client is given `a`. */
async function setUp(options: Partial<ConnectOptions>) {
  const model = new StoreModel();
  const servers = ROUTERS.map(({ id, clientAddress }) => new ScriptedServer(clientAddress, 'router', id));
  for (const server of servers) {
    server.script = (request, session) => session.reply(model.execute(request, session.clientId));
    server.routers = ROUTERS;
  }
  const db = clientFor(new ScriptedNetwork().add(...servers).transport, 'a.test:1', options);
  const errors: string[] = [];
  db.on('error', ({ code }) => errors.push(code));
  await advanceUntilSettled(db.put('k', 0));
  const work = async (ms: number): Promise<void> => {
    for (const end = performance.now() + ms; performance.now() < end; await advanceTime(100))
      await advanceUntilSettled(db.get('k'));
  };
  const places = () => servers.filter(({ sessions }) => sessions.size > 0).map(({ nodeId }) => nodeId);
  return { db, model, errors, work, places, a: servers[0]!, b: servers[1]!, c: servers[2]! };
}

async function msOf(promise: Promise<unknown>): Promise<number> {
  const began = performance.now();
  await advanceUntilSettled(promise);
  return performance.now() - began;
}

describe('a client whose router is lost', () => {
  it('switches to a discovered router, and loses and duplicates nothing', async () => {
    const { db, a, model, places } = await setUp({ zone: 'c' });
    a.script = (request, session) => {
      model.execute(request, session.clientId);
      a.stop();
    };
    expect((await advanceUntilSettled(db.increment('n'))).value).toBe(1);
    expect(places()).toEqual(['c']);
  });

  it('waits only briefly for a silent address', async () => {
    const { db, a, c, places } = await setUp({ zone: 'c' });
    a.stop();
    a.state = 'silent';
    c.state = 'silent';
    expect(await msOf(db.get('k'))).toBeLessThan(600);
    expect(places()).toEqual(['b']);
  });

  it('returns to it at once while the discovered addresses are silent', async () => {
    const { db, a, b, c } = await setUp({});
    b.state = 'silent';
    c.state = 'silent';
    for (const session of a.sessions) session.cut();
    expect(await msOf(db.get('k'))).toBeLessThan(100);
  });

  it('is not ended by a discovered address that leads to another cluster', async () => {
    const { db, a, c, errors, places } = await setUp({ zone: 'c' });
    c.refuse = new RingkeepError('WRONG_CLUSTER', 'scripted');
    a.stop();
    expect(await advanceUntilSettled(db.get('k'))).toBe(0);
    expect([c.dials, places(), errors]).toEqual([1, ['b'], []]);
  });

  it('uses no other router without discovery', async () => {
    const { db, a, b, c, work } = await setUp({ zone: 'c', discover: false });
    await work(2 * ROUTER_SWITCH_DELAY_MS);
    a.stop();
    await expect(advanceUntilSettled(db.get('k', { timeoutMs: 1_000 }))).rejects.toMatchObject({
      code: 'UNAVAILABLE',
    });
    expect(b.dials + c.dials).toBe(0);
  });
});

describe('a client that prefers another router', () => {
  it('moves there unless it is short-lived, and open operations finish at the old router', async () => {
    const { db, a, b, model, work, places } = await setUp({ zone: 'b' });
    await work(ROUTER_SWITCH_DELAY_MS - 200);
    expect(b.dials).toBe(0);
    let answer = (): void => {};
    a.script = (request, session) => {
      answer = () => session.reply(model.execute(request, session.clientId));
    };
    const open = db.put('k', 1);
    await advanceTime(400);
    expect(await advanceUntilSettled(db.get('k'))).toBe(0);
    expect(places()).toEqual(['a', 'b']);
    answer();
    await advanceUntilSettled(open);
    expect([places(), b.requests.map(({ operation }) => operation)]).toEqual([['b'], ['get']]);
  });

  it('stays without errors while that router is unreachable, retries rarely, and moves when it can', async () => {
    const { b, c, errors, work, places } = await setUp({ zone: 'b' });
    b.state = 'down';
    c.state = 'down';
    await work(30_000);
    expect([places(), errors]).toEqual([['a'], []]);
    expect(b.dials).toBeGreaterThan(2);
    expect(b.dials).toBeLessThan(8);
    b.state = 'up';
    await work(31_000);
    expect(places()).toEqual(['b']);
  });

  it('returns as soon as that router is listed again', async () => {
    const { a, b, c, work, places } = await setUp({ zone: 'b' });
    b.state = 'down';
    c.state = 'down';
    await work(20_000);
    a.sendRouters([ROUTERS[0]!]);
    await settle();
    b.state = 'up';
    a.sendRouters(ROUTERS);
    await work(200);
    expect(places()).toEqual(['b']);
  });
});

describe('an outdated list of routers', () => {
  it('is ignored if it comes from a router that the client has left', async () => {
    const { db, a, b, work, places } = await setUp({ zone: 'b' });
    a.script = () => {};
    db.put('k', 1, { timeoutMs: 60_000 }).catch(() => {});
    await advanceTime(ROUTER_SWITCH_DELAY_MS + 200);
    await work(200);
    expect(places()).toEqual(['a', 'b']);
    a.sendRouters([ROUTERS[0]!, ROUTERS[2]!]);
    await work(3_000);
    expect([places(), b.dials]).toEqual([['a', 'b'], 1]);
  });

  it('is replaced by the next list, whose routers the client then uses', async () => {
    const { a, b, c, work, places } = await setUp({ zone: 'b' });
    c.routers = [ROUTERS[2]!];
    a.sendRouters([ROUTERS[0]!, ROUTERS[2]!]);
    await settle();
    a.stop();
    await work(3_000);
    expect([places(), b.dials]).toEqual([['c'], 0]);
    c.sendRouters(ROUTERS.slice(1));
    await work(200);
    expect(places()).toEqual(['b']);
  });
});

describe('a router that does not list itself', () => {
  it('is left at once with its unanswered requests, and avoided while others still list it', async () => {
    const { db, a, work, places } = await setUp({ zone: 'a' });
    a.script = () => {};
    const open = db.put('k', 1);
    await settle();
    a.sendRouters(ROUTERS.slice(1));
    expect(await msOf(open)).toBeLessThan(100);
    const asked = a.requests.length;
    await work(5_000);
    expect(a.dials).toBeGreaterThan(1);
    expect(a.requests).toHaveLength(asked);
    expect(places()).toHaveLength(1);
  });

  it('keeps serving a client that reaches no other', async () => {
    const { a, b, c, work, places, errors } = await setUp({});
    b.state = 'down';
    c.routers = ROUTERS.slice(0, 2);
    a.sendRouters(ROUTERS.slice(1));
    await work(3_000);
    expect([places(), errors, a.dials, c.requests]).toEqual([['a'], [], 1, []]);
  });
});
