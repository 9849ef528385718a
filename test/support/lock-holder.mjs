/**
 * A process that holds a lock, for tests that pause it: `node lock-holder.mjs URL NAME TTL_MS`. Every line
 * that it reads is written to the key of the lock's name, under its fence and whatever has become of the
 * lock. It prints the results as lines of JSON, and releases the lock when its input ends. It takes the
 * package by its name, as applications do, so `npm run build` comes first.
 */
import { createInterface } from 'node:readline';
import { connect } from 'ringkeep';

const [url, name, ttlMs] = process.argv.slice(2);
const say = (event) => process.stdout.write(`${JSON.stringify(event)}\n`);

const db = connect(url);
const lock = await db.lock(name, { ttlMs: Number(ttlMs) });
lock.signal.addEventListener('abort', () => say({ event: 'lost' }));
say({ event: 'held', token: lock.fence.token });
for await (const line of createInterface({ input: process.stdin })) {
  const { applied, fenced } = await db.put(name, line, { ifFence: lock.fence });
  say({ event: 'written', line, applied, fenced });
}
say({ event: 'released', held: await lock.release() });
await db.close();
