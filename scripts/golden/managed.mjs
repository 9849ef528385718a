/** The queue, the consumer group and the collection of golden samples. Each has the name `sample`. */
import { setTimeout as delay } from 'node:timers/promises';

/** Its stack is fixed, because dead letters store it. */
const FAILURE = Object.assign(new Error('failed'), { stack: 'Error: failed\n    at handle (app.js:1:1)' });

/** Polls until `isReached` resolves with true. */
export async function until(isReached) {
  while (!(await isReached())) await delay(10);
}

/** Leaves messages in every state. One stays claimed for as long as `db` is open. */
export async function putQueue(db) {
  const queue = db.queue('sample');
  await queue.send('dead', { group: 'first' });
  await queue.send('claimed', { group: 'second' });
  await queue.send('behind the claim', { group: 'second' });
  const hang = new Promise(() => {});
  queue.consume(({ value }) => (value === 'dead' ? Promise.reject(FAILURE) : hang), {
    attemptsMax: 1,
  });
  await until(async () => {
    const { active, dead } = await queue.stats();
    return active === 1 && dead === 1;
  });
  await queue.send('ready'.padEnd(600), { idempotencyKey: 'once' });
  await db.queue('sample', { codec: 'json' }).send('delayed', { delayMs: 1_000 });
}

/** Leaves a group of the prefix `order:` without members, whose dead letter is the change of `order:1`. */
export async function putGroup(db) {
  const consumer = db.consume('order:', { group: 'sample', attemptsMax: 1 }, () => Promise.reject(FAILURE));
  await consumer.ready();
  await db.put('order:1', { amount: 2 });
  await until(async () => (await db.group('sample').stats()).dead === 1);
  await consumer.close();
}

/** Leaves a collection with a unique, a compound and an array index, and returns their definitions. */
export async function putCollection(db) {
  const indexes = {
    email: { on: 'email', unique: true },
    byCity: { on: ['city', 'age'] },
    tags: { on: 'tags', each: true },
  };
  const users = db.collection('sample', { indexes });
  await users.put('ada', { email: 'ada@example.com', city: 'Paris', age: 35, tags: ['poetry'] });
  await users.put('ada', { email: 'ada@example.com', city: 'London', age: 36, tags: ['maths'] });
  await users.put('alan', { email: 'alan@example.com', city: 'London', age: 41, tags: ['maths', 'chess'] });
  return indexes;
}
