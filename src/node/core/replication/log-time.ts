/**
 * Tells the current log time of one replica: the timestamp that its next entry would get. Normally that is the
 * cluster's time. But timestamps never decrease, so the log is *ahead* after the clock has been set back. Log time then
 * goes on from the last timestamp at the rate of the monotonic clock, so that times to live and delays keep their
 * length. It runs slightly slow until the cluster's time has caught up.
 * Followers keep log time too, so that it does not stand still between the last entry and a failover.
 * INVARIANT: log time is never below the last entry's timestamp, nor below the cluster's time.
 * INVARIANT: only entries put the log ahead. A clock that was wrong while nothing was appended leaves no trace.
 */

import { LOG_AHEAD_MS_MIN } from '../../../common/limits.ts';
import type { Host } from '../host/index.ts';
import type { ReplicaLog } from '../state/index.ts';

/**
 * The fraction by which log time runs slow while it is further ahead. It exceeds the drift of any working clock, so the
 * lead always shrinks.
 */
export const LOG_TIME_SLEW = 0.001;

/** The log time of one replica. */
export class LogTime {
  readonly #host: Pick<Host, 'now' | 'wallMs'>;
  readonly #log: Pick<ReplicaLog, 'lastTimestamp'>;
  /** A time that has certainly been reached, going by the entries and the monotonic clock alone. */
  #reached = 0;
  /** The monotonic time and the last entry's timestamp at the last update. */
  #updatedAt: number;
  #lastTimestamp = 0;
  #isAhead = false;

  constructor(host: Pick<Host, 'now' | 'wallMs'>, log: Pick<ReplicaLog, 'lastTimestamp'>) {
    this.#host = host;
    this.#log = log;
    this.#updatedAt = host.now;
  }

  /** Returns the log time in Unix ms. Call it on every tick too, so that new entries are noticed soon. */
  read(): number {
    const { now, wallMs } = this.#host;
    const { lastTimestamp } = this.#log;
    // A truncation may have removed the entries that were ahead.
    if (lastTimestamp < this.#lastTimestamp) this.#reached = 0;
    const running = Math.max(lastTimestamp, this.#reached + (now - this.#updatedAt) * (1 - LOG_TIME_SLEW));
    this.#updatedAt = now;
    this.#lastTimestamp = lastTimestamp;
    this.#isAhead = running - wallMs > (this.#isAhead ? 0 : LOG_AHEAD_MS_MIN);
    const time = this.#isAhead ? running : Math.max(wallMs, lastTimestamp);
    this.#reached = Math.min(running, time);
    return Math.floor(time);
  }

  /** Returns how far the log is ahead of the cluster's time, in ms. It is 0 for the usual differences between clocks. */
  aheadMs(): number {
    const time = this.read();
    return this.#isAhead ? time - this.#host.wallMs : 0;
  }
}
