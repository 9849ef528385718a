/**
 * What the leader of a salted counter's home has the leaders of its sub-counters do, and what these ask of it: each order is repeated under its number until it is
 * answered, by whoever leads the partition by then. It decides nothing (home-counters.ts, counter-sums.ts).
 */

import { narrowBigInt } from '../../../common/text.ts';
import type { CounterOrder, CounterOrderKind, CounterReply } from '../../../wire/protocol/index.ts';
import type { Host } from '../host/index.ts';
import type { Leader, Replica } from '../replication/index.ts';
import type { CounterSet } from '../state/index.ts';
import { chooseTarget } from './relay.ts';

/** An order that is not answered is repeated after this, ms. */
const RETRY_MS = 100;

/** What the leader of a sub-counter has answered. */
export interface CounterResult {
  readonly closed: boolean;
  readonly value: bigint;
}

/** An order on its way. */
export interface PendingCounterRequest {
  /** Partition of the sub-counter. */
  readonly partition: number;
  readonly message: CounterOrder;
  readonly done: (result: CounterResult) => void;
  sentAt: number;
  /** How often it was sent. */
  attempts: number;
}

/** The orders of one leadership. */
export class CounterRequests {
  readonly #host: Host;
  readonly #replica: Replica;
  readonly #leader: Leader;
  #lastRequestId = 0;
  /** Those that are not answered yet, by number. */
  readonly #pending = new Map<number, PendingCounterRequest>();

  constructor(replica: Replica, leader: Leader) {
    this.#host = replica.host;
    this.#replica = replica;
    this.#leader = leader;
  }

  /** Has something done with one sub-counter of a set, and tells the answer once, unless it is called off. */
  send(
    kind: CounterOrderKind,
    key: Uint8Array,
    counter: CounterSet,
    partition: number,
    done: (result: CounterResult) => void,
  ): PendingCounterRequest {
    this.#lastRequestId += 1;
    const message = {
      kind,
      home: this.#replica.partition,
      number: this.#lastRequestId,
      key,
      set: counter.id,
      delta: narrowBigInt(counter.delta),
    };
    const pending: PendingCounterRequest = { partition, message, done, sentAt: this.#host.now, attempts: 0 };
    this.#pending.set(message.number, pending);
    this.#send(pending);
    return pending;
  }

  /** Its answer is not wanted any more. */
  cancel({ message }: PendingCounterRequest): void {
    this.#pending.delete(message.number);
  }

  #send(pending: PendingCounterRequest): void {
    const { partition, message } = pending;
    pending.sentAt = this.#host.now;
    const to = chooseTarget(this.#host.recordOf(partition), this.#host.options.nodeId, pending.attempts);
    pending.attempts += 1;
    if (to === null) return;
    this.#leader.send(to, { body: 'counterOrder', counterOrder: message }, partition);
  }

  onReply({ number, homeEpoch, closed, value }: CounterReply): void {
    const pending = this.#pending.get(number);
    if (homeEpoch !== this.#leader.epoch || pending === undefined) return;
    this.#pending.delete(number);
    pending.done({ closed, value: BigInt(value) });
  }

  tick(): void {
    const before = this.#host.now - RETRY_MS;
    for (const pending of this.#pending.values()) if (pending.sentAt <= before) this.#send(pending);
  }

  end(): void {
    this.#pending.clear();
  }
}
