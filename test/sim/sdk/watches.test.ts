/** Runs many watches of the SDK, most of which sleep, amid failovers. */
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, vi } from 'vitest';
import type { RingkeepClient, Watch } from '../../../src/client/index.ts';
import { createRandom } from '../../../src/common/random.ts';
import { Watches } from '../../../src/node/core/reads/index.ts';
import { numbers } from '../../support/consumers.ts';
import { SEED } from '../../support/scale.ts';
import { soon } from '../../support/wait.ts';
import { VirtualCluster } from './virtual-cluster.ts';

const cluster = new VirtualCluster({ nodes: 3, partitions: 6 });

interface Follower {
  watch: Watch;
  /** The values that have arrived for each key, in their order. */
  readonly seen: Record<string, unknown[]>;
}

async function follow(db: RingkeepClient, prefix: string, previous?: Follower): Promise<Follower> {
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
      const polls = vi.spyOn(Watches.prototype, 'add');
      const { token } = followers[0]!.watch;
      for (const at of numbers(40)) await Promise.all([db.put(`other${at}`, at), delay(500)]);
      const ownPolls = polls.mock.calls.filter(([, { watch }]) => !watch!.subscription);
      polls.mockRestore();
      expect(ownPolls).toHaveLength(0);
      expect(followers[0]!.watch.token).not.toBe(token);
      await db.put('w150:k', 1);
      await delay(100);
      expect(followers.flatMap(({ seen }) => Object.entries(seen))).toEqual([['w150:k', [1]]]);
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
          // One watch is busy, and the others mostly sleep.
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
