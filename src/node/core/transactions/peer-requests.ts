/**
 * Sends the messages of two-phase commit to the leaders of other partitions. A request is resent to the
 * partition's current leader until it is answered or cancelled, so receivers must tolerate duplicates.
 */

import type { TransactionReply, TransactionRequest } from '../../../wire/protocol/index.ts';
import { chooseTarget, type Requester } from '../replication/index.ts';
import type { TransactionContext } from './context.ts';

/** An unanswered request is resent after this time, plus `RETRY_MS_PER_MIB` for each MiB of its values. */
const RETRY_MS = 100;
export const RETRY_MS_PER_MIB = 1_000;

/** The fields of a request that its sender chooses. */
export type RequestFields = Omit<TransactionRequest, 'sender' | 'number' | 'written'> & {
  readonly written?: number[];
};
/** The fields of a reply that do not follow from its request. */
export type ReplyFields = Omit<TransactionReply, 'number' | 'senderEpoch'>;

/** A request that another leader has sent to this one. */
export interface Incoming {
  readonly requester: Requester;
  readonly request: TransactionRequest;
}

interface Pending {
  readonly partition: number;
  readonly request: TransactionRequest;
  readonly done: (reply: TransactionReply) => void;
  readonly retryMs: number;
  sentAt: number;
  attempts: number;
}

/** The unanswered requests of one leadership. */
export class PeerRequests {
  readonly #context: TransactionContext;
  readonly #pending = new Map<number, Pending>();
  #lastNumber = 0;

  constructor(context: TransactionContext) {
    this.#context = context;
  }

  /** Sends a request, and calls `done` once with its reply. Returns the number by which it can be cancelled. */
  send(partition: number, fields: RequestFields, done: Pending['done'], extraRetryMs = 0): number {
    const request = this.#toRequest(fields, ++this.#lastNumber);
    const pending = { partition, request, done, retryMs: RETRY_MS + extraRetryMs, sentAt: 0, attempts: 0 };
    this.#pending.set(request.number, pending);
    this.#resend(pending);
    return request.number;
  }

  /** Sends a message once, and expects no reply. */
  notify(partition: number, fields: RequestFields): void {
    this.#transmit(partition, this.#toRequest(fields, 0), 0);
  }

  /** Names every field, like `reply`, because an object spread is slow and gives each message its own shape. */
  #toRequest(fields: RequestFields, number: number): Required<TransactionRequest> {
    const {
      step,
      id,
      part = null,
      written = [],
      mayWait = false,
      vote = 0,
      commitIndex = 0,
      allVoters = false,
    } = fields;
    const sender = this.#context.replica.partition;
    return { step, sender, number, id, part, written, mayWait, vote, commitIndex, allVoters };
  }

  /** Stops resending a request, and ignores its reply. */
  cancel(number: number): void {
    this.#pending.delete(number);
  }

  reply({ requester, request }: Incoming, fields: ReplyFields): void {
    const { index = 0, items = [], conflict = null, code = '', state = '' } = fields;
    const transactionReply: Required<TransactionReply> = {
      number: request.number,
      senderEpoch: requester.epoch,
      index,
      items,
      conflict,
      code,
      state,
    };
    this.#context.leader.send(
      requester.replica,
      { body: 'transactionReply', transactionReply },
      request.sender,
    );
  }

  #resend(pending: Pending): void {
    pending.sentAt = this.#context.host.now;
    this.#transmit(pending.partition, pending.request, pending.attempts++);
  }

  #transmit(partition: number, transactionRequest: TransactionRequest, attempts: number): void {
    const { host, leader } = this.#context;
    const to = chooseTarget(host, partition, attempts);
    if (to !== null) leader.send(to, { body: 'transactionRequest', transactionRequest }, partition);
  }

  onReply(reply: TransactionReply): void {
    const pending = this.#pending.get(reply.number);
    if (pending === undefined || reply.senderEpoch !== this.#context.leader.epoch) return;
    this.#pending.delete(reply.number);
    pending.done(reply);
  }

  tick(): void {
    const { now } = this.#context.host;
    for (const pending of this.#pending.values())
      if (now - pending.sentAt >= pending.retryMs) this.#resend(pending);
  }

  end(): void {
    this.#pending.clear();
  }
}
