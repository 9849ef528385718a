/**
 * What the leader of a salted counter's home has the leaders of its sub-counters do, and what these ask of it: each order is repeated under its number until it is
 * answered, by whoever leads the partition by then. It decides nothing (home-counters.ts, counter-sums.ts).
 */

import { narrow } from '../../../common/text.ts';
import type { CounterOrder, CounterOrderKind, CounterReply } from '../../../wire/protocol/index.ts';
import type { Host } from '../host/index.ts';
import type { Leader, Replica } from '../replication/index.ts';
import type { CounterSet } from '../state/index.ts';
import { targetOf } from './relay.ts';

/** An order that is not answered is repeated after this, ms. */
const RETRY_MS = 100;

/** What the leader of a sub-counter has answered. */
export interface CounterAnswer {
  readonly closed: boolean;
  readonly value: bigint;
}

/** An order on its way. */
export interface PendingOrder {
  /** Partition of the sub-counter. */
  readonly partition: number;
  readonly order: CounterOrder;
  readonly done: (answer: CounterAnswer) => void;
  sentAt: number;
  /** How often it was sent. */
  tries: number;
}

/** The orders of one leadership. */
export class CounterOrders {
  readonly #host: Host;
  readonly #replica: Replica;
  readonly #leader: Leader;
  #last = 0;
  /** Those that are not answered yet, by number. */
  readonly #pendingOrders = new Map<number, PendingOrder>();

  constructor(replica: Replica, leader: Leader) {
    this.#host = replica.host;
    this.#replica = replica;
    this.#leader = leader;
  }

  /** Has something done with one sub-counter of a set, and tells the answer once, unless it is called off. */
  order(
    kind: CounterOrderKind,
    key: Uint8Array,
    counter: CounterSet,
    partition: number,
    done: (answer: CounterAnswer) => void,
  ): PendingOrder {
    this.#last += 1;
    const order = {
      kind,
      home: this.#replica.partition,
      number: this.#last,
      key,
      set: counter.id,
      delta: narrow(counter.delta),
    };
    const pending: PendingOrder = { partition, order, done, sentAt: this.#host.now, tries: 0 };
    this.#pendingOrders.set(order.number, pending);
    this.#send(pending);
    return pending;
  }

  /** Its answer is not wanted any more. */
  callOff({ order }: PendingOrder): void {
    this.#pendingOrders.delete(order.number);
  }

  #send(pending: PendingOrder): void {
    const { partition, order } = pending;
    pending.sentAt = this.#host.now;
    const to = targetOf(this.#host.recordOf(partition), this.#host.options.nodeId, pending.tries);
    pending.tries += 1;
    if (to === null) return;
    this.#leader.send(to, { body: 'counterOrder', counterOrder: order }, partition);
  }

  onReply({ number, homeEpoch, closed, value }: CounterReply): void {
    const pending = this.#pendingOrders.get(number);
    if (homeEpoch !== this.#leader.epoch || pending === undefined) return;
    this.#pendingOrders.delete(number);
    pending.done({ closed, value: BigInt(value) });
  }

  tick(): void {
    const before = this.#host.now - RETRY_MS;
    for (const pending of this.#pendingOrders.values()) if (pending.sentAt <= before) this.#send(pending);
  }

  end(): void {
    this.#pendingOrders.clear();
  }
}
