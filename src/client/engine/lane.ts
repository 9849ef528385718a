/**
 * One stream to one router or node: credit, the queue in front of it, the request of each attempt, and which answer belongs to which
 * operation. It takes no decision about retries: answers and losses go to its sink, its own ups and downs to
 * its owner.
 * INVARIANT: never more requests without an end mark than the welcome allows, abandoned ones included.
 * INVARIANT: an increment of a sub-counter goes only to those who know of these. Others pass over its set, and count it at
 * home, under a sequence that is not of the home.
 * INVARIANT: what was handed to an open stream counts as sent; what waits here has not left this process.
 */

import { NO_BYTES } from '../../common/bytes.ts';
import { assert, RingkeepError } from '../../common/errors.ts';
import { RUN_PROTOCOL } from '../../common/limits.ts';
import type { RouterRecord } from '../../common/topology.ts';
import {
  type GetOperation,
  LINEARIZABLE_GET,
  type Reply,
  type Request,
  type RequestStream,
  type RequestStreamHandlers,
  sinceProtocol,
  type Welcome,
} from '../../wire/protocol/index.ts';
import type { Operation } from './operation.ts';
import { completeRun } from './runs.ts';

/** Who opened the lane. `ended` is called once, last, also after `close`. */
export interface LaneOwner {
  opened(lane: Lane, welcome: Welcome): void;
  /** A router tells which routers there are. */
  told?(routers: readonly RouterRecord[]): void;
  /** It takes no new requests; open ones go on. */
  draining(lane: Lane): void;
  ended(lane: Lane, error: RingkeepError): void;
}

/** Where answers go. */
export interface LaneSink {
  /** About to be sent: sets the times of the attempt; returns the ms that the server may take. */
  sending(operation: Operation): number;
  answered(operation: Operation, reply: Reply): void;
  /** The stream ended, or could not take the request; `error.outcome` says whether it may have left. */
  failed(operation: Operation, error: RingkeepError): void;
  /** Was queued here and has to go elsewhere; nothing was sent. */
  returned(operation: Operation): void;
}

type LaneState = 'connecting' | 'open' | 'draining' | 'ended';

/** Stale places in the queue that are tolerated before it is rebuilt. */
const STALE_MAX = 1_024;

/** A stream and its queue. */
export class Lane {
  readonly address: string;
  /** When the other side was last slow to answer a read that others may answer, or refused one. */
  slowAt = Number.NEGATIVE_INFINITY;
  readonly #owner: LaneOwner;
  readonly #sink: LaneSink;
  readonly #stream: RequestStream;
  #state: LaneState = 'connecting';
  #credit = 0;
  /** The version that both sides speak; 0 before the welcome. */
  #protocol = 0;
  #opened = false;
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
    owner: LaneOwner,
    sink: LaneSink,
  ) {
    this.address = address;
    this.#owner = owner;
    this.#sink = sink;
    this.#stream = open({
      onWelcome: (welcome) => this.#welcomed(welcome),
      onReplies: (replies) => this.#replied(replies),
      onRouters: (routers) => owner.told?.(routers),
      onGoaway: () => this.drain(),
      onEnd: (error) => this.#ended(error),
    });
  }

  get state(): LaneState {
    return this.#state;
  }

  /** Whether it was ever welcomed. */
  get opened(): boolean {
    return this.#opened;
  }

  /** Whether the other side knows what this asks for: an earlier version would pass over a part of it. */
  knows({ members, isInquiry, saltSet, spec: { scan, watch, isRun } }: Operation): boolean {
    if (members !== null || isRun) return isInquiry || this.takesRuns;
    if (saltSet === 0 && scan === null && watch === null) return true;
    return this.#protocol >= sinceProtocol({ saltSet, scan, watch });
  }

  get takesRuns(): boolean {
    return this.#protocol >= RUN_PROTOCOL;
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
    assert(this.knows(operation), 'an operation goes only to those who know what it asks for');
    operation.lane = this;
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
          .filter((other) => other !== operation && this.#waits(other));
        this.#queue = [...new Set(live)];
        this.#head = 0;
        this.#stale = 0;
      }
    }
    operation.lane = null;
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
      if (this.#waits(operation) && !this.#send(operation)) {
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
    this.#owner.draining(this);
    this.#returnQueue();
    this.#closeIfDrained();
  }

  /** Ends the stream. What was sent and not answered is lost. */
  close(): void {
    this.#stream.close();
  }

  #waits(operation: Operation): boolean {
    return operation.lane === this && operation.state === 'queued';
  }

  /** Returns false if the stream takes nothing more for now. */
  #send(operation: Operation): boolean {
    const id = this.#nextId;
    operation.attempt += 1;
    const request = buildRequest(operation, id, this.#sink.sending(operation));
    try {
      if (!this.#stream.send(request)) {
        operation.attempt -= 1;
        return false;
      }
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      this.#sink.failed(operation, error);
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

  #welcomed(welcome: Welcome): void {
    this.#state = 'open';
    this.#opened = true;
    this.#protocol = welcome.protocol;
    this.#credit = Math.max(1, welcome.maxInFlight);
    this.#owner.opened(this, welcome);
    this.pump();
  }

  #replied(replies: readonly Reply[]): void {
    for (const reply of replies) {
      const operation = this.#unanswered.get(reply.id);
      if (operation === undefined) continue;
      if (reply.end) this.#unanswered.delete(reply.id);
      if (operation === null) continue;
      if (reply.end) this.#load -= operation.load;
      this.#sink.answered(operation, reply);
    }
    this.pump();
    this.#closeIfDrained();
  }

  #closeIfDrained(): void {
    if (this.#state === 'draining' && this.#unanswered.size === 0) this.close();
  }

  #ended(error: RingkeepError): void {
    this.#state = 'ended';
    // The owner first, so that what is sent again does not come back here.
    this.#owner.ended(this, error);
    const lost = [...this.#unanswered.values()];
    this.#unanswered.clear();
    this.#load = 0;
    for (const operation of lost) {
      if (operation === null) continue;
      this.#sink.failed(operation, lostError(error, operation.isWrite));
    }
    this.#returnQueue();
  }

  #returnQueue(): void {
    const queue = this.#queue.slice(this.#head);
    this.#queue = [];
    this.#head = 0;
    this.#stale = 0;
    for (const operation of queue) {
      if (!this.#waits(operation)) continue;
      operation.lane = null;
      this.#sink.returned(operation);
    }
  }
}

/**
 * What an unanswered operation learns of its stream's end. Only an end before the welcome proves that
 * nothing left.
 */
function lostError(error: RingkeepError, isWrite: boolean): RingkeepError {
  const outcome = isWrite ? 'unknown' : 'not_applied';
  return new RingkeepError('UNAVAILABLE', `connection lost: ${error.message}`, outcome, { cause: error });
}

/**
 * Builds the wire request of the attempt that is about to be sent. `timeLeftMs` is what the server may take.
 */
function buildRequest(operation: Operation, id: number, timeLeftMs: number): Request {
  const { spec } = operation;
  const request: Request = {
    id,
    timeLeftMs,
    keyspace: spec.keyspace,
    key: spec.key,
    clientId: operation.sequences?.clientId ?? NO_BYTES,
    sequence: operation.sequence,
    lowWater: operation.sequences === null ? 0 : operation.sequences.lowWater,
    sessionTime: operation.sessionTime,
    attempt: operation.attempt,
    ack: spec.ack,
    traceParent: operation.trace === null ? '' : operation.trace.parent,
    condition: spec.condition,
    operation: spec.kind,
  };
  if (operation.members !== null) return completeRun(request, operation);
  switch (spec.kind) {
    case 'get':
      operation.get = getOf(operation);
      request.get = operation.get;
      break;
    case 'put':
      request.put = spec.put;
      break;
    case 'delete':
      request.delete = {};
      break;
    case 'increment':
      request.increment = { delta: spec.delta, ttlMs: spec.ttlMs, unread: spec.unread };
      break;
    case 'touch':
      request.touch = { ttlMs: spec.ttlMs };
      break;
    case 'scan':
      request.scan = spec.scan;
      break;
    case 'watch':
      request.watch = spec.watch;
      break;
    case 'batch':
      request.batch = spec.isRun ? { items: [...spec.batch!], run: true } : { items: [...spec.batch!] };
      break;
    case 'salt':
      request.salt = spec.salt;
      break;
  }
  if (operation.saltIn > 0) request.saltIn = operation.saltIn;
  if (operation.saltSet > 0) request.saltSet = operation.saltSet;
  const { hedgeOf } = operation;
  // A router does not know of itself which of its gets belong together.
  if (hedgeOf !== null && hedgeOf.lane === operation.lane) request.beside = hedgeOf.requestId;
  if (spec.idempotencyKey.length > 0) request.idempotencyKey = spec.idempotencyKey;
  return request;
}

function getOf({ spec: { level, maxStalenessMs, session }, partition }: Operation): GetOperation {
  if (level === 'READ_LINEARIZABLE') return LINEARIZABLE_GET;
  if (level === 'READ_SESSION' && session !== null) return session.get(partition);
  return { ...LINEARIZABLE_GET, level, maxStalenessMs };
}
