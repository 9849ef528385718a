/**
 * Bounds the staleness of a follower's state without synchronised clocks. `Freshness` is the follower's side
 * of the exchange, and `FollowerClock` is the leader's side.
 * INVARIANT: a time `at` that a process records never comes from the clock of an earlier process, because
 * every clock reading travels with its `boot`.
 */

import { IDLE_HEARTBEAT_MS } from '../../../common/limits.ts';

/** A replica requests frequent heartbeats for this long after a stale read. */
const STALE_READ_WINDOW_MS = 60_000;
/** The time that a quiescent leader needs to renew a follower's staleness bound: two ticks. */
const RENEWAL_MS = 100;

/** The maximum number of staleness bounds that wait for their log index to be decided. */
const WAITING_MAX = 64;

/**
 * Bounds the staleness of a follower's state without synchronised clocks.
 *
 * The follower includes a reading of its own clock in each reply to the leader. The leader echoes, together
 * with its commit index, the newest reading that it received before sending messages that a quorum has since
 * answered. No other leader can have been established before those messages were sent. Once the follower has
 * decided up to that commit index, its state therefore contains every write acknowledged before the reading.
 * The follower compares the reading only with its own clock.
 */
export class Freshness {
  #freshAsOf = Number.NEGATIVE_INFINITY;
  readonly #waiting: { index: number; at: number }[] = [];
  #requestedUntil = Number.NEGATIVE_INFINITY;
  #renewalDeadline = Number.NEGATIVE_INFINITY;

  /** Records a stale read. Returns true if it is the first one within `STALE_READ_WINDOW_MS`. */
  recordStaleRead(now: number): boolean {
    const isFirst = !this.hasRecentStaleRead(now);
    this.#requestedUntil = now + STALE_READ_WINDOW_MS;
    if (isFirst) this.#renewalDeadline = now + RENEWAL_MS;
    return isFirst;
  }

  /**
   * Returns true if the staleness `ageMs` is high only because the leader was quiescent, and is about to
   * drop.
   */
  isBeingRenewed(ageMs: number, now: number): boolean {
    return now < this.#renewalDeadline && ageMs > IDLE_HEARTBEAT_MS && ageMs <= 4 * IDLE_HEARTBEAT_MS;
  }

  hasRecentStaleRead(now: number): boolean {
    return now < this.#requestedUntil;
  }

  /**
   * Records that the state at log index `index` contains every write acknowledged before `at`, which is in ms
   * on this replica's clock.
   */
  recordBound(index: number, at: number): void {
    const last = this.#waiting.at(-1);
    if (at <= (last?.at ?? this.#freshAsOf)) return;
    // If the queue is full, replace the last bound rather than drop the new one, which is the fresher of the
    // two.
    if (this.#waiting.length >= WAITING_MAX) this.#waiting.pop();
    this.#waiting.push({ index: Math.max(index, last?.index ?? 0), at });
  }

  /**
   * Returns the staleness of the state at `decidedIndex`: the state contains every write that was
   * acknowledged more than this many ms ago. Returns Infinity if no bound is known.
   */
  ageMs(decidedIndex: number, now: number): number {
    let first = this.#waiting[0];
    while (first !== undefined && first.index <= decidedIndex) {
      this.#freshAsOf = first.at;
      this.#waiting.shift();
      first = this.#waiting[0];
    }
    return now - this.#freshAsOf;
  }
}

/**
 * The maximum number of clock readings that wait for a quorum confirmation. Further readings are discarded,
 * because they are useless while the quorum is lost.
 */
const SAMPLES_MAX = 64;

/** A clock reading is discarded if it arrives less than this long after the previous recorded one. */
const SAMPLE_INTERVAL_MS = 5;

/** Tracks one follower's clock readings on the leader. This is the leader's side of `Freshness`. */
export class FollowerClock {
  readonly #samples: { readonly at: number; readonly clock: number }[] = [];
  #echo = 0;
  #boot = 0;

  /** Records the clock reading in a follower's reply that arrived at `now`, in ms on the leader's clock. */
  recordReply(now: number, clock: number, boot: number): void {
    if (boot !== this.#boot) {
      this.#boot = boot;
      this.#echo = 0;
      this.#samples.length = 0;
    }
    const last = this.#samples.at(-1);
    if (this.#samples.length >= SAMPLES_MAX) return;
    if (last === undefined || now - last.at >= SAMPLE_INTERVAL_MS) this.#samples.push({ at: now, clock });
  }

  /**
   * Returns the newest clock reading that was received before `contactAt`, which is the send time of the
   * latest messages that a quorum has answered.
   */
  echoFor(contactAt: number): { echo: number; echoBoot: number } {
    let first = this.#samples[0];
    while (first !== undefined && first.at < contactAt) {
      this.#echo = first.clock;
      this.#samples.shift();
      first = this.#samples[0];
    }
    return { echo: this.#echo, echoBoot: this.#boot };
  }
}
