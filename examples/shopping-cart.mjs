/**
 * A shopping cart that two regions change while they are cut off from each other. Afterwards both show the same cart.
 *
 *     node examples/shopping-cart.mjs
 *
 * It starts both regions in its own process, so it needs no cluster.
 */
import assert from 'node:assert/strict';
import { linkRegions, startCluster } from 'ringkeep/testing';

/** Each item is a key of its own, so changes to different items never conflict. */
const cartOf = (db, user) => db.shared('carts').setAt(`{${user}}:`);

const [eu, us] = [await startCluster({ nodes: 1 }), await startCluster({ nodes: 1 })];
try {
  const links = await linkRegions({ eu, us });
  const [laptop, phone] = [cartOf(eu.connect(), 'ada'), cartOf(us.connect(), 'ada')];
  await laptop.add('tea');
  await laptop.add('jam');
  await links.settle();

  await links.cut();
  await phone.add('milk');
  await phone.add('tea');
  await laptop.delete('tea');
  await laptop.delete('jam');
  console.log('Cut off:', { eu: await laptop.members(), us: await phone.members() });

  await links.heal();
  const carts = { eu: await laptop.members(), us: await phone.members() };
  console.log('Connected again:', carts);
  // The tea stays, because its removal had not seen the second addition.
  assert.deepEqual(carts, { eu: ['milk', 'tea'], us: ['milk', 'tea'] });
} finally {
  await Promise.all([eu.close(), us.close()]);
}
