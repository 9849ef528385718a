/**
 * Manages one request stream to a router or node: its limit of requests in flight (its flow-control
 * *credit*), its send queue, and the matching of replies to operations. build-request.ts builds the request
 * of each attempt. The pipeline makes no retry decisions: it reports replies and lost requests to a
 * `PipelineSink` (runner.ts), and its own state changes to a `PipelineOwner` (routed.ts or node-connections.ts).
 * INVARIANT: the number of requests without a final reply, including abandoned ones, never exceeds the limit
 * in the server's handshake reply (`Welcome`).
 * INVARIANT: a sub-counter increment is sent only to servers that support sub-counters. An older server would
 * ignore the field `saltSet` and apply the increment to the counter's home partition, under a sequence number
 * of another partition.
 * INVARIANT: a request handed to an open stream counts as sent. A request in the queue has not left this
 * process.
 */

import { assert, RingkeepError } from '../../common/errors.ts';
import { COALESCING_PROTOCOL } from '../../common/protocol-versions.ts';
import type { RouterRecord } from '../../common/topology.ts';
import {
  type Reply,
  type RequestStream,
  type RequestStreamHandlers,
  requiredProtocol,
  TransferMonitor,
  type Welcome,
} from '../../wire/protocol/index.ts';
import { buildRequest } from './build-request.ts';
import type { Operation } from './operation.ts';

/**
 * The callbacks of the component that opened the pipeline. `onEnd` is called exactly once and last, even
 * after `close`.
 */
export interface PipelineOwner {
  onOpen(pipeline: RequestPipeline, welcome: Welcome): void;
  /** Called when a router sends the list of the cluster's routers. */
  onRouters?(routers: readonly RouterRecord[]): void;
  /** Called when the pipeline stops accepting new requests. Requests in flight continue. */
  onDraining(pipeline: RequestPipeline): void;
  onEnd(pipeline: RequestPipeline, error: RingkeepError): void;
}

/** Receives the replies and failures of a pipeline's operations. */
export interface PipelineSink {
  /**
   * Called just before an attempt is sent. Sets the attempt's timestamps and returns how long the server may
   * work on the request, in ms.
   */
  onSend(operation: Operation): number;
  onReply(operation: Operation, reply: Reply): void;
  /**
   * Called if the stream ended or could not accept the request. `error.outcome` says whether the request may
   * have taken effect.
   */
  onFailure(operation: Operation, error: RingkeepError): void;
  /** Called for a queued operation that was never sent and must be routed elsewhere. */
  onReturned(operation: Operation): void;
}

type PipelineState = 'connecting' | 'open' | 'draining' | 'ended';

/**
 * The send queue's array is compacted once this many operations have been dequeued from its front. It is also
 * compacted once more than this many of its operations, and more than half of them, have been abandoned.
 */
const COMPACT_AT = 1_024;

/** A request stream to one router or node, with its send queue. */
export class RequestPipeline {
  readonly address: string;
  /** True if the server's handshake reply says that it is a router. */
  isRouter = false;
  /**
   * The last time, in monotonic ms, that the server was slow to answer, or refused, a read that other
   * replicas could also serve. Such reads prefer other replicas for a while afterwards.
   */
  slowAt = Number.NEGATIVE_INFINITY;
  readonly transfers: TransferMonitor;
  /** An upper bound of the link's round-trip time in ms: the duration of the fastest handshake or reply. */
  roundTripMs = 0;
  readonly #owner: PipelineOwner;
  readonly #sink: PipelineSink;
  readonly #stream: RequestStream;
  #state: PipelineState = 'connecting';
  /**
   * The maximum number of requests in flight, from the server's handshake reply (`Welcome`). 0 until that
   * arrives.
   */
  #credit = 0;
  /** True once the server has replied to a request. */
  hasAnswered = false;
  /** The negotiated wire protocol version. 0 until the server's handshake reply arrives. */
  #protocol = 0;
  #wasOpened = false;
  #load = 0;
  #nextId = 1;
  /**
   * The operations awaiting a final reply, by request id. Null marks an abandoned request whose final reply
   * is still due.
   */
  readonly #unanswered = new Map<number, Operation | null>();
  #queue: Operation[] = [];
  /** The index of the next operation to send in `#queue`. */
  #head = 0;
  /** The number of operations that were abandoned while queued, which decides when to compact the queue. */
  #abandonedInQueue = 0;

  /** `open` must open the stream and connect its events to the given handlers. */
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
    this.transfers = new TransferMonitor(this.#stream);
  }

  get state(): PipelineState {
    return this.#state;
  }

  /** True if the stream has ever completed its handshake, even if it has ended since. */
  get wasOpened(): boolean {
    return this.#wasOpened;
  }

  /**
   * Returns whether the server's wire protocol version supports the operation. An older server would silently
   * ignore part of the request.
   */
  supports(operation: Operation): boolean {
    const { scan, watch, isCoalesced, transactional } = operation.spec;
    if (transactional !== null) return this.#protocol >= requiredProtocol(transactional);
    if (operation.coalescing !== null || isCoalesced) return operation.isProbe || this.supportsCoalescing;
    const { saltSet } = operation;
    if (saltSet === 0 && scan === null && watch === null) return true;
    return this.#protocol >= requiredProtocol({ saltSet, scan, watch });
  }

  get supportsCoalescing(): boolean {
    return this.#protocol >= COALESCING_PROTOCOL;
  }

  /** The number of calls awaiting a reply. Each call in a coalesced request counts, and watches do not. */
  get load(): number {
    return this.#load;
  }

  /** The number of requests that have not received their final reply. */
  get unanswered(): number {
    return this.#unanswered.size;
  }

  /**
   * True if the server's limit of requests in flight is reached, so that newly enqueued operations have to
   * wait.
   */
  get isFull(): boolean {
    return this.#unanswered.size >= this.#credit;
  }

  /**
   * Queues the operation and sends it, in order, once the server's limit of requests in flight allows. Call
   * this only while the pipeline is open.
   */
  enqueue(operation: Operation): void {
    assert(this.supports(operation), 'the protocol version of the server supports the operation');
    operation.pipeline = this;
    operation.state = 'queued';
    this.#queue.push(operation);
    this.pump();
  }

  /**
   * Removes the operation from the pipeline. If it was already sent, the request is cancelled and its reply
   * is ignored.
   */
  abandon(operation: Operation): void {
    if (operation.state === 'sent') {
      this.#unanswered.set(operation.requestId, null);
      this.#load -= operation.load;
      this.#stream.cancel(operation.requestId);
    } else {
      this.#abandonedInQueue += 1;
      if (this.#abandonedInQueue > COMPACT_AT && this.#abandonedInQueue * 2 > this.#queue.length) {
        const live = this.#queue
          .slice(this.#head)
          .filter((other) => other !== operation && this.#isQueued(other));
        this.#queue = [...new Set(live)];
        this.#head = 0;
        this.#abandonedInQueue = 0;
      }
    }
    operation.pipeline = null;
  }

  /** Sends queued operations until the server's limit of requests in flight is reached. */
  pump(): void {
    while (
      this.#state === 'open' &&
      this.#head < this.#queue.length &&
      this.#unanswered.size < this.#credit
    ) {
      const operation = this.#queue[this.#head]!;
      // Advance the queue index before sending, because a callback of the send may enqueue other operations
      // and re-enter `pump`.
      this.#head += 1;
      if (this.#isQueued(operation) && !this.#send(operation)) {
        this.#head -= 1;
        return;
      }
    }
    if (this.#head === this.#queue.length) {
      this.#queue = this.#head === 0 ? this.#queue : [];
      this.#head = 0;
      this.#abandonedInQueue = 0;
    } else if (this.#head >= COMPACT_AT) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
  }

  /**
   * Stops accepting requests, hands the unsent operations back to be routed elsewhere
   * (`PipelineSink.onReturned`), and closes the stream once all sent requests have replies.
   */
  drain(): void {
    if (this.#state !== 'open') return;
    this.#state = 'draining';
    this.#owner.onDraining(this);
    this.#returnQueue();
    this.#closeIfDrained();
  }

  /** Closes the stream. Requests that are still awaiting a reply fail. */
  close(): void {
    this.#stream.close();
  }

  #isQueued(operation: Operation): boolean {
    return operation.pipeline === this && operation.state === 'queued';
  }

  /** Sends one attempt. Returns false if the stream cannot accept more requests for now. */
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
    this.transfers.recordRequest(request);
    if (operation.isTimed) operation.timeRequest();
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
    this.isRouter = welcome.role === 'router';
    this.roundTripMs = this.#stream.handshakeMs ?? 0;
    this.#protocol = welcome.protocol;
    this.#credit = Math.max(1, welcome.maxInFlight);
    this.#owner.onOpen(this, welcome);
    this.pump();
  }

  #onReplies(replies: readonly Reply[]): void {
    this.hasAnswered = true;
    for (const reply of replies) {
      const operation = this.#unanswered.get(reply.id);
      if (operation === undefined) continue;
      this.transfers.recordReply(reply.id);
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
    // Notify the routing code (`PipelineOwner`) before failing the operations, so that their retries are not
    // routed back to this pipeline.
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
    this.#abandonedInQueue = 0;
    for (const operation of queue) {
      if (!this.#isQueued(operation)) continue;
      operation.pipeline = null;
      this.#sink.onReturned(operation);
    }
  }
}

/**
 * Returns the error for an operation that had no reply when its stream ended. A write's outcome is unknown,
 * because only a stream that ends before its handshake has completed proves that nothing was sent.
 */
function connectionLostError(error: RingkeepError, isWrite: boolean): RingkeepError {
  const outcome = isWrite ? 'unknown' : 'not_applied';
  return new RingkeepError('UNAVAILABLE', `connection lost: ${error.message}`, outcome, { cause: error });
}
