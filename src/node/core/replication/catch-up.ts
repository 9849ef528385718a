/**
 * Ensures that replicas that receive a transfer from this leader catch up under any write load. The leader
 * retains the WAL that was written after their snapshots (a WAL hold), and throttles client writes as a last
 * resort. It logs when throttling starts and ends.
 * INVARIANT: a replica that makes no progress for `STALLED_MS` causes no throttling until it makes progress
 * again. Neither does a replica on a node that the controller avoids.
 */

import type { Host } from '../host/index.ts';
import {
  type LearnerMatch,
  NEARLY_CAUGHT_UP_ENTRIES,
  STALLED_MS,
  type WalHold,
  WriteThrottle,
} from '../transfers/index.ts';
import type { Leader } from './leader.ts';
import type { Progress } from './progress.ts';
import { RECENTLY_SEEN_MS } from './progress.ts';
import type { Replica } from './replica.ts';

/**
 * A transfer without progress for this long counts as abandoned, and the WAL is no longer retained for it.
 */
const HOLD_IDLE_MS = 60_000;

/**
 * Helps the lagging followers of one leader to catch up, by retaining the WAL for them and by throttling
 * client writes.
 */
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

  /**
   * Stops retaining the WAL for followers that no longer need it, and recomputes the write limit. Returns the
   * throttle that client writes must pass, or null if they are not throttled.
   */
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
   * Returns the learners that are catching up from the log: they have received their snapshot or the entries
   * that predate them, accept new entries, and have responded recently.
   */
  #activeLearners(): LearnerMatch[] {
    const found: LearnerMatch[] = [];
    for (const follower of this.#leader.progress.values()) {
      const {
        isVoter,
        state,
        match,
        transferEndIndex: transferUntil,
        lastSeenAt,
        replica,
        rejectsWrites,
      } = follower;
      // A learner that is still receiving its snapshot or the entries that predate it must not cause
      // throttling, because the rate limit for replica moves is what slows it down.
      if (isVoter || rejectsWrites || state === 'snapshot' || match === 0 || match < transferUntil) continue;
      if (this.#host.isAvoided(replica.node)) continue;
      if (this.#host.now - lastSeenAt <= RECENTLY_SEEN_MS) found.push({ id: replica.id, match });
    }
    return found;
  }

  /**
   * Stops retaining the WAL for a follower that has caught up after its snapshot, or whose transfer has been
   * abandoned.
   */
  #releaseHoldIfDone(follower: Progress): void {
    const { id } = follower.replica;
    if (!this.#host.walHolds.has(id)) return;
    const isNearLogEnd = this.#replica.log.lastIndex - follower.match <= NEARLY_CAUGHT_UP_ENTRIES;
    const isCaughtUp = follower.state !== 'snapshot' && follower.match > 0 && isNearLogEnd;
    if (isCaughtUp || this.#host.now - follower.lastProgressAt > HOLD_IDLE_MS) this.#host.releaseWalHold(id);
  }

  /**
   * Returns the largest amount of WAL that is retained for any one follower that is making progress. Returns
   * null if there is no such follower, or if no WAL is retained for followers because disk space is low.
   */
  #largestHold(): WalHold | null {
    const host = this.#host;
    if (!host.disk.mayKeepExtraLog) return null;
    let largest: WalHold | null = null;
    for (const { replica, lastProgressAt } of this.#leader.progress.values()) {
      const hold = host.walHolds.get(replica.id);
      if (hold === null || host.now - lastProgressAt > STALLED_MS || host.isAvoided(replica.node)) continue;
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

  /** Stops retaining the WAL for followers and stops throttling writes, when the leadership ends. */
  end(): void {
    for (const { replica } of this.#leader.progress.values()) this.#host.releaseWalHold(replica.id);
    this.#setThrottled(false);
  }
}
