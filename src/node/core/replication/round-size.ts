/**
 * Chooses how many log entries the leader appends at once, as one round, while it works through a backlog of
 * expired keys (expiry.ts). Only one round is in flight, so rounds of a fixed size would remove a fixed
 * number of keys per replication round trip, whereas pipelined writes can have added many more.
 *
 * The shortest round since the backlog began approximates the round-trip time. The size doubles while rounds
 * take little longer than that, and halves when they take much longer, so that a write waits behind a round
 * for a few round trips at most.
 */

/**
 * Maximum number of expired keys that one log entry deletes, and maximum total bytes of their rows in the
 * expiry index. Replicas must read these keys' values to apply the entry, so a larger entry would delay the
 * writes that follow it. A leader normally appends one such entry per check for expired keys, and more only
 * if a backlog has built up.
 */
export const EXPIRY_KEYS_MAX = 256;
export const EXPIRY_BYTES_MAX = 64 * 1024;
/**
 * Maximum bytes of the expiry index that a leader reads in one check for expired keys, however fast writes
 * add to that index. This is a quarter of a node's limit on unapplied entries.
 */
export const EXPIRY_ROUND_BYTES_MAX = 8 * 1024 * 1024;

const ENTRIES_MAX = EXPIRY_ROUND_BYTES_MAX / EXPIRY_BYTES_MAX;
/**
 * The number of entries in a round of removing expired keys doubles if the last round took at most this
 * multiple of the shortest round's duration. It halves if the round took at least `SHRINK_RATIO_MIN` times
 * that duration.
 */
const GROW_RATIO_MAX = 1.5;
const SHRINK_RATIO_MIN = 3;

/**
 * Chooses how many entries that remove expired keys a leader appends at once, based on how long the previous
 * such rounds took.
 */
export class RoundSize {
  #entries = 1;
  #startedAt = 0;
  #shortestMs = Number.POSITIVE_INFINITY;

  /**
   * Returns the number of `expireKeys` entries to append in the round that starts at `now` (ms). `hasBacklog`
   * is true if the previous round left expired keys behind.
   */
  next(now: number, hasBacklog: boolean): number {
    const elapsedMs = now - this.#startedAt;
    this.#startedAt = now;
    this.#shortestMs = hasBacklog ? Math.min(this.#shortestMs, elapsedMs) : Number.POSITIVE_INFINITY;
    if (!hasBacklog) this.#entries = 1;
    else if (elapsedMs <= GROW_RATIO_MAX * this.#shortestMs)
      this.#entries = Math.min(ENTRIES_MAX, 2 * this.#entries);
    else if (elapsedMs >= SHRINK_RATIO_MIN * this.#shortestMs) this.#entries = Math.max(1, this.#entries / 2);
    return this.#entries;
  }
}
