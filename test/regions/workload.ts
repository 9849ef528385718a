/**
 * Writes to the primary of one term: transfers, puts, deletions, values with a time to live, locks and a queue.
 * INVARIANT: each recorded write is the last one of a key of its own, so that key shows whether it has survived.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Message, RingkeepClient } from '../../src/client/index.ts';
import { RingkeepError } from '../../src/common/errors.ts';
import { createRandom, type Random } from '../../src/common/random.ts';
import type { TestCluster } from '../../src/testing/index.ts';

/** The keys of the accounts. */
export const ACCOUNTS: readonly string[] = Array.from({ length: 16 }, (_, at) => `account:${at}`);
/** What each account has before the first transfer. */
export const OPENING_BALANCE = 1_000;
/** Each transfer sends its key to this queue. */
export const QUEUE = 'transfers';
/** A renewed value outlasts the test. */
export const RENEWED_TTL_MS = 30 * 24 * 3_600_000;
/** Many faults last longer than this, so the standby holds expired values whose renewal is still to come. */
const SHORT_TTL_MS = 1_000;
const PAUSE_MS_MAX = 80;
/** A pause grows by this multiple of its timer's lateness. */
const BACKOFF_FACTOR = 20;
const BACKOFF_MS_MAX = 5_000;
const OUTAGE_CODES =
  /^(UNAVAILABLE|NO_QUORUM|ACK_NOT_REACHED|NOT_LEADER|NOT_READY|OVERLOADED|DEADLINE_EXCEEDED|CONFLICT|READ_ONLY|WRITE_LOST|FENCED|VIEW_GONE)$/;

/** A cluster, which may also be a simulated one. */
type Reachable = Pick<TestCluster, 'connect' | 'now'>;

/** The value of an account. `by` is the key of its last transfer. */
export interface Account {
  readonly balance: number;
  readonly by: string;
}

/** The value of a key `transfer:ID`. */
export interface Transfer {
  readonly from: string;
  readonly to: string;
  readonly amount: number;
}

/** A write that a quorum has acknowledged. Its key begins with its kind. */
export interface Write {
  readonly key: string;
  /** A time just after the acknowledgement, by the primary's clock. */
  readonly acknowledgedAt: number;
  /** True if `waitFor` has resolved for it. */
  isAwaited: boolean;
}

/** Returns whether a fault or a change of roles explains an error. */
export function isOutage(error: unknown): boolean {
  return error instanceof RingkeepError && OUTAGE_CODES.test(error.code);
}

/** Pauses for `ms`, and longer on a busy machine, where the load would starve the servers and services of this process. */
export async function rest(ms: number): Promise<void> {
  const due = performance.now() + ms;
  await delay(ms);
  await delay(Math.min(BACKOFF_MS_MAX, BACKOFF_FACTOR * Math.max(0, performance.now() - due)));
}

/** Creates the accounts. */
export async function openAccounts(db: RingkeepClient): Promise<void> {
  await Promise.all(ACCOUNTS.map((key) => db.put(key, { balance: OPENING_BALANCE, by: '' })));
}

/** The programs of one term. They run from the construction until `kill`, and never change their cluster. */
export class Workload {
  readonly writes: Write[] = [];
  /** The fencing tokens of one lock, in the order of its grants. */
  readonly tokens: number[] = [];
  readonly #primary: Reachable;
  readonly #pauseMsMax: number;
  readonly #db: RingkeepClient;
  readonly #standby: RingkeepClient;
  readonly #fail: (error: unknown) => void;
  readonly #loops: Promise<void>[];
  #state: 'running' | 'draining' | 'killed' = 'running';

  /** `fail` receives the errors that no fault explains. */
  constructor(
    primary: Reachable,
    standby: Reachable,
    seed: number,
    fail: (error: unknown) => void,
    pauseMsMax = PAUSE_MS_MAX,
  ) {
    const random = createRandom(seed);
    this.#primary = primary;
    this.#pauseMsMax = pauseMsMax;
    this.#db = primary.connect({ codec: 'json' });
    this.#standby = standby.connect();
    this.#fail = (error) => {
      if (this.#state !== 'killed' && !isOutage(error)) fail(error);
    };
    const actions = [
      this.#transfer,
      this.#transfer,
      this.#put,
      this.#putAndWait,
      this.#delete,
      this.#renew,
      this.#renew,
      this.#expire,
      this.#lock,
    ];
    this.#loops = actions.map((action) => this.#repeat(action, createRandom(random.integer(2 ** 32))));
    const options = {
      concurrency: 4,
      claimMs: 3_000,
      attemptsMax: Infinity,
      backoffMsMax: 1_000,
      onError: this.#fail,
    };
    this.#db
      .queue<string>(QUEUE)
      .consume((message) => this.#handle(message, random), options)
      .done.catch(this.#fail);
  }

  /** Ends all writes except those of the queue's worker. */
  async drain(): Promise<void> {
    this.#state = 'draining';
    await Promise.all(this.#loops);
  }

  /** Ends all programs abruptly. */
  async kill(): Promise<void> {
    this.#state = 'killed';
    this.#db.destroy();
    this.#standby.destroy();
    await Promise.all(this.#loops);
  }

  async #repeat(action: (random: Random) => Promise<void>, random: Random): Promise<void> {
    for (; this.#state === 'running'; await rest(random.integer(this.#pauseMsMax)))
      await action.call(this, random).catch(this.#fail);
  }

  #record(key: string): Write {
    const write = { key, acknowledgedAt: this.#primary.now(), isAwaited: false };
    this.writes.push(write);
    return write;
  }

  async #transfer(random: Random): Promise<void> {
    const key = `transfer:${random.id()}`;
    const from = ACCOUNTS[random.integer(ACCOUNTS.length)]!;
    const to = ACCOUNTS.filter((other) => other !== from)[random.integer(ACCOUNTS.length - 1)]!;
    const amount = 1 + random.integer(100);
    await this.#db.transaction(async (tx) => {
      const [payer, payee] = (await Promise.all([tx.get(from), tx.get(to)])) as [Account, Account];
      tx.put(from, { balance: payer.balance - amount, by: key });
      tx.put(to, { balance: payee.balance + amount, by: key });
      tx.put(key, { from, to, amount });
      this.#db.queue<string>(QUEUE).within(tx).send(key);
    });
    this.#record(key);
  }

  async #handle(message: Message<string>, random: Random): Promise<void> {
    const key = `handled:${random.id()}`;
    await message.complete(async (tx) => tx.put(key, message.value));
    this.#record(key);
  }

  async #put(random: Random): Promise<void> {
    const key = `put:${random.id()}`;
    await this.#db.put(key, key);
    this.#record(key);
  }

  async #putAndWait(random: Random): Promise<void> {
    const [key, session] = [`put:${random.id()}`, this.#db.session()];
    await this.#db.put(key, key, { session });
    const write = this.#record(key);
    try {
      await this.#standby.waitFor(session.token);
      write.isAwaited = true;
    } catch (error) {
      // Until it has rejoined, a former primary has no position of this term.
      if (!/is not a standby|begin a new session/.test(String(error))) throw error;
    }
  }

  async #delete(random: Random): Promise<void> {
    const key = `deleted:${random.id()}`;
    await this.#db.put(key, key);
    await delay(random.integer(SHORT_TTL_MS));
    await this.#db.delete(key);
    this.#record(key);
  }

  async #renew(random: Random): Promise<void> {
    const key = `renewed:${random.id()}`;
    await this.#db.put(key, key, { ttlMs: SHORT_TTL_MS });
    await delay(random.integer(SHORT_TTL_MS));
    if ((await this.#db.expire(key, RENEWED_TTL_MS)).applied) this.#record(key);
  }

  async #expire(random: Random): Promise<void> {
    await this.#db.put(`expiring:${random.integer(50)}`, 0, { ttlMs: SHORT_TTL_MS });
  }

  async #lock(): Promise<void> {
    const lock = await this.#db.tryLock('lock', { ttlMs: SHORT_TTL_MS });
    if (lock === null) return;
    this.tokens.push(lock.fence.token);
    await lock.release();
  }
}
