/** Runs puts, deletes, touches, increments, batches, transactions and transfers, and records them in a history. */
import { setTimeout as delay } from 'node:timers/promises';
import type { BatchOperation, RingkeepClient } from '../../src/client/index.ts';
import { createRandom, type Random } from '../../src/common/random.ts';
import type { Expected, History, Lane } from './history.ts';

/** The SDK retries for longer than any fault lasts, so every call has a known outcome. */
const PATIENT = { timeoutMs: 120_000 };
const HOUR_MS = 3_600_000;
const PAUSE_MS_MAX = 60;
const VALUE_BYTES = 800;
const LANES_PER_CLIENT = 80;
const ACCOUNTS = 10;

interface Account {
  readonly balance: number;
  readonly writes: number;
}

/** The keyspaces that the workload writes. */
export const KEYSPACES = ['plain', 'left', 'right', 'bank'];

function split(name: string): { keyspace: string; key: string } {
  const [keyspace, key] = name.split('/');
  return { keyspace: keyspace!, key: key! };
}

/** The clients of one run. */
export class Workload {
  readonly #db: RingkeepClient;
  readonly #history: History;
  readonly #running = new Set<Promise<unknown>>();
  readonly #clients: Promise<void>[] = [];
  #isStopped = false;
  #values = 0;
  /** The number of acknowledged calls of each kind. */
  readonly counts: Record<string, number> = {};

  constructor(db: RingkeepClient, history: History) {
    this.#db = db;
    this.#history = history;
  }

  /** Writes the first values, and starts the clients. */
  async start(seed: number): Promise<void> {
    const random = createRandom(seed);
    const accounts = Array.from({ length: ACCOUNTS }, (_, at) =>
      this.#history.addLane([`bank/account${at}`]),
    );
    for (let client = 0; client < 3; client++) {
      const lanes = Array.from({ length: LANES_PER_CLIENT }, (_, at) =>
        this.#history.addLane(
          ['a', 'b', 'c', 'brief', 'counter'].map((key) => `plain/{${client}.${at}}${key}`),
        ),
      );
      await Promise.all(lanes.map((lane) => this.#batch(lane, random)));
      // One lane changes all the time. The others change rarely, so their keys stay in old layers.
      this.#repeat(random, (own) => this.#write(lanes[own.integer(2) * own.integer(lanes.length)]!, own));
      const names = ['left/last', 'left/a', 'right/a', 'right/b', 'right/counter'];
      const spread = this.#history.addLane(names.map((name) => name.replace('/', `/${client}`)));
      this.#repeat(random, (own) => this.#transact(spread, own));
      this.#repeat(random, (own) => this.#transfer(accounts, own));
    }
  }

  /** Resolves when the calls that are running now have been recorded. */
  async catchUp(): Promise<void> {
    await Promise.all(this.#running);
  }

  /** Stops the clients. Rejects if a call has failed. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#clients);
  }

  #repeat(seeds: Random, call: (random: Random) => Promise<void>): void {
    const random = createRandom(seeds.integer(2 ** 32));
    const run = async (): Promise<void> => {
      while (!this.#isStopped) {
        const running = call(random);
        this.#running.add(running);
        await running;
        this.#running.delete(running);
        await delay(random.integer(PAUSE_MS_MAX));
      }
    };
    this.#clients.push(run());
    // `catchUp` and `stop` report the failure.
    this.#clients.at(-1)!.catch(() => {});
  }

  #count(kind: string): void {
    this.counts[kind] = (this.counts[kind] ?? 0) + 1;
  }

  /** Makes one call that changes a lane. `send` also applies the change to a copy of the lane's keys. */
  async #step(
    lane: Lane,
    kind: string,
    send: (keys: Map<string, Expected>) => Promise<unknown>,
  ): Promise<void> {
    const keys = new Map(lane.steps.at(-1)!.keys);
    const start = Date.now();
    await send(keys);
    lane.steps.push({ call: { start, end: Date.now() }, keys });
    this.#count(kind);
  }

  /** Chooses a write of one key, and applies it to `keys`. */
  #choose(name: string, keys: Map<string, Expected>, random: Random, mayDelete = true): BatchOperation {
    const { key } = split(name);
    if (mayDelete && random.integer(5) === 0) {
      keys.delete(name);
      return { type: 'delete', key };
    }
    if (key.endsWith('counter')) {
      const delta = 1 + random.integer(9);
      keys.set(name, { value: Number(keys.get(name)?.value ?? 0) + delta, expiresAt: null });
      return { type: 'increment', key, delta };
    }
    const value = `${++this.#values}`.padEnd(VALUE_BYTES, '.');
    const ttlMs = key.endsWith('brief')
      ? 200 + random.integer(3_000)
      : random.integer(2) * random.integer(100) * 24 * HOUR_MS;
    keys.set(name, { value, expiresAt: ttlMs === 0 ? null : Date.now() + ttlMs });
    return { type: 'put', key, value, ...(ttlMs > 0 && { ttlMs }) };
  }

  #batch(lane: Lane, random: Random): Promise<void> {
    return this.#step(lane, 'batch', (keys) =>
      this.#db.keyspace('plain').batch(
        lane.names.map((name) => this.#choose(name, keys, random)),
        PATIENT,
      ),
    );
  }

  #write(lane: Lane, random: Random): Promise<void> {
    const plain = this.#db.keyspace('plain');
    const name = lane.names[random.integer(lane.names.length)]!;
    const { key } = split(name);
    const before = lane.steps.at(-1)!.keys.get(name);
    const choice = random.integer(6);
    if (choice === 0) return this.#batch(lane, random);
    if (choice <= 2 && before !== undefined && /[abc]$/.test(key)) {
      const ttlMs = random.integer(4) * 24 * HOUR_MS;
      return this.#step(lane, 'touch', (keys) => {
        keys.set(name, { value: before.value, expiresAt: ttlMs === 0 ? null : Date.now() + ttlMs });
        return ttlMs === 0 ? plain.persist(key, PATIENT) : plain.expire(key, ttlMs, PATIENT);
      });
    }
    return this.#step(lane, 'single', (keys) => {
      const operation = this.#choose(name, keys, random);
      if (operation.type === 'increment') return plain.increment(key, operation.delta, PATIENT);
      if (operation.type !== 'put') return plain.delete(key, PATIENT);
      return plain.put(key, operation.value, {
        ...PATIENT,
        ...(operation.ttlMs && { ttlMs: operation.ttlMs }),
      });
    });
  }

  /** Writes keys of several partitions. Every transaction overwrites the lane's first key, and its home varies. */
  #transact(lane: Lane, random: Random): Promise<void> {
    return this.#step(lane, 'transaction', async (keys) => {
      const operations = lane.names
        .filter((_, at) => at === 0 || random.integer(2) === 0)
        .map((name, at) => ({ ...this.#choose(name, keys, random, at > 0), keyspace: split(name).keyspace }));
      if (random.integer(2) === 0) operations.reverse();
      if (random.integer(4) === 0)
        operations.unshift({
          type: 'check',
          keyspace: 'left',
          key: `absent${random.integer(8)}`,
          ifAbsent: true,
        });
      const { applied } = await this.#db.transact(operations, PATIENT);
      if (!applied) throw new Error('a transaction has found a key that nobody wrote');
    });
  }

  async #transfer(accounts: readonly Lane[], random: Random): Promise<void> {
    const first = random.integer(ACCOUNTS);
    const lanes = [accounts[first]!, accounts[(first + 1 + random.integer(ACCOUNTS - 1)) % ACCOUNTS]!];
    const keys = lanes.map(({ names }) => split(names[0]!).key);
    const amount = 1 + random.integer(100);
    const start = Date.now();
    const written = await this.#db.keyspace('bank').transaction(async (tx) => {
      const before = (await tx.getMany(keys)) as (Account | undefined)[];
      return before.map(({ balance, writes } = { balance: 0, writes: 0 }, at) => {
        const account = { balance: balance + (at === 0 ? -amount : amount), writes: writes + 1 };
        tx.put(keys[at]!, account);
        return account;
      });
    }, PATIENT);
    const call = { start, end: Date.now() };
    const parts = lanes.map((lane, at) => {
      const value = written[at]!;
      lane.steps[value.writes] = { call, keys: new Map([[lane.names[0]!, { value, expiresAt: null }]]) };
      return [lane, value.writes] as const;
    });
    this.#history.transfers.push({ call, parts });
    this.#count('transfer');
  }
}
