/**
 * Ensures that replicas that receive a transfer from this leader catch up under any write load. The leader
 * retains the WAL that follows their snapshots, and throttles writes as a last resort. It logs when
 * throttling starts and ends.
 * INVARIANT: a replica that makes no progress for `STALLED_MS` causes no throttling until it makes progress
 * again.
 */

import type { Host } from '../host/index.ts';
import {
  type LearnerMatch,
  NEAR_ENTRIES,
  STALLED_MS,
  type WalHold,
  WriteThrottle,
} from '../transfers/index.ts';
import { type Leader, RECENTLY_SEEN_MS } from './leader.ts';
import type { Progress } from './progress.ts';
import type { Replica } from './replica.ts';

/**
 * A transfer without progress for this long counts as abandoned, and the WAL is no longer retained for it.
 */
const HOLD_IDLE_MS = 60_000;

/** Manages WAL holds and write throttling for the followers of one leadership. */
export class CatchUp {
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #host: Host;
  readonly #throttle = new WriteThrottle();
  #isThrottled = false;

  constructor(replica: Replica, leader: Leader) {
    this.#host = replica.host;
    this.#replica = replica;
    this.#leader = leader;
  }

  /** Updates the WAL holds and the throttle. Returns the throttle for writes, or null if none applies. */
  tick(): WriteThrottle | null {
    const { now } = this.#host;
    const { lastIndex } = this.#replica.log;
    for (const follower of this.#leader.progress.values()) this.#releaseHoldIfDone(follower);
    this.#throttle.updateLearners(now, lastIndex, this.#activeLearners());
    this.#throttle.updateHold(now, lastIndex, this.#largestHold());
    this.#setThrottled(this.#throttle.isThrottled);
    return this.#isThrottled ? this.#throttle : null;
  }

  /**
   * Returns the learners that are catching up from the log: they have their initial state, accept writes and
   * have responded recently.
   */
  #activeLearners(): LearnerMatch[] {
    const found: LearnerMatch[] = [];
    for (const follower of this.#leader.progress.values()) {
      const { isVoter, state, match, transferUntil, lastSeenAt, replica, rejectsWrites } = follower;
      // A learner whose initial transfer is still subject to the move rate limit must not cause throttling.
      if (isVoter || rejectsWrites || state === 'snapshot' || match === 0 || match < transferUntil) continue;
      if (this.#host.now - lastSeenAt <= RECENTLY_SEEN_MS) found.push({ id: replica.id, match });
    }
    return found;
  }

  /** Releases a follower's WAL hold if the follower has caught up or its transfer has been abandoned. */
  #releaseHoldIfDone(follower: Progress): void {
    const { id } = follower.replica;
    if (!this.#host.walHolds.has(id)) return;
    const isNear = this.#replica.log.lastIndex - follower.match <= NEAR_ENTRIES;
    const isCaughtUp = follower.state !== 'snapshot' && follower.match > 0 && isNear;
    if (isCaughtUp || this.#host.now - follower.lastProgressAt > HOLD_IDLE_MS) this.#host.releaseWalHold(id);
  }

  /**
   * Returns the largest WAL hold of a follower that is making progress. Returns null if there is none, or if
   * holds are suspended because disk space is low.
   */
  #largestHold(): WalHold | null {
    const host = this.#host;
    if (host.diskFull || host.diskHeadroom.isBelowReserve) return null;
    let largest: WalHold | null = null;
    for (const { replica, lastProgressAt } of this.#leader.progress.values()) {
      const hold = host.walHolds.get(replica.id);
      if (hold === null || host.now - lastProgressAt > STALLED_MS) continue;
      if (largest === null || hold.heldBytes > largest.heldBytes) largest = hold;
    }
    return largest;
  }

  #setThrottled(isThrottled: boolean): void {
    if (isThrottled === this.#isThrottled) return;
    this.#isThrottled = isThrottled;
    const perSecond = Math.round(this.#throttle.limit);
    if (isThrottled) this.#replica.event('warn', 'writers_slowed', { perSecond });
    else this.#replica.event('info', 'writers_not_slowed');
  }

  /** Releases all WAL holds and stops throttling when the leadership ends. */
  end(): void {
    for (const { replica } of this.#leader.progress.values()) this.#host.releaseWalHold(replica.id);
    this.#setThrottled(false);
  }
}
