/** Calls with arguments that may be a mistake, but with which version 0.2.0 gave the intended result, still give it. */
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import type { RingkeepClient } from '../../src/client/index.ts';
import { type OperatedCluster, sharedCluster } from '../support/cluster.ts';

let cluster: OperatedCluster;
let db: RingkeepClient;
let warnings: string[];
const { signal } = new AbortController();
const people = () => db.collection('people', { indexes: { age: { on: 'age' } } });

/** Calls a method with arguments that its type does not have. */
function call<T>(object: T, method: keyof T, ...given: unknown[]): never {
  return Reflect.apply(object[method] as () => never, object, given) as never;
}

beforeAll(async () => {
  cluster = await sharedCluster({ nodes: 1, partitions: 2 });
});
afterAll(() => cluster.close());
beforeEach(async () => {
  db = cluster.connect();
  await Promise.all([db.put('a', 1), people().put('ada', { age: 36 })]);
  warnings = [];
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(`${text}`));
  return () => spy.mockRestore();
});

it.each<[string, () => unknown, unknown]>([
  ['each character', () => db.transaction((tx) => tx.getMany('az')), [1, undefined]],
  [
    'update in a transaction',
    () => db.transaction((tx) => call(people().within(tx), 'update', 'ada', () => ({ age: 1 }), { signal })),
    { age: 1 },
  ],
  ['not a boolean', () => call(db.group('absent'), 'reset', { snapshot: 0 }), false],
])('a call succeeds, and warns once with "%s"', async (text, run, result) => {
  expect([await run(), await run()]).toEqual([result, result]);
  expect(warnings).toEqual([expect.stringContaining(text)]);
});

it("a transaction's delete takes the arguments of forEach, and options that change nothing", async () => {
  await Promise.all([db.put('b', 1), db.put('c', 1)]);
  await db.transaction(async (tx) => {
    call(tx, 'delete', 'a', { ifVersion: (await tx.getEntry('a'))!.version });
  });
  await db.transaction((tx) => new Map([['name', 'b']]).forEach(tx.delete, tx));
  await db.transaction((tx) => call(tx, 'delete', 'c', { signal, ttlMs: 1, ifExists: true }));
  expect(await db.getMany(['a', 'b', 'c'])).toEqual([undefined, undefined, undefined]);
  expect(warnings).toEqual([expect.stringContaining('delete in a transaction ignores')]);
});

it('refuses a condition that does not hold for what the transaction has read, and a lock as options', async () => {
  for (const condition of [{ ifVersion: 2 ** 40 }, { ifAbsent: true }])
    await expect(
      db.transaction((tx) => tx.get('a').then(() => call(tx, 'delete', 'a', condition))),
    ).rejects.toThrow('there is no option');
  const lock = await db.lock('guard', { ttlMs: 60_000 });
  await expect(call(db, 'put', 'a', 2, lock)).rejects.toThrow('the options must be an object');
  await lock.release();
  expect(await db.get('a')).toBe(1);
});
