/** Clients that keep running while their cluster is replaced by a new one at the same address. */
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../lab/chaos/cluster/ports.ts';
import { connect } from '../../src/client/index.ts';
import { KeyvRingkeep } from '../../src/keyv/index.ts';
import { type OperatedCluster, openCluster } from '../support/cluster.ts';

const OPTIONS = { requestTimeoutMs: 60_000 };
const REFUSAL = {
  code: 'WRONG_CLUSTER',
  message: expect.stringMatching(
    /127\.0\.0\.1:\d+ .*first connected.*restart the program or create a new client/,
  ),
};

async function replace(old: OperatedCluster, inBetween = (): void => {}): Promise<OperatedCluster> {
  await old.close();
  inBetween();
  return openCluster({ nodes: 1, port: Number(new URL(old.url).port) });
}

it.each(['routed', 'direct'] as const)(
  'a %s client refuses the new cluster and says what to do',
  async (mode) => {
    const old = await openCluster({ nodes: 1, port: await freePort() });
    const db = connect(old.url, { mode, ...OPTIONS });
    onTestFinished(() => db.destroy());
    for (let value = 0; value < 20; value++) await db.put('a', value);
    const watch = db.watch();
    await watch.ready();
    const watchEnd = watch[Symbol.asyncIterator]()
      .next()
      .catch((error: unknown) => error);
    const fresh = (await replace(old)).connect(OPTIONS);

    expect(await watchEnd).toMatchObject(REFUSAL);
    await expect(db.put('a', 2)).rejects.toMatchObject({ ...REFUSAL, outcome: 'not_applied' });
    await expect(db.get('a')).rejects.toMatchObject(REFUSAL);
    await expect(db.admin.hot()).rejects.toMatchObject(REFUSAL);
    expect(await fresh.count()).toBe(0);
    await expect(fresh.watch('', { from: watch.token }).ready()).rejects.toThrow('another cluster');
  },
);

it('a Keyv store continues with the new cluster only with acceptNewCluster', async () => {
  const old = await openCluster({ nodes: 1, port: await freePort() });
  const strict = new KeyvRingkeep(old.url, { throwOnErrors: true });
  const following = new KeyvRingkeep(old.url, { throwOnErrors: true, acceptNewCluster: true });
  for (const store of [strict, following]) {
    onTestFinished(() => store.disconnect());
    store.namespace = 'pages';
    await store.set('a', 'old');
  }
  // A client may reconnect once more after its last call, and so find the new cluster without any call failing.
  // Only a call that is already pending is certain to discover it.
  let discovery: Promise<unknown> | undefined;
  const replaced = await replace(old, () => {
    discovery = following.get('a').catch((error: unknown) => error);
  });
  const fresh = replaced.connect(OPTIONS);

  expect(await discovery).toMatchObject(REFUSAL);
  for (let calls = 0; calls < 2; calls++) await expect(strict.get('a')).rejects.toMatchObject(REFUSAL);
  expect(await following.get('a')).toBeUndefined();
  expect(await following.set('a', 'new')).toBe(true);
  expect(await fresh.keyspace('keyv:pages').get('a')).toBe('new');
  expect(() => new KeyvRingkeep(fresh, { acceptNewCluster: true })).toThrow('requires a URL');
});
