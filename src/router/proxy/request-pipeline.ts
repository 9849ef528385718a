/**
 * The router's way to one node: one stream, opened again whenever it ends, and the queue in front of it. It decides
 * nothing: what a reply or a lost connection means for a request is the dispatcher's.
 * INVARIANT: never more requests without an end mark than the node's welcome allows, abandoned ones included.
 * INVARIANT: a request goes to no node that would pass over a part of it: count an increment of a sub-counter at home, tell more than a range.
 * INVARIANT: a request is handed to a stream only after its welcome; what waits in the queue has not left this process.
 */

import type { Clock } from '../../common/clock.ts';
import { assert, type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { COALESCING_PROTOCOL, PROTOCOL_MAX } from '../../common/limits.ts';
import type { Log } from '../../common/log.ts';
import { type ConnectionSignals, keepConnected, type Reconnecting } from '../../wire/dial/index.ts';
import {
  type Connector,
  type Hello,
  type Reply,
  type RequestStream,
  requiredProtocol,
  type Welcome,
} from '../../wire/protocol/index.ts';
import { type ForwardedRequest, failureReply } from './forwarded-request.ts';

/** Told what becomes of requests. */
export interface PipelineEvents {
  /** A reply to a sent request; after the one with `end` the lane knows the request no more. */
  onReply(forward: ForwardedRequest, reply: Reply): void;
  /** All replies of one message have been told. */
  onRepliesEnd(): void;
  /** It was sent and its connection has ended. */
  onLost(forward: ForwardedRequest): void;
  /** It cannot be sent: its time is over, the transport refuses it, or the node would not know what it is. */
  onUnsent(forward: ForwardedRequest, reply: Reply): void;
  /** Its connection was welcomed, or has ended. */
  onConnectionChange(): void;
}

interface PipelineOptions {
  readonly node: string;
  readonly address: string;
  readonly connector: Pick<Connector, 'openStream'>;
  readonly hello: Hello;
  readonly events: PipelineEvents;
  readonly log: Log;
  readonly clock: Clock;
}

/** The way to one node. Starts to connect at once. */
export class RequestPipeline {
  readonly node: string;
  readonly address: string;
  /** When its node was last slow to answer a read that others may answer, or refused one. */
  slowAt = Number.NEGATIVE_INFINITY;
  readonly #options: PipelineOptions;
  readonly #connection: Reconnecting<RequestStream>;
  /** The welcomed stream. */
  #stream: RequestStream | null = null;
  #credit = 0;
  #protocol = 0;
  #goneAway = false;
  #nextId = 1;
  #valueBytesMax = 0;
  readonly #sent = new Map<number, ForwardedRequest>();
  #queue: ForwardedRequest[] = [];
  #head = 0;
  #queued = 0;
  /** Why the node cannot be reached; empty while it can. */
  #lastError = 'not connected yet';
  #stopped = false;

  constructor(options: PipelineOptions) {
    this.#options = options;
    this.node = options.node;
    this.address = options.address;
    this.#connection = keepConnected((signals) => this.#open(signals), undefined, options.clock);
  }

  /** The node's record has changed, and says that it runs: it is dialed at once if it is not connected. */
  reconnectNow(): void {
    this.#connection.retryNow();
  }

  /** Takes requests at present. */
  get ready(): boolean {
    return this.#stream !== null && !this.#goneAway;
  }

  /** Whether it has as much as its node takes: what is enqueued now has to wait. */
  get isFull(): boolean {
    return this.load >= this.#credit;
  }

  /** Longest value that the node takes, as it said last; 0 before it has said so. */
  get valueBytesMax(): number {
    return this.#valueBytesMax;
  }

  get queued(): number {
    return this.#queued;
  }

  get sent(): number {
    return this.#sent.size;
  }

  /** Requests that wait for the node or are with it. */
  get load(): number {
    return this.#queued + this.#sent.size;
  }

  /** Why the node takes nothing; empty while `ready`. */
  get lastError(): string {
    return this.#goneAway ? 'it is stopping' : this.#lastError;
  }

  /** Appends a request to the queue. `pump` sends it. */
  enqueue(forward: ForwardedRequest): void {
    forward.state = 'queued';
    forward.node = this.node;
    this.#queue.push(forward);
    this.#queued += 1;
  }

  /** Sends from the queue what credit and connection allow; what has no time left ends here. */
  pump(now: number): void {
    const stream = this.#stream;
    if (stream === null || this.#goneAway) return;
    while (this.#head < this.#queue.length && this.#sent.size < this.#credit) {
      const forward = this.#queue[this.#head]!;
      if (forward.state === 'queued' && !this.#send(stream, forward, now)) return;
      this.#head += 1;
    }
    if (this.#head === this.#queue.length && this.#head > 0) {
      this.#queue = [];
      this.#head = 0;
    }
  }

  /** Takes the requests for which `moves` says so out of the queue. */
  takeQueued(predicate: (forward: ForwardedRequest) => boolean): ForwardedRequest[] {
    const taken: ForwardedRequest[] = [];
    const kept: ForwardedRequest[] = [];
    for (let at = this.#head; at < this.#queue.length; at += 1) {
      const forward = this.#queue[at]!;
      if (forward.state !== 'queued') continue;
      if (predicate(forward)) taken.push(forward);
      else kept.push(forward);
    }
    this.#queue = kept;
    this.#head = 0;
    this.#queued = kept.length;
    return taken;
  }

  /** Tells that a queued request is done. Its place goes with the next `compact`. */
  noteDropped(): void {
    this.#queued -= 1;
  }

  /** Frees the places of requests that are done. */
  compact(): void {
    if (this.#queue.length - this.#head > this.#queued) this.takeQueued(() => false);
  }

  /** Tells the node that no answer to a sent request is wanted; its end mark still comes. */
  cancel(forward: ForwardedRequest): void {
    this.#stream?.cancel(forward.request.id);
  }

  /** Allows more replies of a sent request. */
  credit(forward: ForwardedRequest, replies: number): void {
    this.#stream?.credit(forward.request.id, replies);
  }

  /** Closes the connection for good. What was sent is lost; returns what was not. */
  stop(): ForwardedRequest[] {
    const unsent = this.takeQueued(() => true);
    this.#stopped = true;
    this.#connection.stop();
    this.#failInFlight('the connection was closed');
    return unsent;
  }

  /** Returns whether the request has left the queue. */
  #send(stream: RequestStream, forward: ForwardedRequest, now: number): boolean {
    const { request } = forward;
    if (forward.deadline - now < 1) {
      const text = `the request timed out before node ${this.node} accepted it`;
      return this.#reject(forward, 'DEADLINE_EXCEEDED', text);
    }
    if (this.#protocol < PROTOCOL_MAX && this.#protocol < requiredProtocol(request)) {
      // A run is taken apart by its client. Anything else waits for another node to lead there.
      const isCoalesced = requiredProtocol(request) === COALESCING_PROTOCOL;
      const text = `node ${this.node} uses an older protocol that does not support this ${request.operation}`;
      const { code, message } = new RingkeepError(isCoalesced ? 'VERSION_MISMATCH' : 'UNAVAILABLE', text);
      return this.#reject(forward, code, message);
    }
    const id = this.#nextId;
    request.id = id;
    request.timeLeftMs = Math.floor(forward.deadline - now);
    try {
      if (!stream.send(request)) return false;
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      return this.#reject(forward, error.code, error.message);
    }
    this.#nextId += 1;
    this.#queued -= 1;
    forward.state = 'sent';
    forward.attempts += 1;
    this.#sent.set(id, forward);
    if (forward.credits > 0) stream.credit(id, forward.credits);
    return true;
  }

  #reject(forward: ForwardedRequest, code: ErrorCode, text: string): true {
    this.#queued -= 1;
    this.#options.events.onUnsent(forward, failureReply(code, 'not_applied', text));
    return true;
  }

  #open(signals: ConnectionSignals): RequestStream {
    const { connector, hello, log } = this.#options;
    const stream: RequestStream = connector.openStream(this.address, hello, {
      onWelcome: (welcome) => {
        signals.up();
        this.#onWelcome(stream, welcome);
      },
      onReplies: (replies) => this.#onReplies(replies),
      onGoaway: () => {
        this.#goneAway = true;
        log.info('node_going_away', { node: this.node });
        this.#closeWhenIdle();
      },
      onEnd: (error) => {
        this.#onEnd(error);
        signals.down();
      },
    });
    return stream;
  }

  #onWelcome(stream: RequestStream, welcome: Welcome): void {
    this.#stream = stream;
    this.#protocol = welcome.protocol;
    this.#credit = welcome.maxInFlight;
    this.#valueBytesMax = welcome.valueBytesMax;
    this.#goneAway = false;
    this.#lastError = '';
    this.#options.log.info('node_connected', { node: this.node, address: this.address });
    this.#options.events.onConnectionChange();
    this.pump(this.#options.clock.now());
  }

  #onReplies(replies: Reply[]): void {
    const { events } = this.#options;
    for (const reply of replies) {
      const forward = this.#sent.get(reply.id);
      if (forward === undefined) continue;
      if (reply.end) this.#sent.delete(reply.id);
      events.onReply(forward, reply);
    }
    this.pump(this.#options.clock.now());
    this.#closeWhenIdle();
    events.onRepliesEnd();
  }

  #closeWhenIdle(): void {
    if (this.#goneAway && this.#sent.size === 0) this.#stream?.close();
  }

  #onEnd(error: RingkeepError): void {
    if (this.#stopped) return;
    // Every attempt ends while a node is down: one line per change of the reason.
    if (this.#lastError !== error.code) {
      this.#options.log.warn('node_disconnected', { node: this.node, address: this.address, error });
    }
    this.#failInFlight(error.code);
    this.#options.events.onConnectionChange();
  }

  #failInFlight(reason: string): void {
    this.#lastError = reason;
    this.#stream = null;
    this.#goneAway = false;
    const lost = [...this.#sent.values()];
    this.#sent.clear();
    for (const forward of lost) {
      assert(forward.state !== 'queued', 'a request is queued or sent, not both');
      this.#options.events.onLost(forward);
    }
    this.#options.events.onRepliesEnd();
  }
}
