/**
 * How much of the rate of moves a node uses: transfers give way to clients who wait, and to nobody else. Their rows cost a processor more
 * than bytes tell, so a bound in bytes alone does not keep clients from waiting. A client's time is that of its request here, and how late
 * timers run, for so long a request lies unread. While these times are well above what they are without transfers, transfers get slower, at
 * once and by a part; else faster, by steps, while they use what they have. Among clients a transfer begins slowly, without any at the rate.
 * INVARIANT: the limit is between the least (or the rate, where that is less) and the rate: transfers get slower, but never stand still.
 */

/** What is looked at at a time, ms. */
const WINDOW_MS = 250;
/** Clients wait whose mean time in a window is more than so many times the usual one, and so many ms. */
const SLOWDOWN_FACTOR = 1.5;
const SLOWDOWN_MARGIN_MS = 2;
/** The part that one window has in the usual time. */
const BASELINE_WEIGHT = 1 / 4;
/** By a window: of what was used, where clients wait; of what there was, where they do not. */
const DECREASE_FACTOR = 0.7;
const INCREASE_FACTOR = 1.25;
/** Where transfers begin among clients, in times the least. */
const INITIAL_RATE_FACTOR = 4;
/** Transfers below so many times the least are as good as none. */
const NEGLIGIBLE_RATE_FACTOR = 1.5;
/** A limit that is used less than that holds nobody up. */
const UTILIZATION_MIN = 0.5;
/** Without a request for so long, ms, there are no clients. */
export const NO_CLIENTS_MS = 1_000;

/** The limit of one node. Times in ms, rates in bytes per second. */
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
  /** The mean time of clients without transfers; null: not seen yet. */
  #baselineMs: number | null = null;

  /** `openMs` tells how long the oldest request has been open; null: none is. */
  constructor(rateMin: number, oldestRequestMs: () => number | null = () => null) {
    this.#rateMin = rateMin;
    this.#oldestRequestMs = oldestRequestMs;
    this.#allowed = INITIAL_RATE_FACTOR * rateMin;
  }

  /** Bytes per second that may be copied in each direction. */
  get limit(): number {
    return Math.min(this.#rateMax, Math.max(this.#allowed, this.#rateMin));
  }

  /** A client's request was answered after so long. */
  recordLatency(latencyMs: number): void {
    this.#latencySumMs += latencyMs;
    this.#replyCount += 1;
  }

  /** A timer has run, so much later than it was to; `moved`: bytes that were copied so far, of the direction with more of them. */
  tick(now: number, lateMs: number, rate: number, movedBytes: number): void {
    this.#rateMax = rate;
    this.#lateSumMs += lateMs;
    this.#ticks += 1;
    const elapsed = now - this.#windowStart;
    if (elapsed < WINDOW_MS) return;
    const usedRate = ((movedBytes - this.#movedBytesAtStart) * 1_000) / elapsed;
    // Where nobody is answered, clients may wait longest.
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
