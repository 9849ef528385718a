/**
 * A queue whose messages are cancelled and replaced while a worker takes them, and which is paused at times. Each message
 * belongs to a *series* of one actor, which sends a message, replaces it, and may cancel the last one.
 */
import type { Message, Queue, Worker } from '../../../src/client/index.ts';
import type { Actor } from '../actor.ts';
import { putOf } from '../operations.ts';
import { collect, type Feature, type World } from '../world.ts';

const QUEUE = 'timers';
/** The completion of a message increments the key with its value in this keyspace. */
const EFFECTS = 'timer-effects';
const YEAR_MS = 365 * 86_400_000;

export function cancellation({ history, until, fail }: World): Feature {
  /** The number of times that each value must be completed. */
  const expected = new Map<string, number>();
  /** The values that were sent during the current pause. */
  const heldBack = new Set<string>();
  /** Undefined for releases up to 4ca8b4d2, which have none of these calls. */
  let worker: Worker | undefined;
  const queueOf = ({ db }: Pick<Actor, 'db'>): Queue<string> => db.queue(QUEUE);

  async function handle(actor: Actor, { value, complete }: Message<string>): Promise<void> {
    history.expect(!heldBack.has(value), 'wrong queue', `${value} was delivered during a pause`);
    if (actor.chance(0.2)) throw new Error('the handler fails');
    await complete((tx) => tx.keyspace(EFFECTS).increment(value));
  }

  async function cancel(actor: Actor, selector: Parameters<Queue['cancel']>[0]): Promise<boolean> {
    if (actor.chance(0.5)) return queueOf(actor).cancel(selector);
    const slot = actor.slot();
    const [value, began] = [actor.document(slot), performance.now()];
    const isCancelled = await actor.db.transaction((tx) => {
      tx.keyspace(slot.space.keyspace).put(slot.key, value);
      return tx.queue(QUEUE).cancel(selector);
    });
    history.add('transaction with a cancellation', began, { writes: [putOf(slot, value)] });
    return isCancelled;
  }

  async function runSeries(actor: Actor): Promise<void> {
    if (worker === undefined) return;
    const key = actor.chance(0.5) ? actor.id() : undefined;
    const send = async (replaces?: string) => {
      const [value, aheadMs] = [actor.id(), actor.pick([-1_000, 20, YEAR_MS])];
      const options = { at: Date.now() + aheadMs, group: actor.pick([undefined, 'g', 'h']), key, replaces };
      expected.set(value, 1);
      return { value, mustWait: aheadMs === YEAR_MS, ...(await queueOf(actor).send(value, options)) };
    };
    const record = ({ value, mustWait }: { value: string; mustWait: boolean }, isCancelled = false): void => {
      history.expect(isCancelled || !mustWait, 'lost message', `the waiting message ${value} was not found`);
      if (isCancelled) expected.set(value, 0);
    };
    const first = await send();
    const second = await send(key === undefined ? first.id : undefined);
    record(first, second.replaced);
    if (second.mustWait || actor.chance(0.5))
      record(second, await cancel(actor, key !== undefined && actor.chance(0.7) ? { key } : second.id));
  }

  async function pause(actor: Actor): Promise<void> {
    if (worker === undefined) return;
    const [queue, value] = [queueOf(actor), actor.id()];
    await queue.pause();
    heldBack.add(value);
    expected.set(value, 1);
    await queue.send(value);
    history.expect((await queue.stats()).paused === true, 'wrong queue', 'stats do not show the pause');
    heldBack.clear();
    await queue.resume();
  }

  return {
    async start(actor) {
      if (queueOf(actor).cancel === undefined) return;
      await queueOf(actor).send('kept', { key: 'kept', delayMs: YEAR_MS });
      const options = {
        concurrency: 4,
        attemptsMax: Infinity,
        backoffMs: 10,
        backoffMsMax: 50,
        claimMs: 10_000,
        onError: () => {},
      };
      worker = queueOf(actor).consume((message) => handle(actor, message), options);
      worker.done.catch((error) => fail('worker', error));
    },
    actions: {
      'replace and cancel': { weight: 2, run: runSeries },
      'pause a queue': { weight: 0.5, isExclusive: true, run: pause },
    },
    async inspect(copy) {
      if (worker === undefined) return;
      history.expect(
        await queueOf(copy).cancel({ key: 'kept' }),
        'lost message',
        `${copy.label} lacks a message with a key`,
      );
    },
    async finish({ db }) {
      if (worker === undefined) return;
      const rows = db.keyspace(`@queue:${QUEUE}`);
      await until(async () => (await rows.count('next:')) === 0 && (await rows.count('schedule:')) === 1);
      await worker.close();
      const effects = new Map(
        (await collect(db.keyspace(EFFECTS).scan())).map(({ key, value }) => [key, Number(value)]),
      );
      for (const [value, wanted] of expected) {
        const times = effects.get(value) ?? 0;
        history.expect(
          times === wanted,
          times < wanted ? 'lost message' : 'repeated message',
          `${value} was completed ${times} times instead of ${wanted}`,
        );
      }
      const left = await Promise.all(['body:', 'key:', 'meta:'].map((prefix) => rows.count(prefix)));
      history.expect(
        `${left}` === '1,1,0',
        'leaked rows',
        `one message is left, with ${left} body, key and group rows`,
      );
    },
  };
}
