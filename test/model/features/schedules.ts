/**
 * A schedule that fires every second, while the actors declare it again, respell its expression, and set and delete
 * others. Each occurrence up to its `lastAt` must take effect once, in the cluster and in every copy of one moment.
 */
import type { RingkeepClient, Worker } from '../../../src/client/index.ts';
import { type Closable, reportingBugs, supervise } from '../supervisor.ts';
import { collect, type Feature, type World } from '../world.ts';

const QUEUE = 'recurring';
/** The completion of an occurrence increments the key with its time in this keyspace. */
const EFFECTS = 'occurrences';
const EVERY_SECOND = ['* * * * * *', '0-59 * * * * *'];
const RARELY = { cron: '0 0 29 2 *' };
const CLAIM_MS = 10_000;

export function schedules(world: World): Feature {
  const { faults, history, fail, until } = world;
  let workers: Closable[] = [];
  let firstAt = 0;
  let created = 0;

  function startWorker(db: RingkeepClient): Worker {
    return db
      .queue(QUEUE)
      .consume(
        ({ occurrence, complete }) => complete((tx) => tx.keyspace(EFFECTS).increment(`${occurrence!.at}`)),
        {
          concurrency: 8,
          attemptsMax: Infinity,
          backoffMs: 10,
          backoffMsMax: 50,
          claimMs: faults?.leaseMs ?? CLAIM_MS,
          onError: reportingBugs(world),
        },
      );
  }

  /** Lets `running` handle the remaining messages of a series that has ended at `lastAt`, and checks the effects. */
  async function check(
    label: string,
    db: RingkeepClient,
    running: readonly Closable[],
    lastAt: number | null,
  ): Promise<void> {
    const queue = db.queue(QUEUE);
    await until(async () => Object.values(await queue.stats()).every((count) => count === 0));
    await Promise.all(running.map((worker) => worker.close()));
    const effects = new Map(
      (await collect(db.keyspace(EFFECTS).scan())).map(({ key, value }) => [key, value]),
    );
    for (let at = firstAt; at <= (lastAt ?? 0); at += 1_000) {
      const times = effects.get(`${at}`) ?? 0;
      effects.delete(`${at}`);
      history.expect(
        times === 1,
        times === 0 ? 'lost message' : 'repeated message',
        `${label} ran the occurrence ${at} ${times} times`,
      );
    }
    history.expect(
      effects.size === 0,
      'wrong queue',
      `${label} ran at ${[...effects.keys()]}, which are no occurrences`,
    );
  }

  return {
    async start({ db }) {
      firstAt = (await db.queue(QUEUE).schedules.set('tick', null, { cron: EVERY_SECOND[0]! })).nextAt;
      workers = [1, 2].map(() => supervise(world, 'worker of schedules', startWorker));
    },
    actions: {
      'declare a schedule again': {
        weight: 0.5,
        async run(actor) {
          const options = { cron: actor.pick(EVERY_SECOND), group: actor.pick([undefined, 'ticks']) };
          await actor.db.queue(QUEUE).schedules.set('tick', null, options);
        },
      },
      'set, list and delete a schedule': {
        weight: 0.3,
        async run({ db }) {
          const [all, name] = [db.queue(QUEUE).schedules, `rare ${created++}`];
          const isListed = async (): Promise<boolean> =>
            (await collect(all.list())).some(({ value }) => value === name);
          await all.set(name, name, RARELY);
          const isRight = (await isListed()) && (await all.delete(name)) && !(await isListed());
          history.expect(
            isRight,
            'wrong queue',
            `the schedule ${name} was not listed exactly while it existed`,
          );
        },
      },
    },
    async inspect({ label, cluster, db, isMoment }) {
      if (!isMoment) return;
      // Catching up in every copy would make a slow run slower still.
      const tick = (await collect(db.queue(QUEUE).schedules.list())).find(({ name }) => name === 'tick');
      await db.queue(QUEUE).schedules.delete('tick');
      await cluster.advance(2 * CLAIM_MS);
      const worker = startWorker(db);
      worker.done.catch((error) => fail(`worker of schedules in ${label}`, error));
      await check(label, db, [worker], tick?.lastAt ?? null);
    },
    async finish({ db }) {
      const { lastAt } = await db.queue(QUEUE).schedules.set('tick', null, RARELY);
      await check('the cluster', db, workers, lastAt);
    },
  };
}
