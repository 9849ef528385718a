/**
 * Adapts how much of the configured bandwidth for replica moves a node uses, so that transfers slow down when
 * clients are delayed, and only then. Transferred rows cost more CPU time than their size suggests, so a
 * fixed byte rate alone does not protect clients. Client latency is measured as the time that a request takes
 * on this node plus the lateness of timers, since a request waits in its socket for that long. While latency
 * is well above its level without transfers, the limit is cut at once by a factor. Otherwise it grows in
 * steps, as long as transfers use it. A transfer starts slowly if clients are active, and at the full rate if
 * not.
 * INVARIANT: the limit stays between the minimum rate (or the configured rate, if that is lower) and the
 * configured rate. Transfers slow down but never stop.
 * INVARIANT: the time for which a request waits for an absent voter or a lock is no latency (../host/request-handle.ts).
 * INVARIANT: while no request succeeds and some await a quorum, the limit is held. A transfer that fills the network or a
 * follower's disk may be the cause, but so may absent voters.
 */

/**
 * Length of one window in which client latency is measured. The bandwidth limit for replica moves is adjusted
 * once per window.
 */
const WINDOW_MS = 250;
/**
 * Clients count as delayed by transfers if their mean latency in a measurement window exceeds their latency
 * without transfers times `SLOWDOWN_FACTOR`, plus `SLOWDOWN_MARGIN_MS`.
 */
const SLOWDOWN_FACTOR = 1.5;
const SLOWDOWN_MARGIN_MS = 2;
/** Weight of one measurement window in the moving average of the client latency without transfers. */
const BASELINE_WEIGHT = 1 / 4;
/**
 * After each measurement window in which clients were delayed, the bandwidth limit becomes the rate that
 * transfers actually used times `DECREASE_FACTOR`. Otherwise the limit is multiplied by `INCREASE_FACTOR`.
 */
const DECREASE_FACTOR = 0.7;
const INCREASE_FACTOR = 1.25;
/** Initial transfer rate while clients are active, as a multiple of the minimum rate. */
const INITIAL_RATE_FACTOR = 4;
/**
 * Transfers at up to this multiple of the minimum rate are negligible, so the client latency measured during
 * them counts as latency without transfers.
 */
const NEGLIGIBLE_RATE_FACTOR = 1.5;
/** A transfer that overloads a node also stalls at times, so latency counts only this long after its last burst. */
const SETTLING_MS = 1_000;
/**
 * The bandwidth limit is raised only if transfers use at least this fraction of it; below that, it is not the
 * bottleneck.
 */
const UTILIZATION_MIN = 0.5;
/** After this long without a client request, the node is considered to have no clients. */
export const NO_CLIENTS_MS = 1_000;

/** Computes the current move rate limit of one node. Times are in ms, rates in bytes per second. */
export class AdaptiveRate {
  readonly #rateMin: number;
  readonly #oldestRequestMs: () => number | null;
  readonly #isReplicating: () => boolean;
  /** True if the last sign of clients was a request that awaited a quorum. It may have failed since. */
  #isHeld = false;
  #rateMax = 0;
  #allowedRate: number;
  #windowStart = 0;
  #sentAtStart = 0;
  #receivedAtStart = 0;
  #lateSumMs = 0;
  #ticks = 0;
  #latencySumMs = 0;
  #replyCount = 0;
  #lastRequestAt = 0;
  /** The end of the last window in which transfers were not negligible. */
  #busyAt = Number.NEGATIVE_INFINITY;
  /** Mean client latency while no significant transfer is running. Null until it has been measured. */
  #baselineMs: number | null = null;

  /**
   * Creates the limiter. `oldestRequestMs` returns the longest time for which an open client request has awaited
   * this node's disk, or null if none does. `isReplicating` returns whether one awaits a disk or a quorum.
   */
  constructor(
    rateMin: number,
    oldestRequestMs: () => number | null = () => null,
    isReplicating: () => boolean = () => false,
  ) {
    this.#isReplicating = isReplicating;
    this.#rateMin = rateMin;
    this.#oldestRequestMs = oldestRequestMs;
    this.#allowedRate = INITIAL_RATE_FACTOR * rateMin;
  }

  /** Bytes per second that replica moves may transfer now, in each direction. */
  get limit(): number {
    return Math.min(this.#rateMax, Math.max(this.#allowedRate, this.#rateMin));
  }

  /** Records the latency of an answered client request. */
  recordLatency(latencyMs: number): void {
    this.#latencySumMs += latencyMs;
    this.#replyCount += 1;
  }

  /**
   * Records a timer tick that ran `lateMs` late, and adjusts the bandwidth limit once every `WINDOW_MS`.
   * `rate` is the configured rate for replica moves. `sent` and `received` are the bytes that the node has
   * transferred so far. The busier direction of each window counts.
   */
  tick(now: number, lateMs: number, rate: number, sent: number, received: number): void {
    this.#rateMax = rate;
    this.#lateSumMs += lateMs;
    this.#ticks += 1;
    const elapsed = now - this.#windowStart;
    if (elapsed < WINDOW_MS) return;
    const usedRate = (Math.max(sent - this.#sentAtStart, received - this.#receivedAtStart) * 1_000) / elapsed;
    if (usedRate > NEGLIGIBLE_RATE_FACTOR * this.#rateMin) this.#busyAt = now;
    // If no request was answered in this measurement window, clients may be waiting longer than ever. Use the
    // age of the oldest request that awaits the disk as their latency.
    const latencyMs = this.#replyCount > 0 ? this.#latencySumMs / this.#replyCount : this.#oldestRequestMs();
    if (latencyMs !== null) {
      this.#lastRequestAt = now;
      this.#isHeld = false;
      this.#adjust(usedRate, latencyMs + this.#lateSumMs / this.#ticks);
    } else if (this.#isReplicating()) {
      this.#lastRequestAt = now;
      this.#isHeld = true;
    } else if (now - this.#lastRequestAt >= NO_CLIENTS_MS) this.#allowedRate = Number.POSITIVE_INFINITY;
    else if (!this.#isHeld) this.#grow(usedRate);
    this.#windowStart = now;
    this.#sentAtStart = sent;
    this.#receivedAtStart = received;
    this.#lateSumMs = 0;
    this.#ticks = 0;
    this.#latencySumMs = 0;
    this.#replyCount = 0;
  }

  #adjust(usedRate: number, meanMs: number): void {
    const baselineMs = this.#baselineMs;
    if (this.#lastRequestAt - this.#busyAt >= SETTLING_MS)
      this.#baselineMs = baselineMs === null ? meanMs : baselineMs + (meanMs - baselineMs) * BASELINE_WEIGHT;
    if (usedRate === 0) this.#allowedRate = Math.min(this.#allowedRate, INITIAL_RATE_FACTOR * this.#rateMin);
    else if (meanMs > (baselineMs ?? 0) * SLOWDOWN_FACTOR + SLOWDOWN_MARGIN_MS)
      this.#allowedRate = Math.min(this.limit, usedRate) * DECREASE_FACTOR;
    else this.#grow(usedRate);
  }

  #grow(usedRate: number): void {
    if (usedRate >= UTILIZATION_MIN * this.limit) this.#allowedRate = this.limit * INCREASE_FACTOR;
  }
}
