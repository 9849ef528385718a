/**
 * Admission control: whether a request starts now, waits or is refused, so that no client takes a server's time or memory from the
 * others. `StreamAdmission` decides it for one stream, by its connection's `Share` and by the `ServerLoad`. It knows ids, sizes and
 * deadlines of requests, and which are reads; not more of their meaning. Pure; times are monotonic ms.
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
} from '../protocol/index.ts';
import { overloaded, type StreamLimits } from './bounds.ts';
import { ReplyBudget } from './reply-budget.ts';

/** Of the reply bytes that the server has left, the part that one stream may hold unread. */
const FREE_REPLY_FRACTION = 1 / 2;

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

function isRead({ operation }: Request): boolean {
  return operation === 'get' || operation === 'gets' || operation === 'scan';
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
    return full ? 'too many requests wait for their turn' : '';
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
    return this.#share.mayStart(now) && (!isRead(request) || this.#replyBudget.mayStart(this.#unreadBytes()));
  }

  /** Opens a request that is handed on now. */
  start(request: Request, now: number): void {
    this.#share.enter(unitsOfRequest(request), now);
    this.#begin(request, now);
  }

  #begin(request: Request, now: number): void {
    this.#started.set(request.id, this.#share.start(unitsOfRequest(request), now));
    if (!isRead(request)) return;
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

// ------------------------------------------------------------ shares of connections

/** Units that heavy connections together have in progress at least, and that make nobody heavy. */
const HEAVY_UNITS = 8;
/** Units that a connection which has more open than its credit has in progress beside others. */
const OVERDRAWN_UNITS = 1;
/** Pauses end after this at the latest: what has waited for a failover must not be paid for tenfold. */
const PAUSE_MS_MAX = 2_000;
/** Calls of a run that cost about as much as one more request. */
const COALESCED_CALLS_PER_UNIT = 4;
/** Bytes that cost about as much as one more request. */
const BYTES_PER_UNIT = 16 * 1024;

/** The work of a request with this many bytes of key and value, or of an answer, from 1. */
export function unitsOf(bytes: number): number {
  return 1 + Math.floor(bytes / BYTES_PER_UNIT);
}

/** Work that was started. */
export interface Ticket {
  readonly units: number;
  readonly startedAt: number;
  readonly generation: number;
  /** Units that its connection might have in progress then. */
  readonly limit: number;
}

/** The value that half of the weight does not exceed; 0 of nothing. Sorts in place. */
function weightedMedian(entries: { readonly value: number; readonly weight: number }[]): number {
  entries.sort((a, b) => a.value - b.value);
  let rest = entries.reduce((sum, { weight }) => sum + weight, 0) / 2;
  for (const { value, weight } of entries) {
    rest -= weight;
    if (rest <= 0) return value;
  }
  return 0;
}

/** What every share is measured against. */
interface Contention {
  /** Periods that have passed. */
  generation: number;
  /** Active connections: they have something open, or had within the last two periods. */
  readonly active: Set<Share>;
  readonly onActive: () => void;
  /** Units per weight: what a connection may have open and not be heavy, and what a heavy one may have in progress. */
  heavyThreshold: number;
  heavyLimit: number;
}

/**
 * How much of a server's work each connection may have in progress at a time, so that one that floods makes itself wait
 * and not the others: every answer takes about as long as what is in progress in front of it, anywhere in the cluster.
 * So a connection that has more open than is usual beside it (*heavy*) may have in progress what is typical, or its part of
 * a quarter of what all those have that are not heavy; where all want much, much is typical. What is longer than that part it
 * pays for with a pause, as if it had been done piece by piece. One that takes more than its credit has one thing at a time.
 * Alone, a connection is not limited, and clients that ask for little do not wait here.
 * INVARIANT: a connection with nothing in progress may start something once its pause is over: nobody starves.
 * INVARIANT: work counts for one to two periods only. What takes longer waits for something else (a failover) than for
 * its turn, and must not keep its connection from everything else.
 */
export class FairShares {
  readonly #contention: Contention;
  readonly #byConnection = new Map<string, { readonly share: Share; streams: number }>();

  /** `onActive` is told when a connection asks for something: from then on periods are needed, until `isIdle`. */
  constructor(onActive = () => {}) {
    this.#contention = {
      generation: 0,
      active: new Set(),
      onActive,
      heavyThreshold: HEAVY_UNITS,
      heavyLimit: HEAVY_UNITS,
    };
  }

  get isIdle(): boolean {
    return this.#contention.active.size === 0;
  }

  /**
   * Returns the share of a connection for one more stream of it; `leave` when that ends. One that carries many clients has
   * a higher weight; one that is not `limited` only counts for the others.
   */
  join(connection: string, weight: number, limited: boolean): Share {
    const name = `${connection} ${weight} ${limited}`;
    const known = this.#byConnection.get(name);
    if (known !== undefined) {
      known.streams += 1;
      return known.share;
    }
    const share = new Share(this.#contention, name, weight, limited);
    this.#byConnection.set(name, { share, streams: 1 });
    return share;
  }

  /** A stream of the connection has ended, with all that it had open. */
  leave(share: Share): void {
    const known = this.#byConnection.get(share.name);
    assert(known?.share === share, 'a stream leaves the share that it has joined');
    known.streams -= 1;
    if (known.streams > 0) return;
    this.#byConnection.delete(share.name);
    this.#contention.active.delete(share);
  }

  /** A period is over. */
  tick(now: number): void {
    this.#contention.generation += 1;
    for (const share of this.#contention.active) {
      share.closePeriod(now);
      if (share.idle) this.#contention.active.delete(share);
    }
    const shares = [...this.#contention.active];
    const median = weightedMedian(shares.map(({ demand, weight }) => ({ value: demand / weight, weight })));
    this.#contention.heavyThreshold = Math.max(2 * median, HEAVY_UNITS);
    let lightUnits = 0;
    let heavyWeight = 0;
    for (const share of shares) {
      if (share.isHeavy) heavyWeight += share.weight;
      else lightUnits += share.demand;
    }
    const part = Math.max(HEAVY_UNITS, lightUnits / 4) / Math.max(1, heavyWeight);
    this.#contention.heavyLimit = Math.max(median, part);
  }
}

/** One connection's part. Made by `FairShares.join`. */
export class Share {
  readonly name: string;
  readonly weight: number;
  /** It has taken more than the credit that it was told: no client of ours, or a broken one. */
  overdrawn = false;
  /** Units that it had open on average in the last period, or in the one before if that is more. */
  demand = 0;
  readonly #contention: Contention;
  readonly #limited: boolean;
  /** Units of everything unanswered, its integral over this period, and the average of the one before. */
  #open = 0;
  #openMs = 0;
  #openAt = 0;
  #periodAt = 0;
  #average = 0;
  #generation = 0;
  /** Units in progress that were started in this generation and in the one before. */
  #currentUnits = 0;
  #previousUnits = 0;
  #pausedUntil = Number.NEGATIVE_INFINITY;

  constructor(contention: Contention, name: string, weight: number, limited: boolean) {
    this.#contention = contention;
    this.name = name;
    this.weight = weight;
    this.#limited = limited;
  }

  /** Nothing is open, nor has been within the last two periods. */
  get idle(): boolean {
    return this.#open === 0 && this.demand === 0;
  }

  /** Whether it has more open than is usual. */
  get isHeavy(): boolean {
    return this.demand > this.weight * this.#contention.heavyThreshold;
  }

  /** Units that it may have in progress beside others. */
  get limit(): number {
    if (this.overdrawn) return OVERDRAWN_UNITS;
    const { heavyThreshold, heavyLimit } = this.#contention;
    return this.weight * (this.isHeavy ? heavyLimit : Math.max(heavyThreshold, heavyLimit));
  }

  /** Whether no other connection is active. */
  get isAlone(): boolean {
    const { active } = this.#contention;
    return active.size === (active.has(this) ? 1 : 0);
  }

  /** Whether it may start something more now. */
  mayStart(now: number): boolean {
    if (!this.#limited || this.isAlone) return true;
    if (now < this.#pausedUntil) return false;
    this.#rotateGeneration();
    const counted = this.#currentUnits + this.#previousUnits;
    return counted === 0 || counted < this.limit;
  }

  /** A request has come; it is started, or waits. */
  enter(units: number, now: number): void {
    this.#addOpenUnits(units, now);
    this.#contention.active.add(this);
    this.#contention.onActive();
  }

  /** A request that has entered has been started. */
  start(units: number, now: number): Ticket {
    this.#rotateGeneration();
    const limit = this.#limited && !this.isAlone ? this.limit : Number.POSITIVE_INFINITY;
    this.#currentUnits += units;
    return { units, startedAt: now, generation: this.#generation, limit };
  }

  /** A request that was started has ended, with an answer of `answerUnits`: how long a read is shows only now. */
  end({ units, startedAt, generation, limit }: Ticket, replyUnits: number, now: number): void {
    this.#rotateGeneration();
    if (generation === this.#generation) this.#currentUnits -= units;
    else if (generation === this.#generation - 1) this.#previousUnits -= units;
    assert(this.#currentUnits >= 0 && this.#previousUnits >= 0, 'work ends once');
    const excess = Math.max(units, replyUnits) / limit - 1;
    if (excess > 0) {
      const until = Math.max(this.#pausedUntil, now) + excess * (now - startedAt);
      this.#pausedUntil = Math.min(until, now + PAUSE_MS_MAX);
    }
    this.withdraw(units, now);
  }

  /** A request that has entered has ended without a start. */
  withdraw(units: number, now: number): void {
    this.#addOpenUnits(-units, now);
    assert(this.#open >= 0, 'what ends has entered');
  }

  /** Closes a period: `demand` is as of now. */
  closePeriod(now: number): void {
    this.#addOpenUnits(0, now);
    const average = this.#openMs / Math.max(1, now - this.#periodAt);
    this.demand = Math.max(average, this.#average);
    this.#average = average;
    this.#openMs = 0;
    this.#periodAt = now;
  }

  #addOpenUnits(units: number, now: number): void {
    // Idle since long before this period: it begins with what comes.
    if (this.demand === 0 && this.#open === 0 && this.#openMs === 0) this.#periodAt = now;
    else this.#openMs += this.#open * (now - this.#openAt);
    this.#openAt = now;
    this.#open += units;
  }

  #rotateGeneration(): void {
    const passed = this.#contention.generation - this.#generation;
    if (passed === 0) return;
    this.#generation = this.#contention.generation;
    this.#previousUnits = passed === 1 ? this.#currentUnits : 0;
    this.#currentUnits = 0;
  }
}
