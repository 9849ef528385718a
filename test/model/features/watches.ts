/**
 * Watches with and without an initial scan, which start amid transactions, and often stop and resume from
 * their token.
 */
import type { Actor } from '../actor.ts';
import { amid } from '../calls.ts';
import { Feed } from '../feeds.ts';
import { SPACES, TAGS } from '../keys.ts';
import type { Feature } from '../world.ts';

async function watch(parent: Actor): Promise<void> {
  const actor = parent.fork();
  const [space, snapshot, keysOnly] = [actor.pick(SPACES), actor.chance(0.75), actor.chance(0.3)];
  const feed = new Feed(parent, 'watch', space, actor.chance(0.3) ? actor.pick(TAGS) : undefined, snapshot);
  const stop = new AbortController();
  const options = { keysOnly, signal: stop.signal };
  let changes = actor.keyspace(space).watch(feed.prefix, { ...options, snapshot });
  await changes.ready();
  feed.onReady();
  const follow = async (): Promise<void> => {
    for (let resumes = actor.between(0, 4); ; resumes--) {
      let left = resumes > 0 ? actor.between(1, 6) : Infinity;
      for await (const change of changes) {
        feed.add(change);
        if (--left === 0) break;
      }
      if (stop.signal.aborted || actor.world.faults?.isKilled(actor.db)) return;
      if (left > 0) throw new Error('the watch has ended by itself');
      changes = actor.keyspace(space).watch(feed.prefix, { ...options, from: changes.token });
    }
  };
  const caughtUp = feed.catchUp(stop.signal).finally(() => stop.abort());
  await Promise.all([follow(), caughtUp]).finally(() => stop.abort());
}

export function watches(): Feature {
  const run = async (actor: Actor): Promise<void> => {
    await amid(actor, 'transact', () => Promise.all([actor.fork(), actor.fork()].map(watch)));
  };
  return { actions: { watch: { weight: 4, run } } };
}
