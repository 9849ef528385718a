/** Runs the applications of an operator's sites: one that writes and sends payments, and workers that count each payment. */
import { setTimeout as delay } from 'node:timers/promises';
import type { RingkeepClient } from '../../../src/client/index.ts';
import { RingkeepError } from '../../../src/common/errors.ts';
import { CLAIM_MS_MIN } from '../../../src/common/limits.ts';
import type { Site } from '../links/sites.ts';
import type { Deployment } from './deployment.ts';
import { type Ledger, PAYMENT_PREFIX, WRITE_PREFIX } from './ledger.ts';

const QUEUE = 'payments';
const OPTIONS = { ack: 'quorum', requestTimeoutMs: 1_000 } as const;
const WRITE_PAUSE_MS_MAX = 800;
/** Workers run only now and then, so that a standby has messages whose completion a promotion can lose. */
const WORK_PAUSE_MS_MAX = 8_000;
const WORK_MS = 300;

/** The applications. Like real ones, they stay with a former primary until it refuses a write. */
export class Programs {
  readonly #deployment: Deployment;
  readonly #ledger: Ledger;
  #site: Site;
  #db: RingkeepClient | null = null;
  #count = 0;
  #isStopped = false;

  constructor(deployment: Deployment, ledger: Ledger) {
    this.#deployment = deployment;
    this.#ledger = ledger;
    this.#site = deployment.sites[0]!;
  }

  /** Lets them run until `stop`. */
  start(): void {
    const { world } = this.#deployment;
    const repeat = async (pauseMsMax: number, act: () => Promise<unknown>): Promise<void> => {
      for (; !this.#isStopped; await delay(world.between(0, pauseMsMax))) await act();
    };
    void repeat(WRITE_PAUSE_MS_MAX, () => (world.chance(0.25) ? this.pay() : this.write()));
    void repeat(WORK_PAUSE_MS_MAX, () => this.work());
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Restarts them, so that they connect to the present primary. */
  reconnect(): void {
    this.#db?.destroy();
    this.#db = null;
    this.#site = this.#deployment.primary ?? this.#site;
  }

  /** Writes a new key, or two in a transaction. Resolves with whether that was acknowledged. */
  write(): Promise<boolean> {
    const { world } = this.#deployment;
    const [site, sentAt] = [this.#site, world.now];
    const keys = Array.from({ length: world.pick([1, 1, 2]) }, () => `${WRITE_PREFIX}${++this.#count}`);
    return this.#call(async (db) => {
      if (keys.length === 1) await db.put(keys[0]!, site.name);
      else
        await db.transaction((tx) => {
          for (const key of keys) tx.put(key, site.name);
        });
      for (const key of keys) this.#ledger.onAcknowledged(site, key, sentAt);
    });
  }

  /** Sends a payment. Resolves with whether that was acknowledged. */
  pay(): Promise<boolean> {
    return this.#call((db) => db.queue(QUEUE).send(this.#ledger.nextPayment()));
  }

  /** Runs a worker for a while, and then kills it. */
  async work(durationMs = WORK_MS): Promise<void> {
    const { sdk, world } = this.#site.cluster;
    const host = `worker-${++this.#count}`;
    const onError = (error: unknown): void => world.trace(`${host}: ${error}`);
    const worker = sdk
      .connect(host, OPTIONS)
      .queue<number>(QUEUE)
      .consume((message) => message.complete((tx) => tx.increment(`${PAYMENT_PREFIX}${message.value}`)), {
        claimMs: CLAIM_MS_MIN,
        onError,
      });
    // A worker stops when the log that it watches is rolled back.
    worker.done.catch(onError);
    await delay(durationMs);
    sdk.kill(host);
  }

  async #call(call: (db: RingkeepClient) => Promise<unknown>): Promise<boolean> {
    this.#db ??= this.#site.cluster.sdk.connect('writer', OPTIONS);
    try {
      await call(this.#db);
      return true;
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      this.reconnect();
      return false;
    }
  }
}
