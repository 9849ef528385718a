/**
 * One stream to one router or node: credit, the queue in front of it, and which answer belongs to which
 * operation. build-request.ts builds the request of each attempt. The pipeline takes no decision about
 * retries: answers and losses go to its sink, its own state changes to its owner.
 * INVARIANT: never more requests without an end mark than the welcome allows, abandoned ones included.
 * INVARIANT: an increment of a sub-counter goes only to those who know of these. Others pass over its set, and count it at
 * home, under a sequence that is not of the home.
 * INVARIANT: what was handed to an open stream counts as sent; what waits here has not left this process.
 */

import { assert, RingkeepError } from '../../common/errors.ts';
import { COALESCING_PROTOCOL } from '../../common/limits.ts';
import type { RouterRecord } from '../../common/topology.ts';
import {
  type Reply,
  type RequestStream,
  type RequestStreamHandlers,
  requiredProtocol,
  type Welcome,
} from '../../wire/protocol/index.ts';
import { buildRequest } from './build-request.ts';
import type { Operation } from './operation.ts';

/** Who opened the lane. `ended` is called once, last, also after `close`. */
export interface PipelineOwner {
  onOpen(pipeline: RequestPipeline, welcome: Welcome): void;
  /** A router tells which routers there are. */
  onRouters?(routers: readonly RouterRecord[]): void;
  /** It takes no new requests; open ones go on. */
  onDraining(pipeline: RequestPipeline): void;
  onEnd(pipeline: RequestPipeline, error: RingkeepError): void;
}

/** Where answers go. */
export interface PipelineSink {
  /** About to be sent: sets the times of the attempt; returns the ms that the server may take. */
  onSend(operation: Operation): number;
  onReply(operation: Operation, reply: Reply): void;
  /** The stream ended, or could not take the request; `error.outcome` says whether it may have left. */
  onFailure(operation: Operation, error: RingkeepError): void;
  /** Was queued here and has to go elsewhere; nothing was sent. */
  onReturned(operation: Operation): void;
}

type PipelineState = 'connecting' | 'open' | 'draining' | 'ended';

/** Stale places in the queue that are tolerated before it is rebuilt. */
const STALE_MAX = 1_024;

/** A stream and its queue. */
export class RequestPipeline {
  readonly address: string;
  /** When the other side was last slow to answer a read that others may answer, or refused one. */
  slowAt = Number.NEGATIVE_INFINITY;
  readonly #owner: PipelineOwner;
  readonly #sink: PipelineSink;
  readonly #stream: RequestStream;
  #state: PipelineState = 'connecting';
  #credit = 0;
  /** The version that both sides speak; 0 before the welcome. */
  #protocol = 0;
  #wasOpened = false;
  #load = 0;
  #nextId = 1;
  /** Null: abandoned, its end mark is still due. */
  readonly #unanswered = new Map<number, Operation | null>();
  #queue: Operation[] = [];
  #head = 0;
  #stale = 0;

  /** `open` opens the stream, which tells the handlers what becomes of it. */
  constructor(
    address: string,
    open: (handlers: RequestStreamHandlers) => RequestStream,
    owner: PipelineOwner,
    sink: PipelineSink,
  ) {
    this.address = address;
    this.#owner = owner;
    this.#sink = sink;
    this.#stream = open({
      onWelcome: (welcome) => this.#onWelcome(welcome),
      onReplies: (replies) => this.#onReplies(replies),
      onRouters: (routers) => owner.onRouters?.(routers),
      onGoaway: () => this.drain(),
      onEnd: (error) => this.#onEnd(error),
    });
  }

  get state(): PipelineState {
    return this.#state;
  }

  /** Whether it was ever welcomed. */
  get wasOpened(): boolean {
    return this.#wasOpened;
  }

  /** Whether the other side knows what this asks for: an earlier version would pass over a part of it. */
  supports(operation: Operation): boolean {
    const { scan, watch, isCoalesced } = operation.spec;
    if (operation.coalescing !== null || isCoalesced) return operation.isProbe || this.supportsCoalescing;
    const { saltSet } = operation;
    if (saltSet === 0 && scan === null && watch === null) return true;
    return this.#protocol >= requiredProtocol({ saltSet, scan, watch });
  }

  get supportsCoalescing(): boolean {
    return this.#protocol >= COALESCING_PROTOCOL;
  }

  /** Calls whose answers are waited for. */
  get load(): number {
    return this.#load;
  }

  /** Requests whose end mark is due. */
  get unanswered(): number {
    return this.#unanswered.size;
  }

  /** Whether it has as much as it may have: what is enqueued now has to wait. */
  get isFull(): boolean {
    return this.#unanswered.size >= this.#credit;
  }

  /** Sends the operation when there is credit, after those that wait already. Only while open. */
  enqueue(operation: Operation): void {
    assert(this.supports(operation), 'an operation goes only to those who know what it asks for');
    operation.pipeline = this;
    operation.state = 'queued';
    this.#queue.push(operation);
    this.pump();
  }

  /** Takes the operation away: if it was sent, its answer is no longer wanted. */
  abandon(operation: Operation): void {
    if (operation.state === 'sent') {
      this.#unanswered.set(operation.requestId, null);
      this.#load -= operation.load;
      this.#stream.cancel(operation.requestId);
    } else {
      this.#stale += 1;
      if (this.#stale > STALE_MAX && this.#stale * 2 > this.#queue.length) {
        const live = this.#queue
          .slice(this.#head)
          .filter((other) => other !== operation && this.#isQueued(other));
        this.#queue = [...new Set(live)];
        this.#head = 0;
        this.#stale = 0;
      }
    }
    operation.pipeline = null;
  }

  /** Sends what waits while there is credit. */
  pump(): void {
    while (
      this.#state === 'open' &&
      this.#head < this.#queue.length &&
      this.#unanswered.size < this.#credit
    ) {
      const operation = this.#queue[this.#head]!;
      // Before it is sent: who hears of that may enqueue others, which sends what waits, too.
      this.#head += 1;
      if (this.#isQueued(operation) && !this.#send(operation)) {
        this.#head -= 1;
        return;
      }
    }
    if (this.#head === this.#queue.length) {
      this.#queue = this.#head === 0 ? this.#queue : [];
      this.#head = 0;
      this.#stale = 0;
    } else if (this.#head >= STALE_MAX) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
  }

  /** Takes nothing more, gives back what waits, and ends the stream once all that was sent is answered. */
  drain(): void {
    if (this.#state !== 'open') return;
    this.#state = 'draining';
    this.#owner.onDraining(this);
    this.#returnQueue();
    this.#closeIfDrained();
  }

  /** Ends the stream. What was sent and not answered is lost. */
  close(): void {
    this.#stream.close();
  }

  #isQueued(operation: Operation): boolean {
    return operation.pipeline === this && operation.state === 'queued';
  }

  /** Returns false if the stream takes nothing more for now. */
  #send(operation: Operation): boolean {
    const id = this.#nextId;
    operation.attempt += 1;
    const request = buildRequest(operation, id, this.#sink.onSend(operation));
    try {
      if (!this.#stream.send(request)) {
        operation.attempt -= 1;
        return false;
      }
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      this.#sink.onFailure(operation, error);
      return true;
    }
    this.#nextId += 1;
    operation.state = 'sent';
    operation.requestId = id;
    this.#unanswered.set(id, operation);
    this.#load += operation.load;
    operation.trace?.sent(operation.partition, this.address, operation.hedgeOf !== null);
    return true;
  }

  #onWelcome(welcome: Welcome): void {
    this.#state = 'open';
    this.#wasOpened = true;
    this.#protocol = welcome.protocol;
    this.#credit = Math.max(1, welcome.maxInFlight);
    this.#owner.onOpen(this, welcome);
    this.pump();
  }

  #onReplies(replies: readonly Reply[]): void {
    for (const reply of replies) {
      const operation = this.#unanswered.get(reply.id);
      if (operation === undefined) continue;
      if (reply.end) this.#unanswered.delete(reply.id);
      if (operation === null) continue;
      if (reply.end) this.#load -= operation.load;
      this.#sink.onReply(operation, reply);
    }
    this.pump();
    this.#closeIfDrained();
  }

  #closeIfDrained(): void {
    if (this.#state === 'draining' && this.#unanswered.size === 0) this.close();
  }

  #onEnd(error: RingkeepError): void {
    this.#state = 'ended';
    // The owner first, so that what is sent again does not come back here.
    this.#owner.onEnd(this, error);
    const lost = [...this.#unanswered.values()];
    this.#unanswered.clear();
    this.#load = 0;
    for (const operation of lost) {
      if (operation === null) continue;
      this.#sink.onFailure(operation, connectionLostError(error, operation.isWrite));
    }
    this.#returnQueue();
  }

  #returnQueue(): void {
    const queue = this.#queue.slice(this.#head);
    this.#queue = [];
    this.#head = 0;
    this.#stale = 0;
    for (const operation of queue) {
      if (!this.#isQueued(operation)) continue;
      operation.pipeline = null;
      this.#sink.onReturned(operation);
    }
  }
}

/**
 * What an unanswered operation learns of its stream's end. Only an end before the welcome proves that
 * nothing left.
 */
function connectionLostError(error: RingkeepError, isWrite: boolean): RingkeepError {
  const outcome = isWrite ? 'unknown' : 'not_applied';
  return new RingkeepError('UNAVAILABLE', `connection lost: ${error.message}`, outcome, { cause: error });
}
