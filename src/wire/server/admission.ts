/**
 * Admission control decides whether a request starts now, waits or is refused, so that no client takes a
 * server's time or memory from the others. To start a request is to pass it to the service's handler.
 * `StreamAdmission` decides for one stream, based on its connection's `Share` (fair-shares.ts) and on the
 * `ServerLoad`. It uses only the ids, sizes and deadlines of requests, and whether they are reads. It does no
 * I/O, and times are monotonic milliseconds. The limits inFlightMax and replyBytesMax are in bounds.ts.
 * INVARIANT: requests of the same priority start in arrival order. Deduplication does not depend on the order,
 * because a client's low-water mark never passes a write that is unanswered. The handler has not seen a waiting request, so ending one here
 * always has the outcome `not_applied`.
 * INVARIANT: waiting low-priority requests never keep another request from being read or started. They have their own
 * queue, and are refused when they would take more than LOW_PRIORITY_FRACTION of a limit that both priorities share.
 * INVARIANT: the handler has at most 2 * inFlightMax requests of a stream. Beyond inFlightMax the stream is
 * no longer read, and excess requests in a message that was already read are refused with OVERLOADED before
 * the handler sees them.
 * INVARIANT: a stream with more than replyBytesMax of unsent replies is no longer read. Its read requests
 * start only while their estimated replies fit into STREAM_REPLY_BUDGET_FACTOR * replyBytesMax
 * (reply-budget.ts). A finished reply is refused if the stream's unsent bytes exceed either
 * STREAM_REPLY_OVERRUN * replyBytesMax or the stream's part of the server's free reply memory.
 * Two further limits pause the reading of a stream: on unanswered requests (inFlightMax, which the handshake
 * announces), and on the bytes of requests that wait while the server is busy with other clients
 * (STREAM_WAITING_BYTES_MAX). They never pause a client that stays within them, so that client's
 * cancellations and flow-control messages always get through.
 */
import { assert, RingkeepError } from '../../common/errors.ts';
import { ITEM_BYTES_MAX } from '../../common/limits.ts';
import {
  type Credit,
  countCalls,
  isSubscriptionPoll,
  PLAIN_RECEIPT,
  type PlainReplies,
  type PlainRequests,
  plainMemoryBytes,
  type Reply,
  type Request,
  requestMemoryBytes,
  sizeOfReply,
  sizeOfRequest,
  usesReplyBudget,
} from '../protocol/index.ts';
import { overloaded, type StreamLimits } from './bounds.ts';
import { FairShares, ROUTER_SHARE_WEIGHT, type Share, unitsOf } from './fair-shares.ts';
import { ReplyBudget } from './reply-budget.ts';
import { type Execution, StartedRequests } from './started-requests.ts';

/**
 * Limits on the reply bytes of one stream, as multiples of STREAM_REPLY_BYTES_MAX. New reads wait once the
 * unsent replies plus the replies expected for open reads exceed STREAM_REPLY_BUDGET_FACTOR times that size.
 * Replies that carry values are replaced by OVERLOADED errors once the unsent bytes exceed
 * STREAM_REPLY_OVERRUN times that size. For the stream of a router, which carries many clients, both limits
 * are multiplied by ROUTER_REPLY_FACTOR.
 */
const STREAM_REPLY_BUDGET_FACTOR = 2;
const STREAM_REPLY_OVERRUN = 4;
const ROUTER_REPLY_FACTOR = 3;

/**
 * The server has a limit on the total bytes of unsent replies. One stream's unsent replies may occupy this
 * fraction of what is still free under that limit.
 */
const FREE_REPLY_FRACTION = 1 / 2;
/** The number of calls in a coalesced request that cost about as much as one separate request. */
const COALESCED_CALLS_PER_UNIT = 4;
/** Low-priority requests may wait only within this fraction of a stream's credit and of the server's queue memory. */
const LOW_PRIORITY_FRACTION = 1 / 2;
/**
 * A low-priority request is refused after this fraction of its timeout in the queue. The refusal, which restarts the timeout
 * of bulk work, then arrives before the client abandons the attempt.
 */
const LOW_PRIORITY_WAIT_FRACTION = 3 / 4;
/**
 * A stream floods if it uses more than this fraction of its credit, not counting requests that started long ago. An SDK
 * uses at most half of the default credit.
 */
const FLOOD_FRACTION = 3 / 4;

/** Tracks the combined load of all streams and calls of a server. */
export class ServerLoad {
  readonly shares: FairShares;
  /** The streams that have queued requests. Only they have to be resumed after `FairShares.tick`. */
  readonly waitingStreams = new Set<{ resume(): void }>();
  #replyBytes = 0;
  #waitingBytes = 0;

  /**
   * `onActive` is called whenever a connection submits a request. It must start the timer that calls
   * `FairShares.tick`.
   */
  constructor(onActive?: () => void) {
    this.shares = new FairShares(onActive);
  }

  /** The total bytes of replies that have not been sent yet. */
  get replyBytes(): number {
    return this.#replyBytes;
  }

  accountReplies(bytes: number): void {
    this.#replyBytes += bytes;
    assert(this.#replyBytes >= 0, 'more reply bytes were sent than queued');
  }

  /** The total bytes of requests that are queued because their stream may not start more work yet. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  accountWaiting(bytes: number): void {
    this.#waitingBytes += bytes;
    assert(this.#waitingBytes >= 0, 'more request bytes were dequeued than queued');
  }
}

interface QueuedRequest {
  readonly request: Request;
  readonly bytes: number;
  /** When the request was queued, in monotonic milliseconds. */
  readonly since: number;
  /** The number of further replies to this request that the client allowed while the request was queued. */
  credits: number;
}

/**
 * The requests that `StreamAdmission.resume` took out of the queue, because they may start now or have timed
 * out.
 */
interface ResumeResult {
  /** The requests to pass to the handler, with `timeLeftMs` reduced by their time in the queue. */
  readonly requests: Request[];
  /** The time that each of those requests spent in the queue. */
  readonly queuedMs: Map<Request, number>;
  readonly credits: Credit[];
  /** Ids of the requests that timed out in the queue. */
  readonly expired: number[];
}

/** The requests of one priority that wait on a stream, and the share that decides when they start. */
class Lane {
  readonly waiting = new Map<number, QueuedRequest>();
  waitingBytes = 0;
  share: Share;

  constructor(share: Share) {
    this.share = share;
  }
}

/** Returns whether a reply is an error that load cannot have caused by a delay. A client cancels an attempt that takes too long. */
function isRefusal({ failure }: Reply): boolean {
  return Boolean(failure) && failure!.code !== 'DEADLINE_EXCEEDED' && failure!.code !== 'CANCELLED';
}

/** Returns whether the request yields to others. A watch never does, because it costs no work units. */
function isLowPriority(request: Request): boolean {
  return request.lowPriority === true && request.operation !== 'watch';
}

/** Returns whether a request has waited for too long. A `timeLeftMs` of 0 requests the default timeout, and never expires. */
function hasExpired({ request, since }: QueuedRequest, now: number): boolean {
  const waitMsMax = request.timeLeftMs * (isLowPriority(request) ? LOW_PRIORITY_WAIT_FRACTION : 1);
  return request.timeLeftMs > 0 && Math.ceil(now - since) >= waitMsMax;
}

function unitsOfRequest(request: Request): number {
  // A watch mostly waits for changes, so it does not count towards its connection's fair share of the server.
  if (request.operation === 'watch') return 0;
  // A link sends one step at a time. Pausing it in favour of a modest reader would only let the standby fall behind.
  if (request.transact?.link && !request.lowPriority) return 1;
  return unitsOfCalls(requestMemoryBytes(request), countCalls(request));
}

function unitsOfCalls(memoryBytes: number, calls: number): number {
  return unitsOf(memoryBytes) + Math.floor(calls / COALESCED_CALLS_PER_UNIT);
}

/** The request that is being started or ended. It is copied to and from `StartedRequests`. */
const execution: Execution = {
  isRead: false,
  isLowPriority: false,
  units: 0,
  startedAt: 0,
  period: 0,
  limit: 0,
};

/**
 * Tracks the unanswered requests of one stream: those that the service's handler is executing, and those that
 * are queued because the connection has used up its fair share of the server or its memory for replies.
 */
export class StreamAdmission {
  readonly #limits: StreamLimits;
  readonly #load: ServerLoad;
  /** Returns the bytes of replies that the client has not read yet. */
  readonly #unreadBytes: () => number;
  readonly #started = new StartedRequests();
  readonly #connection: string;
  readonly #normal: Lane;
  /** The lane of low-priority requests. Most streams never need one. */
  #low: Lane | null = null;
  /** The ids of the started subscriptions, which the service limits itself. */
  readonly #subscriptions = new Set<number>();
  #replyBudget: ReplyBudget;
  #replyFactor = 1;
  /**
   * The bytes of unsent replies that this stream last added to the server's totals (`#load`). The next field
   * is the same for the bytes of queued requests.
   */
  #accountedReplies = 0;
  #accountedWaiting = 0;

  constructor(limits: StreamLimits, load: ServerLoad, connection: string, unreadBytes: () => number) {
    this.#limits = limits;
    this.#load = load;
    this.#unreadBytes = unreadBytes;
    this.#connection = connection;
    this.#normal = new Lane(load.shares.join(connection, 1, true));
    this.#replyBudget = new ReplyBudget(STREAM_REPLY_BUDGET_FACTOR * limits.replyBytesMax);
  }

  /**
   * Gives the stream the higher limits that apply when the caller is a router, which already shares work
   * fairly among its own clients. Its low-priority requests still yield, because the router does not see the
   * server's other callers. Must be called before the first request.
   */
  useRouterLimits(connection: string): void {
    this.#load.shares.leave(this.#normal.share);
    this.#normal.share = this.#load.shares.join(connection, ROUTER_SHARE_WEIGHT, false);
    this.#replyFactor = ROUTER_REPLY_FACTOR;
    this.#replyBudget = new ReplyBudget(
      ROUTER_REPLY_FACTOR * STREAM_REPLY_BUDGET_FACTOR * this.#limits.replyBytesMax,
    );
  }

  get size(): number {
    return this.#started.size + this.waitingCount;
  }

  /** The number of queued requests. */
  get waitingCount(): number {
    return this.#normal.waiting.size + (this.#low?.waiting.size ?? 0);
  }

  get #waitingBytes(): number {
    return this.#normal.waitingBytes + (this.#low?.waitingBytes ?? 0);
  }

  #laneOf(request: Request): Lane {
    if (!isLowPriority(request)) return this.#normal;
    this.#low ??= new Lane(this.#load.shares.join(this.#connection, 1, true, true));
    return this.#low;
  }

  #queued(id: number): QueuedRequest | undefined {
    return this.#normal.waiting.get(id) ?? this.#low?.waiting.get(id);
  }

  get #isFull(): boolean {
    return this.size - this.#subscriptions.size >= 2 * this.#limits.inFlightMax;
  }

  has(id: number): boolean {
    return this.#started.has(id) || this.#queued(id) !== undefined;
  }

  /** Returns why a request can be neither started nor queued, or the empty string if it can. */
  overloadReason(request: Request, now: number): string {
    if (this.#isFull) return 'the stream has too many unanswered requests';
    if (this.mayStart(request, now)) return '';
    const waiting = this.#load.waitingBytes - this.#accountedWaiting + this.#waitingBytes;
    const { serverWaitingBytesMax, inFlightMax } = this.#limits;
    const bytes = waiting + sizeOfRequest(request);
    if (!isLowPriority(request)) return bytes > serverWaitingBytesMax ? 'too many requests are queued' : '';
    const isFull =
      bytes > LOW_PRIORITY_FRACTION * serverWaitingBytesMax ||
      this.size - this.#subscriptions.size >= LOW_PRIORITY_FRACTION * inFlightMax;
    return isFull ? 'too many requests are queued to accept one of low priority' : '';
  }

  /**
   * Returns the error to send instead of a reply if the reply is too large or the client is not reading.
   * Returns null if the reply may be sent.
   */
  checkReply(reply: Reply): RingkeepError | null {
    if (!reply.value && !reply.values && !reply.rows && !reply.changes) return null;
    return this.#checkSize(sizeOfReply(reply), 0);
  }

  /**
   * Works like `checkReply` for the cursor's current reply. `pendingBytes` of earlier replies have passed the check,
   * but are not in the send queue yet.
   */
  checkPlainReply(reply: PlainReplies, pendingBytes: number): RingkeepError | null {
    return reply.kind === PLAIN_RECEIPT ? null : this.#checkSize(reply.end - reply.start, pendingBytes);
  }

  #checkSize(replyBytes: number, pendingBytes: number): RingkeepError | null {
    if (replyBytes > ITEM_BYTES_MAX)
      return new RingkeepError('MESSAGE_TOO_LARGE', 'the reply does not fit into a message');
    // A stream may use only a fraction of what is free under the server's limit on unsent replies. Clients
    // that read their replies are then still served, however many other clients do not.
    const free = (this.#limits.serverReplyBytesMax - this.#load.replyBytes) * FREE_REPLY_FRACTION;
    const allowed = Math.min(this.#replyFactor * STREAM_REPLY_OVERRUN * this.#limits.replyBytesMax, free);
    return this.#unreadBytes() + pendingBytes <= allowed
      ? null
      : overloaded('replies are not read fast enough');
  }

  /**
   * Updates the server's totals (`ServerLoad`) with this stream's bytes of unsent replies and of queued
   * requests.
   * @returns whether the server may continue reading from the stream
   */
  account(): boolean {
    const { inFlightMax, waitingBytesMax, replyBytesMax } = this.#limits;
    const unreadBytes = this.#unreadBytes();
    this.#load.accountReplies(unreadBytes - this.#accountedReplies);
    this.#accountedReplies = unreadBytes;
    this.#load.accountWaiting(this.#waitingBytes - this.#accountedWaiting);
    this.#accountedWaiting = this.#waitingBytes;
    const unanswered = this.size - this.#subscriptions.size;
    this.#normal.share.exceedsInFlightLimit = unanswered > inFlightMax;
    if (Math.min(unanswered, this.#normal.share.load) > FLOOD_FRACTION * inFlightMax)
      this.#normal.share.noteFlood();
    return (
      !this.#normal.share.exceedsInFlightLimit &&
      this.#normal.waitingBytes <= waitingBytesMax &&
      unreadBytes <= replyBytesMax
    );
  }

  /** Returns whether a newly arrived request may start immediately. */
  mayStart(request: Request, now: number): boolean {
    const lane = this.#laneOf(request);
    return lane.waiting.size === 0 && this.#hasCapacity(lane, usesReplyBudget(request.operation), now);
  }

  /** Returns whether the first queued request of either priority may start now. */
  mayResume(now: number): boolean {
    return this.#mayResume(this.#normal, now) || (this.#low !== null && this.#mayResume(this.#low, now));
  }

  #mayResume(lane: Lane, now: number): boolean {
    if (lane.waiting.size === 0) return false;
    const [first] = lane.waiting.values();
    return hasExpired(first!, now) || this.#hasCapacity(lane, usesReplyBudget(first!.request.operation), now);
  }

  /** Returns the time in ms until the next end of a pause for which queued requests wait, or 0 if none does. */
  pauseLeftMs(now: number): number {
    const normalMs = this.#normal.waiting.size === 0 ? 0 : this.#normal.share.pauseLeftMs(now);
    const lowMs = this.#low?.waiting.size ? this.#low.share.pauseLeftMs(now) : 0;
    return normalMs > 0 && lowMs > 0 ? Math.min(normalMs, lowMs) : normalMs + lowMs;
  }

  #hasCapacity({ share }: Lane, isRead: boolean, now: number): boolean {
    return (
      share.mayStart(now) &&
      (!isRead || this.#replyBudget.mayStart(this.#unreadBytes(), this.#load.shares.period))
    );
  }

  /** Registers a request that is passed to the service's handler immediately, without being queued. */
  start(request: Request, now: number): void {
    const units = unitsOfRequest(request);
    const lane = this.#laneOf(request);
    lane.share.addRequest(units, now);
    if (isSubscriptionPoll(request)) this.#subscriptions.add(request.id);
    this.#begin(lane, request.id, units, usesReplyBudget(request.operation), now);
  }

  /**
   * Works like `start` for the cursor's current request. Returns false, and changes nothing, if the request has to wait
   * or to be refused.
   */
  tryStartPlain(request: PlainRequests, now: number): boolean {
    const { id, isWrite } = request;
    if (this.#normal.waiting.size > 0 || this.#isFull || this.#started.has(id)) return false;
    if (!this.#hasCapacity(this.#normal, !isWrite, now)) return false;
    const units = unitsOfCalls(plainMemoryBytes(request), request.items.count);
    this.#normal.share.addRequest(units, now);
    this.#begin(this.#normal, id, units, !isWrite, now);
    return true;
  }

  #begin(lane: Lane, id: number, units: number, isRead: boolean, now: number): void {
    lane.share.start(units, now, execution);
    execution.isLowPriority = lane === this.#low;
    execution.isRead = isRead;
    this.#started.add(id, execution);
    if (isRead) this.#replyBudget.reserve(execution.period);
  }

  /** Queues a request that cannot start yet. */
  enqueue(request: Request, now: number): void {
    const bytes = sizeOfRequest(request);
    const lane = this.#laneOf(request);
    lane.share.addRequest(unitsOfRequest(request), now);
    lane.waiting.set(request.id, { request, bytes, since: now, credits: 0 });
    lane.waitingBytes += bytes;
  }

  /** Dequeues and starts up to `countMax` waiting requests, as far as capacity allows. */
  resume(now: number, countMax: number): ResumeResult {
    const resumed: ResumeResult = { requests: [], queuedMs: new Map(), credits: [], expired: [] };
    // One low-priority request goes first, or else the others could take all of `countMax` and the reply budget forever.
    if (this.#low !== null) this.#resumeLane(this.#low, now, Math.min(1, countMax), resumed);
    this.#resumeLane(this.#normal, now, countMax, resumed);
    if (this.#low !== null) this.#resumeLane(this.#low, now, countMax, resumed);
    return resumed;
  }

  #resumeLane(lane: Lane, now: number, countMax: number, resumed: ResumeResult): void {
    for (const [id, queued] of lane.waiting) {
      const { request, since, credits } = queued;
      if (hasExpired(queued, now)) {
        this.withdraw(id, now);
        resumed.expired.push(id);
        continue;
      }
      if (
        !this.#hasCapacity(lane, usesReplyBudget(request.operation), now) ||
        resumed.requests.length >= countMax
      )
        break;
      this.#dequeue(id);
      if (request.timeLeftMs > 0) request.timeLeftMs -= Math.ceil(now - since);
      this.#begin(lane, id, unitsOfRequest(request), usesReplyBudget(request.operation), now);
      if (isSubscriptionPoll(request)) this.#subscriptions.add(id);
      resumed.requests.push(request);
      resumed.queuedMs.set(request, now - since);
      if (credits > 0) resumed.credits.push({ id, replies: credits });
    }
  }

  /** Removes a queued request without starting it. Returns false if the request is not queued. */
  withdraw(id: number, now: number): boolean {
    const request = this.#dequeue(id);
    if (request === undefined) return false;
    this.#laneOf(request).share.removeRequest(unitsOfRequest(request), now);
    return true;
  }

  /** Removes a request from the queue and returns it, or undefined if it is not queued. */
  #dequeue(id: number): Request | undefined {
    const waiting = this.#queued(id);
    if (waiting === undefined) return undefined;
    const lane = this.#laneOf(waiting.request);
    lane.waiting.delete(id);
    lane.waitingBytes -= waiting.bytes;
    assert(lane.waitingBytes >= 0, 'a request was dequeued twice');
    return waiting.request;
  }

  /**
   * If the request is still queued, saves the client's permission to send more replies to it until it starts.
   * Returns false if the request is not queued.
   */
  credit({ id, replies }: Credit): boolean {
    const waiting = this.#queued(id);
    if (waiting === undefined) return false;
    waiting.credits += replies;
    return true;
  }

  /**
   * Stops counting a request against its connection's fair share, and releases the memory reserved for its
   * reply. Call it when the final reply of an executing request is ready.
   */
  end(reply: Reply, now: number): void {
    if (!this.#started.take(reply.id, execution)) return;
    if (execution.units === 0) this.#subscriptions.delete(reply.id);
    // An error reply says nothing about the size of future replies, so it does not update the estimated reply
    // size.
    const readBytes = execution.isRead && !reply.failure ? sizeOfReply(reply) : null;
    this.#release(readBytes, isRefusal(reply), now, reply.waitedMs);
  }

  /** Works like `end` for the cursor's current reply. Returns false if its request is not executing. */
  endPlain(reply: PlainReplies, now: number): boolean {
    if (!this.#started.take(reply.id, execution)) return false;
    this.#release(execution.isRead ? reply.end - reply.start : null, false, now);
    return true;
  }

  /** Releases the resources that `execution` holds. `readBytes` is the size of the reply to a successful read, or else null. */
  #release(readBytes: number | null, isRefused: boolean, now: number, waitedMs = 0): void {
    // A watch costs 0 work units, and its reply does not count against the connection's fair share either.
    this.#endExecution(execution.units === 0 ? 0 : unitsOf(readBytes ?? 0), isRefused, now, waitedMs);
    if (execution.isRead) this.#replyBudget.release(readBytes, execution.period);
  }

  #endExecution(replyUnits: number, isRefused: boolean, now: number, waitedMs = 0): void {
    const { share } = execution.isLowPriority ? this.#low! : this.#normal;
    share.end(
      execution,
      replyUnits,
      now,
      isRefused ? 'refusal' : execution.isRead ? 'read' : 'write',
      waitedMs,
    );
  }

  isStarted(id: number): boolean {
    return this.#started.has(id);
  }

  /**
   * Forgets all executing and queued requests when the stream has ended, and unregisters the stream from
   * `FairShares`.
   */
  close(now: number): void {
    this.#started.takeAll(execution, () => this.#endExecution(0, true, now));
    this.#subscriptions.clear();
    for (const lane of this.#low === null ? [this.#normal] : [this.#normal, this.#low]) {
      for (const { request } of lane.waiting.values()) lane.share.removeRequest(unitsOfRequest(request), now);
      lane.waiting.clear();
      lane.waitingBytes = 0;
      this.#load.shares.leave(lane.share);
    }
  }
}
