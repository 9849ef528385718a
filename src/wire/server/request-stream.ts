/**
 * The server's end of KeyValue.Session, the stream on which clients and routers send requests. It passes
 * requests, cancellations and credits (permissions to send more replies to a request) to the service's
 * handler, sends the replies, and stops reading under backpressure. admission.ts decides when each request
 * starts. A plain request stays bytes if it can start at once, and is otherwise converted to an object.
 */

import { detachFields } from '../../common/bytes/bytes.ts';
import type { RouterRecord } from '../../common/cluster/topology.ts';
import { RingkeepError } from '../../common/errors.ts';
import { logRecords } from '../codecs/index.ts';
import { RECORD_FRAME_BYTES_TARGET } from '../dial/index.ts';
import {
  type ClientMessage,
  type Credit,
  deliverPlainRequests,
  type KeyValueHandler,
  type Peer,
  PlainReplies,
  PlainRequests,
  type Reply,
  type ReplyStream,
  type Request,
  type RequestSink,
  type ServerMessage,
  sizeOfReply,
  sizeOfRouters,
  toFailure,
  type Welcome,
} from '../protocol/index.ts';
import { type ServerLoad, StreamAdmission } from './admission.ts';
import { overloaded } from './bounds.ts';
import type { ServerContext } from './context.ts';
import type { KnownSplits } from './known-splits.ts';
import { type Call, ServerStream, type Valve } from './streams.ts';

/**
 * Maximum number of one stream's requests that start in one turn of the event loop, so that a large message
 * cannot delay the process's heartbeats.
 */
const TURN_REQUESTS_MAX = 512;
/** The count of started requests is reset in the next turn once it exceeds this, so a few requests need no callback. */
const TURN_REQUESTS_UNCHECKED = 64;

/** The cursor over the replies that a stream is queuing. */
const sentReplies = new PlainReplies();

/**
 * An item of the send queue that is not a reply: a request that the client stop sending (`goaway`), the
 * cluster's list of routers, its new count of partitions, or an empty message, which tells the client that a late
 * request or its reply is still crossing the link to a node. `routers` is emptied when the list is sent.
 */
interface Notice {
  readonly goaway: boolean;
  routers: readonly RouterRecord[];
  readonly partitions?: number;
}

type ReplyItem = Reply | Notice;

function composeReplies(items: ReplyItem[]): ServerMessage {
  const message: ServerMessage = { welcome: null, replies: [], goaway: false, failure: null };
  for (const item of items) {
    if (!('goaway' in item)) message.replies.push(item);
    else if (item.goaway) message.goaway = true;
    else if (item.partitions) message.partitions = item.partitions;
    else if (item.routers.length > 0) [message.routers, item.routers] = [item.routers, []];
  }
  return message;
}

/**
 * Serves KeyValue.Session: passes requests to the handler as they are admitted, and sends its replies to the
 * client.
 */
export class ServerRequestStream implements ReplyStream {
  readonly #valve: Valve;
  readonly #splits: KnownSplits;
  readonly #load: ServerLoad;
  readonly #requests: StreamAdmission;
  readonly #stream: ServerStream<ReplyItem, ServerMessage, RequestSink>;
  /**
   * How many more requests may start in this turn of the event loop. The next field, `#resuming`, is true
   * while a callback is scheduled that resets this number in the next turn.
   */
  #turnBudget = TURN_REQUESTS_MAX;
  #resuming = false;
  /** Whether the stream is in `ServerLoad.waitingStreams`. */
  #isWaiting = false;
  /** When the earliest timer that `#resumeAfterPause` has set is due. */
  #resumesAt = Number.POSITIVE_INFINITY;
  #halfClosed = false;
  /** The cursor over the plain requests that have just arrived. */
  readonly #received = new PlainRequests();
  readonly #call: Call<ServerMessage>;
  #goawaySent = false;
  /**
   * The single, reused send-queue item for the cluster's list of routers, so that a client that does not read
   * has at most one list queued. The item is in the queue whenever its `routers` is not empty.
   */
  readonly #routersNotice: Notice = { goaway: false, routers: [] };

  /** `onEnd` is called when the stream ends. */
  constructor(
    call: Call<ServerMessage>,
    valve: Valve,
    context: ServerContext,
    handler: KeyValueHandler,
    onEnd: () => void,
  ) {
    this.#call = call;
    this.#valve = valve;
    this.#splits = context.splits;
    this.#load = context.load;
    this.#requests = new StreamAdmission(
      context.limits,
      context.load,
      call.getPeer(),
      () => this.bufferedBytes,
    );
    this.#stream = new ServerStream<ReplyItem, ServerMessage, RequestSink>(call, context, {
      name: 'KeyValue/Session',
      valve,
      sizeOf: (item) => ('goaway' in item ? 4 + sizeOfRouters(item.routers) : sizeOfReply(item)),
      compose: composeReplies,
      bytesMax: Number.POSITIVE_INFINITY,
      // A router gets a client's replies from several nodes. A node produces all replies of a turn at once.
      waitsForTurn: context.identity().role === 'router',
      onMessageWritten: () => {
        this.#applyBackpressure();
        if (this.#requests.mayResume(performance.now())) this.#resumeSoon();
      },
      onEnd: () => {
        this.#requests.close(performance.now());
        this.#applyBackpressure();
        onEnd();
      },
    });
    this.#stream.read(
      (message: ClientMessage) => this.#receive(message, handler),
      () => {
        this.#halfClosed = true;
        this.#closeWhenDone();
      },
    );
    call.on('records', (bytes: Buffer, start: number, end: number) => this.#receivePlain(bytes, start, end));
  }

  get bufferedBytes(): number {
    return this.#stream.bufferedBytes;
  }

  /** True if every request has been answered and every reply has been sent. */
  get idle(): boolean {
    return this.#requests.size === 0 && this.#stream.bufferedBytes === 0;
  }

  reply(replies: Reply[]): void {
    const now = performance.now();
    for (const reply of replies) {
      this.#splits.learnFrom(reply);
      if (!this.#requests.isStarted(reply.id)) continue;
      const refusal = this.#requests.checkReply(reply);
      if (refusal !== null || reply.end) this.#requests.end(reply, now);
      if (refusal !== null) this.#end(reply.id, refusal);
      else {
        if (this.#stream.outbox.isBlocked) detachFields(reply);
        this.#stream.outbox.pushUnbounded(reply);
      }
    }
    this.#afterReplies(now);
  }

  replyPlain(bytes: Buffer, start: number, end: number): void {
    const reply = sentReplies.open(bytes, start, end);
    if (this.#stream.outbox.recordWriter === null) return this.reply(reply.toReplies());
    const now = performance.now();
    // Consecutive replies are queued with one copy. Those from this offset on are not queued yet.
    let pendingAt = start;
    while (reply.next()) {
      const pendingBytes = reply.start - pendingAt;
      const refusal = this.#requests.checkPlainReply(reply, pendingBytes);
      const wasStarted = this.#requests.endPlain(reply, now);
      const isSent = wasStarted && refusal === null;
      if (isSent && reply.end - pendingAt <= RECORD_FRAME_BYTES_TARGET) continue;
      this.#queueRecords(bytes, pendingAt, reply.start);
      pendingAt = isSent ? reply.start : reply.end;
      if (wasStarted && refusal !== null) this.#end(reply.id, refusal);
    }
    reply.close();
    this.#queueRecords(bytes, pendingAt, end);
    this.#afterReplies(now);
  }

  #queueRecords(bytes: Buffer, start: number, end: number): void {
    if (end === start) return;
    logRecords?.('sends', new PlainReplies().open(bytes, start, end).toReplies());
    this.#stream.outbox.pushRecords(bytes, start, end);
  }

  #afterReplies(now: number): void {
    this.#applyBackpressure();
    if (this.#requests.mayResume(now)) this.#resumeSoon();
    else this.#resumeAfterPause(now);
    this.#closeWhenDone();
  }

  /**
   * Passes queued requests to the service's handler, as far as the connection's fair share of the server now
   * allows.
   */
  resume(): void {
    const now = performance.now();
    const { sink } = this.#stream;
    if (sink === undefined || this.#stream.ended) return;
    if (!this.#requests.mayResume(now)) return this.#resumeAfterPause(now);
    const { requests, queuedMs, credits, expired } = this.#requests.resume(now, this.#turnBudget);
    this.#turnBudget -= requests.length;
    for (const id of expired) this.#end(id, overloaded('the request timed out in the queue'));
    if (requests.length > 0) sink.onRequests(requests, queuedMs);
    if (credits.length > 0 && !this.#stream.ended) sink.onCredits(credits);
    if (this.#turnBudget < TURN_REQUESTS_MAX) this.#resumeSoon();
    this.#applyBackpressure();
    this.#closeWhenDone();
  }

  /**
   * Schedules the start of queued requests (`resume`) for the next turn of the event loop, so that the
   * service's handler is not reentered while it is sending a reply.
   */
  #resumeSoon(): void {
    if (this.#resuming) return;
    this.#resuming = true;
    setImmediate(() => {
      this.#resuming = false;
      this.#turnBudget = TURN_REQUESTS_MAX;
      this.resume();
    });
  }

  /** Schedules `resume` for the end of the connection's pause. Most pauses are far shorter than the server's period. */
  #resumeAfterPause(now: number): void {
    const leftMs = this.#requests.pauseLeftMs(now);
    // A timer for the long pause of one priority must not delay the other. Timers have a resolution of 1 ms.
    if (leftMs === 0 || now + leftMs > this.#resumesAt - 1) return;
    this.#resumesAt = now + leftMs;
    setTimeout(() => {
      this.#resumesAt = Number.POSITIVE_INFINITY;
      this.resume();
    }, Math.ceil(leftMs)).unref();
  }

  #closeWhenDone(): void {
    if (this.#halfClosed && this.#requests.size === 0) this.#stream.close();
  }

  sendRouters(routers: readonly RouterRecord[]): void {
    const isQueued = this.#routersNotice.routers.length > 0;
    this.#routersNotice.routers = routers;
    if (!isQueued) this.#stream.outbox.pushUnbounded(this.#routersNotice);
  }

  /** Tells the client the count of partitions after a split. One that has yet to be welcomed gets it then. */
  sendPartitions(partitions: number): void {
    if (this.#stream.sink !== undefined)
      this.#stream.outbox.pushUnbounded({ goaway: false, routers: [], partitions });
  }

  sendProgress(): void {
    // Any message restarts the client's timer, so no empty message is needed while others are queued.
    if (this.bufferedBytes === 0) this.#stream.outbox.pushUnbounded({ goaway: false, routers: [] });
  }

  goaway(): void {
    if (this.#goawaySent) return;
    this.#goawaySent = true;
    this.#stream.outbox.pushUnbounded({ goaway: true, routers: [] });
  }

  fail(error: RingkeepError): void {
    this.#stream.fail(error);
  }

  close(): void {
    this.#stream.close();
  }

  #receive(message: ClientMessage, handler: KeyValueHandler): void {
    const stream = this.#stream;
    if (stream.sink === undefined) {
      const open = (peer: Peer, welcome: Welcome): RequestSink => {
        stream.writeWelcome(welcome);
        stream.outbox.recordWriter = this.#call.recordWriter ?? null;
        if (peer.hello.role === 'router') this.#requests.useRouterLimits(peer.remote);
        return handler.onStream(peer, this);
      };
      stream.accept(message.hello, open, () => this.#receive({ ...message, hello: null }, handler));
    } else if (message.hello !== null)
      stream.fail(new RingkeepError('INVALID_ARGUMENT', 'the caller sent a second hello message'));
    else {
      this.#dispatch(message.requests, stream.sink);
      this.#handleCancels(message.cancels, stream.sink);
      this.#handleCredits(message.credits, stream.sink);
      this.#afterRequests();
    }
  }

  #receivePlain(bytes: Buffer, start: number, end: number): void {
    const { sink } = this.#stream;
    const requests = this.#received;
    const problem = this.#checkPlain(requests.open(bytes, start, end));
    if (problem !== null) this.#stream.fail(problem);
    else {
      logRecords?.('receives', requests.open(bytes, start, end).toRequests());
      const startedEnd = this.#startPlain(requests.open(bytes, start, end));
      if (startedEnd > start) deliverPlainRequests(sink!, requests.open(bytes, start, startedEnd));
      if (startedEnd < end && !this.#stream.ended)
        this.#dispatch(requests.open(bytes, startedEnd, end).toRequests(), sink!);
      this.#afterRequests();
    }
    requests.close();
  }

  /** Returns the error with which a frame of records ends the stream, or null if the whole frame is valid. */
  #checkPlain(requests: PlainRequests): RingkeepError | null {
    if (this.#stream.sink === undefined || this.#stream.outbox.recordWriter === null) {
      return new RingkeepError('INVALID_ARGUMENT', 'plain requests need a completed handshake');
    }
    try {
      requests.check();
      return null;
    } catch (error) {
      if (error instanceof RingkeepError) return error;
      throw error;
    }
  }

  /** Starts the requests behind the cursor until one cannot start. Returns the offset behind the last started one. */
  #startPlain(requests: PlainRequests): number {
    const now = performance.now();
    while (requests.next()) {
      if (this.#turnBudget === 0 || !this.#requests.tryStartPlain(requests, now)) return requests.start;
      this.#turnBudget -= 1;
    }
    return requests.end;
  }

  #afterRequests(): void {
    if (this.#turnBudget < TURN_REQUESTS_MAX - TURN_REQUESTS_UNCHECKED) this.#resumeSoon();
    this.#applyBackpressure();
  }

  #dispatch(requests: readonly Request[], sink: RequestSink): void {
    const accepted: Request[] = [];
    const now = performance.now();
    for (const request of requests) {
      if (this.#requests.has(request.id)) {
        this.#stream.fail(
          new RingkeepError('INVALID_ARGUMENT', `request id ${request.id} is already in use`),
        );
        return;
      }
      const refusal = this.#requests.overloadReason(request, now);
      if (refusal !== '') this.#end(request.id, overloaded(refusal));
      else if (this.#turnBudget > 0 && this.#requests.mayStart(request, now)) {
        this.#turnBudget -= 1;
        this.#requests.start(request, now);
        accepted.push(request);
      } else {
        // A request that has only missed this turn waits together with the rest of its message.
        if (this.#turnBudget > 0) detachFields(request);
        this.#requests.enqueue(request, now);
      }
    }
    if (accepted.length > 0) sink.onRequests(accepted);
    this.#resumeAfterPause(now);
  }

  #handleCredits(received: readonly Credit[], sink: RequestSink): void {
    if (received.length === 0 || this.#stream.ended) return;
    const credits = received.filter(
      (credit) => !this.#requests.credit(credit) && this.#requests.isStarted(credit.id),
    );
    if (credits.length > 0) sink.onCredits(credits);
  }

  #handleCancels(ids: readonly number[], sink: RequestSink): void {
    if (ids.length === 0 || this.#stream.ended) return;
    const started: number[] = [];
    const now = performance.now();
    for (const id of ids) {
      if (this.#requests.withdraw(id, now))
        this.#end(id, new RingkeepError('CANCELLED', 'cancelled by the client'));
      else if (this.#requests.isStarted(id)) started.push(id);
    }
    if (started.length > 0) sink.onCancels(started);
    this.#closeWhenDone();
  }

  /** Ends a request with an error that comes from the stream itself rather than from the handler. */
  #end(id: number, error: RingkeepError): void {
    this.#stream.outbox.pushUnbounded({ id, end: true, result: 'failure', failure: toFailure(error) });
  }

  /**
   * Updates the server's load totals, and pauses or resumes reading. Called whenever the stream's unanswered
   * requests or unsent bytes may have changed.
   */
  #applyBackpressure(): void {
    if (this.#isWaiting !== this.#requests.waitingCount > 0) {
      this.#isWaiting = !this.#isWaiting;
      if (this.#isWaiting) this.#load.waitingStreams.add(this);
      else this.#load.waitingStreams.delete(this);
    }
    if (this.#requests.account()) this.#valve.resumeReading();
    else this.#valve.pauseReading();
  }
}
