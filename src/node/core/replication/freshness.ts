/**
 * Bounds the staleness of a follower's state without synchronised clocks. `Freshness` is the follower's side
 * of the exchange, and `FollowerClock` is the leader's side.
 * INVARIANT: a time `at` that a process records never comes from the clock of an earlier process, because
 * every clock reading travels with its `boot`.
 */

import { IDLE_HEARTBEAT_MS } from '../../../common/limits.ts';

/** A replica asks for frequent heartbeats for so long after a stale read, ms. */
const STALE_READ_WINDOW_MS = 60_000;
/** A leader at rest needs two of its ticks to renew the bound, ms. */
const RENEWAL_MS = 100;

/** Times that wait for their index to be decided. */
const WAITING_MAX = 64;

/**
 * How old the state of a replica may be, without synchronised clocks. A follower puts its own clock on what it answers to its
 * leader; the leader echoes the newest of these that it got before it last asked a quorum that has confirmed it since, with its
 * commit index. When the follower has decided that far, its state has everything that was acknowledged before its clock showed
 * that time: before the question nobody else can have been established as leader. Only this replica's clock is compared, with itself.
 */
export class Freshness {
  #freshAsOf = Number.NEGATIVE_INFINITY;
  readonly #waiting: { index: number; at: number }[] = [];
  #requestedUntil = Number.NEGATIVE_INFINITY;
  #renewalDeadline = Number.NEGATIVE_INFINITY;

  /** A stale read has come. Returns whether it is the first for long. */
  recordStaleRead(now: number): boolean {
    const isFirst = !this.hasRecentStaleRead(now);
    this.#requestedUntil = now + STALE_READ_WINDOW_MS;
    if (isFirst) this.#renewalDeadline = now + RENEWAL_MS;
    return isFirst;
  }

  /** Whether an age is so high only because the leader was at rest, and about to fall. */
  isBeingRenewed(ageMs: number, now: number): boolean {
    return now < this.#renewalDeadline && ageMs > IDLE_HEARTBEAT_MS && ageMs <= 4 * IDLE_HEARTBEAT_MS;
  }

  hasRecentStaleRead(now: number): boolean {
    return now < this.#requestedUntil;
  }

  /** A state with all up to `index` has what was acknowledged before `at`, ms of the own clock. */
  recordBound(index: number, at: number): void {
    const last = this.#waiting.at(-1);
    if (at <= (last?.at ?? this.#freshAsOf)) return;
    // Replaced rather than dropped: what is decided at the later index is as fresh as the later time.
    if (this.#waiting.length >= WAITING_MAX) this.#waiting.pop();
    this.#waiting.push({ index: Math.max(index, last?.index ?? 0), at });
  }

  /** Returns how long ago everything was acknowledged that the state at `decidedIndex` may lack, ms; Infinity: not known. */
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

/** Clocks that wait for a quorum to be asked; while it is lost, the newer ones do not matter. */
const SAMPLES_MAX = 64;

/** Clocks that come closer to each other than this are not kept apart, ms. */
const SAMPLE_INTERVAL_MS = 5;

/** What a leader knows of the clock of one follower: the other half of `Freshness`. */
export class FollowerClock {
  readonly #samples: { readonly at: number; readonly clock: number }[] = [];
  #echo = 0;
  #boot = 0;

  /** An answer has come at `now`, ms of the leader's clock. */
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

  /** Returns the newest clock that was heard before `contactAt`: when a quorum was asked that has confirmed the leader since. */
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
