/**
 * Adapts how much of the configured move rate a node uses, so that transfers slow down when clients are
 * delayed, and only then. Transferred rows cost more CPU time than their size suggests, so a fixed byte rate
 * alone does not protect clients. Client latency is measured as the request time on this node plus the
 * lateness of timers, since a request stays unread for that long. While latency is well above its level
 * without transfers, the limit is cut at once by a factor. Otherwise it grows in steps, as long as transfers
 * use it. A transfer starts slowly if clients are active, and at the full rate if not.
 * INVARIANT: the limit stays between the minimum rate (or the configured rate, if that is lower) and the
 * configured rate. Transfers slow down but never stop.
 */

/** Length of one measurement window. The limit is adjusted once per window. */
const WINDOW_MS = 250;
/**
 * Clients count as delayed if their mean latency in a window exceeds the baseline times SLOWDOWN_FACTOR plus
 * SLOWDOWN_MARGIN_MS.
 */
const SLOWDOWN_FACTOR = 1.5;
const SLOWDOWN_MARGIN_MS = 2;
/** Weight of one window in the moving average of the baseline latency. */
const BASELINE_WEIGHT = 1 / 4;
/**
 * Adjustments per window. If clients are delayed, the limit becomes the used rate times DECREASE_FACTOR;
 * otherwise the limit is multiplied by INCREASE_FACTOR.
 */
const DECREASE_FACTOR = 0.7;
const INCREASE_FACTOR = 1.25;
/** Initial transfer rate while clients are active, as a multiple of the minimum rate. */
const INITIAL_RATE_FACTOR = 4;
/**
 * Transfers up to this multiple of the minimum rate are negligible, so such windows count toward the baseline
 * latency.
 */
const NEGLIGIBLE_RATE_FACTOR = 1.5;
/**
 * The limit is raised only if transfers use at least this fraction of it; below that, it is not the
 * bottleneck.
 */
const UTILIZATION_MIN = 0.5;
/** After this long without a client request, the node is considered to have no clients. */
export const NO_CLIENTS_MS = 1_000;

/** Computes the current move rate limit of one node. Times are in ms, rates in bytes per second. */
export class AdaptiveRate {
  readonly #rateMin: number;
  readonly #oldestRequestMs: () => number | null;
  #rateMax = 0;
  #allowed: number;
  #windowStart = 0;
  #movedBytesAtStart = 0;
  #lateSumMs = 0;
  #ticks = 0;
  #latencySumMs = 0;
  #replyCount = 0;
  #lastRequestAt = 0;
  /** Mean client latency while no significant transfer is running. Null until it has been measured. */
  #baselineMs: number | null = null;

  /**
   * Creates the limiter. `oldestRequestMs` returns the age of the oldest open client request, or null if none
   * is open.
   */
  constructor(rateMin: number, oldestRequestMs: () => number | null = () => null) {
    this.#rateMin = rateMin;
    this.#oldestRequestMs = oldestRequestMs;
    this.#allowed = INITIAL_RATE_FACTOR * rateMin;
  }

  /** Bytes per second that may be copied in each direction. */
  get limit(): number {
    return Math.min(this.#rateMax, Math.max(this.#allowed, this.#rateMin));
  }

  /** Records the latency of an answered client request. */
  recordLatency(latencyMs: number): void {
    this.#latencySumMs += latencyMs;
    this.#replyCount += 1;
  }

  /**
   * Records a timer tick that ran `lateMs` late, and adjusts the limit at the end of each window. `rate` is
   * the configured move rate. `movedBytes` is the total transferred so far in the busier direction.
   */
  tick(now: number, lateMs: number, rate: number, movedBytes: number): void {
    this.#rateMax = rate;
    this.#lateSumMs += lateMs;
    this.#ticks += 1;
    const elapsed = now - this.#windowStart;
    if (elapsed < WINDOW_MS) return;
    const usedRate = ((movedBytes - this.#movedBytesAtStart) * 1_000) / elapsed;
    // A window without replies may be the one in which clients wait longest, so use the age of the oldest
    // open request.
    const latencyMs = this.#replyCount > 0 ? this.#latencySumMs / this.#replyCount : this.#oldestRequestMs();
    if (latencyMs !== null) {
      this.#lastRequestAt = now;
      this.#adjust(usedRate, latencyMs + this.#lateSumMs / this.#ticks);
    } else if (now - this.#lastRequestAt >= NO_CLIENTS_MS) this.#allowed = Number.POSITIVE_INFINITY;
    else this.#grow(usedRate);
    this.#windowStart = now;
    this.#movedBytesAtStart = movedBytes;
    this.#lateSumMs = 0;
    this.#ticks = 0;
    this.#latencySumMs = 0;
    this.#replyCount = 0;
  }

  #adjust(usedRate: number, meanMs: number): void {
    const baselineMs = this.#baselineMs;
    if (usedRate <= NEGLIGIBLE_RATE_FACTOR * this.#rateMin)
      this.#baselineMs = baselineMs === null ? meanMs : baselineMs + (meanMs - baselineMs) * BASELINE_WEIGHT;
    if (usedRate === 0) this.#allowed = Math.min(this.#allowed, INITIAL_RATE_FACTOR * this.#rateMin);
    else if (meanMs > (baselineMs ?? 0) * SLOWDOWN_FACTOR + SLOWDOWN_MARGIN_MS)
      this.#allowed = Math.min(this.limit, usedRate) * DECREASE_FACTOR;
    else this.#grow(usedRate);
  }

  #grow(usedRate: number): void {
    if (usedRate >= UTILIZATION_MIN * this.limit) this.#allowed = this.limit * INCREASE_FACTOR;
  }
}
