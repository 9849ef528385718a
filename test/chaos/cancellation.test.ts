/** Cancels and replaces messages, and pauses their queue, while workers, nodes and the router are killed, paused and cut off. */
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import {
  connect,
  type MessageSelector,
  type RingkeepClient,
  type SendOptions,
} from '../../src/client/index.ts';
import { createRandom, type Random } from '../../src/common/random.ts';
import { numbers, rowsOf, statsReach } from '../support/consumers.ts';
import { startCluster } from '../support/processes.ts';
import { SEED } from '../support/seed.ts';
import { WorkerProcess } from '../support/worker-process.ts';
import { RANDOM_FAULTS } from './consumers/faults.ts';
import { SETTINGS, untilSuccess } from './consumers/workload.ts';

const WORKER = fileURLToPath(new URL('cancellation/worker.mjs', import.meta.url));
const QUEUE = 'timers';
const SENDERS = 4;
const SERIES_PER_FAULT_MIN = 3;

/** Makes each call take effect once, by repeating it with an idempotency key. */
class Workload {
  /** The number of messages, whose values count from 0. */
  sent = 0;
  /** The values that waited for a far time, and were replaced. */
  readonly replaced = new Set<number>();
  readonly #db: RingkeepClient;
  readonly #random: Random = createRandom(SEED);

  constructor(db: RingkeepClient) {
    this.#db = db;
  }

  async send(options: SendOptions): Promise<{ value: number; id: string }> {
    const message = { value: this.sent++, id: '' };
    const all = { ...options, idempotencyKey: `${message.value}` };
    await untilSuccess('a send', async () => {
      message.id = (await this.#db.queue(QUEUE).send(message.value, all)).id;
    });
    return message;
  }

  async cancel(value: number, selector: MessageSelector): Promise<void> {
    await untilSuccess('a cancellation', () =>
      this.#db.transaction(async (tx) => {
        if (await tx.queue(QUEUE).cancel(selector)) tx.increment(`cancelled:${value}`);
      }),
    );
  }

  /** Replaces a message for tomorrow with one that is about due, and mostly races the workers to cancel that. */
  async runSeries(): Promise<void> {
    const random = this.#random;
    const key = random.next() < 0.5 ? `key:${this.sent}` : undefined;
    const drawGroup = (): string | undefined => [undefined, 'g', 'h'][random.integer(3)];
    const first = await this.send({ key, group: drawGroup(), at: Date.now() + 86_400_000 });
    const replaces = key === undefined ? first.id : undefined;
    const { value, id } = await this.send({
      key,
      replaces,
      group: drawGroup(),
      at: Date.now() + random.integer(100),
    });
    this.replaced.add(first.value);
    if (random.next() < 0.7) await this.cancel(value, key === undefined ? id : { key });
  }

  async runDuring(fault: Promise<void>): Promise<void> {
    let isOver = false;
    const run = async (): Promise<void> => {
      for (let done = 0; done < SERIES_PER_FAULT_MIN || !isOver; done++) await this.runSeries();
    };
    const ended = fault.finally(() => {
      isOver = true;
    });
    await Promise.all([ended, ...numbers(SENDERS).map(run)]);
  }
}

it('each message is completed, cancelled or replaced exactly once, and a pause outlasts kills', {
  timeout: 600_000,
}, async () => {
  const cluster = await startCluster({ partitions: 4, links: true, seed: SEED });
  const db = connect(cluster.url);
  onTestFinished(() => db.destroy());
  const queue = db.queue(QUEUE);
  const workers = numbers(2).map(() => new WorkerProcess(cluster, [WORKER, `${SETTINGS.claimMs}`]));
  const scene = { cluster, worker: workers[0]!, events: new Map<string, number>() };
  const workload = new Workload(db);
  await workload.send({});
  await statsReach(queue);
  for (const fault of Object.values(RANDOM_FAULTS)) await workload.runDuring(fault(scene));

  await untilSuccess('the pause', () => queue.pause());
  const firstHeld = workload.sent;
  for (const name of ['kill a worker', 'kill a node']) await workload.runDuring(RANDOM_FAULTS[name]!(scene));
  const values = numbers(workload.sent);
  const read = async (prefix: string): Promise<number[]> =>
    (await db.getMany(values.map((value) => prefix + value))).map((times) => Number(times ?? 0));
  expect((await read('completed:')).slice(firstHeld).filter(Boolean), 'completions in the pause').toEqual([]);
  await untilSuccess('the end of the pause', () => queue.resume());
  await statsReach(queue);

  const [completed, cancelled] = [await read('completed:'), await read('cancelled:')];
  const endsOf = (value: number): number =>
    completed[value]! + cancelled[value]! + Number(workload.replaced.has(value));
  const tally = [completed, cancelled].map((counts) => counts.filter(Boolean).length);
  console.log(`seed ${SEED}: ${values.length} messages, ${tally[0]} completed, ${tally[1]} cancelled`);
  expect(values.filter((value) => endsOf(value) !== 1)).toEqual([]);
  expect(tally).not.toContain(0);
  expect((await rowsOf(db, QUEUE)).filter((key) => !key.startsWith('meta:key:'))).toEqual([]);
  expect(workers.flatMap(({ failures }) => failures)).toEqual([]);
});
