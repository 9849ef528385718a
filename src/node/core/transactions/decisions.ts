/**
 * Delivers the commit decisions of a home to the participants that write, and forgets each decision once all
 * of them have applied their parts. A new leader takes over every decision in the replicated state.
 * INVARIANT: a decision is forgotten only after every participant has confirmed it. Until then, a participant
 * that asks is never told that the transaction was aborted.
 * INVARIANT: a client is answered only after every participant has confirmed, so that its session reads can
 * demand each partition's position.
 */

import { assert } from '../../../common/errors.ts';
import type { LogPosition, Receipt } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import { type CommitDecision, parseTransactionId } from '../state/index.ts';
import type { TransactionContext } from './context.ts';
import type { PeerRequests } from './peer-requests.ts';
import { REPLY_MARGIN_MS } from './receipts.ts';

/** Finished decisions are gathered for this long, so that one entry forgets many. */
const FORGET_MS = 100;

type Decision = Omit<CommitDecision, 'timestamp'>;

/** One round of telling every writing participant that a transaction has committed. */
interface Delivery {
  /** The number of the unanswered request to each participant, by partition. */
  readonly requests: Map<number, number>;
  readonly positions: LogPosition[];
  /** The client that waits for the delivery, and the receipt that it gets. */
  client: { readonly handle: RequestHandle; readonly receipt: Receipt } | null;
}

/** The decisions that one leadership delivers. */
export class Decisions {
  readonly #context: TransactionContext;
  readonly #peers: PeerRequests;
  /** The delivery of each stored decision that some participant has not confirmed, by transaction id. */
  readonly #stored = new Map<string, Delivery>();
  /** The deliveries that only serve a client: for a duplicate request, or for the acknowledgement level `all`. */
  readonly #extra = new Set<Delivery>();
  #finishedIds: string[] = [];
  #nextForgetAt = 0;

  constructor(context: TransactionContext, peers: PeerRequests) {
    this.#context = context;
    this.#peers = peers;
    for (const decision of context.replica.machine.transactions.decisions.values()) this.deliver(decision);
  }

  get isIdle(): boolean {
    return this.#stored.size + this.#extra.size + this.#finishedIds.length === 0;
  }

  /** The number of stored decisions that some participant has not confirmed. */
  get undelivered(): number {
    return this.#stored.size;
  }

  /** Delivers a decision that is in the replicated state, and then forgets it. */
  deliver(decision: Decision): void {
    const { id } = decision;
    // A child has its parent's decisions until it has decided its `split`.
    if (parseTransactionId(id).home !== this.#context.replica.partition) return;
    const delivery = this.#start(decision, false, () => {
      this.#stored.delete(id);
      this.#finishedIds.push(id);
    });
    this.#stored.set(id, delivery);
  }

  /** Sends a client the receipt of a committed transaction, once every participant has applied its part. */
  replyWhenApplied(decision: Decision, handle: RequestHandle, receipt: Receipt): void {
    const client = { handle, receipt };
    if (decision.votes.length === 0) return this.#context.host.succeed(handle, receipt);
    handle.waitingSince = this.#context.host.now;
    // The result of a duplicate is read from the store, which can outlast the leadership.
    if (!this.#context.leader.isCurrent)
      return this.#failLate(
        client,
        decision.votes.map(({ partition }) => partition),
      );
    const allVoters = receipt.durability === 'all';
    const stored = this.#stored.get(decision.id);
    if (stored?.client === null && !allVoters) {
      stored.client = client;
      return;
    }
    const delivery = this.#start(decision, allVoters, () => this.#extra.delete(delivery));
    delivery.client = client;
    this.#extra.add(delivery);
  }

  #start({ id, index: commitIndex, votes }: Decision, allVoters: boolean, onDone: () => void): Delivery {
    const delivery: Delivery = { requests: new Map(), positions: [], client: null };
    const { requests, positions } = delivery;
    for (const { partition, index: vote } of votes) {
      const fields = { step: 'TRANSACTION_COMMIT', id, vote, commitIndex, allVoters } as const;
      const number = this.#peers.send(partition, fields, ({ index = 0 }) => {
        requests.delete(partition);
        positions.push({ partition, index });
        if (requests.size > 0) return;
        onDone();
        if (delivery.client === null) return;
        const { handle, receipt } = delivery.client;
        assert(positions.length === votes.length, 'a receipt has the position of every participant');
        receipt.transaction = { id, positions, conflict: null };
        this.#context.host.succeed(handle, receipt);
      });
      requests.set(partition, number);
    }
    return delivery;
  }

  #failLate(
    { handle, receipt: { epoch, version } }: NonNullable<Delivery['client']>,
    partitions: readonly number[],
  ): void {
    const text = `the transaction has committed, but partition ${partitions.join(', ')} has not confirmed its part yet`;
    this.#context.replica.fail(handle, 'ACK_NOT_REACHED', text, 'applied', { epoch, version });
  }

  /** Answers the clients that `matches` selects with `ACK_NOT_REACHED`, and ends the deliveries for them alone. */
  #dropClients(matches: (handle: RequestHandle) => boolean): void {
    for (const delivery of [...this.#stored.values(), ...this.#extra]) {
      const { client, requests } = delivery;
      if (client === null || !matches(client.handle)) continue;
      delivery.client = null;
      this.#failLate(client, [...requests.keys()]);
      if (this.#extra.delete(delivery)) for (const number of requests.values()) this.#peers.cancel(number);
    }
  }

  tick(): void {
    const { host, leader } = this.#context;
    this.#dropClients((handle) => handle.deadline - REPLY_MARGIN_MS <= host.now || !host.isOpen(handle));
    if (this.#finishedIds.length === 0 || host.now < this.#nextForgetAt || !leader.mayAppend) return;
    this.#nextForgetAt = host.now + FORGET_MS;
    assert(!this.#finishedIds.some((id) => this.#stored.has(id)), 'only a confirmed decision is forgotten');
    leader.append({ kind: 'forget', ids: this.#finishedIds, items: [] });
    this.#finishedIds = [];
  }

  end(): void {
    this.#dropClients(() => true);
  }
}
