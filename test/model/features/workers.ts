/**
 * Workers whose first delivery of a message ends early: by closing, by a timeout, or by an error that controls the retry.
 * The message must then return with the right attempt, and only its second delivery may take effect.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Message } from '../../../src/client/index.ts';
import type { Actor } from '../actor.ts';
import type { Feature, World } from '../world.ts';

const NAME = 'interrupted';
/** The possible attempts of the second delivery. A timeout does not count during a failover. */
const NEXT_ATTEMPTS = { grace: [1], client: [1], timeout: [1, 2], later: [2], permanent: [1] };
type Ending = keyof typeof NEXT_ATTEMPTS;
/** No claim expires during a run. */
const WORKER = { backoffMs: 0, claimMs: 12 * 3_600_000, onError: () => {} };

/** Resolves with a delivery that has ended in the given way, once its worker has closed. */
async function deliverAndEnd(world: World, ending: Ending): Promise<Message> {
  const { PermanentError, RetryLaterError } = world.build.sdk;
  const db = world.connect();
  const closeFromOutside = AsyncLocalStorage.bind(() => db.close());
  let first: Message | undefined;
  const handler = (message: Message): Promise<never> => {
    first = message;
    // A handler that itself closes its client is not aborted.
    if (ending === 'client') void closeFromOutside();
    else void worker.close(ending === 'grace' ? { graceMs: 5 } : {});
    if (ending === 'permanent') throw new PermanentError('the handler gives up');
    if (ending === 'later') throw new RetryLaterError('the handler is busy', { delayMs: 20 });
    return new Promise(() => {});
  };
  const handlerTimeoutMs = ending === 'timeout' ? 5 : undefined;
  const worker = db.queue(NAME).consume(handler, { ...WORKER, handlerTimeoutMs });
  await worker.done;
  await first!.complete((tx) => tx.keyspace(NAME).increment(first!.id)).catch(() => undefined);
  await db.close();
  return first!;
}

async function interrupt(world: World, actor: Actor): Promise<void> {
  const ending = actor.pick(Object.keys(NEXT_ATTEMPTS) as Ending[]);
  const expect = (holds: boolean, text: string): void =>
    void world.history.expect(holds, 'wrong queue', `after the ending "${ending}", ${text}`);
  const queue = actor.db.queue(NAME);
  await queue.send(ending);
  const { id } = await deliverAndEnd(world, ending);
  const wasDead = await queue.deadLetters.retry(id);
  expect(wasDead === (ending === 'permanent'), `${id} was ${wasDead ? 'a' : 'no'} dead letter`);
  const worker = queue.consume(({ attempt, complete }) => {
    expect(NEXT_ATTEMPTS[ending].includes(attempt), `${id} came with attempt ${attempt}`);
    void worker.close();
    return complete((tx) => tx.keyspace(NAME).increment(id));
  }, WORKER);
  await worker.done;
  const times = await actor.db.keyspace(NAME).get(id);
  expect(times === 1, `${id} was completed ${times} times`);
}

export function workers(world: World): Feature {
  return {
    actions: {
      'interrupt a handler': {
        weight: 2,
        isExclusive: true,
        needsCalm: true,
        run: (actor) => interrupt(world, actor),
      },
    },
  };
}
