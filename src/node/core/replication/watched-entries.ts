/**
 * Tells a leader which entries its watches will soon ask for, so that it keeps them in memory. A watch has no request
 * pending between a reply and its next poll. If the store wrote a batch just then, that poll would have to read the WAL
 * and the outcomes table. The node's limit on cached entries still applies.
 */

/** The position of a reply counts for one to two periods of this length. A queue worker in a crowd pauses for almost one. */
const PERIOD_MS = 2_500;

/**
 * Maximum number of entries that a watch scans from memory in one pass. A longer backlog is read from the
 * WAL, which lets other work run in between.
 */
export const MEMORY_ENTRIES_MAX = 1_024;

/** The lowest log index at which a recent reply to a watch has ended. */
export class WatchedEntries {
  #period = 0;
  #lowest = Number.POSITIVE_INFINITY;
  #lowestBefore = Number.POSITIVE_INFINITY;

  /** Notes that a watch was told the changes up to `index` at the time `now`, in ms. */
  onReply(index: number, now: number): void {
    this.#advance(now);
    this.#lowest = Math.min(this.#lowest, index);
  }

  /** Returns the index up to which recent watches need no entries in a log that ends at `end`. Infinity if there were none. */
  readIndex(now: number, end: number): number {
    this.#advance(now);
    return Math.max(Math.min(this.#lowest, this.#lowestBefore), end - MEMORY_ENTRIES_MAX);
  }

  #advance(now: number): void {
    const period = Math.floor(now / PERIOD_MS);
    if (period === this.#period) return;
    this.#lowestBefore = period === this.#period + 1 ? this.#lowest : Number.POSITIVE_INFINITY;
    this.#lowest = Number.POSITIVE_INFINITY;
    this.#period = period;
  }
}
