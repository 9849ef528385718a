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
const WAITS_FACTOR = 1.5;
const WAITS_MS = 2;
/** The part that one window has in the usual time. */
const USUAL_WEIGHT = 1 / 4;
/** By a window: of what was used, where clients wait; of what there was, where they do not. */
const LESS = 0.7;
const MORE = 1.25;
/** Where transfers begin among clients, in times the least. */
const FIRST = 4;
/** Transfers below so many times the least are as good as none. */
const SLIGHT = 1.5;
/** A limit that is used less than that holds nobody up. */
const USED = 0.5;
/** Without a request for so long, ms, there are no clients. */
export const ALONE_MS = 1_000;

/** The limit of one node. Times in ms, rates in bytes per second. */
export class AdaptiveRate {
  readonly #least: number;
  readonly #openMs: () => number | null;
  #rate = 0;
  #allowed: number;
  #since = 0;
  #movedAt = 0;
  #late = 0;
  #ticks = 0;
  #took = 0;
  #answers = 0;
  #askedAt = 0;
  /** The mean time of clients without transfers; null: not seen yet. */
  #usualMs: number | null = null;

  /** `openMs` tells how long the oldest request has been open; null: none is. */
  constructor(least: number, openMs: () => number | null = () => null) {
    this.#least = least;
    this.#openMs = openMs;
    this.#allowed = FIRST * least;
  }

  /** Bytes per second that may be copied in each direction. */
  get limit(): number {
    return Math.min(this.#rate, Math.max(this.#allowed, this.#least));
  }

  /** A client's request was answered after so long. */
  answered(tookMs: number): void {
    this.#took += tookMs;
    this.#answers += 1;
  }

  /** A timer has run, so much later than it was to; `moved`: bytes that were copied so far, of the direction with more of them. */
  tick(now: number, lateMs: number, rate: number, moved: number): void {
    this.#rate = rate;
    this.#late += lateMs;
    this.#ticks += 1;
    const elapsed = now - this.#since;
    if (elapsed < WINDOW_MS) return;
    const used = ((moved - this.#movedAt) * 1_000) / elapsed;
    // Where nobody is answered, clients may wait longest.
    const tookMs = this.#answers > 0 ? this.#took / this.#answers : this.#openMs();
    if (tookMs !== null) {
      this.#askedAt = now;
      this.#judge(used, tookMs + this.#late / this.#ticks);
    } else if (now - this.#askedAt >= ALONE_MS) this.#allowed = Number.POSITIVE_INFINITY;
    else this.#grow(used);
    this.#since = now;
    this.#movedAt = moved;
    this.#late = 0;
    this.#ticks = 0;
    this.#took = 0;
    this.#answers = 0;
  }

  #judge(used: number, meanMs: number): void {
    const usualMs = this.#usualMs;
    if (used <= SLIGHT * this.#least)
      this.#usualMs = usualMs === null ? meanMs : usualMs + (meanMs - usualMs) * USUAL_WEIGHT;
    if (used === 0) this.#allowed = Math.min(this.#allowed, FIRST * this.#least);
    else if (meanMs > (usualMs ?? 0) * WAITS_FACTOR + WAITS_MS)
      this.#allowed = Math.min(this.limit, used) * LESS;
    else this.#grow(used);
  }

  #grow(used: number): void {
    if (used >= USED * this.limit) this.#allowed = this.limit * MORE;
  }
}
