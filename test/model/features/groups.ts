/** Consumer groups whose handlers fail now and then, and whose members join and leave. */
import { once } from 'node:events';
import { type GroupChange, RetryLaterError } from '../../../src/client/index.ts';
import { Feed } from '../feeds.ts';
import { SPACES, TAGS } from '../keys.ts';
import { type Feature, TIMEOUT_MS, type World } from '../world.ts';

const LEDGER = 'ledger';
const RETRIES = { attemptsMax: Infinity, backoffMs: 1, backoffMsMax: 20, onError: () => {} };

export function groups({ history }: World): Feature {
  return {
    actions: {
      'consumer group': {
        weight: 1.5,
        needsCalm: true,
        async run(parent) {
          const actor = parent.fork();
          const [space, snapshot, completes, group] = [
            actor.pick(SPACES),
            actor.chance(0.75),
            actor.chance(0.5),
            actor.id(),
          ];
          // A transaction for each change could not keep up with all keys.
          const feed = new Feed(
            parent,
            'consumer group',
            space,
            completes ? actor.pick(TAGS) : undefined,
            snapshot,
          );
          let completions = 0;
          /** True once the handlers of the first member wait until they are aborted. */
          let isHanging = false;
          const handle = async (change: GroupChange): Promise<void> => {
            if (change.attempt === 1 && actor.chance(0.1)) throw new Error('the handler fails once');
            if (change.attempt === 1 && actor.chance(0.05))
              throw new RetryLaterError('the handler is busy', { delayMs: 5 });
            if (!completes) return feed.addAtLeastOnce(change);
            await change.complete((tx) => actor.db.keyspace(LEDGER).within(tx).increment(group));
            completions++;
            feed.add(change);
          };
          const options = {
            group,
            snapshot,
            leaseMs: TIMEOUT_MS,
            handlerTimeoutMs: 2 * TIMEOUT_MS,
            ...RETRIES,
          };
          const join = () => actor.keyspace(space).consume(feed.prefix, options, handle);
          const members = [
            actor
              .keyspace(space)
              .consume(
                feed.prefix,
                (change) => (isHanging ? once(change.signal, 'abort') : handle(change)),
                options,
              ),
            join(),
          ];
          const lifetime = async (): Promise<void> => {
            await Promise.all(members.map((member) => member.ready()));
            feed.onReady();
            await feed.catchUp();
            isHanging = actor.chance(0.5);
            // Other actors write during this call, so that some handlers are running afterwards.
            await actor.db.group(group).stats();
            await members[0]!.close({ graceMs: isHanging ? actor.pick([0, 50]) : undefined });
            await feed.catchUp();
          };
          const closed = lifetime().finally(() => Promise.all(members.map((member) => member.close())));
          await Promise.all([closed, ...members.map(({ done }) => done)]);
          const effects = (await actor.db.keyspace(LEDGER).get(group)) ?? 0;
          history.expect(
            effects === completions,
            'wrong feed',
            `${completions} completions of a group had ${effects} effects`,
          );
          await actor.db.group(group).delete();
        },
      },
    },
  };
}
