/**
 * When a read that any voter may answer, or a copy of its hot key, is asked a second time, elsewhere ("The tail at scale", Dean and Barroso, 2013): after
 * several times what answers usually take, and for a small part of the reads only, so that hedges cannot double the load of a
 * cluster that is slow as a whole. Pure.
 * INVARIANT: over n reads, at most `HEDGE_BURST + n * HEDGE_RATIO` hedges.
 */
import type { Operation } from './operation.ts';

/** A leader that has not answered for this long may have been replaced without this client having heard, ms. */
const OVERDUE_MS = 600;
/** Hedges that may be due at once: what is in flight to a node when it stops. */
const HEDGE_BURST = 512;
const HEDGE_RATIO = 0.1;
/** So many times the usual time of an answer; never sooner or later than the bounds, ms. */
const DELAY_FACTOR = 4;
const DELAY_MS_MIN = 10;
const DELAY_MS_MAX = 60;
/** Where answers usually take longer than that, no sooner than after so many times the usual: most are still to come. */
const DELAY_FACTOR_MIN = 1.5;
/** The usual time is near the median, which a part of the reads that waits for a leader does not move: each answer shifts it by this part. */
const MEDIAN_STEP = 1 / 32;
const MEDIAN_MS_MIN = 0.1;

/** The hedges of one client. */
export class Hedging {
  #tokens = HEDGE_BURST;
  #medianMs = DELAY_MS_MIN / DELAY_FACTOR;

  /** A read was started. */
  deposit(): void {
    this.#tokens = Math.min(HEDGE_BURST, this.#tokens + HEDGE_RATIO);
  }

  /** A first attempt was answered, or overtaken by its hedge, after `ms`. */
  recordLatency(ms: number): void {
    this.#medianMs =
      ms > this.#medianMs
        ? this.#medianMs * (1 + MEDIAN_STEP)
        : Math.max(MEDIAN_MS_MIN, this.#medianMs * (1 - MEDIAN_STEP));
  }

  /** How long an attempt may be unanswered before it is hedged, ms. */
  get delayMs(): number {
    const maxMs = Math.max(DELAY_MS_MAX, this.#medianMs * DELAY_FACTOR_MIN);
    return Math.min(maxMs, Math.max(DELAY_MS_MIN, this.#medianMs * DELAY_FACTOR));
  }

  /** Takes one hedge of the budget; false if it is spent. */
  tryWithdraw(): boolean {
    if (this.#tokens < 1) return false;
    this.#tokens -= 1;
    return true;
  }
}

/** One of several that may answer has been asked, and takes longer than usual; nobody else has been asked yet. */
export function isSlow(
  { state, isHedgeable, isHedged, sentAt }: Operation,
  now: number,
  delayMs: number,
): boolean {
  return isHedgeable && state === 'sent' && !isHedged && now - sentAt >= delayMs;
}

/** A leader has been asked, and takes so long that it may be none any more. */
export function isOverdue(
  { state, isReplicaRead, waitsForAll, sentAt, spec }: Operation,
  now: number,
): boolean {
  const overdueMs = OVERDUE_MS + (spec.watch?.waitMs ?? 0);
  return state === 'sent' && !isReplicaRead && !waitsForAll && now - sentAt >= overdueMs;
}
