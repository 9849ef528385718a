/**
 * Limits the bytes that a node sends and receives to fill replicas, using token buckets with a queue each. A
 * transfer that replaces a lost replica is urgent: it uses the node's own rate, or the move rate if that is
 * higher. A transfer that only moves a replica uses the cluster's move rate in each direction, reduced while
 * clients are delayed (`AdaptiveRate`). The entries that voters have missed have a separate adaptive limit, which no
 * setting of moves lowers.
 * INVARIANT: a bucket never holds more than a quarter of a second's worth of bytes, or one chunk if that is
 * more.
 * INVARIANT: waiting transfers are served in first-come order: each gets one chunk before any gets its next.
 */

import {
  MOVE_SETTINGS,
  type PartitionRecord,
  type Replica as ReplicaName,
} from '../../../common/cluster/topology.ts';
import { AdaptiveRate } from './adaptive-rate.ts';

/**
 * A transfer that has not asked for bandwidth again for this long is removed from a token bucket's queue.
 * Waiting transfers ask at every timer tick.
 */
const WAITER_TIMEOUT_MS = 1_000;

/**
 * How far a token bucket may go negative, in seconds' worth of its rate. If a transfer uses more bytes than
 * it reserved, later transfers wait until the bucket has refilled, but never so long that they time out.
 */
const DEBT_S_MAX = 5;

/** Burst allowance: unused bytes accumulate for at most this many seconds. */
const BURST_S = 0.25;

/**
 * Size of a snapshot chunk for a replica move, in seconds' worth of the current rate limit. Reading,
 * verifying and packing a chunk blocks the node, so lower rates use smaller chunks.
 */
const CHUNK_S = 1 / 32;
/** Minimum size of a snapshot chunk for a replica move, as a fraction of `snapshotChunkBytes`. */
const CHUNK_FRACTION_MIN = 1 / 16;
/**
 * Minimum rate of replica moves, in chunks of `snapshotChunkBytes` per second, however much clients are
 * delayed.
 */
export const CHUNKS_PER_SECOND_MIN = 2;

/** The rate at which a node sends voters what they have missed if no client is delayed. It is more than a node can send. */
const CATCH_UP_BYTES_PER_SECOND = 1024 * 1024 * 1024;

/**
 * The sender or receiver of a transfer, which asks for bandwidth. Its object identity determines its position
 * in a token bucket's queue.
 */
type BudgetRequester = object;

class TokenBucket {
  #tokens: number;
  #rate: number;
  readonly #chunk: number;
  /**
   * The transfers that wait for bandwidth, in arrival order, with the bytes that each has requested and the
   * time of its latest request.
   */
  readonly #waiting = new Map<BudgetRequester, { readonly bytes: number; readonly at: number }>();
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
    for (const [requester, { at }] of this.#waiting)
      if (now - at > WAITER_TIMEOUT_MS) this.#waiting.delete(requester);
  }

  /**
   * Adds tokens to the bucket, for example to refund unused bytes. A negative amount charges for extra bytes,
   * which delays later transfers.
   */
  add(bytes: number): void {
    const tokens = Math.min(this.#capacity, this.#tokens + bytes);
    this.#tokens = Math.max(tokens, -this.#rate * DEBT_S_MAX);
  }

  take(bytes: number, requester: BudgetRequester): boolean {
    let ahead = 0;
    for (const [other, waiter] of this.#waiting) {
      if (other === requester) break;
      ahead += waiter.bytes;
    }
    if (this.#tokens < ahead + bytes) {
      this.#waiting.set(requester, { bytes, at: this.#now });
      return false;
    }
    this.#waiting.delete(requester);
    this.#tokens -= bytes;
    return true;
  }
}

/** Holds the transfer bandwidth budgets of one node. Rates are in bytes per second. */
export class TransferBudget {
  /**
   * Total bytes of snapshot rows actually sent (`sentBytes`) and received (`receivedBytes`) since the node
   * started.
   */
  sentBytes = 0;
  receivedBytes = 0;
  /**
   * Total bytes of log entries sent to learners (`sentLogBytes`) and received by this node's learners
   * (`receivedLogBytes`).
   */
  sentLogBytes = 0;
  receivedLogBytes = 0;
  /** Total bytes that were sent to voters under a `CatchUpPace`. */
  catchUpBytes = 0;
  readonly #urgentRate: number;
  readonly #chunk: number;
  readonly #adaptive: AdaptiveRate;
  readonly #urgent: TokenBucket;
  readonly #outbound: TokenBucket;
  readonly #inbound: TokenBucket;
  readonly #catchUpRate: AdaptiveRate;
  readonly #catchUp: TokenBucket;

  /**
   * Creates the budgets. `chunk` is the maximum chunk size in bytes. `oldestRequestMs` and `isReplicating` are
   * passed to `AdaptiveRate`.
   */
  constructor(
    urgentRate: number,
    chunk: number,
    oldestRequestMs?: () => number | null,
    isReplicating?: () => boolean,
  ) {
    this.#urgentRate = urgentRate;
    this.#chunk = chunk;
    this.#adaptive = new AdaptiveRate(CHUNKS_PER_SECOND_MIN * chunk, oldestRequestMs, isReplicating);
    this.#urgent = new TokenBucket(urgentRate, chunk);
    this.#outbound = new TokenBucket(CHUNKS_PER_SECOND_MIN * chunk, chunk);
    this.#inbound = new TokenBucket(CHUNKS_PER_SECOND_MIN * chunk, chunk);
    this.#catchUpRate = new AdaptiveRate(CHUNKS_PER_SECOND_MIN * chunk, oldestRequestMs, isReplicating);
    this.#catchUp = new TokenBucket(CHUNKS_PER_SECOND_MIN * chunk, chunk);
  }

  /** Records the latency of an answered client request. */
  recordLatency(latencyMs: number): void {
    this.#adaptive.recordLatency(latencyMs);
    this.#catchUpRate.recordLatency(latencyMs);
  }

  /**
   * Refills the buckets at a timer tick that ran `lateMs` late. `moveRate` is the cluster's configured rate
   * for moves.
   */
  refill(now: number, moveRate: number, lateMs = 0): void {
    const sent = this.sentBytes + this.sentLogBytes;
    const received = this.receivedBytes + this.receivedLogBytes;
    this.#adaptive.tick(now, lateMs, moveRate, sent, received);
    // Transfers that replace a lost replica may use the full configured rate for moves only if an operator
    // has set that rate. The default was not chosen with such repairs in mind.
    const isCustomRate = moveRate !== MOVE_SETTINGS.bytesPerSecond;
    this.#urgent.refill(now, Math.max(this.#urgentRate, isCustomRate ? moveRate : this.moveLimit));
    this.#outbound.refill(now, this.moveLimit);
    this.#inbound.refill(now, this.moveLimit);
    this.#catchUpRate.tick(now, lateMs, CATCH_UP_BYTES_PER_SECOND, this.catchUpBytes, 0);
    this.#catchUp.refill(now, this.#catchUpRate.limit);
  }

  /** Bytes per second that moves may use now, in each direction. */
  get moveLimit(): number {
    return this.#adaptive.limit;
  }

  /** Returns the target size of the next snapshot chunk, in bytes of rows. */
  chunkBytes(isForMove: boolean): number {
    const fitting = Math.max(this.moveLimit * CHUNK_S, this.#chunk * CHUNK_FRACTION_MIN);
    return isForMove ? Math.min(this.#chunk, Math.ceil(fitting)) : this.#chunk;
  }

  /**
   * Reserves bandwidth to send `bytes` bytes. Returns false if the transfer must wait and ask again at the
   * next timer tick.
   */
  reserveSend(bytes: number, isForMove: boolean, requester: BudgetRequester): boolean {
    return (isForMove ? this.#outbound : this.#urgent).take(bytes, requester);
  }

  /**
   * Refunds outgoing bandwidth that was reserved but not used. A negative amount charges for bytes sent
   * beyond the reservation.
   */
  refundSend(bytes: number, isForMove: boolean): void {
    (isForMove ? this.#outbound : this.#urgent).add(bytes);
  }

  /** Takes bandwidth for one chunk of what a voter has missed. Returns its bytes, or 0 if the voter must wait. */
  takeForCatchUp(requester: BudgetRequester): number {
    return this.#catchUp.take(this.#chunk, requester) ? this.#chunk : 0;
  }

  /**
   * Reserves bandwidth to receive `bytes` bytes of a replica move. Returns false if the transfer must wait
   * and ask again at the next timer tick.
   */
  reserveReceive(bytes: number, requester: BudgetRequester): boolean {
    return this.#inbound.take(bytes, requester);
  }

  /**
   * Refunds incoming bandwidth that was reserved but not used. A negative amount charges for bytes received
   * beyond the reservation.
   */
  refundReceive(bytes: number): void {
    this.#inbound.add(bytes);
  }
}

/**
 * Returns whether a replica is being created for a move or a split, rather than to replace a replica that its node has
 * lost.
 */
export function isMove(
  { voters, learners, child }: Pick<PartitionRecord, 'voters' | 'learners' | 'child'>,
  { id, node }: ReplicaName,
): boolean {
  if (child?.replicas.some((copy) => copy.id === id)) return true;
  return learners.some((learner) => learner.id === id) && !voters.some((voter) => voter.node === node);
}
