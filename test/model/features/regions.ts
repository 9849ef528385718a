/**
 * Makes the cluster one of two regions, with the real services, and writes shared keyspaces in both. A primary cannot be a region,
 * so this takes the seeds without a standby.
 */
import { isDeepStrictEqual } from 'node:util';
import type { RingkeepClient } from '../../../src/client/index.ts';
import type { TestCluster } from '../../../src/testing/index.ts';
import type { Actor } from '../actor.ts';
import { type Stop, startService } from '../service.ts';
import { collect, type Feature, type RealWorld, TIMEOUT_MS } from '../world.ts';

const LISTS = ['a', 'b', 'c'];
/** Keys that are only written together. */
const PAIR = ['left', 'right'];

const union = (lists: readonly string[][]): string[] => [...new Set(lists.flat())].sort();

/** Resolves with the items of all lists, including their conflicts. */
async function readItems(db: RingkeepClient, scans: boolean): Promise<string[]> {
  const lists = db.shared<string[]>('lists');
  const entries = await (scans
    ? collect(lists.scan())
    : Promise.all(LISTS.map((key) => lists.getEntry(key))));
  return union(entries.flatMap((entry) => (entry ? [entry.value, ...entry.conflicts] : [])));
}

export function regions(world: RealWorld): Feature {
  const { build, cluster, history, until } = world;
  if (world.hasStandby || !('shared' in build.sdk.RingkeepClient.prototype)) return {};
  let other: TestCluster | undefined;
  let remote: RingkeepClient;
  let stops: Stop[] = [];
  const expect = (holds: boolean, text: string): void =>
    void history.expect(holds, 'wrong shared value', text);
  /** The items that each region has acknowledged or shown. It must never lose one. */
  const known = { eu: new Set<string>(), us: new Set<string>() };
  const drawRegion = (actor: Actor): { db: RingkeepClient; items: Set<string> } =>
    actor.chance(0.5) ? { db: actor.db, items: known.eu } : { db: remote, items: known.us };
  let additions = 0;

  async function readPair(db: RingkeepClient, label: string): Promise<unknown> {
    const [left, right] = await db.transaction((tx) =>
      Promise.all(PAIR.map((key) => tx.shared('pair').getEntry(key))),
    );
    expect(
      isDeepStrictEqual(left, right),
      `${label} has a part of a transaction: ${JSON.stringify([left, right])}`,
    );
    return left;
  }

  /** Waits until `to` has all that `from` has written. A transaction arrives after everything that it has read. */
  async function flush(from: RingkeepClient, to: RingkeepClient, id: string): Promise<void> {
    await from.transaction(async (tx) => {
      await Promise.all([
        collect(tx.shared('lists').scan()),
        collect(tx.shared('pair').scan()),
        tx.shared('lists').total('additions'),
      ]);
      tx.shared('flushes').put(id, true);
    });
    await until(async () => (await to.shared('flushes').get(id)) === true);
  }

  return {
    async start(actor) {
      other = await build.testing.startCluster({ nodes: 1, partitions: actor.between(1, 4) });
      remote = other.connect({ requestTimeoutMs: TIMEOUT_MS });
      const serve = (name: string, url: string, peer: string): Promise<Stop> =>
        startService(
          world,
          ['region', 'run', '--name', name, '--url', url, '--peer', peer, '--clean-every', '1s'],
          'following',
        );
      stops = await Promise.all([
        serve('eu', cluster.url, `us=${other.url}`),
        serve('us', other.url, `eu=${cluster.url}`),
      ]);
    },
    actions: {
      'shared update': {
        weight: 2,
        async run(actor) {
          const [{ db, items }, item] = [drawRegion(actor), actor.id()];
          const lists = db.shared<string[]>('lists');
          await lists.update(actor.pick(LISTS), (list = [], conflicts) =>
            union([list, ...conflicts, [item]]),
          );
          items.add(item);
          for (let tries = actor.between(1, 2); tries > 0; tries--)
            await lists.add('additions', 1, { idempotencyKey: item });
          additions++;
        },
      },
      'shared transaction': {
        weight: 1,
        async run(actor) {
          const [{ db }, value] = [drawRegion(actor), actor.chance(0.3) ? null : actor.id()];
          await readPair(db, 'a region');
          await db.transaction((tx) => {
            for (const key of PAIR)
              if (value === null) tx.shared('pair').delete(key);
              else tx.shared('pair').put(key, value);
          });
        },
      },
      'shared read': {
        weight: 1,
        async run(actor) {
          const { db, items } = drawRegion(actor);
          const before = [...items];
          const shown = await readItems(db, actor.chance(0.5));
          const lost = before.filter((item) => !shown.includes(item));
          expect(lost.length === 0, `a region has lost the items ${lost}`);
          for (const item of shown) items.add(item);
        },
      },
    },
    async inspect({ db, label, isMoment }) {
      if (isMoment) await readPair(db, label);
    },
    async finish({ db }) {
      // The failure of the start is among the findings.
      if (stops.length === 0) return;
      await Promise.all([flush(db, remote, 'eu'), flush(remote, db, 'us')]);
      const expected = [union([[...known.eu, ...known.us]]), additions, await readPair(db, 'eu')];
      for (const [name, region] of Object.entries({ eu: db, us: remote })) {
        const state = [
          await readItems(region, true),
          await region.shared('lists').total('additions'),
          await readPair(region, name),
        ];
        expect(
          isDeepStrictEqual(state, expected),
          `${name} ends with ${JSON.stringify(state)}, not ${JSON.stringify(expected)}`,
        );
      }
      await Promise.all(stops.map((stop) => stop()));
      await other?.close();
    },
    close: async () => other?.close(),
  };
}
