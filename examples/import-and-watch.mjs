/**
 * Orders are imported, and another process keeps an index of what each product has sold: it watches what
 * changes, and saves how far it has come together with what it has made of it. So it may be killed at any moment,
 * and the next one goes on: no order is left out, none counts twice. Here that happens once, in the middle.
 *
 *     npx ringkeep up --ephemeral              # in another terminal
 *     node examples/import-and-watch.mjs       # some seconds
 *
 * RINGKEEP_URL names another cluster than that of this machine.
 */
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { connect } from 'ringkeep';

const ORDERS = 150;
const PRODUCTS = ['tea', 'coffee', 'cocoa'];

const db = connect(process.env.RINGKEEP_URL ?? 'ringkeep://127.0.0.1:7400');
const orders = db.keyspace('example-orders');
/** Its keys have one {tag}: what has one is written all at once, or not at all. */
const sales = db.keyspace('example-sales');
const TOKEN = '{sales}token';
const COUNTED = '{sales}orders';
const soldOf = (product) => `{sales}sold:${product}`;

/** Counts every order, once. Orders are only ever added here. */
async function follow() {
  for (;;) {
    const saved = await sales.getEntry(TOKEN);
    console.log(saved ? 'follows: goes on where the last one was' : 'follows: begins with what is there');
    // A token from long ago is refused with TOO_OLD: then delete the index, and begin with what is there.
    const changes = orders.watch('', saved ? { from: saved.value } : { snapshot: true });
    let unchanged = saved ? { ifVersion: saved.version } : { ifAbsent: true };
    for await (const { value: order } of changes) {
      // One write for each order keeps this short. Who has many collects some, and saves the last token.
      const { applied, version } = await sales.batch([
        { type: 'increment', key: soldOf(order.product), delta: order.amount },
        { type: 'increment', key: COUNTED },
        { type: 'put', key: TOKEN, value: changes.token, ...unchanged },
      ]);
      // Somebody else has written: perhaps the last write of one that is dead. Look again how far that was.
      if (!applied) break;
      unchanged = { ifVersion: version };
    }
  }
}

/** Writes JSON Lines. Those of a file are `createInterface({ input: createReadStream(path) })`. */
async function importOrders(lines) {
  const entries = [];
  const write = async () => {
    const results = await orders.putMany(entries.splice(0));
    console.log(`imports: ${results.length} orders`);
  };
  for await (const line of lines) {
    const order = JSON.parse(line);
    if (entries.push([order.id, order]) === 50) await write();
  }
  if (entries.length > 0) await write();
}

/** Resolves when so many orders have been counted. */
async function whenCounted(count) {
  for await (const { value } of sales.watch(COUNTED, { snapshot: true })) if (value >= count) return;
}

async function clear(keyspace) {
  const deletes = [];
  for await (const { key } of keyspace.keys()) deletes.push(keyspace.delete(key));
  await Promise.all(deletes);
}

async function demonstrate() {
  await Promise.all([clear(orders), clear(sales)]);
  const made = Array.from({ length: ORDERS }, (_, n) => {
    return { id: `order-${n}`, product: PRODUCTS[n % PRODUCTS.length], amount: 1 + (n % 7) };
  });
  const lines = made.map((order) => JSON.stringify(order));
  const startFollower = () => fork(fileURLToPath(import.meta.url), ['follow']);

  await importOrders(lines.slice(0, ORDERS / 2));
  const first = startFollower();
  const importing = importOrders(lines.slice(ORDERS / 2));
  await whenCounted(ORDERS / 3);
  first.kill('SIGKILL');
  await once(first, 'exit');
  console.log('follows: is killed');
  const second = startFollower();
  await Promise.all([importing, whenCounted(ORDERS)]);
  second.kill();
  await once(second, 'exit');

  for (const product of PRODUCTS) {
    const expected = made.reduce((sum, order) => sum + (order.product === product ? order.amount : 0), 0);
    const sold = await sales.get(soldOf(product));
    console.log(`${product}: ${sold} sold`);
    assert.equal(sold, expected);
  }
  await Promise.all([clear(orders), clear(sales)]);
  await db.close();
}

// A follower ends with the process that has started it.
process.once('disconnect', () => process.exit());
await (process.argv[2] === 'follow' ? follow() : demonstrate());
