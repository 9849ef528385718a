/**
 * Enforces the limits that all watches of a node share: how many may wait for changes, how many may read
 * the WAL from disk, and how many changes they may take from memory in one turn.
 * INVARIANT: at most WATCH_READS_MAX watches read the WAL at a time, in first-come order. A watch that has
 * read one batch of entries goes to the back of the queue for the next.
 */

import { WATCHES_WAITING_MAX } from '../../../common/limits.ts';
import { UserUsage } from '../../../common/load/user-shares.ts';
import { ReadLimiter } from './read-limiter.ts';

/** Maximum number of watch requests that read a node's WAL at a time. */
const WATCH_READS_MAX = 8;
/** The limit on the changes in the replies of one turn, which the server's limit on unsent replies sees only afterwards. */
const TURN_BYTES_MAX = 32 * 1024 * 1024;

/** Counts the waiting watches of one node and queues their WAL reads. */
export class WatchLimiter {
  /** The number of waiting watches of each user. */
  readonly waiting = new UserUsage();
  readonly reads = new ReadLimiter(WATCH_READS_MAX);
  #turnBytes = 0;

  /** True if another reply of this turn may get a page of changes. */
  get hasRoom(): boolean {
    return this.#turnBytes < TURN_BYTES_MAX;
  }

  /** Counts the changes of a reply. */
  addReplyBytes(bytes: number): void {
    this.#turnBytes += bytes;
  }

  /** Is called when the replies of a turn have been handed to the shell. */
  endTurn(): void {
    this.#turnBytes = 0;
  }

  /** Returns whether one more watch of this user may wait for changes on this node. */
  mayWait(user: number): boolean {
    return this.waiting.fits(user, 1, WATCHES_WAITING_MAX);
  }
}
