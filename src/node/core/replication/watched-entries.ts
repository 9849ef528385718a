/**
 * Tells a leader which entries its watches will soon ask for, so that it keeps them in memory. A watch has no request
 * pending between a reply and its next poll. If the store wrote a batch just then, that poll would have to read the WAL
 * and the outcomes table. The node's limit on cached entries still applies.
 */

/** The position of a reply counts for one to two periods of this length. */
const PERIOD_MS = 250;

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

  /** Returns the index up to which all recent watches have read. Infinity if there were none. */
  readIndex(now: number): number {
    this.#advance(now);
    return Math.min(this.#lowest, this.#lowestBefore);
  }

  #advance(now: number): void {
    const period = Math.floor(now / PERIOD_MS);
    if (period === this.#period) return;
    this.#lowestBefore = period === this.#period + 1 ? this.#lowest : Number.POSITIVE_INFINITY;
    this.#lowest = Number.POSITIVE_INFINITY;
    this.#period = period;
  }
}
