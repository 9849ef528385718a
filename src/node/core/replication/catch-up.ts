/**
 * What a leader does so that those who are being filled from here get level, whatever clients write: the WAL behind their snapshots is
 * kept, and writers are slowed down where nothing else helps. Says when that begins and ends.
 * INVARIANT: a replica that makes no progress for `STALLED_MS` has no part in it before it makes some again.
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

/** A transfer that nobody has gone on with for so long, ms, has ended: nothing is kept for it any more. */
const HOLD_IDLE_MS = 60_000;

/** Looks after those who follow one leadership. */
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

  /** Returns what writers have to pass from now on; null: nothing. */
  tick(): WriteThrottle | null {
    const { now } = this.#host;
    const { lastIndex } = this.#replica.log;
    for (const follower of this.#leader.progress.values()) this.#releaseHoldIfDone(follower);
    this.#throttle.updateLearners(now, lastIndex, this.#activeLearners());
    this.#throttle.updateHold(now, lastIndex, this.#largestHold());
    this.#setThrottled(this.#throttle.isThrottled);
    return this.#isThrottled ? this.#throttle : null;
  }

  /** Learners that take entries: they have a state to put them on, room for more, and are heard of. */
  #activeLearners(): LearnerMatch[] {
    const found: LearnerMatch[] = [];
    for (const follower of this.#leader.progress.values()) {
      const { isVoter, state, match, transferUntil, lastSeenAt, replica, rejectsWrites } = follower;
      // What is copied at the rate of moves is no reason to slow anybody down.
      if (isVoter || rejectsWrites || state === 'snapshot' || match === 0 || match < transferUntil) continue;
      if (this.#host.now - lastSeenAt <= RECENTLY_SEEN_MS) found.push({ id: replica.id, match });
    }
    return found;
  }

  /** It has what it was held for, or nobody goes on with it. */
  #releaseHoldIfDone(follower: Progress): void {
    const { id } = follower.replica;
    if (!this.#host.walHolds.has(id)) return;
    const isNear = this.#replica.log.lastIndex - follower.match <= NEAR_ENTRIES;
    const isCaughtUp = follower.state !== 'snapshot' && follower.match > 0 && isNear;
    if (isCaughtUp || this.#host.now - follower.lastProgressAt > HOLD_IDLE_MS) this.#host.releaseWalHold(id);
  }

  /** The hold that is nearest to its bound; null: none, or nothing is kept now. */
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

  /** Ends with its leadership. */
  end(): void {
    for (const { replica } of this.#leader.progress.values()) this.#host.releaseWalHold(replica.id);
    this.#setThrottled(false);
  }
}
