/**
 * Decides when to hedge a read, that is, to send it to a second voter or key copy ("The tail at scale", Dean
 * and Barroso, 2013). A read is hedged after several times the typical latency. Only a small fraction of
 * reads may be hedged, so that hedges cannot double the load on a cluster that is slow overall. The code is
 * pure.
 * INVARIANT: n reads cause at most `HEDGE_BURST + n * HEDGE_RATIO` hedges.
 */
import type { Attempt } from './operation.ts';

/** If a leader has not replied for this many ms, it may have been replaced without the client's knowledge. */
const OVERDUE_MS = 600;
/**
 * The capacity of the token bucket that limits hedged reads. It is large enough to hedge all the reads that
 * are in flight to a node when that node stops.
 */
const HEDGE_BURST = 512;
const HEDGE_RATIO = 0.1;
/**
 * A read is hedged after this multiple of the median latency, but after at least DELAY_MS_MIN and normally at
 * most DELAY_MS_MAX ms.
 */
const DELAY_FACTOR = 4;
const DELAY_MS_MIN = 10;
const DELAY_MS_MAX = 60;
/**
 * A read is never hedged before this multiple of the median latency, even if that exceeds DELAY_MS_MAX. Most
 * reads would otherwise be hedged while their replies are still on the way.
 */
const DELAY_FACTOR_MIN = 1.5;
/**
 * The fraction by which each reply moves the median latency estimate. A median is used because it is not
 * skewed by a minority of reads that wait for a leader.
 */
const MEDIAN_STEP = 1 / 32;
const MEDIAN_MS_MIN = 0.1;

/**
 * One client's state for hedging reads: a token bucket that limits the number of hedges, and an estimate of
 * the median read latency.
 */
export class Hedging {
  #tokens = HEDGE_BURST;
  #medianMs = DELAY_MS_MIN / DELAY_FACTOR;

  /** Records a new read, which earns a fraction (HEDGE_RATIO) of the token that one hedge costs. */
  deposit(): void {
    this.#tokens = Math.min(HEDGE_BURST, this.#tokens + HEDGE_RATIO);
  }

  /**
   * Updates the median estimate with the latency of a first attempt, measured until its own reply or its
   * hedge's reply arrived.
   */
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

  /**
   * Takes a token for each call of a hedged read, which may leave a debt. Returns false if none is left, in which case the read is not hedged.
   */
  tryWithdraw(calls = 1): boolean {
    if (this.#tokens < 1) return false;
    this.#tokens -= calls;
    return true;
  }
}

/**
 * Returns whether a read that a second node could serve should be hedged now: its attempt has had no reply for
 * `delayMs`, and has not been hedged yet. A read is not hedged while the link explains the delay, because the second
 * reply would have to cross that link too.
 */
export function isSlow(
  { state, isHedged, sentAt, pipeline }: Attempt,
  now: number,
  delayMs: number,
): boolean {
  if (state !== 'sent' || isHedged) return false;
  const { roundTripMs, transfers } = pipeline;
  return now - sentAt >= Math.max(delayMs, roundTripMs * DELAY_FACTOR_MIN) && !transfers.isCongested(now);
}

/** Returns whether a request has had no reply for a long time, which its link does not explain. */
export function isLate({ state, sentAt, operation, pipeline }: Attempt, now: number): boolean {
  const overdueMs = OVERDUE_MS + (operation.spec.watch?.waitMs ?? 0);
  return state === 'sent' && now - sentAt >= overdueMs && !pipeline.transfers.isCongested(now);
}

/**
 * Returns whether a request to a leader has had no reply for so long that the leader may have been replaced.
 */
export function isOverdue(attempt: Attempt, now: number): boolean {
  const { isReplicaRead, waitsForAll } = attempt.operation;
  return !isReplicaRead && !waitsForAll && isLate(attempt, now);
}
