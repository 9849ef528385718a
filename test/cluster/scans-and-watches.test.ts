/**
 * Tests the SDK's guarantees for scans and watches while nodes are killed, join and leave. The simulation
 * covers the possible orders of events.
 */
import { expect, it } from 'vitest';
import { connect, type RingkeepClient } from '../../src/client/index.ts';
import { type OperatedCluster, openCluster } from '../support/cluster.ts';
import { eventually } from '../support/wait.ts';

const TIMEOUT_MS = 60_000;

async function withClient(
  cluster: OperatedCluster,
  direct: boolean,
  use: (db: RingkeepClient) => Promise<void>,
) {
  const options = { requestTimeoutMs: TIMEOUT_MS };
  const db = direct
    ? connect({ endpoints: cluster.nodes.map(({ address }) => address), mode: 'direct', ...options })
    : connect(cluster.url, options);
  try {
    await use(db);
  } finally {
    await db.close();
  }
}

const named = (at: number): string => `key:${`${at}`.padStart(5, '0')}`;

/** Keeps writing keys that scans meet among the others, until the function that it returns is called. */
function churn(keyspace: Pick<RingkeepClient, 'put' | 'delete'>): () => Promise<void> {
  let goes = true;
  const run = async (): Promise<void> => {
    for (let at = 0; goes; at = (at + 7) % 3_000) {
      await keyspace.put(`${named(at)}.new`, at);
      await keyspace.delete(`${named((at + 1_500) % 3_000)}.new`);
    }
  };
  const running = [run(), run(), run()];
  return async () => {
    goes = false;
    await Promise.all(running);
  };
}

it('scans return every key once and in order, in both directions, while a node dies and another joins', async () => {
  const cluster = await openCluster({ partitions: 6 });
  const expected = Array.from({ length: 3_000 }, (_, at) => named(at));
  await withClient(cluster, false, async (db) => {
    await db.putMany(expected.map((key, at) => [key, at] as const));
    const stop = churn(db);
    const check = async (reverse: boolean): Promise<void> => {
      const found: string[] = [];
      let last: Buffer | null = null;
      for await (const { key, keyBytes, value } of db.scan('key:', { reverse, pageBytes: 4_096 })) {
        const bytes = Buffer.from(keyBytes);
        if (last !== null) expect(Math.sign(Buffer.compare(last, bytes)), key).toBe(reverse ? 1 : -1);
        last = bytes;
        if (key.endsWith('.new')) continue;
        expect(named(value as number)).toBe(key);
        found.push(key);
      }
      expect(found).toEqual(reverse ? expected.toReversed() : expected);
    };
    let scans = 0;
    let goes = true;
    const scanning = (async () => {
      for (; goes; scans += 1) await check(scans % 2 === 1);
    })();
    const [first] = cluster.nodes;
    await first!.kill();
    await eventually(
      'scans without a node',
      (missing) => (scans >= 2 ? true : missing(`${scans}`)),
      TIMEOUT_MS,
    );
    await first!.restart();
    await cluster.addNode();
    const before = scans;
    await eventually(
      'scans afterwards',
      (missing) => (scans >= before + 2 ? true : missing(`${scans}`)),
      TIMEOUT_MS,
    );
    goes = false;
    await scanning;
    await stop();
    expect(await db.count('key:', { gte: named(10), lt: named(20) })).toBeGreaterThanOrEqual(10);
  });
});

/** Writes 1, 2, 3, … to a key of its own until it is stopped; resolves with the last number. */
async function count(db: RingkeepClient, key: string, goes: () => boolean): Promise<number> {
  let number = 0;
  while (goes()) {
    number += 1;
    await db.put(key, number);
  }
  return number;
}

it.each([
  ['routed', false],
  ['direct', true],
])(
  'a watch delivers every change once and in order while leaders are killed, and resumes from its token (%s)',
  async (_, direct) => {
    const cluster = await openCluster({ partitions: 6 });
    await withClient(cluster, direct, async (db) => {
      const told = new Map<string, number[]>();
      let token = '';
      let changes = db.watch<number>('count:');
      await changes.ready();
      const follow = async (): Promise<void> => {
        for await (const { key, value } of changes) {
          told.set(key, [...(told.get(key) ?? []), value!]);
          token = changes.token;
        }
      };
      let following = follow();
      let goes = true;
      const keys = Array.from({ length: 12 }, (_unused, at) => `count:${at}`);
      const counting = Promise.all(keys.map((key) => count(db, key, () => goes)));
      for (const node of cluster.nodes.slice(0, 2)) {
        await node.kill();
        const before = [...told.values()].flat().length;
        await eventually(
          'news of every key after a kill',
          (missing) => {
            const now = [...told.values()].flat().length;
            return now > before + 500 ? true : missing(`${now - before}`);
          },
          TIMEOUT_MS,
        );
        // The next watch begins where the loop of this one has ended, wherever that is.
        changes.close();
        await following;
        changes = db.watch<number>('count:', { from: token });
        following = follow();
        await node.restart();
      }
      goes = false;
      const last = await counting;
      await eventually('the last changes', (missing) => {
        const left = keys.filter((key, at) => told.get(key)?.at(-1) !== last[at]);
        return left.length === 0 ? true : missing(left.join(', '));
      });
      changes.close();
      await following;
      for (const [at, key] of keys.entries())
        expect(told.get(key), key).toEqual(
          Array.from({ length: last[at]! }, (_unused, number) => number + 1),
        );
    });
  },
);
