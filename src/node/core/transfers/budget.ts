/**
 * How many bytes a node sends and takes to fill replicas: buckets that fill with time, and a queue before each. A transfer that makes up for
 * a replica that was lost is urgent, and has the node's own rate, or that of moves where this is larger; one that only moves a replica has the
 * cluster's, in each direction, less what gives way to clients (`AdaptiveRate`).
 * INVARIANT: a bucket never holds more than a quarter of a second's worth, or one chunk where that is more.
 * INVARIANT: transfers that wait are served in the order in which they began to: each gets its chunk before any gets its next one.
 */

import {
  MOVE_SETTINGS,
  type PartitionRecord,
  type Replica as ReplicaName,
} from '../../../common/topology.ts';
import { AdaptiveRate } from './adaptive-rate.ts';

/** Who has not asked again for so long, ms, does not wait any more; everybody asks at every tick. */
const WAITER_TIMEOUT_MS = 1_000;

/** What more was needed than was taken is waited for, but for no longer than that, s: nobody is given up for it. */
const DEBT_S_MAX = 5;

/** What was not used is kept for so long, s. */
const BURST_S = 0.25;

/** The node does nothing else while it reads, checks and packs a chunk: of a small rate chunks are smaller, this part of a second's worth. */
const CHUNK_S = 1 / 32;
/** But no smaller than this part of a whole one. */
const CHUNK_FRACTION_MIN = 1 / 16;
/** So many whole chunks per second may be moved however long clients wait. */
const CHUNKS_PER_SECOND_MIN = 2;

/** Whoever takes part in a transfer: the identity of its object is its place in the queue. */
type Claimant = object;

class TokenBucket {
  #tokens: number;
  #rate: number;
  readonly #chunk: number;
  /** What is wanted by those who wait, the first one first, and when they last asked. */
  readonly #waiting = new Map<Claimant, { readonly bytes: number; readonly at: number }>();
  #now = 0;

  constructor(rate: number, chunk: number) {
    this.#rate = rate;
    this.#chunk = chunk;
    this.#tokens = this.#capacity;
  }

  get #capacity(): number {
    return Math.max(this.#rate * BURST_S, this.#chunk);
  }

  refill(now: number, rate: number): void {
    const elapsed = now - this.#now;
    this.#now = now;
    this.#rate = rate;
    this.add((rate * elapsed) / 1_000);
    for (const [claimant, { at }] of this.#waiting)
      if (now - at > WAITER_TIMEOUT_MS) this.#waiting.delete(claimant);
  }

  /** Gives back what was taken and not needed; negative: so much more was needed, which the next ones wait for. */
  add(bytes: number): void {
    const tokens = Math.min(this.#capacity, this.#tokens + bytes);
    this.#tokens = Math.max(tokens, -this.#rate * DEBT_S_MAX);
  }

  take(bytes: number, claimant: Claimant): boolean {
    let ahead = 0;
    for (const [other, waiter] of this.#waiting) {
      if (other === claimant) break;
      ahead += waiter.bytes;
    }
    if (this.#tokens < ahead + bytes) {
      this.#waiting.set(claimant, { bytes, at: this.#now });
      return false;
    }
    this.#waiting.delete(claimant);
    this.#tokens -= bytes;
    return true;
  }
}

/** Budgets of one node. Rates in bytes per second. */
export class TransferBudget {
  /** Bytes of rows in snapshots that were really sent and taken, since the start. */
  sentBytes = 0;
  receivedBytes = 0;
  /** Bytes of entries that were sent to learners, and that learners here have taken. */
  sentLogBytes = 0;
  receivedLogBytes = 0;
  readonly #urgentRate: number;
  readonly #chunk: number;
  readonly #adaptive: AdaptiveRate;
  readonly #urgent: TokenBucket;
  readonly #outbound: TokenBucket;
  readonly #inbound: TokenBucket;

  /** `chunk`: what is taken at a time, at most. `openMs`: how long the oldest request of a client has been open; null: none is. */
  constructor(urgentRate: number, chunk: number, oldestRequestMs?: () => number | null) {
    this.#urgentRate = urgentRate;
    this.#chunk = chunk;
    this.#adaptive = new AdaptiveRate(CHUNKS_PER_SECOND_MIN * chunk, oldestRequestMs);
    this.#urgent = new TokenBucket(urgentRate, chunk);
    this.#outbound = new TokenBucket(CHUNKS_PER_SECOND_MIN * chunk, chunk);
    this.#inbound = new TokenBucket(CHUNKS_PER_SECOND_MIN * chunk, chunk);
  }

  /** A client's request was answered after so many ms. */
  recordLatency(latencyMs: number): void {
    this.#adaptive.recordLatency(latencyMs);
  }

  /** Time has passed, at a timer that ran so much late; `moveRate` is that of the cluster for moves. */
  refill(now: number, moveRate: number, lateMs = 0): void {
    const sent = this.sentBytes + this.sentLogBytes;
    const received = this.receivedBytes + this.receivedLogBytes;
    this.#adaptive.tick(now, lateMs, moveRate, Math.max(sent, received));
    // The default is no rate that anybody has chosen for repairs.
    const isCustomRate = moveRate !== MOVE_SETTINGS.bytesPerSecond;
    this.#urgent.refill(now, Math.max(this.#urgentRate, isCustomRate ? moveRate : this.moveLimit));
    this.#outbound.refill(now, this.moveLimit);
    this.#inbound.refill(now, this.moveLimit);
  }

  /** Bytes per second that moves may use now, in each direction. */
  get moveLimit(): number {
    return this.#adaptive.limit;
  }

  /** How many bytes of rows the next chunk should have. */
  chunkBytes(isForMove: boolean): number {
    const fitting = Math.max(this.moveLimit * CHUNK_S, this.#chunk * CHUNK_FRACTION_MIN);
    return isForMove ? Math.min(this.#chunk, Math.ceil(fitting)) : this.#chunk;
  }

  /** Takes the room to send so much; false: it is not `who`'s turn yet, and it has to ask again at the next tick. */
  reserveSend(bytes: number, isForMove: boolean, claimant: Claimant): boolean {
    return (isForMove ? this.#outbound : this.#urgent).take(bytes, claimant);
  }

  /** Gives room back that was taken to send and not needed, or owes what more was sent (negative). */
  refundSend(bytes: number, isForMove: boolean): void {
    (isForMove ? this.#outbound : this.#urgent).add(bytes);
  }

  /** Takes the room to receive so much of a move; false: it is not `who`'s turn yet, and it has to ask again at the next tick. */
  reserveReceive(bytes: number, claimant: Claimant): boolean {
    return this.#inbound.take(bytes, claimant);
  }

  /** The same as `sentLess`, of what was received. */
  refundReceive(bytes: number): void {
    this.#inbound.add(bytes);
  }
}

/** Whether a replica is being made to move one, rather than to make up for one that its node has lost. */
export function isMove(
  { voters, learners }: Pick<PartitionRecord, 'voters' | 'learners'>,
  { id, node }: ReplicaName,
): boolean {
  return learners.some((learner) => learner.id === id) && !voters.some((voter) => voter.node === node);
}
