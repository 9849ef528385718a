/**
 * Owns the router's connection to one node: a request stream that is reopened whenever it ends, and the queue
 * of requests waiting to be sent on it. The dispatcher decides what a reply or a lost connection means for a
 * request.
 * INVARIANT: the number of sent requests without a final reply, including abandoned ones, never exceeds the
 * limit in the node's welcome message. Subscriptions do not count. One user gets only a share of that limit (common/load/user-shares.ts).
 * INVARIANT: a request is written to a stream only after the node's welcome message. A queued request has not
 * left this process.
 * INVARIANT: a plain request is sent only while the queue is empty, so it overtakes no other request.
 */

import { type NodeRecord, STOP_ANNOUNCED } from '../../common/cluster/topology.ts';
import { assert, type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { UserUsage } from '../../common/load/user-shares.ts';
import type { Log } from '../../common/logging/log.ts';
import type { Clock } from '../../common/time/clock.ts';
import { type ConnectionSignals, keepConnected, Outage, type Reconnecting } from '../../wire/dial/index.ts';
import {
  type Connector,
  type Hello,
  isSubscriptionPoll,
  type PlainReplies,
  type PlainRequests,
  type Reply,
  type RequestStream,
  TransferMonitor,
  type Welcome,
} from '../../wire/protocol/index.ts';
import { type ForwardedRequest, failureReply } from './forwarded-request.ts';
import type { NodeObservation } from './node-reach.ts';
import { NO_SLOT, SlotIndex } from './plain-slots.ts';
import { UserQueues } from './user-queues.ts';

/** Callbacks through which a pipeline reports the progress of its requests and its connection. */
export interface PipelineEvents {
  /**
   * Called for each reply to a sent request. After the reply with `end` set, the pipeline forgets the
   * request.
   */
  onReply(forward: ForwardedRequest, reply: Reply): void;
  /**
   * Called after a batch of `onReply` or `onLost` calls, so that the replies to clients can be flushed
   * together.
   */
  onRepliesEnd(): void;
  /** Called for each sent request that had no final reply when the connection ended. */
  onLost(forward: ForwardedRequest): void;
  /**
   * Called when a request cannot be sent: its deadline has passed, or the transport rejects it.
   */
  onUnsent(forward: ForwardedRequest, reply: Reply): void;
  /** Called when the connection to the node completes its handshake or ends. */
  onConnectionChange(): void;
}

/** Callbacks for the requests that are slots of the byte path (plain-path.ts). */
export interface PlainEvents {
  /**
   * Answers a slot's request with the cursor's current reply, which `flushAnswers` sends at the latest. Returns false, and
   * changes nothing, if the general code must handle the reply.
   */
  answer(slot: number, reply: PlainReplies, now: number): boolean;
  /** Like `answer`, but for an ordinary reply, which it sends at once. It takes only receipts that a record can express. */
  answerWithReceipt(slot: number, reply: Reply, now: number): boolean;
  /** Sends the answers that still lie in the cursor's bytes. */
  flushAnswers(replies: PlainReplies): void;
  /** Turns a slot into a `ForwardedRequest`, which its pipeline gets through `adopt`. */
  handOver(slot: number): void;
  /** Hands over all slots of a pipeline. */
  handOverSentOn(pipeline: RequestPipeline): void;
}

interface PipelineOptions {
  readonly node: string;
  readonly address: string;
  readonly connector: Pick<Connector, 'openStream'>;
  readonly hello: Hello;
  readonly events: PipelineEvents;
  readonly plain: PlainEvents;
  readonly log: Log;
  /** Returns the node's record in the current topology. */
  readonly record: () => NodeRecord | undefined;
  readonly clock: Clock;
}

/** The connection and request queue for one node. The constructor starts connecting immediately. */
export class RequestPipeline {
  readonly node: string;
  readonly address: string;
  /** The last time that the node refused, or was slow to answer, a read that other nodes could also serve. */
  slowAt = Number.NEGATIVE_INFINITY;
  /** Whether the late requests of the last sweep show that the node is stuck, and their number. See `noteLate`. */
  #hasStuckRequests = false;
  #lateCount = 0;
  /** The highest id of a request that the node has answered. */
  #answeredId = 0;
  readonly #options: PipelineOptions;
  readonly #connection: Reconnecting<RequestStream>;
  /** The current stream. Null while disconnected and until the node's welcome message arrives. */
  #stream: RequestStream | null = null;
  /** Observes whether data is moving on the current stream. Null while there is no stream. */
  #transfers: TransferMonitor | null = null;
  /** The maximum number of in-flight requests, from the node's welcome message. */
  #credit = 0;
  /** True once the node has announced that it is stopping. No further requests are sent on this stream. */
  #goneAway = false;
  /** The process start (`NodeRecord.run`) that has announced that it is stopping. Null if there is none. */
  #stoppingRun: NodeRecord['run'] | null = null;
  /** The stream's `receivedBytes` at the last call of `observe`. */
  #observedBytes = 0;
  #nextId = 1;
  #valueBytesMax = 0;
  /** The requests that were sent and have no final reply yet, by their id on the node's stream. */
  readonly #sent = new Map<number, ForwardedRequest>();
  /** Likewise, the requests that are slots. */
  readonly #sentSlots = new SlotIndex();
  /** The number of requests in `#sent` and `#sentSlots` for each user. */
  #sentByUser = new UserUsage();
  /** The number of subscriptions in `#sent`, which the other counts leave out. */
  #subscriptions = 0;
  readonly #queue = new UserQueues();
  /** The number of requests waiting in `#queue`, excluding finished ones that have not been removed yet. */
  #queued = 0;
  /** The reason why the node is unreachable. Empty while it is connected. */
  #lastError = 'not connected yet';
  /** True from the node's announcement that it is stopping until it is back or overdue. */
  #isAbsenceExpected = false;
  readonly #outage = new Outage();
  #stopped = false;

  constructor(options: PipelineOptions) {
    this.#options = options;
    this.node = options.node;
    this.address = options.address;
    this.#connection = keepConnected((signals) => this.#open(signals), undefined, options.clock);
  }

  /**
   * Reconnects without waiting for the backoff, if disconnected. Called when a topology update reports the
   * node as alive.
   */
  reconnectNow(): void {
    this.#connection.retryNow();
  }

  /** True while the node is connected and has not announced that it is stopping. */
  get ready(): boolean {
    return this.#stream !== null && !this.#goneAway;
  }

  /** True if the node's in-flight limit is used up, so that a newly queued request would have to wait. */
  get isFull(): boolean {
    return this.load >= this.#credit;
  }

  /** True if a new request would probably wait for long: the node is disconnected, or does not answer. */
  get isStuck(): boolean {
    return this.#hasStuckRequests || !this.ready;
  }

  /** Forgets the late requests, before a sweep lists them again. */
  clearLate(): void {
    this.#hasStuckRequests = false;
    this.#lateCount = 0;
  }

  /**
   * Records that the node has left a request unanswered for STUCK_AFTER_MS. If it answers later ones, this request only
   * waits for a voter or a lock. The node is then stuck only if such requests are at least half of those that it has.
   */
  noteLate({ request }: ForwardedRequest): void {
    this.#lateCount += 1;
    this.#hasStuckRequests ||= request.id > this.#answeredId || 2 * this.#lateCount >= this.sent;
  }

  /** The maximum value size in bytes from the node's latest welcome message. 0 before the first welcome. */
  get valueBytesMax(): number {
    return this.#valueBytesMax;
  }

  get queued(): number {
    return this.#queued;
  }

  get sent(): number {
    return this.#sent.size - this.#subscriptions + this.#sentSlots.size;
  }

  /** The number of requests that are queued for the node or in flight to it. */
  get load(): number {
    return this.#queued + this.sent;
  }

  /** The reason why the node accepts no requests. Empty while `ready` is true. */
  get lastError(): string {
    return this.#goneAway ? 'it is stopping' : this.#lastError;
  }

  /** The last time at which requests or replies were crossing the link, as of the last `pollTransfers`. */
  get movedAt(): number {
    return this.#transfers?.movedAt ?? Number.NEGATIVE_INFINITY;
  }

  pollTransfers(now: number): void {
    this.#transfers?.poll(now);
  }

  /** Returns whether the node has shown a sign of life since the previous call. */
  observe(): NodeObservation {
    const node = this.#options.record()!;
    const bytes = this.#stream?.receivedBytes;
    const hasReceived = this.#stream !== null && bytes !== this.#observedBytes;
    this.#observedBytes = bytes ?? 0;
    return { node, isAccountedFor: hasReceived || node.run === this.#stoppingRun };
  }

  /** Appends a request to the node's queue. A later call of `pump` sends it. */
  enqueue(forward: ForwardedRequest): void {
    forward.state = 'queued';
    forward.node = this.node;
    this.#queue.push(forward);
    this.#queued += 1;
  }

  /**
   * Sends queued requests as far as the in-flight limit and the connection allow. Expired requests are failed
   * instead of sent.
   */
  pump(now: number): void {
    const stream = this.#stream;
    if (stream === null || this.#goneAway || this.#queued === 0) return;
    this.#queue.drain(
      (forward) => this.#sentByUser.fits(forward.user, 1, this.#credit) && this.#send(stream, forward, now),
    );
  }

  /** Returns whether a plain request of this user can be sent at once, and as it is. */
  acceptsPlain(user: number): boolean {
    if (this.#stream?.sendPlain === undefined) return false;
    if (this.#goneAway || this.#queued > 0) return false;
    return this.#sentByUser.fits(user, 1, this.#credit) && this.#sentSlots.hasPlaceFor(this.#nextId);
  }

  /**
   * Gives the cursor's current request the next id, and sends it. Returns false if the stream takes no more bytes.
   * Call `acceptsPlain` before, and `trackPlain` after a success.
   */
  sendPlain(request: PlainRequests, memoryBytes: number): boolean {
    request.id = this.#nextId;
    if (!this.#stream!.sendPlain!(request.bytes, request.start, request.end)) return false;
    this.#transfers?.recordSent(this.#nextId, memoryBytes);
    this.#nextId += 1;
    return true;
  }

  /** Counts the plain request `id` as in flight, and remembers its slot for the reply. */
  trackPlain(id: number, slot: number, user: number): void {
    this.#sentSlots.add(id, slot);
    this.#sentByUser.add(user, 1);
  }

  /** Forgets a plain request that has been answered. */
  endPlain(id: number, user: number): void {
    this.#sentSlots.delete(id);
    this.#sentByUser.add(user, -1);
    this.#transfers?.recordReply(id);
    if (id > this.#answeredId) this.#answeredId = id;
  }

  /** Takes `forward` in place of the slot with the same request id, which was sent at `sentAt`. */
  adopt(forward: ForwardedRequest, sentAt: number): void {
    this.#sentSlots.delete(forward.request.id);
    forward.node = this.node;
    this.#markSent(forward, sentAt);
  }

  /** Removes the requests that match `predicate` from the queue and returns them. */
  takeQueued(predicate: (forward: ForwardedRequest) => boolean): ForwardedRequest[] {
    const taken: ForwardedRequest[] = [];
    for (const forward of this.#queue.takeAll()) {
      if (predicate(forward)) taken.push(forward);
      else this.#queue.push(forward);
    }
    this.#queued = this.#queue.length;
    return taken;
  }

  /**
   * Decrements the number of queued requests for one that timed out or was cancelled before it was sent. The
   * next call of `compact` removes it from the queue.
   */
  noteDropped(): void {
    this.#queued -= 1;
  }

  /** Removes finished requests from the queue. */
  compact(): void {
    if (this.#queue.length > this.#queued) this.takeQueued(() => false);
  }

  /** Asks the node to cancel a sent request. The node still sends a final reply for it. */
  cancel(forward: ForwardedRequest): void {
    this.#stream?.cancel(forward.request.id);
  }

  /**
   * Grants the node flow-control credit to send `replies` more replies to a streaming request, such as a scan
   * or a watch.
   */
  credit(forward: ForwardedRequest, replies: number): void {
    this.#stream?.credit(forward.request.id, replies);
  }

  /**
   * Closes the connection permanently. Reports in-flight requests through `onLost` and returns the unsent
   * ones.
   */
  stop(): ForwardedRequest[] {
    const unsent = this.takeQueued(() => true);
    this.#stopped = true;
    this.#connection.stop();
    this.#failInFlight('the connection was closed');
    return unsent;
  }

  /**
   * Tries to send a queued request. Returns true if it was sent or rejected, and false if it must stay
   * queued.
   */
  #send(stream: RequestStream, forward: ForwardedRequest, now: number): boolean {
    const { request } = forward;
    if (forward.deadline - now < 1) {
      const text = `the request timed out before node ${this.node} accepted it`;
      return this.#reject(forward, 'DEADLINE_EXCEEDED', text);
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
    this.#transfers?.recordRequest(request);
    this.#queued -= 1;
    this.#markSent(forward, now);
    this.#count(forward, 1);
    if (forward.credits > 0) stream.credit(id, forward.credits);
    return true;
  }

  #count({ request, user }: ForwardedRequest, change: number): void {
    if (isSubscriptionPoll(request)) this.#subscriptions += change;
    else this.#sentByUser.add(user, change);
  }

  #markSent(forward: ForwardedRequest, sentAt: number): void {
    forward.state = 'sent';
    forward.sentAt = sentAt;
    forward.hasNodeReplied = false;
    forward.attempts += 1;
    this.#sent.set(forward.request.id, forward);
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
      onPlainReplies: (replies) => this.#onPlainReplies(replies),
      onGoaway: () => {
        this.#goneAway = true;
        this.#stoppingRun = this.#options.record()?.run ?? null;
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
    this.#transfers = new TransferMonitor(stream);
    this.#credit = welcome.maxInFlight;
    this.#valueBytesMax = welcome.valueBytesMax;
    this.#goneAway = false;
    this.#stoppingRun = null;
    this.#observedBytes = 0;
    this.#lastError = '';
    this.#isAbsenceExpected = false;
    this.#outage.end();
    this.#options.log.info('node_connected', { node: this.node, address: this.address });
    this.#options.events.onConnectionChange();
    this.pump(this.#options.clock.now());
  }

  #onReplies(replies: Reply[]): void {
    const { plain, clock } = this.#options;
    const now = clock.now();
    for (const reply of replies) {
      const slot = this.#sentSlots.get(reply.id);
      if (slot === NO_SLOT || !plain.answerWithReceipt(slot, reply, now)) this.#onReply(reply);
    }
    this.#afterReplies();
  }

  #onPlainReplies(replies: PlainReplies): void {
    const { plain, clock } = this.#options;
    const now = clock.now();
    while (replies.next()) {
      const slot = this.#sentSlots.get(replies.id);
      if (slot === NO_SLOT || !plain.answer(slot, replies, now)) this.#onReply(replies.toReply());
    }
    plain.flushAnswers(replies);
    this.#afterReplies();
  }

  #onReply(reply: Reply): void {
    const slot = this.#sentSlots.get(reply.id);
    if (slot !== NO_SLOT) this.#options.plain.handOver(slot);
    const forward = this.#sent.get(reply.id);
    if (forward === undefined) return;
    this.#transfers?.recordReply(reply.id);
    if (reply.id > this.#answeredId) this.#answeredId = reply.id;
    forward.hasNodeReplied = true;
    if (reply.end) {
      this.#sent.delete(reply.id);
      this.#count(forward, -1);
    }
    this.#options.events.onReply(forward, reply);
  }

  #afterReplies(): void {
    if (this.#queued > 0) this.pump(this.#options.clock.now());
    this.#closeWhenIdle();
    this.#options.events.onRepliesEnd();
  }

  #closeWhenIdle(): void {
    if (this.#goneAway && this.sent === 0) this.#stream?.close();
  }

  #onEnd(error: RingkeepError): void {
    if (this.#stopped) return;
    this.#logDisconnect(error);
    this.#failInFlight(error.code);
    this.#options.events.onConnectionChange();
  }

  /** Warns at once of an unexpected loss. After an announced stop, warns only when the node is overdue. */
  #logDisconnect(error: RingkeepError): void {
    const { clock, log } = this.#options;
    const record = this.#options.record();
    const isStopped = record?.reason === STOP_ANNOUNCED;
    if (record !== undefined) this.#outage.setStart(record);
    if (this.#goneAway) this.#outage.announce();
    this.#isAbsenceExpected ||= isStopped || this.#goneAway || error.code === 'SHUTTING_DOWN';
    const isOverdue = this.#isAbsenceExpected && this.#outage.shouldWarn(clock.now(), error, !isStopped);
    if (isOverdue) this.#isAbsenceExpected = false;
    // Every reconnect attempt fails while a node is down, so log only when something has changed.
    if (!isOverdue && this.#lastError === error.code) return;
    const level = this.#isAbsenceExpected ? 'info' : 'warn';
    log[level]('node_disconnected', { node: this.node, address: this.address, error });
  }

  #failInFlight(reason: string): void {
    if (this.#sentSlots.size > 0) this.#options.plain.handOverSentOn(this);
    this.#lastError = reason;
    this.#stream = null;
    this.#transfers = null;
    this.#goneAway = false;
    // Adopted requests are not in the order in which they were sent.
    const lost = [...this.#sent.values()].sort((one, other) => one.request.id - other.request.id);
    this.#sent.clear();
    this.#subscriptions = 0;
    this.#sentByUser = new UserUsage();
    for (const forward of lost) {
      assert(forward.state !== 'queued', 'a request is queued or sent, not both');
      this.#options.events.onLost(forward);
    }
    this.#options.events.onRepliesEnd();
  }
}
