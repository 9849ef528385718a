/**
 * Keeps many idle consumers of one queue from racing for every message, which would slow down the one that wins. A consumer
 * whose lost claims take long looks at the queue less often. It returns to its full rate as soon as it wins a message.
 * INVARIANT: a consumer whose claims are as fast as usual never pauses, so a few competitors delay no message.
 */

import { allowManyListeners } from '../calls/index.ts';
import { pause } from './background.ts';

/** A lost claim is slow if it takes twice as long as the fastest claim, and this much more. */
const SLOW_MARGIN_MS = 10;
/** After a slow claim, the pause is at least this multiple of the claim's time. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MAX = 1_000;
/** The pause halves in this time. */
const HALF_LIFE_MS = 10_000;
const PAUSE_MS_MIN = 20;

/** How crowded one queue is, as one client sees it. */
export class Crowding {
  #fastestMs = Number.POSITIVE_INFINITY;
  /** The pause as it was at `#raisedAt`. */
  #raisedMs = 0;
  #raisedAt = 0;
  /** Aborted to end the pauses in progress. Null if none has begun. */
  #pauses: AbortController | null = null;

  /** The longest pause between two polls at present, in ms. */
  get pauseMs(): number {
    const pauseMs = this.#raisedMs / 2 ** ((performance.now() - this.#raisedAt) / HALF_LIFE_MS);
    return pauseMs < PAUSE_MS_MIN ? 0 : pauseMs;
  }

  /** Records the end of a claim that has taken `ms`. */
  recordClaim(ms: number, hasWon: boolean): void {
    this.#fastestMs = Math.min(this.#fastestMs, ms);
    if (hasWon) return this.reset();
    if (ms <= 2 * this.#fastestMs + SLOW_MARGIN_MS) return;
    this.#raisedMs = Math.min(PAUSE_MS_MAX, Math.max(2 * this.pauseMs, PAUSE_FACTOR * ms));
    this.#raisedAt = performance.now();
  }

  /** Ends all pauses. */
  reset(): void {
    this.#raisedMs = 0;
    this.#pauses?.abort();
    this.#pauses = null;
  }

  /** Resolves when a feed may poll again. The time is random, so that the crowd's polls spread evenly. */
  async pause(): Promise<void> {
    if (this.#pauses === null) {
      this.#pauses = new AbortController();
      allowManyListeners(this.#pauses.signal);
    }
    await pause((this.pauseMs * (1 + Math.random())) / 2, this.#pauses.signal);
  }
}
