/**
 * Workloads with a rule of their own that a final look at everything shows to hold: inserts into a set, transfers between the
 * accounts of a bank, and writes that are acknowledged at `leader`.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { PutOptions } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { VERIFY_TIMEOUT_MS, type Workload, type WorkloadHarness } from './harness.ts';
import { describeReplicaValue, readFromNodes } from './node-client.ts';

const WORKERS = 3;
/** Lanes whose operations have little time, ms: many of them end without an answer. */
const SHORT_TIMEOUT_WORKERS = 2;
const SHORT_TIMEOUT_MS = [5, 200] as const;
/** Of so many, the newest ones, every node is asked what it holds. */
const REPLICA_CHECK_KEYS_MAX = 10_000;
const LEADER_ACK_WORKERS = 4;
const PAGE_KEYS = 200;
const READ_ATTEMPTS_MAX = 4;
const READ_RETRY_MS = 500;

/** Each key is written once: what was acknowledged is there, what was reported `not_applied` is not. */
export class Inserts implements Workload {
  readonly name = 'inserts';
  readonly text = 'acknowledged writes exist at the end, and writes reported not_applied do not';
  #count = 0;
  /** With the version that was told, 0: none was. */
  readonly #acknowledged = new Map<string, number>();
  readonly #refused: string[] = [];
  readonly #shortTimeoutPrefix: string;

  /** `hastyPrefix`: of the keys whose inserts have little time, by which figures of availability leave them out. */
  constructor(shortTimeoutPrefix: string) {
    this.#shortTimeoutPrefix = shortTimeoutPrefix;
  }

  start(harness: WorkloadHarness): void {
    for (let worker = 0; worker < WORKERS; worker += 1)
      harness.startWorker(() => this.#step(harness, worker));
    for (let worker = 0; worker < SHORT_TIMEOUT_WORKERS; worker += 1)
      harness.startWorker(() => this.#shortTimeoutStep(harness, worker));
  }

  #step(harness: WorkloadHarness, worker: number): Promise<void> {
    this.#count += 1;
    return this.#insert(harness, worker, `insert-${this.#count}`, harness.chance(0.1) ? { ack: 'all' } : {});
  }

  #shortTimeoutStep(harness: WorkloadHarness, worker: number): Promise<void> {
    this.#count += 1;
    const [least, most] = SHORT_TIMEOUT_MS;
    const timeoutMs = least + harness.options.random.integer(most - least);
    return this.#insert(harness, worker, `${this.#shortTimeoutPrefix}${this.#count}`, { timeoutMs });
  }

  async #insert(harness: WorkloadHarness, worker: number, key: string, options: PutOptions): Promise<void> {
    try {
      const { version } = await harness.client(worker).put(key, key, options);
      this.#acknowledged.set(key, version);
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      if (error.outcome === 'applied') this.#acknowledged.set(key, 0);
      if (error.outcome === 'not_applied') this.#refused.push(key);
    }
  }

  async verify(harness: WorkloadHarness): Promise<void> {
    await this.#checkValues(harness, [...this.#acknowledged.keys()], (key, value) => {
      if (value === key) return;
      if (value === undefined) harness.addViolation('G1', key, 'was acknowledged but is missing');
      else harness.addViolation('G8', key, `holds ${JSON.stringify(value)}, which was never written`);
    });
    await this.#checkValues(harness, this.#refused, (key, value) => {
      if (value !== undefined) harness.addViolation('G5', key, 'was reported not_applied but exists');
    });
    await this.#checkAllReplicas(harness);
    harness.markExercised('G1', this.#acknowledged.size);
    harness.markExercised('G5', this.#refused.length);
  }

  async #checkValues(
    harness: WorkloadHarness,
    keys: readonly string[],
    judge: (key: string, value: unknown) => void,
  ): Promise<void> {
    for (let at = 0; at < keys.length; at += PAGE_KEYS) {
      const page = keys.slice(at, at + PAGE_KEYS);
      const values = await harness.client(0).getMany(page, { timeoutMs: VERIFY_TIMEOUT_MS });
      for (const [index, key] of page.entries()) judge(key, values[index]);
    }
  }

  /** A linearizable read shows what the leader holds: here every replica shows its own bytes. */
  async #checkAllReplicas(harness: WorkloadHarness): Promise<void> {
    const entries = [...this.#acknowledged].slice(-REPLICA_CHECK_KEYS_MAX);
    const answers = await readFromNodes(
      harness.options.nodes,
      harness.nodeClientOptions,
      entries.map(([key]) => key),
    );
    for (const [node, replicaValues] of answers.entries()) {
      for (const [at, [key, version]] of entries.entries()) {
        const found = replicaValues[at] ?? null;
        if (found === null || found.version === 0) continue;
        if (found.value === key && (version === 0 || found.version === version)) continue;
        harness.addViolation(
          'G8',
          key,
          `${harness.options.nodes[node]} holds ${describeReplicaValue(found)}, which was never written`,
        );
      }
    }
  }
}

const ACCOUNTS = ['{bank}a', '{bank}b', '{bank}c', '{bank}d'];

/** Amounts are moved between accounts of one hash tag by batches: they always add up to nothing. */
export class Bank implements Workload {
  readonly name = 'bank';
  readonly text = 'transfers inside one hash tag are atomic: the accounts always add up';

  start(harness: WorkloadHarness): void {
    for (let worker = 0; worker < 2; worker += 1) harness.startWorker(() => this.#transfer(harness, worker));
    harness.startWorker(() => this.#checkTotal(harness, 1), harness.options.paceMs * 4);
  }

  async #transfer(harness: WorkloadHarness, worker: number): Promise<void> {
    const from = harness.pick(ACCOUNTS);
    const to = harness.pick(ACCOUNTS.filter((name) => name !== from));
    const amount = 1 + harness.options.random.integer(9);
    await harness.client(worker).batch([
      { type: 'increment', key: from, delta: -amount },
      { type: 'increment', key: to, delta: amount },
    ]);
  }

  /** Reads all accounts at one moment. */
  async #checkTotal(harness: WorkloadHarness, worker: number, timeoutMs?: number): Promise<void> {
    const zeroIncrements = ACCOUNTS.map((key) => ({ type: 'increment' as const, key, delta: 0 }));
    const options = timeoutMs === undefined ? {} : { timeoutMs };
    const { results } = await harness.client(worker).batch(zeroIncrements, options);
    const sum = results.reduce((total, { value }) => total + (value ?? Number.NaN), 0);
    harness.markExercised('G2');
    if (sum !== 0) harness.addViolation('G2', ACCOUNTS[0]!, `the accounts add up to ${sum}`);
  }

  verify(harness: WorkloadHarness): Promise<void> {
    return this.#checkTotal(harness, 0, VERIFY_TIMEOUT_MS);
  }
}

/** Writes at `leader`, each of a key of its own: how many of those that were acknowledged are gone. */
export class LeaderAckWrites implements Workload {
  readonly name = 'early writes';
  readonly text = 'a write acknowledged at leader is lost in a failover only, and the loss is counted';
  /** Keys that were acknowledged and are gone. */
  readonly lost: string[] = [];
  #acknowledged = 0;
  #count = 0;
  /** Acknowledged, and not looked at yet. */
  readonly #unchecked: string[] = [];
  readonly #seen: string[] = [];

  start(harness: WorkloadHarness): void {
    for (let worker = 0; worker < LEADER_ACK_WORKERS; worker += 1)
      harness.startWorker(() => this.#step(harness, worker));
  }

  async #step(harness: WorkloadHarness, worker: number): Promise<void> {
    this.#count += 1;
    // A key that is written again would hide that the write before it is lost.
    const key = `early-${this.#count}`;
    await harness.client(worker).put(key, key, { ack: 'leader' });
    this.#acknowledged += 1;
    this.#unchecked.push(key);
  }

  /** Looks at what was acknowledged since the last look; returns the keys that are gone. */
  async findLost(harness: WorkloadHarness): Promise<string[]> {
    const keys = [...this.#unchecked];
    let gone = keys;
    for (let attempts = 0; attempts < READ_ATTEMPTS_MAX && gone.length > 0; attempts += 1) {
      // Reads show what is committed, which a write at `leader` may not be yet when it is acknowledged.
      if (attempts > 0) await delay(READ_RETRY_MS);
      gone = await this.#findAbsent(harness, gone);
    }
    this.#unchecked.splice(0, keys.length);
    const lost = new Set(gone);
    this.#seen.push(...keys.filter((key) => !lost.has(key)));
    this.lost.push(...gone);
    return gone;
  }

  async #findAbsent(harness: WorkloadHarness, keys: readonly string[]): Promise<string[]> {
    const absent: string[] = [];
    for (let at = 0; at < keys.length; at += PAGE_KEYS) {
      const page = keys.slice(at, at + PAGE_KEYS);
      const values = await harness.client(0).getMany<string>(page, { timeoutMs: VERIFY_TIMEOUT_MS });
      for (const [index, key] of page.entries()) {
        const value = values[index];
        if (value === undefined) absent.push(key);
        else if (value !== key)
          harness.addViolation('G8', key, `holds ${JSON.stringify(value)}, which was never written`);
      }
    }
    return absent;
  }

  async verify(harness: WorkloadHarness): Promise<void> {
    await this.findLost(harness);
    // What was read once is committed, and must be read for ever: the checker of histories sees to that.
    await this.#findAbsent(harness, this.#seen);
    harness.markExercised('G3', this.#acknowledged);
  }
}
