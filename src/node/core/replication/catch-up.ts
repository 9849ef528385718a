/**
 * What a leader does so that those who are being filled from here get level, whatever clients write: the WAL behind their snapshots is
 * kept, and writers are slowed down where nothing else helps. Says when that begins and ends.
 * INVARIANT: a replica that makes no progress for `STALLED_MS` has no part in it before it makes some again.
 */

import type { Host } from '../host/index.ts';
import { type Hold, type LearnerMatch, NEAR_ENTRIES, STALLED_MS, WriteThrottle } from '../transfers/index.ts';
import { LEVEL_HEARD_MS, type Leader, type Progress } from './leader.ts';
import type { Replica } from './replica.ts';

/** A transfer that nobody has gone on with for so long, ms, has ended: nothing is kept for it any more. */
const HOLD_IDLE_MS = 60_000;

/** Looks after those who follow one leadership. */
export class CatchUp {
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #host: Host;
  readonly #throttle = new WriteThrottle();
  #slowed = false;

  constructor(replica: Replica, leader: Leader) {
    this.#host = replica.host;
    this.#replica = replica;
    this.#leader = leader;
  }

  /** Returns what writers have to pass from now on; null: nothing. */
  tick(): WriteThrottle | null {
    const { now } = this.#host;
    const { lastIndex } = this.#replica.log;
    for (const follower of this.#leader.progress.values()) this.#endHold(follower);
    this.#throttle.look(now, lastIndex, this.#following());
    this.#throttle.lookAtHold(now, lastIndex, this.#largestHold());
    this.#tell(this.#throttle.isSlowed);
    return this.#slowed ? this.#throttle : null;
  }

  /** Learners that take entries: they have a state to put them on, room for more, and are heard of. */
  #following(): LearnerMatch[] {
    const found: LearnerMatch[] = [];
    for (const follower of this.#leader.progress.values()) {
      const { votes, state, match, transferUntil, lastHeardAt, replica, full } = follower;
      // What is copied at the rate of moves is no reason to slow anybody down.
      if (votes || full || state === 'snapshot' || match === 0 || match < transferUntil) continue;
      if (this.#host.now - lastHeardAt <= LEVEL_HEARD_MS) found.push({ id: replica.id, match });
    }
    return found;
  }

  /** It has what it was held for, or nobody goes on with it. */
  #endHold(follower: Progress): void {
    const { id } = follower.replica;
    if (!this.#host.holds.has(id)) return;
    const isNear = this.#replica.log.lastIndex - follower.match <= NEAR_ENTRIES;
    const follows = follower.state !== 'snapshot' && follower.match > 0 && isNear;
    if (follows || this.#host.now - follower.lastNewsAt > HOLD_IDLE_MS) this.#host.endHold(id);
  }

  /** The hold that is nearest to its bound; null: none, or nothing is kept now. */
  #largestHold(): Hold | null {
    const host = this.#host;
    if (host.diskFull || host.room.tight) return null;
    let largest: Hold | null = null;
    for (const { replica, lastNewsAt } of this.#leader.progress.values()) {
      const hold = host.holds.of(replica.id);
      if (hold === null || host.now - lastNewsAt > STALLED_MS) continue;
      if (largest === null || hold.grown > largest.grown) largest = hold;
    }
    return largest;
  }

  #tell(slowed: boolean): void {
    if (slowed === this.#slowed) return;
    this.#slowed = slowed;
    const perSecond = Math.round(this.#throttle.limit);
    if (slowed) this.#replica.event('warn', 'writers_slowed', { perSecond });
    else this.#replica.event('info', 'writers_not_slowed');
  }

  /** Ends with its leadership. */
  end(): void {
    for (const { replica } of this.#leader.progress.values()) this.#host.endHold(replica.id);
    this.#tell(false);
  }
}
