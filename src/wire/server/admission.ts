/**
 * Admission control: whether a request starts now, waits or is refused, so that no client takes a server's
 * time or memory from the others. `StreamAdmission` decides it for one stream, by its connection's `Share`
 * (fair-shares.ts) and by the `ServerLoad`. It knows only the ids, sizes and deadlines of requests, and which
 * of them are reads. Pure; times are monotonic ms.
 * INVARIANT: requests start in the order in which they came; what waits has not been seen by the handler, so ending it
 * here is always `not_applied`.
 * INVARIANT: at most 2 * inFlightMax requests are with the handler; beyond inFlightMax nothing more is read, and what
 * still arrives in a message already read is refused with OVERLOADED, unseen by the handler.
 * INVARIANT: a client that sends and does not read is not read either beyond replyBytesMax of unsent replies. Its reads
 * start as far as their answers should fit into STREAM_REPLY_ROOM times that (reply-budget.ts); what fits into neither
 * STREAM_REPLY_OVERRUN times that nor its part of what the server has left is refused when it is answered.
 * Clients that keep to the credit in Welcome, and to STREAM_WAITING_BYTES_MAX while the server is busy with others, are
 * never paused for it, so their cancels and credits always get through.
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

/** Of the reply bytes that the server has left, the part that one stream may hold unread. */
const FREE_REPLY_FRACTION = 1 / 2;
/** Calls of a run that cost about as much as one more request. */
const COALESCED_CALLS_PER_UNIT = 4;

/** What all streams and calls of a server hold together. */
export class ServerLoad {
  readonly shares: FairShares;
  #replyBytes = 0;
  #waitingBytes = 0;

  /** `onActive`: as of `FairShares`. */
  constructor(onActive?: () => void) {
    this.shares = new FairShares(onActive);
  }

  /** Of replies that are not sent yet. */
  get replyBytes(): number {
    return this.#replyBytes;
  }

  accountReplies(bytes: number): void {
    this.#replyBytes += bytes;
    assert(this.#replyBytes >= 0, 'more reply bytes were sent than queued');
  }

  /** Of requests that wait for their stream's share. */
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
  /** Monotonic, ms. */
  readonly since: number;
  /** Told while it waited. */
  credits: number;
}

/** What `resume` found. */
interface ResumeResult {
  /** To be handed on, with the time that they have left. */
  readonly requests: Request[];
  readonly credits: Credit[];
  /** Ids of those whose time ran out here. */
  readonly expired: number[];
}

function unitsOfRequest(request: Request): number {
  // It waits for news most of the time, and must not take the place of work.
  if (request.operation === 'watch') return 0;
  return unitsOf(heldBytes(request)) + Math.floor(countCalls(request) / COALESCED_CALLS_PER_UNIT);
}

/** The requests of one stream that have no end mark yet: those with the handler, and those that wait for a share or for room. */
export class StreamAdmission {
  readonly #limits: StreamLimits;
  readonly #load: ServerLoad;
  /** Bytes of answers that the client has not read. */
  readonly #unreadBytes: () => number;
  readonly #started = new Map<number, Ticket>();
  /** Those of `#started` that read. */
  readonly #reads = new Set<number>();
  readonly #waiting = new Map<number, QueuedRequest>();
  #waitingBytes = 0;
  #share: Share;
  #replyBudget: ReplyBudget;
  #replyFactor = 1;
  /** What `#load` has been told of this stream. */
  #accountedReplies = 0;
  #accountedWaiting = 0;

  constructor(limits: StreamLimits, load: ServerLoad, connection: string, unreadBytes: () => number) {
    this.#limits = limits;
    this.#load = load;
    this.#unreadBytes = unreadBytes;
    this.#share = load.shares.join(connection, 1, true);
    this.#replyBudget = new ReplyBudget(STREAM_REPLY_BUDGET_FACTOR * limits.replyBytesMax);
  }

  /** Gives the stream the bounds of a router, which shares its work out among its own clients already. Before any request. */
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

  /** Why a request cannot even wait; empty when it can. */
  overloadReason(request: Request, now: number): string {
    if (this.size >= 2 * this.#limits.inFlightMax) return 'more requests than the stream has credit for';
    if (this.mayStart(request, now)) return '';
    const waiting = this.#load.waitingBytes - this.#accountedWaiting + this.#waitingBytes;
    const full = waiting + sizeOfRequest(request) > this.#limits.serverWaitingBytesMax;
    return full ? 'too many requests are queued' : '';
  }

  /** What is told instead of a reply that is too long, or that the client does not read; null: the reply itself. */
  checkReply(reply: Reply): RingkeepError | null {
    if (!reply.value && !reply.values && !reply.rows && !reply.changes) return null;
    if (sizeOfReply(reply) > ITEM_BYTES_MAX)
      return new RingkeepError('MESSAGE_TOO_LARGE', 'the reply does not fit into a message');
    // A part of what is free: those who read get through, however many there are who do not.
    const free = (this.#limits.serverReplyBytesMax - this.#load.replyBytes) * FREE_REPLY_FRACTION;
    const allowed = Math.min(this.#replyFactor * STREAM_REPLY_OVERRUN * this.#limits.replyBytesMax, free);
    return this.#unreadBytes() <= allowed ? null : overloaded('replies are not read fast enough');
  }

  /** Tells the server's load what the stream holds now. @returns whether more of it may be read */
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

  /** Whether a request that has just come may go on at once. */
  mayStart(request: Request, now: number): boolean {
    return this.#waiting.size === 0 && this.#hasCapacity(request, now);
  }

  /** Whether `resume` would find anything. */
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

  /** Opens a request that is handed on now. */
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

  /** Opens a request that has to wait. */
  wait(request: Request, now: number): void {
    const bytes = sizeOfRequest(request);
    this.#share.enter(unitsOfRequest(request), now);
    this.#waiting.set(request.id, { request, bytes, since: now, credits: 0 });
    this.#waitingBytes += bytes;
  }

  /** Takes what may go on now out of the queue, at most so many. */
  resume(now: number, countMax: number): ResumeResult {
    const resumed: ResumeResult = { requests: [], credits: [], expired: [] };
    for (const [id, { request, since, credits }] of this.#waiting) {
      if (!this.#hasCapacity(request, now) || resumed.requests.length >= countMax) break;
      this.#dequeue(id);
      const left = request.timeLeftMs - Math.ceil(now - since);
      // Zero asks for the default time.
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

  /** Closes a request that waits; false if it does not. */
  withdraw(id: number, now: number): boolean {
    const request = this.#dequeue(id);
    if (request === undefined) return false;
    this.#share.withdraw(unitsOfRequest(request), now);
    return true;
  }

  /** Takes a request out of the queue, if it is there. */
  #dequeue(id: number): Request | undefined {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return undefined;
    this.#waiting.delete(id);
    this.#waitingBytes -= waiting.bytes;
    assert(this.#waitingBytes >= 0, 'a request waits once');
    return waiting.request;
  }

  /** Keeps a credit for a request that waits; false if it does not. */
  credit({ id, replies }: Credit): boolean {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return false;
    waiting.credits += replies;
    return true;
  }

  /** Closes a request that was handed on with its last answer. */
  end(reply: Reply, now: number): void {
    const { id } = reply;
    const ticket = this.#started.get(id);
    if (ticket === undefined) return;
    this.#started.delete(id);
    const read = this.#reads.delete(id);
    const bytes = read ? sizeOfReply(reply) : 0;
    // What has waited for news has done no work.
    this.#share.end(ticket, ticket.units === 0 ? 0 : unitsOf(bytes), now);
    // A refusal tells nothing of how long the next answer will be.
    if (read) this.#replyBudget.release(reply.failure ? null : bytes);
  }

  isStarted(id: number): boolean {
    return this.#started.has(id);
  }

  /** The stream has ended: forgets everything. */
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
