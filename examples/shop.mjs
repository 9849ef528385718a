/**
 * A small shop. Each order is a saga of three steps: reserve the goods, charge the customer, and ship. If a step is
 * refused or keeps failing, the earlier steps are undone. A step commits its effect, its event and the message for
 * the next step in one transaction, so workers may be killed at any moment. A consumer group builds a read model
 * from the events.
 *
 *     npm start                          # in another terminal; or: npx ringkeep up --ephemeral
 *     node examples/shop.mjs             # empties the shop, and handles 12 orders in this process
 *
 *     node examples/shop.mjs work        # only a worker; start several, and kill some
 *     node examples/shop.mjs order 100   # only places orders, and waits until workers have handled them
 *
 * RINGKEEP_URL names another cluster than that of this machine.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from 'ringkeep';

const PRICES = { tea: 3, coffee: 5 };
const CUSTOMERS = ['ada', 'ben', 'cleo'];
const SHIPPING_ATTEMPTS = 3;

const db = connect(process.env.RINGKEEP_URL ?? 'ringkeep://127.0.0.1:7400');
const shop = db.keyspace('example-shop');
const STEPS = 'example-shop-steps';
const GROUP = 'example-shop-view';
/** The read model has one document for each order, and the counters `view:` in the shop's keyspace. */
const orders = db.collection('example-shop-orders', { indexes: { byCustomer: { on: ['customer', 'id'] } } });

/** Subtracts from a counter, unless it has too little. */
async function take(tx, key, amount) {
  if ((await tx.get(key)) < amount) return false;
  tx.increment(key, -amount);
  return true;
}

/** Each step changes the store, and returns its event and the next step, if there is one. */
const saga = {
  async reserve(tx, { product, amount }) {
    return (await take(tx, `stock:${product}`, amount)) ? ['reserved', 'charge'] : ['sold-out'];
  },
  async charge(tx, { customer, total }) {
    if (!(await take(tx, `balance:${customer}`, total))) return ['declined', 'release'];
    tx.increment('takings', total);
    return ['charged', 'ship'];
  },
  ship: () => ['shipped'],
  // The remaining steps compensate for those above, in reverse order.
  abandon: () => ['undeliverable', 'refund'],
  refund(tx, { customer, total }) {
    tx.increment('takings', -total);
    tx.increment(`balance:${customer}`, total);
    return ['refunded', 'release'];
  },
  release(tx, { product, amount }) {
    tx.increment(`stock:${product}`, amount);
    return ['released'];
  },
};

/** Stores an order's event and sends its next step. The {tag} keeps the order's events in one partition. */
function record(tx, order, number, [type, step]) {
  tx.put(`event:{${order.id}}:${number}`, { type, order, isLast: step === undefined });
  if (step !== undefined) tx.queue(STEPS).send({ step, order, number: number + 1 });
}

/** Stands for another company's API. It may be called twice for one order, so a real one needs the id as an idempotency key. */
async function bookCarrier({ id, city }, attempt) {
  await delay(20);
  if (city === 'Atlantis') throw new Error(`no route to ${city}`);
  if (id % 4 === 0 && attempt === 1) throw new Error('the carrier is busy');
}

async function runStep({ value: { step, order, number }, attempt, complete }) {
  try {
    if (step === 'ship') await bookCarrier(order, attempt);
  } catch (error) {
    if (attempt < SHIPPING_ATTEMPTS) throw error;
    step = 'abandon';
  }
  await complete(async (transaction) => {
    const tx = transaction.keyspace(shop.name);
    // A message can arrive before its transaction's event is applied. This read waits for it, which keeps the events in order.
    await tx.get(`event:{${order.id}}:${number - 1}`);
    record(tx, order, number, await saga[step](tx, order));
  });
}

/** Appends and adds, which is correct only because `complete` takes effect exactly once. */
async function updateView({ type, value: event, complete }) {
  if (type !== 'put') return;
  const { order } = event;
  await complete(async (tx) => {
    const append = (known) => ({ ...order, history: [...(known?.history ?? []), event.type] });
    await orders.within(tx).update(`${order.id}`, append);
    if (event.type === 'shipped') tx.increment(`view:sold:${order.product}`, order.amount);
    if (event.isLast) tx.increment('view:ended');
  });
}

function work() {
  // An order must not be left half done, so no step becomes a dead letter.
  const retries = { attemptsMax: Number.POSITIVE_INFINITY, backoffMs: 100, backoffMsMax: 5_000 };
  const onError = (error) => console.log(`will retry: ${error.message}`);
  return [
    db.queue(STEPS).consume(runStep, { ...retries, onError, concurrency: 4, claimMs: 2_000 }),
    shop.consume('event:', { ...retries, onError, group: GROUP, snapshot: true, leaseMs: 2_000 }, updateView),
  ];
}

/** Supplies goods and money, though not enough for all orders. Then places the orders, and waits for their ends. */
async function placeOrders(count) {
  await shop.transaction((tx) => {
    tx.increment('stock:tea', 2 * count);
    tx.increment('stock:coffee', Math.ceil(count / 2));
    for (const customer of CUSTOMERS)
      tx.increment(`balance:${customer}`, customer === 'cleo' ? 1 : 5 * count);
  });
  let lastId = 0;
  for (let placed = 0; placed < count; placed++) {
    lastId = await shop.transaction(async (tx) => {
      const id = ((await tx.get('last-order')) ?? 0) + 1;
      tx.put('last-order', id);
      const [product, amount] = id % 2 === 0 ? ['coffee', 2] : ['tea', 1];
      const order = { id, customer: CUSTOMERS[id % 3], product, amount, total: amount * PRICES[product] };
      record(tx, { ...order, city: id % 7 === 0 ? 'Atlantis' : 'London' }, 0, ['placed', 'reserve']);
      return id;
    });
  }
  for await (const { value } of shop.watch('view:ended', { snapshot: true })) if (value >= lastId) break;
}

async function report() {
  for (const customer of CUSTOMERS) {
    console.log(`\nThe latest orders of ${customer}:`);
    for await (const { value } of orders.findRange('byCustomer', {
      prefix: [customer],
      reverse: true,
      limit: 4,
    })) {
      const { id, amount, product, history } = value;
      console.log(`  #${id} ${amount} ${product}:`.padEnd(18), history.join(' > '));
    }
  }
  console.log();
  for (const prefix of ['stock:', 'view:sold:', 'balance:', 'takings'])
    for await (const { key, value } of shop.scan(prefix)) console.log(key.padEnd(18), value);
}

async function emptyShop() {
  await db.group(GROUP).delete();
  for (const name of [`@queue:${STEPS}`, `@collection:${orders.name}`, shop.name])
    await db.keyspace(name).clear('');
}

const [, , command, count = '12'] = process.argv;
if (command === 'work') {
  work();
} else if (command === undefined || (command === 'order' && /^[1-9]\d*$/.test(count))) {
  if (command === undefined) await emptyShop();
  const workers = command === undefined ? work() : [];
  await placeOrders(Number(count));
  await report();
  await Promise.all(workers.map((worker) => worker.close()));
  await db.close();
} else {
  console.error('usage: node examples/shop.mjs [work | order COUNT]');
  process.exit(2);
}
