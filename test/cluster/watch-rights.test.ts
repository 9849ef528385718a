/** The watches of one client share their requests, but each has its own rights, and its keyspace's rate limit. */
import { expect, it } from 'vitest';
import type { Watch } from '../../src/client/index.ts';
import { startWithUsers } from '../support/cluster-users.ts';
import { numbers } from '../support/consumers.ts';
import { outcomeOf } from '../support/secure-cluster.ts';
import { soon } from '../support/wait.ts';

const DENIED = expect.stringMatching(/^PERMISSION_DENIED/);

/** Iterates over a watch, and collects its keys. */
function follow(watch: Watch): { keys: string[]; outcome: Promise<string> } {
  const keys: string[] = [];
  const read = async (): Promise<void> => {
    for await (const { key } of watch) keys.push(key);
  };
  return { keys, outcome: outcomeOf(read()) };
}

it('refuses and ends only the watches whose right is missing', async () => {
  const { admin, addUser, run } = await startWithUsers();
  const { db } = await addUser('ada', 'watch --prefix kept', 'watch --prefix revoked');
  const prefixes = numbers(30).map((at) => `${['kept', 'revoked', 'never'][at % 3]}${at}:`);
  const watches = prefixes.map((prefix) => db.watch(prefix));
  expect(await Promise.all(watches.map((watch) => outcomeOf(watch.ready())))).toEqual(
    prefixes.map((prefix) => (prefix.startsWith('never') ? DENIED : 'allowed')),
  );
  const [kept, revoked] = [0, 1].map((kind) => watches.filter((_, at) => at % 3 === kind).map(follow));
  const writeAll = (name: string) => Promise.all(prefixes.map((prefix) => admin.put(prefix + name, 1)));
  const counts = (followed: typeof kept) => new Set(followed!.map(({ keys }) => keys.length));
  await writeAll('before');
  await soon(() => expect(counts([...kept!, ...revoked!])).toEqual(new Set([1])));
  await run('role disallow ada watch --prefix revoked');
  await writeAll('after');
  expect(await Promise.all(revoked!.map(({ outcome }) => outcome))).toEqual(revoked!.map(() => DENIED));
  await soon(() => expect(counts(kept)).toEqual(new Set([2])));
  expect(counts(revoked)).toEqual(new Set([1]));
});

it('holds back only the changes of a keyspace that is over its byte limit, and loses none', async () => {
  const { admin, addUser, run } = await startWithUsers();
  const { db } = await addUser('ada', 'watch --keyspace logs', 'watch --keyspace shop');
  const watches = ['logs', 'shop'].map((name) => db.keyspace(name).watch('{t}'));
  await Promise.all(watches.map((watch) => watch.ready()));
  const keys = numbers(12).map((at) => `{t}${at}`);
  for (const key of keys) await admin.keyspace('logs').put(key, Buffer.alloc(400_000));
  await run('rate set --keyspace logs --bytes 200KiB');
  const [logs, shop] = watches.map(follow);
  await soon(() => expect(logs!.keys).not.toEqual([]));
  for (const [at, key] of keys.entries()) {
    await admin.keyspace('shop').put(key, 1);
    await soon(() => expect(shop!.keys).toHaveLength(at + 1));
  }
  expect(logs!.keys.length).toBeLessThan(keys.length);
  await run('rate remove --keyspace logs');
  await soon(() => expect(logs!.keys).toEqual(keys));
});
