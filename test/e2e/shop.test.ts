/** Runs examples/shop.mjs while its workers and the nodes are killed, and audits the shop afterwards. */
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { connect, type Keyspace } from '../../src/client/index.ts';
import { runProgram } from '../support/command.ts';
import { collect, numbers, statsReach } from '../support/consumers.ts';
import { startCluster } from '../support/processes.ts';
import { soon } from '../support/wait.ts';
import { WorkerProcess } from '../support/worker-process.ts';

const SHOP = fileURLToPath(new URL('../../examples/shop.mjs', import.meta.url));
const ORDERS = 120;
/** The stock that `shop.mjs order` supplies for that many orders. */
const STOCK = { tea: 2 * ORDERS, coffee: ORDERS / 2 };
const MONEY = { ada: 5 * ORDERS, ben: 5 * ORDERS, cleo: 1 };
const HISTORIES = [
  'placed reserved charged shipped',
  'placed reserved charged undeliverable refunded released',
  'placed reserved declined released',
  'placed sold-out',
];

interface Order {
  readonly id: number;
  readonly customer: string;
  readonly product: string;
  readonly amount: number;
  readonly total: number;
  readonly history: string[];
}

/** Returns the orders that the events describe, sorted by their ids. */
async function rebuildOrders(shop: Keyspace): Promise<Order[]> {
  const orders: Order[] = [];
  for await (const { value } of shop.scan('event:')) {
    const { type, order } = value as { type: string; order: Omit<Order, 'history'> };
    orders[order.id - 1] ??= { ...order, history: [] };
    orders[order.id - 1]!.history.push(type);
  }
  return orders;
}

function sum(orders: readonly Order[], field: 'amount' | 'total'): number {
  return orders.reduce((total, order) => total + order[field], 0);
}

it('ships or compensates every order, and loses neither goods nor money, while workers and nodes are killed', async () => {
  const cluster = await startCluster({ partitions: 12 });
  const db = connect(cluster.url);
  onTestFinished(() => db.destroy());
  const shop = db.keyspace('example-shop');
  const steps = db.queue('example-shop-steps');
  const ended = async (): Promise<unknown> => (await shop.get('view:ended')) ?? 0;
  const workers = numbers(2).map(() => new WorkerProcess(cluster, [SHOP, 'work']));
  const env = { ...process.env, RINGKEEP_URL: cluster.url };
  const ordering = runProgram(process.execPath, [SHOP, 'order', `${ORDERS}`], { env, timeoutMs: 150_000 });

  for (const [round, node] of cluster.nodes.entries()) {
    await soon(async () => expect(await ended()).toBeGreaterThan((round * ORDERS) / 5));
    expect(await ended(), 'orders that ended before the kills').toBeLessThan(ORDERS);
    await Promise.all([workers[round % 2]!.kill(), node.kill()]);
    await cluster.waitForFailover(node);
    await Promise.all([workers[(round + 1) % 2]!.kill(), node.start()]);
  }
  expect(await ordering).toMatchObject({ status: 0, stderr: '' });
  expect(workers).toMatchObject(numbers(2).map(() => ({ kills: 3, failures: [] })));
  await statsReach(steps);
  expect(await db.group('example-shop-view').stats()).toMatchObject({ lag: 0, dead: 0 });

  const orders = await rebuildOrders(shop);
  expect(orders).toHaveLength(ORDERS);
  expect([...new Set(orders.map(({ history }) => history.join(' ')))].sort()).toEqual(HISTORIES);

  const shipped = orders.filter(({ history }) => history.includes('shipped'));
  const view = db.collection('example-shop-orders', { indexes: { byCustomer: { on: ['customer', 'id'] } } });
  for (const [product, supplied] of Object.entries(STOCK)) {
    const sales = shipped.filter((order) => order.product === product);
    const sold = sum(sales, 'amount');
    expect(sold, product).toBeLessThanOrEqual(supplied);
    expect(await shop.getMany([`stock:${product}`, `view:sold:${product}`])).toEqual([supplied - sold, sold]);
  }
  for (const [customer, supplied] of Object.entries(MONEY)) {
    const isOwn = (order: Order): boolean => order.customer === customer;
    const paid = sum(shipped.filter(isOwn), 'total');
    expect(paid, customer).toBeLessThanOrEqual(supplied);
    expect(await shop.get(`balance:${customer}`), customer).toBe(supplied - paid);
    const found = await collect(view.find('byCustomer', customer));
    expect(found.map(({ value }) => value)).toEqual(orders.filter(isOwn));
  }
  expect(await shop.getMany(['takings', 'view:ended'])).toEqual([sum(shipped, 'total'), ORDERS]);
  expect(await view.verify()).toMatchObject({ ok: true, documents: ORDERS });
});
