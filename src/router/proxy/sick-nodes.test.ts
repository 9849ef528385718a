/** Tests how the proxy treats avoided, unreachable and stuck nodes, over real connections to scripted nodes. */
import { afterEach, describe, expect, it } from 'vitest';
import { freePort, HOST } from '../../../lab/chaos/cluster/ports.ts';
import { routerRecord } from '../../../test/support/doubles/client-network.ts';
import {
  found,
  get,
  ProxyUnderTest,
  put,
  type ScriptedNodeServer,
  topologyOf,
} from '../../../test/support/fixtures/router.ts';
import { receiptReply } from '../../../test/support/fixtures/wire.ts';
import { eventually } from '../../../test/support/wait.ts';
import { systemClock } from '../../common/time/clock.ts';
import { SLOW_TICK_MS } from '../../common/time/ticks.ts';
import { LINEARIZABLE_GET, type Reply, type Request } from '../../wire/protocol/index.ts';
import { STUCK_AFTER_MS } from './dispatcher.ts';
import { STRANDED_AFTER_MS, UNREACHABLE_AFTER_MS } from './node-reach.ts';
import type { ProxyOptions } from './options.ts';

let router: ProxyUnderTest;
afterEach(() => router.stop());

const NODES = ['n1', 'n2', 'n3'];
const LEADERS = ['n1', 'n2', 'n3', 'n3'];
const STALE = { get: { ...LINEARIZABLE_GET, level: 'READ_STALE' }, attempt: 1 } as const;

/** Starts router r1 in the zone of n1, with a clock that stands still. Nodes in `mute` answer nothing. */
async function start(options: Partial<ProxyOptions> = {}) {
  const state = { now: 0, clockReads: 0, mute: new Set<string>(), mutePuts: false };
  const now = (): number => {
    state.clockReads += 1;
    return state.now;
  };
  router = await ProxyUnderTest.start({ id: 'r1', zone: 'n1', clock: { ...systemClock, now }, ...options });
  const answer = (request: Request): Reply => (request.get ? found(request) : receiptReply(request));
  const nodes: ScriptedNodeServer[] = [];
  for (const id of NODES) {
    const script = (request: Request): Reply | undefined =>
      state.mute.has(id) || (state.mutePuts && request.put) ? undefined : answer(request);
    nodes.push(await router.node(id, script, { listen: `${HOST}:${await freePort()}` }));
  }
  router.apply(LEADERS);
  const connected = (): number => router.proxy.stats().nodes.filter((node) => node.connected).length;
  await eventually('the nodes are connected', () => connected() === NODES.length);
  const client = router.client();
  let lastId = 0;
  const send = (build: typeof get, partition: number, changes: Partial<Request> = {}): number => {
    client.session.send(build(++lastId, partition, changes));
    return lastId;
  };
  /** Resolves with the error code of a request's reply, or with `ok`. */
  const result = async (id: number): Promise<string> => {
    await eventually('a reply', () => client.replies.has(id));
    return client.replies.get(id)!.failure?.code ?? 'ok';
  };
  /** Breaks the connections to a node, which the topology still lists as alive. */
  const cut = async (index: number): Promise<void> => {
    const before = connected();
    nodes[index]!.server.kill();
    await eventually('the connection breaks', () => connected() < before);
  };
  /** Runs the slow ticks of `ms`, with traffic to the leaders of `partitions` before each, and returns the reports. */
  const tick = async (ms: number, partitions: readonly number[]): Promise<(readonly string[])[]> => {
    const reports: (readonly string[])[] = [];
    for (let passed = 0; passed < ms; passed += SLOW_TICK_MS) {
      await Promise.all(partitions.map((partition) => result(send(get, partition))));
      router.proxy.checkReach((unreachable) => reports.push(unreachable.toSorted()));
    }
    return reports;
  };
  return { state, nodes, client, send, result, cut, tick };
}

function avoid(...nodes: string[]): void {
  router.avoided.clear();
  for (const node of nodes) router.avoided.add(node);
  router.apply(LEADERS);
}

describe('an avoided node', () => {
  it.each(['READ_STALE', 'READ_SESSION', 'READ_QUORUM'] as const)(
    'gets no %s, even in the zone of the router, until it is trusted or the only choice',
    async (level) => {
      const { nodes, send, result, cut } = await start();
      const readsAtN1 = async (): Promise<number> => {
        const before = nodes[0]!.requests().length;
        for (let n = 0; n < 10; n += 1)
          expect(await result(send(get, 1, { get: { ...LINEARIZABLE_GET, level }, attempt: 1 }))).toBe('ok');
        return nodes[0]!.requests().length - before;
      };
      avoid('n1');
      expect(await readsAtN1()).toBe(0);
      avoid();
      expect(await readsAtN1()).toBe(10);
      avoid('n1');
      await cut(1);
      await cut(2);
      expect(await readsAtN1()).toBe(10);
    },
  );

  it('loses the stale reads that it has not answered to another voter, but not its writes', async () => {
    const { state, nodes, client, send, result } = await start();
    state.mute.add('n1');
    const [read, write] = [send(get, 1, STALE), send(put, 0)];
    await eventually('both requests at n1', () => nodes[0]!.requests().length === 2);
    avoid('n1');
    expect(await result(read)).toBe('ok');
    expect(client.replies.has(write)).toBe(false);
    router.apply(['n2', 'n2', 'n3', 'n3'], 2);
    expect(await result(write)).toBe('NOT_LEADER');
  });
});

describe('an unreachable node', () => {
  it('is reported on every tick although it gets no request, and once more when it is back', async () => {
    const { nodes, cut, tick } = await start();
    expect(await tick(STRANDED_AFTER_MS, [0, 1, 2])).toEqual([]);
    await cut(0);
    expect(await tick(UNREACHABLE_AFTER_MS, [1, 2])).toEqual([]);
    expect(await tick(2 * SLOW_TICK_MS, [1, 2])).toEqual([['n1'], ['n1']]);
    await router.node('n1', found, { listen: nodes[0]!.server.address });
    expect(await tick(3 * SLOW_TICK_MS, [0, 1, 2])).toEqual([[]]);
  });

  it('is not reported after it has announced that it is stopping', async () => {
    const { tick } = await start();
    await router.stopNode('n1', 60_000);
    expect(await tick(STRANDED_AFTER_MS, [1, 2])).toEqual([]);
  });

  it('sends the clients to another router for as long as it stays a leader', async () => {
    const { client, cut, tick } = await start();
    const publishRouters = (): void =>
      router.proxy.applyTopology({
        ...topologyOf([], []),
        full: false,
        routers: ['r1', 'r2'].map((id) => routerRecord(id)),
      });
    publishRouters();
    await cut(0);
    await tick(STRANDED_AFTER_MS, [1, 2]);
    await eventually('r1 leaves itself out', () => client.routers.at(-1)?.join() === 'r2');
    expect(router.proxy.whyNotReady()).toBeNull();
    router.apply(['n2', 'n2', 'n3', 'n3'], 2);
    publishRouters();
    await tick(SLOW_TICK_MS, [1, 2]);
    await eventually('r1 is back', () => client.routers.at(-1)?.join() === 'r1,r2');
    await cut(1);
    await tick(STRANDED_AFTER_MS, [2]);
    expect(router.proxy.whyNotReady()).toMatch(/cannot reach most nodes/);
  });

  it('never makes the only router unready', async () => {
    const { cut, tick } = await start();
    await cut(0);
    await cut(1);
    expect((await tick(STRANDED_AFTER_MS, [2])).at(-1)).toEqual(['n1', 'n2']);
    expect(router.proxy.whyNotReady()).toBeNull();
  });
});

describe.each([
  ['requests', { requestsMax: 8 }],
  ['bytes', { requestBytesMax: 85_000 }],
  ['requests of a stream', { streamRequestsMax: 8 }],
])('the limit on %s', (_, limits) => {
  const LARGE = { put: { value: Buffer.alloc(11_000), codec: 1, ttlMs: 0 }, timeLeftMs: 60_000 };

  /** Leaves a put unanswered at the leader of each of `partitions` for STUCK_AFTER_MS. */
  async function stall({ state, nodes, send }: Awaited<ReturnType<typeof start>>, partitions: number[]) {
    for (const partition of partitions) {
      state.mute.add(LEADERS[partition]!);
      send(put, partition, LARGE);
      await eventually('the put at its node', () => nodes[partition]!.requests().length > 0);
    }
    state.now += STUCK_AFTER_MS;
    const { clockReads } = state;
    await eventually('two sweeps', () => state.clockReads >= clockReads + 4);
  }

  it.each(['does not answer', 'is disconnected', 'is missing'])(
    'is half free for other partitions while a leader %s',
    async (fault) => {
      const test = await start({ limits });
      const { send, result } = test;
      if (fault === 'does not answer') await stall(test, [0]);
      else if (fault === 'is disconnected') await test.cut(0);
      else router.apply([null, 'n2', 'n3', 'n3'], 2);
      const flood = Array.from({ length: 20 }, () => send(put, 0, LARGE));
      expect(await result(flood.at(-1)!)).toBe('OVERLOADED');
      expect(router.proxy.stats().requests).toBe(4);
      const others = [1, 2, 3].map((partition) => send(put, partition, LARGE));
      expect(await Promise.all(others.map(result))).toEqual(['ok', 'ok', 'ok']);
    },
  );

  it.each([
    ['one request waits at a node that answers later ones', 2, 'ok'],
    ['such requests are half of those at the node', 1, 'OVERLOADED'],
  ])('has a reserve only against a stuck node: %s', async (_, recentCount, expected) => {
    const { state, nodes, send, result } = await start({ limits });
    state.mutePuts = true;
    send(put, 0, LARGE);
    expect(await result(send(get, 0))).toBe('ok');
    state.now += STUCK_AFTER_MS - 1;
    for (let n = 0; n < 3; n += 1) send(put, n < recentCount ? 0 : 1, LARGE);
    await eventually('all puts at their nodes', () => nodes.flatMap((node) => node.requests()).length === 5);
    state.now += 1;
    const { clockReads } = state;
    await eventually('two sweeps', () => state.clockReads >= clockReads + 4);
    expect(await result(send(get, 0))).toBe(expected);
  });

  it('has no reserve while all nodes are equally slow', async () => {
    const test = await start({ limits });
    await stall(test, [0, 1, 2]);
    for (let n = 0; n < 4; n += 1) test.send(put, 0, LARGE);
    await eventually('all puts at n1', () => test.nodes[0]!.requests().length === 5);
  });
});

// A limitation of G13 (docs/concepts/guarantees.md). Node n3 leads the partitions 2 and 3.
describe('while the writes of one partition get no answer', () => {
  const NODE_REQUESTS_MAX = 8;

  async function flood() {
    const test = await start({ limits: { nodeRequestsMax: NODE_REQUESTS_MAX } });
    test.state.mutePuts = true;
    const puts = Array.from({ length: 20 }, () => test.send(put, 2));
    await eventually('the puts at n3', () => test.nodes[2]!.requests().length > 0);
    return { ...test, puts };
  }

  it.fails("their node's queue keeps room for its other partitions", async () => {
    const { send, result } = await flood();
    expect(await result(send(get, 3))).toBe('ok');
  });

  it('other nodes serve, and their node refuses requests only until one of the writes ends', async () => {
    const { nodes, puts, send, result } = await flood();
    const gets = [0, 1, 3].map((partition) => send(get, partition));
    expect(await Promise.all(gets.map(result))).toEqual(['ok', 'ok', 'OVERLOADED']);
    expect(router.proxy.stats().requests).toBe(NODE_REQUESTS_MAX);
    nodes[2]!.sessions[0]?.connection.reply([receiptReply(nodes[2]!.requests()[0]!)]);
    expect(await result(puts[0]!)).toBe('ok');
    expect(await result(send(get, 3))).toBe('ok');
  });
});
