/**
 * Admission control decides whether a request starts now, waits or is refused, so that no client takes a
 * server's time or memory from the others. `StreamAdmission` decides for one stream, based on its
 * connection's `Share` (fair-shares.ts) and on the `ServerLoad`. It uses only the ids, sizes and deadlines of
 * requests, and whether they are reads. It does no I/O, and times are monotonic milliseconds.
 * INVARIANT: requests start in arrival order. The handler has not seen a waiting request, so ending one here
 * always has the outcome `not_applied`.
 * INVARIANT: the handler has at most 2 * inFlightMax requests of a stream. Beyond inFlightMax the stream is
 * no longer read, and excess requests in a message that was already read are refused with OVERLOADED before
 * the handler sees them.
 * INVARIANT: a stream with more than replyBytesMax of unsent replies is no longer read. Its read requests
 * start only while their estimated replies fit into STREAM_REPLY_BUDGET_FACTOR times that limit
 * (reply-budget.ts). A finished reply is refused if the stream's unsent bytes exceed either
 * STREAM_REPLY_OVERRUN times that limit or the stream's part of the server's free reply memory.
 * A client that stays within the credit in Welcome, and within STREAM_WAITING_BYTES_MAX while the server is
 * busy with others, is never paused by those two limits, so its cancels and credits always get through.
 */
import { assert, RingkeepError } from '../../common/errors.ts';
import {
  ITEM_BYTES_MAX,
  ROUTER_REPLY_FACTOR,
  ROUTER_SHARE_WEIGHT,
  STREAM_REPLY_BUDGET_FACTOR,
  STREAM_REPLY_OVERRUN,
} from '../../common/limits.ts';
import {
  type Credit,
  countCalls,
  heldBytes,
  type Reply,
  type Request,
  sizeOfReply,
  sizeOfRequest,
  usesReplyBudget,
} from '../protocol/index.ts';
import { overloaded, type StreamLimits } from './bounds.ts';
import { FairShares, type Share, type Ticket, unitsOf } from './fair-shares.ts';
import { ReplyBudget } from './reply-budget.ts';

/** The fraction of the server's free reply memory that one stream's unsent replies may occupy. */
const FREE_REPLY_FRACTION = 1 / 2;
/** The number of calls in a coalesced request that cost about as much as one separate request. */
const COALESCED_CALLS_PER_UNIT = 4;

/** Tracks the combined load of all streams and calls of a server. */
export class ServerLoad {
  readonly shares: FairShares;
  #replyBytes = 0;
  #waitingBytes = 0;

  /** `onActive` is called whenever a connection submits a request, as in `FairShares`. */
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

  /** The total bytes of requests that are queued until their stream's share lets them start. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  accountWaiting(bytes: number): void {
    this.#waitingBytes += bytes;
    assert(this.#waitingBytes >= 0, 'more requests went on than waited');
  }
}

interface QueuedRequest {
  readonly request: Request;
  readonly bytes: number;
  /** When the request was queued, in monotonic milliseconds. */
  readonly since: number;
  /** Reply credits that the client granted while the request was queued. */
  credits: number;
}

/** The requests that `resume` took out of the queue. */
interface ResumeResult {
  /** The requests to pass to the handler, with `timeLeftMs` reduced by their time in the queue. */
  readonly requests: Request[];
  readonly credits: Credit[];
  /** Ids of the requests that timed out in the queue. */
  readonly expired: number[];
}

function unitsOfRequest(request: Request): number {
  // A watch mostly waits for changes, so it must not use up its connection's share of work.
  if (request.operation === 'watch') return 0;
  return unitsOf(heldBytes(request)) + Math.floor(countCalls(request) / COALESCED_CALLS_PER_UNIT);
}

/**
 * Tracks the open requests of one stream: those that the handler is executing, and those that are waiting for
 * the connection's share or for reply budget.
 */
export class StreamAdmission {
  readonly #limits: StreamLimits;
  readonly #load: ServerLoad;
  /** Returns the bytes of replies that the client has not read yet. */
  readonly #unreadBytes: () => number;
  readonly #started = new Map<number, Ticket>();
  /** Ids of the started requests that hold reply budget. */
  readonly #reads = new Set<number>();
  readonly #waiting = new Map<number, QueuedRequest>();
  #waitingBytes = 0;
  #share: Share;
  #replyBudget: ReplyBudget;
  #replyFactor = 1;
  /** The reply bytes, and below the waiting bytes, that this stream last reported to `#load`. */
  #accountedReplies = 0;
  #accountedWaiting = 0;

  constructor(limits: StreamLimits, load: ServerLoad, connection: string, unreadBytes: () => number) {
    this.#limits = limits;
    this.#load = load;
    this.#unreadBytes = unreadBytes;
    this.#share = load.shares.join(connection, 1, true);
    this.#replyBudget = new ReplyBudget(STREAM_REPLY_BUDGET_FACTOR * limits.replyBytesMax);
  }

  /**
   * Gives the stream the higher limits of a router, which already shares work fairly among its own clients.
   * Must be called before the first request.
   */
  widenForRouter(connection: string): void {
    this.#load.shares.leave(this.#share);
    this.#share = this.#load.shares.join(connection, ROUTER_SHARE_WEIGHT, false);
    this.#replyFactor = ROUTER_REPLY_FACTOR;
    this.#replyBudget = new ReplyBudget(
      ROUTER_REPLY_FACTOR * STREAM_REPLY_BUDGET_FACTOR * this.#limits.replyBytesMax,
    );
  }

  get size(): number {
    return this.#started.size + this.#waiting.size;
  }

  has(id: number): boolean {
    return this.#started.has(id) || this.#waiting.has(id);
  }

  /** Returns why a request can be neither started nor queued, or the empty string if it can. */
  overloadReason(request: Request, now: number): string {
    if (this.size >= 2 * this.#limits.inFlightMax) return 'more requests than the stream has credit for';
    if (this.mayStart(request, now)) return '';
    const waiting = this.#load.waitingBytes - this.#accountedWaiting + this.#waitingBytes;
    const full = waiting + sizeOfRequest(request) > this.#limits.serverWaitingBytesMax;
    return full ? 'too many requests are queued' : '';
  }

  /**
   * Returns the error to send instead of a reply if the reply is too large or the client is not reading.
   * Returns null if the reply may be sent.
   */
  checkReply(reply: Reply): RingkeepError | null {
    if (!reply.value && !reply.values && !reply.rows && !reply.changes) return null;
    if (sizeOfReply(reply) > ITEM_BYTES_MAX)
      return new RingkeepError('MESSAGE_TOO_LARGE', 'the reply does not fit into a message');
    // A stream may use only a fraction of the free reply memory, so that clients that read are served however
    // many others do not read.
    const free = (this.#limits.serverReplyBytesMax - this.#load.replyBytes) * FREE_REPLY_FRACTION;
    const allowed = Math.min(this.#replyFactor * STREAM_REPLY_OVERRUN * this.#limits.replyBytesMax, free);
    return this.#unreadBytes() <= allowed ? null : overloaded('replies are not read fast enough');
  }

  /**
   * Reports the stream's current reply bytes and waiting bytes to the server's load.
   * @returns whether the server may continue reading from the stream
   */
  account(): boolean {
    const { inFlightMax, waitingBytesMax, replyBytesMax } = this.#limits;
    const unreadBytes = this.#unreadBytes();
    this.#load.accountReplies(unreadBytes - this.#accountedReplies);
    this.#accountedReplies = unreadBytes;
    this.#load.accountWaiting(this.#waitingBytes - this.#accountedWaiting);
    this.#accountedWaiting = this.#waitingBytes;
    this.#share.overdrawn = this.size > inFlightMax;
    return !this.#share.overdrawn && this.#waitingBytes <= waitingBytesMax && unreadBytes <= replyBytesMax;
  }

  /** Returns whether a newly arrived request may start immediately. */
  mayStart(request: Request, now: number): boolean {
    return this.#waiting.size === 0 && this.#hasCapacity(request, now);
  }

  /** Returns whether the first queued request may start now. */
  mayResume(now: number): boolean {
    for (const { request } of this.#waiting.values()) return this.#hasCapacity(request, now);
    return false;
  }

  #hasCapacity(request: Request, now: number): boolean {
    return (
      this.#share.mayStart(now) &&
      (!usesReplyBudget(request.operation) || this.#replyBudget.mayStart(this.#unreadBytes()))
    );
  }

  /** Registers a request that is passed to the handler immediately. */
  start(request: Request, now: number): void {
    this.#share.enter(unitsOfRequest(request), now);
    this.#begin(request, now);
  }

  #begin(request: Request, now: number): void {
    this.#started.set(request.id, this.#share.start(unitsOfRequest(request), now));
    if (!usesReplyBudget(request.operation)) return;
    this.#reads.add(request.id);
    this.#replyBudget.reserve();
  }

  /** Queues a request that cannot start yet. */
  wait(request: Request, now: number): void {
    const bytes = sizeOfRequest(request);
    this.#share.enter(unitsOfRequest(request), now);
    this.#waiting.set(request.id, { request, bytes, since: now, credits: 0 });
    this.#waitingBytes += bytes;
  }

  /** Dequeues and starts up to `countMax` waiting requests, as far as capacity allows. */
  resume(now: number, countMax: number): ResumeResult {
    const resumed: ResumeResult = { requests: [], credits: [], expired: [] };
    for (const [id, { request, since, credits }] of this.#waiting) {
      if (!this.#hasCapacity(request, now) || resumed.requests.length >= countMax) break;
      this.#dequeue(id);
      const left = request.timeLeftMs - Math.ceil(now - since);
      // A `timeLeftMs` of 0 requests the default timeout, so such a request does not expire in the queue.
      if (request.timeLeftMs > 0 && left < 1) {
        this.#share.withdraw(unitsOfRequest(request), now);
        resumed.expired.push(id);
        continue;
      }
      if (request.timeLeftMs > 0) request.timeLeftMs = left;
      this.#begin(request, now);
      resumed.requests.push(request);
      if (credits > 0) resumed.credits.push({ id, replies: credits });
    }
    return resumed;
  }

  /** Removes a queued request without starting it. Returns false if the request is not queued. */
  withdraw(id: number, now: number): boolean {
    const request = this.#dequeue(id);
    if (request === undefined) return false;
    this.#share.withdraw(unitsOfRequest(request), now);
    return true;
  }

  /** Removes a request from the queue and returns it, or undefined if it is not queued. */
  #dequeue(id: number): Request | undefined {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return undefined;
    this.#waiting.delete(id);
    this.#waitingBytes -= waiting.bytes;
    assert(this.#waitingBytes >= 0, 'a request waits once');
    return waiting.request;
  }

  /** Saves a reply credit until its queued request starts. Returns false if the request is not queued. */
  credit({ id, replies }: Credit): boolean {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return false;
    waiting.credits += replies;
    return true;
  }

  /** Releases the share and reply budget of a started request when its final reply is ready. */
  end(reply: Reply, now: number): void {
    const { id } = reply;
    const ticket = this.#started.get(id);
    if (ticket === undefined) return;
    this.#started.delete(id);
    const read = this.#reads.delete(id);
    const bytes = read ? sizeOfReply(reply) : 0;
    // A watch, which has 0 units, is not charged for its reply either.
    this.#share.end(ticket, ticket.units === 0 ? 0 : unitsOf(bytes), now);
    // A failure says nothing about the size of future replies, so it does not update the estimate.
    if (read) this.#replyBudget.release(reply.failure ? null : bytes);
  }

  isStarted(id: number): boolean {
    return this.#started.has(id);
  }

  /** Releases all requests and the connection's share when the stream has ended. */
  close(now: number): void {
    for (const ticket of this.#started.values()) this.#share.end(ticket, 0, now);
    for (const { request } of this.#waiting.values()) this.#share.withdraw(unitsOfRequest(request), now);
    this.#started.clear();
    this.#reads.clear();
    this.#replyBudget.clear();
    this.#waiting.clear();
    this.#waitingBytes = 0;
    this.#load.shares.leave(this.#share);
  }
}
