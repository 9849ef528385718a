/**
 * Checks G12 with real processes: messages, changes and indexes, while workers and nodes are killed, paused and cut off. The run
 * consists of rounds, each of which sends a part of the messages during one fault. Each message causes one change.
 * The seed decides the messages and the faults, but not their timing.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { connect, type IndexValue, type RingkeepClient } from '../../src/client/index.ts';
import { createRandom, type Random } from '../../src/common/random.ts';
import { keysOf, storageOf } from '../support/collections.ts';
import { collect, numbers } from '../support/consumers.ts';
import { type ProcessCluster, startCluster } from '../support/processes.ts';
import { sized } from '../support/scale.ts';
import { SEED } from '../support/seed.ts';
import { eventually, soon } from '../support/wait.ts';
import { WorkerProcess } from '../support/worker-process.ts';
import { AIMED_FAULTS, RANDOM_FAULTS } from './consumers/faults.ts';
import {
  FIRST_INDEXES,
  isGrouped,
  type Job,
  LANE_LENGTH,
  type Poison,
  planLane,
  SETTINGS,
  Sender,
  untilSuccess,
} from './consumers/workload.ts';

const MESSAGES = sized(3_000, 100_000);
const WORKER = fileURLToPath(new URL('consumers/worker.mjs', import.meta.url));
const WORKERS = 3;
const LANES = MESSAGES / LANE_LENGTH;
const FAULTS = { ...AIMED_FAULTS, ...RANDOM_FAULTS };
const AIMED_ROUNDS = Object.keys(AIMED_FAULTS).length;
/** Each fault happens at least once, and a round has at most 1,500 messages. */
const ROUNDS = Math.max(Object.keys(FAULTS).length, Math.ceil(MESSAGES / 1_500));
/** The logs keep the whole run, so that the group has no gap. */
const RETENTION_BYTES = 4 * 1024 ** 3;
/** Events that prove that the faults have hit work in progress. */
const REQUIRED_EVENTS = [
  ...['message', 'change'].flatMap((kind) =>
    ['redelivered', 'FENCED', 'unknown', 'threw', 'killed its worker'].map((event) => `${kind} ${event}`),
  ),
  ...['send unknown', 'send repeated', 'duplicate refused'],
  ...['message timed out', 'message outlasted its grace period', 'message closed its client'],
];

interface Round {
  readonly fault: string;
  readonly faultAfterMs: number;
  readonly worker: number;
  readonly lanes: readonly Job[][];
}

interface Person {
  readonly email: string;
  readonly city: string;
  readonly age: number;
  readonly tags: string[];
  readonly score: number;
}

/** Computes the values under which each index must list a document, without the SDK's code. */
const INDEXED_VALUES: Record<keyof typeof SETTINGS.indexes, (person: Person) => IndexValue[][]> = {
  email: ({ email }) => [[email]],
  place: ({ city, age }) => [[city, age]],
  tags: ({ tags }) => [...new Set(tags)].map((tag) => [tag]),
  score: ({ score }) => [[score]],
};

/** Every round has a lane with poison that throws. After the aimed faults, every fifteenth also has one with poison that kills. */
function poisonOf(round: number, laneInRound: number): Poison | null {
  if (laneInRound === 0) return 'throws';
  return laneInRound === 1 && round % 15 === AIMED_ROUNDS ? 'kills' : null;
}

function planRounds(random: Random): Round[] {
  const faults = Object.keys(AIMED_FAULTS);
  while (faults.length < ROUNDS) {
    const left = Object.keys(RANDOM_FAULTS);
    while (left.length > 0) faults.push(...left.splice(random.integer(left.length), 1));
  }
  return numbers(ROUNDS).map((round) => ({
    fault: faults[round]!,
    faultAfterMs: 300 + random.integer(1_000),
    worker: random.integer(WORKERS),
    lanes: numbers(LANES)
      .filter((lane) => lane % ROUNDS === round)
      .map((lane, at) => planLane(lane, poisonOf(round, at), random)),
  }));
}

/** Waits until at most so many messages and changes are unfinished. Throws as soon as a worker has failed. */
async function backlogFallsTo(db: RingkeepClient, workers: WorkerProcess[], most: number): Promise<void> {
  const probe = async (notYet: (reason: string) => null): Promise<true | null> => {
    expect(workers.flatMap(({ failures }) => failures)).toEqual([]);
    // The queue is read first, because its messages cause the changes.
    const { ready, delayed, active } = await db.queue(SETTINGS.queue).stats();
    const { lag, isLagExact } = (await db.group(SETTINGS.group).stats())!;
    if (isLagExact && ready + delayed + active + lag <= most) return true;
    return delay(500, notYet(JSON.stringify({ ready, delayed, active, lag })));
  };
  await eventually(`a backlog of at most ${most}`, probe, 300_000);
}

/** Creates the collection and the group, and resolves when all workers have joined the group. */
async function startWorkers(
  cluster: ProcessCluster,
  db: RingkeepClient,
  count: (event: string) => void,
): Promise<WorkerProcess[]> {
  await db.collection(SETTINGS.collection, { indexes: FIRST_INDEXES }).buildIndexes();
  const settings = JSON.stringify({ ...SETTINGS, seed: SEED, documents: Math.ceil(MESSAGES / 50) });
  const workers = numbers(WORKERS).map(() => new WorkerProcess(cluster, [WORKER, settings], count));
  await eventually('all workers to own partitions', async () => {
    const owners = (await db.group(SETTINGS.group).stats())?.partitions.map(({ owner }) => owner) ?? [];
    return (!owners.includes(null) && new Set(owners).size === WORKERS) || delay(100, null);
  });
  return workers;
}

async function checkEffects(db: RingkeepClient): Promise<void> {
  const read = async (prefix: string): Promise<Map<string, number[]>> =>
    new Map((await collect(db.scan(prefix))).map(({ key, value }) => [key, value as number[]]));
  const [messages, changes] = [await read('messages:'), await read('changes:')];
  const positions = numbers(LANE_LENGTH);
  const wrong = numbers(LANES).flatMap((lane) => {
    const handled = messages.get(`messages:{${lane}}`) ?? [];
    const seen = changes.get(`changes:{${lane}}`) ?? [];
    const ordered = isGrouped(lane) ? handled : handled.toSorted((one, other) => one - other);
    const isRight = `${ordered}` === `${positions}` && `${seen}` === `${positions.map((at) => at + 1)}`;
    return isRight ? [] : [`lane ${lane}: messages ${handled}; changes ${seen}`];
  });
  expect.soft(wrong, 'lanes with an effect that is missing, repeated or out of order').toEqual([]);
  expect.soft([messages.size, changes.size]).toEqual([LANES, LANES]);
  await soon(async () => expect(await db.count('seen:receipt:')).toBe(LANES));
}

/** Returns the number of dead letters. */
async function checkDeadLetters(db: RingkeepClient, rounds: readonly Round[]): Promise<number> {
  const poisoned = rounds
    .flatMap(({ lanes }) => lanes.flat())
    .flatMap(({ value }) => (value.poison === undefined ? [] : [value]));
  const messages = await collect(db.queue(SETTINGS.queue).deadLetters.list());
  const changes = await collect(db.group(SETTINGS.group).deadLetters.list());
  const sorted = (items: unknown[]): string[] => items.map((item) => JSON.stringify(item)).sort();
  expect.soft(sorted(messages.map(({ value }) => value)), 'dead messages').toEqual(sorted(poisoned));
  expect
    .soft(sorted(changes.map(({ change, value }) => [change!.key, value])), 'dead changes')
    .toEqual(sorted(poisoned.map(({ lane, poison }) => [`source:{${lane}}:poison`, { poison }])));
  const permanent = messages.filter(({ error }) => error === 'PermanentError: poison');
  expect
    .soft(sorted(permanent.map(({ value }) => value)), 'permanent failures')
    .toEqual(sorted(poisoned.filter(({ lane, poison }) => poison === 'throws' && lane % 3 === 0)));
  expect.soft(permanent.filter(({ attempts }) => attempts === SETTINGS.attemptsMax)).toEqual([]);
  const letters = [...messages, ...changes].filter((letter) => !permanent.includes(letter));
  expect.soft(letters.filter(({ attempts }) => attempts !== SETTINGS.attemptsMax)).toEqual([]);
  expect.soft(letters.filter(({ error }) => !/^Error: poison$|may have crashed$/.test(error))).toEqual([]);
  const rows = db.keyspace(`@queue:${SETTINGS.queue}`);
  const left = await Promise.all(
    ['body:', 'meta:group:', 'next:', 'schedule:'].map((prefix) => rows.count(prefix)),
  );
  expect
    .soft(left, 'rows that are left')
    .toEqual([poisoned.filter(({ padding }) => padding).length, 0, 0, 0]);
  return letters.length + permanent.length;
}

/** Returns the number of index entries. */
async function checkIndexes(db: RingkeepClient): Promise<number> {
  const people = db.collection<Person>(SETTINGS.collection, { indexes: SETTINGS.indexes });
  const documents = await collect(people.scan());
  expect(documents.length).toBeGreaterThan(MESSAGES / 100);
  expect.soft(new Set(documents.map(({ value }) => value.email)).size, 'addresses').toBe(documents.length);
  let entries = 0;
  for (const [index, valuesOf] of Object.entries(INDEXED_VALUES)) {
    const rebuilt = new Map<string, string[]>();
    for (const { key, value } of documents) {
      for (const text of valuesOf(value).map((fields) => JSON.stringify(fields)))
        rebuilt.set(text, [...(rebuilt.get(text) ?? []), key]);
    }
    for (const [text, keys] of rebuilt) {
      expect(await keysOf(people.find(index, JSON.parse(text))), `${index} ${text}`).toEqual(keys);
      entries += keys.length;
    }
  }
  // A lookup skips entries that match no document, so only a count of the stored ones shows that there are none.
  expect.soft(await storageOf(db, people).count('index:'), 'stored index entries').toBe(entries);
  return entries;
}

it(`${MESSAGES} messages and as many changes take effect exactly once and in order, and the indexes stay exact`, {
  timeout: 300_000 + ROUNDS * 60_000,
}, async () => {
  console.log(`seed ${SEED}`);
  const rounds = planRounds(createRandom(SEED));
  const nodeFlags = ['--wal-retention-bytes', `${RETENTION_BYTES}`];
  const cluster = await startCluster({ partitions: 12, links: true, seed: SEED, nodeFlags });
  const events = new Map<string, number>();
  const count = (event: string): void => void events.set(event, (events.get(event) ?? 0) + 1);
  const db = connect(cluster.url, { requestTimeoutMs: 60_000 });
  const sender = new Sender(cluster.url, count);
  onTestFinished(() => {
    db.destroy();
    sender.close();
  });
  for (const process of cluster.processes)
    process.onUnexpectedExit = (reason) => expect.soft(`${process.name} exited ${reason}`).toBe('');
  const workers = await startWorkers(cluster, db, count);
  const people = db.collection(SETTINGS.collection, { indexes: SETTINGS.indexes });
  const startedAt = performance.now();

  for (const [round, { fault, faultAfterMs, worker, lanes }] of rounds.entries()) {
    // Without this wait, the faults could be over long before the work.
    await backlogFallsTo(db, workers, MESSAGES / ROUNDS);
    const duringFault = [() => FAULTS[fault]!({ cluster, worker: workers[worker]!, events })];
    if (round === Math.floor(ROUNDS / 2))
      duringFault.push(async () => void (await untilSuccess('the new index', () => people.buildIndexes())));
    await Promise.all([
      ...lanes.map((jobs) => sender.sendLane(jobs)),
      ...duringFault.map((act) => delay(faultAfterMs).then(act)),
    ]);
    count(fault);
    console.log(`round ${round + 1} of ${ROUNDS} is over: ${fault}`);
  }
  await backlogFallsTo(db, workers, 0);
  const seconds = Math.round((performance.now() - startedAt) / 1_000);
  const tally = [...events].map(([event, times]) => `${event} ${times}`).sort();

  await checkEffects(db);
  const dead = await checkDeadLetters(db, rounds);
  const entries = await checkIndexes(db);
  console.log(
    `seed ${SEED}: ${MESSAGES} messages and ${MESSAGES} changes in ${seconds} s, ${ROUNDS} faults, ` +
      `${dead} dead letters, ${entries} index entries; ${tally.join(', ')}`,
  );
  expect(
    REQUIRED_EVENTS.filter((event) => !events.has(event)),
    'events that never happened',
  ).toEqual([]);
});
