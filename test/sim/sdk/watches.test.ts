/** Runs many watches of the SDK, most of which are idle, amid failovers. */
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import type { RingkeepClient, Watch } from '../../../src/client/index.ts';
import { createRandom } from '../../../src/common/random.ts';
import { ClientRequests } from '../../../src/node/core/client-requests.ts';
import { Subscriptions, Watches } from '../../../src/node/core/reads/index.ts';
import { numbers } from '../../support/consumers.ts';
import { SEED } from '../../support/scale.ts';
import { soon } from '../../support/wait.ts';
import { VirtualCluster } from './virtual-cluster.ts';

const PARTITIONS = 6;
const cluster = new VirtualCluster({ nodes: 3, partitions: PARTITIONS });

interface Follower {
  watch: Watch;
  /** The values that have arrived for each key, in their order. */
  readonly seen: Record<string, unknown[]>;
}

async function follow(
  db: Pick<RingkeepClient, 'watch'>,
  prefix: string,
  previous?: Follower,
): Promise<Follower> {
  previous?.watch.close();
  const watch = db.watch(prefix, { from: previous?.watch.token });
  const seen = previous?.seen ?? {};
  await watch.ready();
  void (async () => {
    for await (const { key, value } of watch) seen[key] = [...(seen[key] ?? []), value];
  })();
  return { watch, seen };
}

describe.each(['routed', 'direct'] as const)('in the mode %s', (mode) => {
  it('idle watches make no requests of their own, and get a change at once', () =>
    cluster.run(async () => {
      const db = cluster.connect({ mode });
      const followers = await Promise.all(numbers(200).map((at) => follow(db, `w${at}:`)));
      await delay(100);
      const [reads, polls] = [vi.spyOn(Watches.prototype, 'add'), vi.spyOn(Subscriptions.prototype, 'poll')];
      const { token } = followers[0]!.watch;
      for (const at of numbers(40)) await Promise.all([db.put(`other${at}`, at), delay(500)]);
      const [readCount, ranges] = [
        reads.mock.calls.length,
        polls.mock.calls.map(([, poll]) => poll.subscription!.ranges),
      ];
      vi.restoreAllMocks();
      expect([readCount, ranges.flat()]).toEqual([0, []]);
      // Each node reports the progress of its logs once a second.
      expect(ranges.length).toBeLessThanOrEqual(20 * cluster.nodes.length);
      expect(followers[0]!.watch.token).not.toBe(token);
      await db.put('w150:k', 1);
      await delay(100);
      expect(followers.flatMap(({ seen }) => Object.entries(seen))).toEqual([['w150:k', [1]]]);
      await db.close();
    }));

  it('watches that resume one after the other share a few passes over the log', () =>
    cluster.run(async () => {
      const db = cluster.connect({ mode });
      const stopped = await Promise.all(numbers(300).map((at) => follow(db, `w${at}:`)));
      for (const { watch } of stopped) watch.close();
      for (const at of numbers(600)) await db.put(at % 2 ? `w${at >> 1}:k` : `other${at}`, at);
      for (const { id } of cluster.nodes) cluster.slow(id, 2);
      const reads = vi.spyOn(Watches.prototype, 'add');
      const resumed = await Promise.all(
        stopped.map((each, at) => delay(at / 10).then(() => follow(db, `w${at}:`, each))),
      );
      await soon(() => expect(resumed.filter(({ seen }) => Object.keys(seen).length !== 1)).toEqual([]));
      const passes = reads.mock.calls.filter(([, { watch }]) => !watch!.now).length / PARTITIONS;
      vi.restoreAllMocks();
      expect(passes).toBeLessThanOrEqual(10);
      await db.close();
    }));

  it('watches get only the changes of their own keyspace, whatever its name begins with', () =>
    cluster.run(async () => {
      const db = cluster.connect({ mode });
      const spaces = ['a', 'a\0', 'a\0b', 'ab'].map((name) => db.keyspace(name));
      const followers = await Promise.all(spaces.map((space) => follow(space, '')));
      for (const [at, space] of spaces.entries()) await space.put('b\0', at);
      await delay(100);
      expect(followers.map(({ seen }) => seen)).toEqual(spaces.map((_, at) => ({ 'b\0': [at] })));
      await db.close();
    }));

  it('a watch whose loop has stopped costs no traffic, and later gets all its changes', () =>
    cluster.run(async () => {
      const db = cluster.connect({ mode });
      const [live, stalled] = [await follow(db, 'live'), db.watch('large')];
      await stalled.ready();
      const changes = stalled[Symbol.asyncIterator]();
      const write = (): Promise<unknown> => db.put('large', Buffer.alloc(100_000));
      await Promise.all([changes.next(), write()]);
      for (const _ of numbers(8)) await write().then(() => delay(10));
      const replies = vi.spyOn(ClientRequests.prototype, 'reply');
      for (const at of numbers(5)) await Promise.all([write(), db.put('live', at), delay(100)]);
      const sent = replies.mock.calls.flatMap(([, { changes: page }]) => page?.changes ?? []);
      vi.restoreAllMocks();
      expect(new Set(sent.map(({ key }) => Buffer.from(key).toString()))).toEqual(new Set(['live']));
      expect(live.seen).toEqual({ live: numbers(5) });
      const versions = new Set<number>();
      for (const _ of numbers(13)) versions.add((await changes.next()).value!.version);
      expect(versions.size).toBe(13);
      await db.close();
    }));

  it.each([
    ['kill', 'restart'],
    ['pause', 'resume'],
  ] as const)('every change arrives once and in order, although nodes %s and watches resume', (begin, end) =>
    cluster.run(async () => {
      const random = createRandom(SEED);
      const [writer, db] = [cluster.connect({ requestTimeoutMs: 60_000 }), cluster.connect({ mode })];
      const followers = await Promise.all(numbers(80).map((at) => follow(db, `w${at}:`)));
      const written = followers.map((): Follower['seen'] => ({}));
      const write = async (count: number): Promise<void> => {
        for (const value of numbers(count)) {
          // One watch is busy, and the others are mostly idle.
          const at = random.integer(2) * random.integer(followers.length);
          const key = `w${at}:${random.integer(8)}`;
          await Promise.all([
            writer.put(key, value),
            writer.put(`other${value}`, 0),
            delay(random.integer(150)),
          ]);
          written[at]![key] = [...(written[at]![key] ?? []), value];
          const resumed = random.integer(10 * followers.length);
          if (resumed < followers.length)
            followers[resumed] = await follow(db, `w${resumed}:`, followers[resumed]);
        }
      };
      const expectAll = (): void => expect(followers.map(({ seen }) => seen)).toEqual(written);
      for (const node of cluster.nodes) {
        await write(20);
        node[begin]();
        await write(20);
        await delay(2_000);
        expectAll();
        await node[end]();
      }
      await write(20);
      await soon(expectAll);
      await db.close();
    }),
  );
});
