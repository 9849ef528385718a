/**
 * Contention ends when its cause ends. The SDK sends orders with slow functions to a simulated cluster, at fixed
 * intervals that do not depend on the replies. After a disturbance, they must become as fast as they were before it.
 */
import { afterEach, expect, it, vi } from 'vitest';
import { createClient } from '../../src/client/api/client.ts';
import type { ConnectOptions, RingkeepClient, Transaction } from '../../src/client/index.ts';
import { Cluster, drawShape } from './cluster.ts';
import { isEstablished, runUntil } from './run.ts';
import { World } from './world.ts';

vi.mock('node:crypto', async (original) => ({
  ...(await original<object>()),
  randomBytes: (length: number) => Buffer.from(Array.from({ length }, () => Math.random() * 256)),
}));

const INTERVAL_MS = 50;
const LOOKUP_MS = 150;
const { random } = Math;

afterEach(() => {
  Math.random = random;
  vi.useRealTimers();
});

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** Starts a cluster, and makes its world the source of this process's time and random numbers. */
function startCluster(): Cluster {
  const world = new World(1);
  const size = { nodes: 3, replicationFactor: 3, partitions: 3, zones: 1, spares: 0, controllers: 1 };
  const shape = drawShape(world, { ...size, transactions: true, datagrams: false, sessionWindowMs: 600_000 });
  const cluster = new Cluster(world, shape, {
    hasCurrentVersions: true,
    hasProductionWindows: true,
    hasProductionTimeouts: true,
    storeReadMs: 0.2,
    core: { walRetentionBytes: 100_000_000 },
  });
  Object.defineProperty(cluster, 'hasOldSessions', { value: false });
  cluster.network.profile = { ...cluster.baseProfile, delayMsMax: 0.5 };
  for (const server of [...cluster.nodes, ...cluster.controllers]) server.start();
  runUntil(cluster, 10_000, 'the cluster is formed', () => isEstablished(cluster));
  vi.useFakeTimers({
    now: Math.floor(cluster.nodes[0]!.wallMs),
    toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance', 'Date'],
  });
  performance.eventLoopUtilization = () => ({ idle: 1, active: 0, utilization: 0 });
  Math.random = () => world.random.next();
  return cluster;
}

function connect(
  { sessions, routers }: Cluster,
  id: string,
  options: Partial<ConnectOptions> = {},
): RingkeepClient {
  const { openStream, watchTopology } = sessions.connector(id);
  return createClient(
    { watchTopology, openStream: (address, ...rest) => openStream(address.split(':')[0]!, ...rest) },
    `ringkeep://${routers.map((router) => `${router.id}:1`)}`,
    { discover: false, ...options },
  );
}

/** Advances the time of the cluster and of this process together, until `task` has settled. */
async function simulate<R>({ world }: Cluster, task: Promise<R>): Promise<R> {
  let hasEnded = false;
  void Promise.allSettled([task]).then(() => {
    hasEnded = true;
  });
  while (!hasEnded) {
    if (world.now > 200_000) throw new Error('the orders do not end');
    world.run(world.now + 1);
    vi.advanceTimersByTime(1);
    await new Promise(setImmediate);
  }
  return task;
}

async function addOne(tx: Transaction, key: string): Promise<void> {
  tx.put(key, ((await tx.get<number>(key)) ?? 0) + 1);
}

/** What an order does after it has read the price and its account. Each adds 1 to `total`. */
type Order = (tx: Transaction, id: number, db: RingkeepClient) => unknown;

const countLast: Order = (tx, id) => {
  tx.put(`order:${id}`, 1);
  tx.increment('total');
};
const takeNumber: Order = (tx) => addOne(tx, 'total');

interface Load {
  readonly name: string;
  readonly order: Order;
  readonly clientCount?: number;
  /** The orders use this many accounts in rotation. By default, each has its own. */
  readonly accounts?: number;
  /** The extra time that a request takes to reach the cluster. */
  readonly distanceMs?: number;
  /** The time within which the backlog must have gone. */
  readonly recoveryMs?: number;
}

const LOADS: Load[] = [
  { name: 'increment a counter first', order: (tx) => tx.increment('total') },
  { name: 'increment a counter last, from three clients', order: countLast, clientCount: 3, accounts: 20 },
  { name: 'increment a counter from far away', order: countLast, distanceMs: 45, recoveryMs: 10_000 },
  { name: 'take the next number', order: takeNumber, accounts: 20 },
  { name: 'take the next number, from three clients', order: takeNumber, clientCount: 3 },
  {
    name: 'scan before they take the next number',
    async order(tx, id) {
      for (let part = 0; part < 20; part++) await tx.scan(`{cart:${id}}:${part}`).next();
      await addOne(tx, 'total');
    },
  },
  {
    name: 'write a large value beside a counter',
    order(tx, id) {
      tx.put(`invoice:${id}`, Buffer.alloc(70_000));
      tx.increment('total');
    },
  },
  {
    name: 'send to one group of a queue, and replace one document',
    order(tx, id, db) {
      tx.increment('total');
      tx.queue('invoices').send(id, { group: 'all' });
      db.collection('latest').within(tx).put('order', { id });
    },
  },
];

interface Shop {
  readonly cluster: Cluster;
  readonly rival: RingkeepClient;
  lookupMs: number;
  /** The id of the latest order. */
  lastId: number;
  accountOf(id: number): string;
  place(): void;
}

const DISTURBANCES: Record<string, (shop: Shop) => Promise<unknown>> = {
  'ten conflicts': async (shop) => {
    for (let count = 0; count < 10; count++) {
      void shop.rival.put(shop.accountOf(shop.lastId - 1), 1);
      await sleep(INTERVAL_MS);
    }
  },
  'a burst, during which a key changes that all have read': async (shop) => {
    for (let count = 0; count < 50; count++) shop.place();
    await sleep(2 * LOOKUP_MS);
    await shop.rival.put('price', 2);
  },
  'slow lookups': async (shop) => {
    for (shop.lookupMs = 2_150; shop.lookupMs > LOOKUP_MS; shop.lookupMs -= INTERVAL_MS)
      await sleep(INTERVAL_MS);
  },
  'an outage': async ({ cluster: { network, nodes } }) => {
    for (const from of nodes) for (const to of nodes) network.cut(from.id, to.id);
    await sleep(2_000);
    network.heal();
  },
};

it.each(LOADS)('orders that $name recover from each disturbance', async (load) => {
  const { order, clientCount = 1, accounts = Infinity, distanceMs = 0, recoveryMs = 5_000 } = load;
  const cluster = startCluster();
  const clients = Array.from({ length: clientCount }, (_, at) => connect(cluster, `shop${at}`));
  for (const router of cluster.routers) cluster.network.slowDown('shop0', router.id, distanceMs);
  const pending = new Set<number>();
  const errors: unknown[] = [];
  /** The number of orders in a row that have taken less than two lookups, and so have run once. */
  let quickCount = 0;
  const shop: Shop = {
    cluster,
    rival: connect(cluster, 'rival'),
    lookupMs: LOOKUP_MS,
    lastId: 0,
    accountOf: (id) => `account:${id % accounts}`,
    place() {
      const id = ++shop.lastId;
      const db = clients[id % clientCount]!;
      const startedAt = performance.now();
      pending.add(id);
      db.transaction(async (tx) => {
        await tx.getMany(['price', shop.accountOf(id)]);
        await sleep(shop.lookupMs);
        await order(tx, id, db);
        tx.put(shop.accountOf(id), 0);
      })
        .catch((error) => errors.push(error))
        .finally(() => {
          pending.delete(id);
          quickCount = performance.now() - startedAt < 2 * LOOKUP_MS ? quickCount + 1 : 0;
        });
    },
  };
  const expectCalm = async (after: string): Promise<void> => {
    const endsAt = performance.now() + recoveryMs;
    const isCalm = (): boolean => quickCount >= 10 && pending.size <= (2 * LOOKUP_MS) / INTERVAL_MS;
    for (quickCount = 0; !isCalm() && performance.now() < endsAt; ) await sleep(INTERVAL_MS);
    expect(isCalm(), `${pending.size} orders are pending after ${after}`).toBe(true);
  };
  const trade = async (): Promise<void> => {
    await Promise.all([...clients, shop.rival].map((db) => db.ready()));
    const arrivals = setInterval(shop.place, INTERVAL_MS);
    await expectCalm('the start');
    for (const [disturbance, disturb] of Object.entries(DISTURBANCES)) {
      await disturb(shop);
      await expectCalm(disturbance);
    }
    clearInterval(arrivals);
    await Promise.all(clients.map((db) => db.close()));
    expect(errors).toEqual([]);
    expect(await shop.rival.get('total')).toBe(shop.lastId);
  };
  await simulate(cluster, trade());
});

it('commits a function whose keys are busy in each of its phases', async () => {
  const cluster = startCluster();
  const [db, rival] = [connect(cluster, 'shop'), connect(cluster, 'rival')];
  const keys = ['a', 'b', 'c', 'd', 'e'];
  let runs = 0;
  const readSlowly = async (tx: Transaction): Promise<void> => {
    runs++;
    for (const key of keys) await addOne(tx, key).then(() => sleep(40));
  };
  setInterval(() => void Promise.allSettled(keys.map((key) => rival.put(key, 0))), 20);
  await simulate(cluster, db.transaction(readSlowly));
  expect(runs).toBeGreaterThan(1);
  expect(runs).toBeLessThanOrEqual(5);
});

it.each<[string, (tx: Transaction, db: RingkeepClient) => Promise<unknown>]>([
  ['for its turn at a late read', (tx) => sleep(10).then(() => addOne(tx, 'total'))],
  ['for a nested call', (_tx, db) => db.update('total', (total = 0) => Number(total) + 1)],
])('does not time out a function that waits in a moving queue %s', async (_, body) => {
  const cluster = startCluster();
  const db = connect(cluster, 'shop', { requestTimeoutMs: 1_000 });
  await simulate(cluster, db.ready());
  // These take the slots, so that the others are queued.
  const first = Array.from({ length: 32 }, () => db.transaction((tx) => tx.get('other')));
  const queued = Array.from({ length: 300 }, () => db.transaction((tx) => body(tx, db)));
  await simulate(cluster, Promise.all([...first, ...queued]));
  expect(performance.now()).toBeGreaterThan(1_500);
  expect(await simulate(cluster, db.get('total'))).toBe(300);
});

it('gets through a burst whose functions hold a pool while they wait for their turns', async () => {
  const cluster = startCluster();
  const db = connect(cluster, 'shop');
  let pool: Promise<unknown> = Promise.resolve();
  const withConnection = (work: () => Promise<unknown>): Promise<unknown> => {
    pool = pool.then(() => sleep(2)).then(work);
    return pool;
  };
  const body = async (tx: Transaction): Promise<void> => {
    await withConnection(() => addOne(tx, 'total'));
    await withConnection(async () => {});
  };
  await simulate(cluster, Promise.all(Array.from({ length: 30 }, () => db.transaction(body))));
  expect(performance.now()).toBeLessThan(8_000);
});

it('leaves no turn behind when calls are aborted, lose a race or hang at a late read', async () => {
  const cluster = startCluster();
  const db = connect(cluster, 'shop', { requestTimeoutMs: 4_000 });
  await simulate(cluster, db.ready());
  const controller = new AbortController();
  const calls = Array.from({ length: 30 }, (_, at) => {
    let runs = 0;
    const body = async (tx: Transaction): Promise<unknown> => {
      await sleep(10);
      if (++runs > 1 && at % 3 === 1) return Promise.race([tx.get('total'), sleep(1)]);
      await addOne(tx, 'total');
      return runs > 1 && at === 5 ? new Promise(() => {}) : null;
    };
    return db.transaction(body, at % 3 === 0 ? { signal: controller.signal } : {}).then(
      () => 'ok',
      ({ code }) => code,
    );
  });
  setTimeout(() => controller.abort(), 100);
  const results = await simulate(cluster, Promise.all(calls));
  expect(results.splice(5, 1)).toEqual(['DEADLINE_EXCEEDED']);
  expect(new Set(results)).toEqual(new Set(['ok', 'CANCELLED']));
  const { turns, openBytes, heldBytes } = db.context.scheduler;
  expect([turns.isEmpty, openBytes, heldBytes]).toEqual([true, 0, 0]);
});
