/**
 * What all watches of a node share: how many wait for news, and whose turn it is to read the log from the disk.
 * INVARIANT: at most WATCH_READS_MAX read at a time, in the order in which they asked; who has read a part of it asks again, behind the others.
 */

import { assert } from '../../../common/errors.ts';
import { WATCH_READS_MAX, WATCHES_WAITING_MAX } from '../../../common/limits.ts';

/** The watches of one node. */
export class WatchLimiter {
  waitingCount = 0;
  #activeReads = 0;
  readonly #queue: (() => boolean)[] = [];

  /** Whether one more may wait. */
  get hasCapacity(): boolean {
    return this.waitingCount < WATCHES_WAITING_MAX;
  }

  /** Calls `read` when it is its turn, perhaps now. It returns whether it reads, and then says so when it has: `done`. */
  scheduleRead(read: () => boolean): void {
    this.#queue.push(read);
    this.#startQueued();
  }

  /** One has read its part. */
  finishRead(): void {
    this.#activeReads--;
    assert(this.#activeReads >= 0, 'a turn ends once');
    this.#startQueued();
  }

  #startQueued(): void {
    while (this.#activeReads < WATCH_READS_MAX) {
      const read = this.#queue.shift();
      if (read === undefined) return;
      if (read()) this.#activeReads++;
    }
  }
}
