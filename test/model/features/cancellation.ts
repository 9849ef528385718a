/**
 * A queue whose messages are cancelled and replaced while a worker takes them, and which is paused at times. Each message
 * belongs to a *series* of one actor, which sends a message, replaces it, and may cancel the last one.
 */

import type { Message, Queue } from '../../../src/client/index.ts';
import type { Actor } from '../actor.ts';
import { recordWrite } from '../calls.ts';
import { putOf } from '../operations.ts';
import { spaceIn } from '../program.ts';
import { type Closable, reportingBugs, supervise } from '../supervisor.ts';
import { collect, type Feature, onDoubt, type World } from '../world.ts';

const QUEUE = 'timers';
/** The completion of a message increments the key with its value in this keyspace. */
const EFFECTS = 'timer-effects';
const YEAR_MS = 365 * 86_400_000;

export function cancellation(world: World): Feature {
  const { faults, history, until } = world;
  /** The number of times that each value must be completed. */
  const expected = new Map<string, number>();
  /** The values that a call with an unknown outcome may have sent or cancelled. */
  const doubtful = new Set<string | undefined>();
  /** True if a call with an unknown outcome may still end a pause. */
  let mayResume = false;
  /** The values that were sent during the current pause. */
  const heldBack = new Set<string>();
  let worker: Closable;
  const queueOf = ({ db }: Pick<Actor, 'db'>): Queue<string> => db.queue(QUEUE);

  async function handle(actor: Actor, { value, complete }: Message<string>): Promise<void> {
    history.expect(!heldBack.has(value), 'wrong queue', `${value} was delivered during a pause`);
    await faults?.disturb(actor.db);
    if (actor.chance(0.2)) throw new Error('the handler fails');
    await complete((tx) => tx.keyspace(EFFECTS).increment(value));
  }

  async function sendValue(actor: Actor, value: string, options?: Parameters<Queue['send']>[1]) {
    expected.set(value, 0);
    const receipt = await queueOf(actor)
      .send(value, options)
      .catch(onDoubt(() => doubtful.add(value)));
    expected.set(value, 1);
    return receipt;
  }

  async function cancel(actor: Actor, selector: Parameters<Queue['cancel']>[0]): Promise<boolean> {
    if (actor.chance(0.5)) return queueOf(actor).cancel(selector);
    const slot = actor.slot();
    const value = actor.document(slot);
    return recordWrite(history, 'transaction with a cancellation', putOf(slot, value), () =>
      actor.db.transaction((tx) => {
        spaceIn(actor, tx, slot.space).put(slot.key, value);
        return tx.queue(QUEUE).cancel(selector);
      }),
    );
  }

  async function runSeries(actor: Actor): Promise<void> {
    const key = actor.chance(0.5) ? actor.id() : undefined;
    const send = async (earlier?: { id: string; value: string }) => {
      // Amid faults, a series may end before it has cancelled its message.
      const [value, aheadMs] = [actor.id(), actor.pick([-1_000, 20, faults ? 3_000 : YEAR_MS])];
      const replaces = key === undefined ? earlier?.id : undefined;
      const options = { at: Date.now() + aheadMs, group: actor.pick([undefined, 'g', 'h']), key, replaces };
      const receipt = await sendValue(actor, value, options).catch(
        onDoubt(() => doubtful.add(earlier?.value)),
      );
      return { value, mustWait: aheadMs === YEAR_MS, ...receipt };
    };
    const record = ({ value, mustWait }: { value: string; mustWait: boolean }, isCancelled = false): void => {
      history.expect(isCancelled || !mustWait, 'lost message', `the waiting message ${value} was not found`);
      if (isCancelled) expected.set(value, 0);
    };
    const first = await send();
    const second = await send(first);
    record(first, second.replaced);
    if (!second.mustWait && actor.chance(0.5)) return;
    const selector = key !== undefined && actor.chance(0.7) ? { key } : second.id;
    record(second, await cancel(actor, selector).catch(onDoubt(() => doubtful.add(second.value))));
  }

  async function pause(actor: Actor): Promise<void> {
    const [queue, value] = [queueOf(actor), actor.id()];
    await queue.pause();
    if (!mayResume) heldBack.add(value);
    try {
      await sendValue(actor, value);
      const { paused } = await queue.stats();
      history.expect(paused === true || mayResume, 'wrong queue', 'stats do not show the pause');
    } finally {
      heldBack.clear();
      await queue.resume().catch(onDoubt(() => (mayResume = true)));
    }
  }

  return {
    async start(actor) {
      await queueOf(actor).send('kept', { key: 'kept', delayMs: YEAR_MS });
      const options = {
        concurrency: 4,
        attemptsMax: Infinity,
        backoffMs: 10,
        backoffMsMax: 50,
        claimMs: faults?.leaseMs ?? 10_000,
        onError: reportingBugs(world),
      };
      worker = supervise(world, 'worker', (db) =>
        queueOf({ db }).consume((message) => handle(actor.fork(db), message), options),
      );
    },
    actions: {
      'replace and cancel': { weight: 2, run: runSeries },
      'pause a queue': { weight: 0.5, isExclusive: true, run: pause },
    },
    async inspect(copy) {
      history.expect(
        await queueOf(copy).cancel({ key: 'kept' }),
        'lost message',
        `${copy.label} lacks a message with a key`,
      );
    },
    async finish({ db }) {
      await queueOf({ db }).resume();
      const rows = db.keyspace(`@queue:${QUEUE}`);
      await until(async () => (await rows.count('next:')) === 0 && (await rows.count('schedule:')) === 1);
      await worker.close();
      const effects = new Map(
        (await collect(db.keyspace(EFFECTS).scan())).map(({ key, value }) => [key, Number(value)]),
      );
      for (const [value, wanted] of expected) {
        const times = effects.get(value) ?? 0;
        history.expect(
          times === wanted || (doubtful.has(value) && times <= 1),
          times < wanted ? 'lost message' : 'repeated message',
          `${value} was completed ${times} times instead of ${wanted}`,
        );
      }
      // The rows that measure the time expire by themselves.
      const meta = (await collect(rows.keys('meta:'))).filter(({ key }) => !key.startsWith('meta:time:'));
      const left = [await rows.count('body:'), await rows.count('key:'), meta.length];
      history.expect(
        `${left}` === '1,1,0',
        'leaked rows',
        `one message is left, with ${left} body, key and meta rows`,
      );
    },
  };
}
