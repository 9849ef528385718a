/**
 * The sample of what applications leave behind (make-release.mjs): idempotency markers, a held lock, the entries of the
 * adapters, and data that later SDKs may refuse to create but must read. It has one node.
 */
import Keyv from 'keyv';
import { LEASE_TTL_MS_MAX, TTL_MS_MAX } from '../../dist/common/limits.js';
import { keepExpiries, note, noteExpiry, put, renew } from './contents.mjs';
import { until } from './managed.mjs';

/** Calls that a test repeats. The manifest has their text, because a marker holds a hash of its function's text. */
const IDEMPOTENT_CALLS = [
  (db) =>
    db.transaction(
      (tx) => {
        tx.increment('charged', 10);
        return 'receipt';
      },
      { idempotencyKey: 'charge' },
    ),
  (db) =>
    db
      .transact(
        ['a', 'b', 'c'].map((key) => ({ type: 'increment', key })),
        { idempotencyKey: 'transact' },
      )
      .then(({ applied }) => applied),
  (db) => db.increment('plain', 1, { idempotencyKey: 'plain' }).then(({ value }) => value),
  (db) => db.collection('carts').put('ada', { items: 1 }, { idempotencyKey: 'cart' }),
  (db) => db.collection('carts').put('alan', { items: 2 }, { idempotencyKey: 'cart' }),
  (db) =>
    db.collection('carts').update('ada', ({ items }) => ({ items: items + 1 }), { idempotencyKey: 'more' }),
  (db) => db.shared('shop').put('cart', 1, { idempotencyKey: 'put' }),
  (db) => db.shared('shop').update('cart', (items) => items + 1, { idempotencyKey: 'update' }),
  (db) => db.shared('shop').add('views', 1, { idempotencyKey: 'add' }),
  (db) => db.collection('carts').delete('alan', { idempotencyKey: 'leave' }),
  (db) =>
    db
      .queue('mails')
      .send('welcome', { idempotencyKey: 'mail' })
      .then(({ id }) => id),
];

async function putMarkers(db) {
  const calls = [];
  for (const call of IDEMPOTENT_CALLS) calls.push({ source: `${call}`, result: await call(db) });
  // A repeat that was applied again would undo these.
  await db.collection('carts').put('ada', { items: 7 });
  await db.collection('carts').put('alan', { items: 8 });
  return calls;
}

/** Leaves duplicates under a unique index that was never built, and under one whose build has failed. */
async function putUnbuiltIndexes(db) {
  const indexes = { email: { on: 'email', unique: true } };
  for (const name of ['unbuilt', 'building']) {
    await db.collection(name).put('ada', { email: 'ada@example.com' });
    await db.collection(name, { indexes }).put('eve', { email: 'ada@example.com' });
  }
  const error = await db
    .collection('building', { indexes })
    .buildIndexes()
    .catch((caught) => caught);
  if (error?.code !== 'UNIQUE_VIOLATION') throw new Error('the build has not found the duplicate');
  await db.collection('texts', { indexes }).put('ada', JSON.stringify({ email: 'ada@example.com' }));
}

/** Writes JSON with integers that a double cannot hold, also into an indexed field. */
async function putLargeIntegers(db) {
  const { rawJSON } = JSON;
  const ids = ['9007199254740993', '9223372036854775807', '-9223372036854775808'].map((id) => rawJSON(id));
  await db.keyspace('json', { codec: 'json' }).put('ids', { ids, count: 1 });
  const accounts = db.collection('accounts', { codec: 'json', indexes: { id: { on: 'id', unique: true } } });
  await accounts.put('exact', { id: ids[0] });
  // JSON prints this number as 1152921504606847000.
  await accounts.put('double', { id: 2 ** 60 });
}

/** Writes the entries of data format 7: `keepTtl`, and coalesced increments and conditions. */
async function putFormat7(db) {
  await put(db, 'far', 0, { value: 0 }, { ttlMs: TTL_MS_MAX });
  await noteExpiry(db, 'far');
  await put(db, 'renewed', 0, { value: 0 });
  await renew(db, 'renewed');
  await keepExpiries(db);
  const keys = Array.from({ length: 16 }, (_, at) => `claim:${at}`);
  await Promise.all(keys.map((key) => put(db, key, key, { value: key }, { ifAbsent: true })));
  await Promise.all(keys.map(() => db.increment('claims')));
  note(db, 'claims', { counter: `${keys.length}`, version: (await db.getEntry('claims')).version });
}

async function putAdapters(db, load) {
  const [{ KeyvRingkeep }, { RingkeepLevel }] = [
    await load('package/keyv.js'),
    await load('package/level.js'),
  ];
  await new Keyv({ store: new KeyvRingkeep(db), namespace: 'pages' }).set('home', { title: 'Home' });
  const level = new RingkeepLevel(db, { name: 'users', valueEncoding: 'json' });
  await level.put('ada', { born: 1815 });
  await level.sublevel('cities').put('london', 'England');
}

/** Fills the cluster. The markers and the lock are valid at `madeAt`, so a test sets the node's clock to that time. */
export async function makeApplication({ cluster, open, load }) {
  const url = await cluster.start();
  const db = await open(url);
  await putFormat7(db);
  await putUnbuiltIndexes(db);
  await putLargeIntegers(db);
  await putAdapters(db, load);
  const kill = cluster.serve(['region', 'run', '--name', 'eu', '--url', url]);
  await until(() => db.keyspace('@regions').get('members'));
  await kill();
  const calls = await putMarkers(db);
  const { fence } = await db.lock('report', { ttlMs: LEASE_TTL_MS_MAX });
  await cluster.exportAndKill(url);
  return { madeAt: Date.now(), calls, fence };
}
