/**
 * Salting in the client: what it knows of hot keys, and where their operations go (`Operation.salting`).
 * Only an operation that `isSpreadable` comes here, which a put never is.
 *
 * A linearizable get may go to a copy of its key, the first time that it is sent. Whoever has failed once goes home, where the answer certainly is.
 *
 * An increment whose caller does not want the counter may go to a sub-counter, at its first attempt. There it stays: a retry goes where the
 * first attempt may have counted. A sub-counter that is closed takes no increments, but for ever says which ones it has taken: what it has
 * not, starts over at home. So does what cannot be sent to its sub-counter the first time.
 * INVARIANT: an operation starts over only before its first attempt, or after the sub-counter has said that it has not counted there and never
 * will.
 */

import { toLatin1 } from '../../common/bytes.ts';
import type { Clock } from '../../common/clock.ts';
import type { RingkeepError } from '../../common/errors.ts';
import { SALT_HINT_MS, SALT_HINTS_MAX } from '../../common/limits.ts';
import {
  type Receipt,
  type Reply,
  SaltHints,
  type Salts,
  shouldRetryAtHome,
} from '../../wire/protocol/index.ts';
import type { Hedging } from './hedging.ts';
import type { Operation } from './operation.ts';
import type { RequestPipeline } from './request-pipeline.ts';

/** The steps of the retry loop (runner.ts) that salted operations need. */
export interface HotKeysHost {
  /** Returns the pipeline for the next attempt, or null if there is none yet. */
  route(operation: Operation, now: number): RequestPipeline | null;
  releaseSequence(operation: Operation): void;
  dispatch(operation: Operation, now: number): void;
}

interface SubCounters {
  readonly partitions: readonly number[];
  readonly set: number;
  /** What each increment adds; 0: anything. */
  readonly delta: bigint;
  /** The set was in effect at this entry of its home. */
  readonly index: number;
  readonly expiresAt: number;
}

const NO_PARTITIONS: readonly number[] = [];

/** The salted keys and counters of one client. Times are monotonic ms. */
export class HotKeys {
  readonly #copies = new SaltHints();
  /** By name of the key, the one that was confirmed longest ago first. */
  readonly #counters = new Map<string, SubCounters>();
  /** Sets that are known to be closed, and until when an answer of their home may still name them; the oldest first. */
  readonly #closed = new Map<number, number>();
  readonly #clock: Clock;
  readonly #hedging: Hedging;
  readonly #host: HotKeysHost;

  constructor(clock: Clock, hedging: Hedging, host: HotKeysHost) {
    this.#clock = clock;
    this.#hedging = hedging;
    this.#host = host;
  }

  /** Marks a get of a key that is known to have copies. Such a get adds to the hedging budget once. */
  markIfSalted(operation: Operation, now: number): void {
    if (this.#copies.size === 0 || operation.isSalted || operation.isWrite) return;
    if (this.#copies.get(hintKeyOf(operation), now).length === 0) return;
    operation.salting = { saltIn: 0, subCounter: null };
    this.#hedging.deposit();
  }

  /** Returns the partitions with copies that a get may be sent to. */
  copiesFor(operation: Operation, now: number): readonly number[] {
    return operation.attempt > 0 ? NO_PARTITIONS : this.#copies.get(hintKeyOf(operation), now);
  }

  /** Takes note of a failed attempt; returns whether it was a get at a copy, which goes home at once. */
  fallsBackToHome(attempt: Operation, error: RingkeepError): boolean {
    const saltIn = attempt.salting?.saltIn ?? 0;
    if (saltIn === 0 || attempt.isWrite || !shouldRetryAtHome(error.code)) return false;
    this.#copies.removeCopy(hintKeyOf(attempt), saltIn - 1);
    return true;
  }

  /** Chooses for an increment that was never sent among its home and the sub-counters; `operation.partition` is its home. */
  chooseSubCounter(operation: Operation, now: number): void {
    if (this.#counters.size === 0 || !operation.isWrite) return;
    const name = hintKeyOf(operation);
    const hint = this.#counters.get(name);
    if (hint === undefined) return;
    if (now >= hint.expiresAt) {
      this.#counters.delete(name);
      return;
    }
    if (hint.delta !== 0n && hint.delta !== BigInt(operation.spec.delta)) return;
    const choice = Math.floor(this.#clock.random() * (hint.partitions.length + 1));
    const partition = hint.partitions[choice];
    if (partition === undefined) return;
    const subCounter = { set: hint.set, home: operation.partition, homeIndex: hint.index };
    operation.salting = { saltIn: partition + 1, subCounter };
    operation.partition = partition;
  }

  /**
   * Returns the pipeline for a salted operation that was routed to `pipeline`. Only its first attempt pins an
   * increment to a sub-counter for good: until then, it goes home if the sub-counter cannot be reached.
   */
  confirmRoute(operation: Operation, pipeline: RequestPipeline | null, now: number): RequestPipeline | null {
    if (operation.saltSet === 0 || pipeline?.supports(operation)) return pipeline;
    if (!operation.isUntried) return null;
    operation.restartAtHome();
    return this.#host.route(operation, now);
  }

  /**
   * Sends an increment to its home partition, under a new sequence, if a closed sub-counter has refused it.
   * Returns whether it did.
   */
  restartIfClosed(operation: Operation, receipt: Receipt | null | undefined): boolean {
    if (!this.#isSubCounterClosed(operation, receipt, this.#clock.now())) return false;
    this.#host.releaseSequence(operation);
    operation.restartAtHome();
    this.#host.dispatch(operation, this.#clock.now());
    return true;
  }

  /** Takes note of what a key's home, or a router, has answered. */
  recordReply(attempt: Operation, { receipt, value }: Reply, now: number): void {
    if (attempt.salting !== null && attempt.salting.saltIn > 0) return;
    if (attempt.isWrite) {
      if (receipt?.salts?.set) this.#recordSubCounters(hintKeyOf(attempt), receipt.salts, now);
      else if (receipt) this.#counters.delete(hintKeyOf(attempt));
    } else if (value && (value.salts || this.#copies.size > 0)) {
      this.#copies.set(hintKeyOf(attempt), value.salts?.partitions ?? NO_PARTITIONS, now);
    }
  }

  #recordSubCounters(name: string, { partitions, set = 0, delta = 0, index = 0 }: Salts, now: number): void {
    this.#counters.delete(name);
    if (now < (this.#closed.get(set) ?? 0)) return;
    this.#counters.set(name, { partitions, set, delta: BigInt(delta), index, expiresAt: now + SALT_HINT_MS });
    dropOldest(this.#counters);
  }

  /** Whether the answer is that of a sub-counter which is closed, and has not taken the increment before. */
  #isSubCounterClosed(operation: Operation, receipt: Receipt | null | undefined, now: number): boolean {
    const { saltSet } = operation;
    if (saltSet === 0 || receipt?.conditionFailed !== true) return false;
    const name = hintKeyOf(operation);
    if (this.#counters.get(name)?.set === saltSet) this.#counters.delete(name);
    this.#closed.delete(saltSet);
    this.#closed.set(saltSet, now + SALT_HINT_MS);
    dropOldest(this.#closed);
    return true;
  }
}

function dropOldest(map: Map<unknown, unknown>): void {
  if (map.size <= SALT_HINTS_MAX) return;
  const [oldest] = map.keys();
  map.delete(oldest);
}

function hintKeyOf({ spec: { keyspace, key } }: Operation): string {
  return `${keyspace}\0${toLatin1(key)}`;
}
