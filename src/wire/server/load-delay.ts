/**
 * Tells the delay that load causes from the time that a request waits for something else, such as an absent voter, a quorum
 * or a lock. Work that fills a queue stands in that queue itself. So the rule is: a request counts as delayed by some work
 * only as far as that work is delayed too. The rule needs no list of the things for which a request can wait, and holds on
 * a router, which does not see them. allowance.ts applies it to the throttled work. This file does no I/O.
 * INVARIANT: only requests that succeeded show the delay of the work, because a timeout says nothing about a queue.
 */

/**
 * A request counts with at most this multiple of the work's delay. It may pass a queue several times where the work passes
 * it once, as a transaction does beside a flood of gets.
 */
const COUNTED_FACTOR = 3;
/** A request that is later than this multiple of the work's delay has waited for something else, and does not count. */
const WAITING_FACTOR = 16;
/** The delay that is assumed, at least, while no request of the work succeeds. */
const UNKNOWN_DELAY_MS = 50;
/** Differences in latency below this are timing noise. */
export const NOISE_MS = 1;
/**
 * The work's own requests can wait too, so its slowest ones are skipped: at most this fraction of those that ended, and of
 * those that were in progress at a time. A stall of the server delays more than that.
 */
const SKIPPED_OF_ENDED = 1 / 10;
const SKIPPED_OF_CONCURRENT = 1 / 4;
/** About this many latencies of a period are sorted, however many requests have ended. */
const SORTED_MAX = 256;

/** The latencies of one connection's requests that ended in the current period, in ms. */
export class Latencies {
  readonly reads: number[] = [];
  readonly writes: number[] = [];
  readonly failures: number[] = [];

  get count(): number {
    return this.reads.length + this.writes.length + this.failures.length;
  }

  clear(): void {
    this.reads.length = 0;
    this.writes.length = 0;
    this.failures.length = 0;
  }
}

/** Measures the delay that the work of some connections suffers from load, and so can cause. */
export class LoadDelay {
  /** The latency of the work without a queue: the lowest since it was last at its minimum, or 0 if it never was. */
  #baseMs = 0;
  #baseMinimum = 0;
  #delayMs = UNKNOWN_DELAY_MS;
  #connections = 0;
  /** The work's latency in the last period in which any of it succeeded. */
  #latencyMs = 0;
  /** True if none of the work succeeded in the last period. */
  #isSilent = true;

  get delayMs(): number {
    return this.#delayMs;
  }

  /** For how long the work can keep another connection from getting any reply. It is longer if the work gets none either. */
  get silenceMs(): number {
    return this.#isSilent ? WAITING_FACTOR * this.#delayMs : this.countedMs(0);
  }

  /** Returns whether the work is itself delayed for a whole period. */
  fills(periodMs: number): boolean {
    return this.#isSilent || this.#delayMs >= periodMs;
  }

  /** False while all of the work's latency counts as delay, because it has not been measured at its minimum. */
  get hasBase(): boolean {
    return this.#baseMinimum > 0;
  }

  /**
   * Takes in a period of the work. `minimum` is the lowest limit to which it can be throttled, and `atMinimumMs` is for how
   * long it has been. Returns true if that is long enough for the work that started earlier to have left the queues.
   */
  measure(work: readonly Latencies[], periodMs: number, minimum: number, atMinimumMs: number): boolean {
    // The base may be lower for the requests of another connection, or at a lower minimum.
    if (work.length !== this.#connections || minimum < this.#baseMinimum / 2) this.#forget();
    this.#connections = work.length;
    const count = work.reduce((sum, { reads, writes }) => sum + reads.length + writes.length, 0);
    const latencyMs = count === 0 ? this.#latencyMs : slowLatencyOf(work, count, periodMs);
    const isSettled = atMinimumMs > Math.max(periodMs, 2 * latencyMs, 2 * this.#latencyMs);
    this.#latencyMs = latencyMs;
    this.#isSilent = count === 0;
    if (count === 0) {
      // The work may have stopped succeeding because its queue has grown, so a short delay is out of date.
      this.#delayMs = Math.max(this.#delayMs, UNKNOWN_DELAY_MS);
      return isSettled;
    }
    if (isSettled) [this.#baseMs, this.#baseMinimum] = [latencyMs, minimum];
    else this.#baseMs = Math.min(this.#baseMs, latencyMs);
    // A large request delays others without standing in a queue, but for no longer than the time between two replies.
    const serviceMs = Math.min(latencyMs, periodMs / count);
    this.#delayMs = Math.max(NOISE_MS, Math.min(latencyMs, latencyMs - this.#baseMs + serviceMs));
    return isSettled;
  }

  #forget(): void {
    this.#baseMs = 0;
    this.#baseMinimum = 0;
    this.#latencyMs = 0;
    this.#delayMs = UNKNOWN_DELAY_MS;
  }

  /**
   * Returns the latency beyond which a request waits for something other than the work. `usualMs` is the request's latency
   * without the work, or 0 if that is unknown.
   */
  waitingMs(usualMs: number): number {
    return (usualMs || this.#baseMs) + WAITING_FACTOR * this.#delayMs;
  }

  /** Returns the highest latency with which any other request counts. */
  countedMs(usualMs: number): number {
    return (usualMs || this.#baseMs) + COUNTED_FACTOR * this.#delayMs;
  }
}

/** Returns the highest latency among the `count` successful requests of a period, apart from those that are skipped. */
function slowLatencyOf(work: readonly Latencies[], count: number, periodMs: number): number {
  const step = Math.ceil(count / SORTED_MAX);
  const sample: number[] = [];
  let at = 0;
  for (const latencies of work.flatMap(({ reads, writes }) => [reads, writes])) {
    for (; at < latencies.length; at += step) sample.push(latencies[at]!);
    at -= latencies.length;
  }
  const sumMs = step * sample.reduce((sum, ms) => sum + ms, 0);
  const skipped = Math.min(count * SKIPPED_OF_ENDED, (sumMs / periodMs) * SKIPPED_OF_CONCURRENT);
  return Float64Array.from(sample).sort()[sample.length - 1 - Math.floor(skipped / step)]!;
}
