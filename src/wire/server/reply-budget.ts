/**
 * Limits the concurrent reads of one stream, so that their replies fit into the memory allowed for a client
 * that is not reading. A reply's size is unknown until it is produced, so it is estimated from earlier
 * replies. An estimate that is too low wastes work but not memory, because admission.ts refuses replies that
 * do not fit. This file does no I/O.
 * INVARIANT: a stream whose replies have all been read may start a read, so no stream starves however large
 * its values are.
 * INVARIANT: a read reserves memory only while it is recent (recent-work.ts), so reads that wait for a leader or a lock
 * do not block the stream.
 */
import { RecentWork } from './recent-work.ts';

/**
 * The estimated reply size before the first reply. It is high, so that a stream that begins with large values
 * starts only a few reads at once.
 */
const INITIAL_ESTIMATE_BYTES = 256 * 1024;
/** Slow reads lower that estimate to no less than this, because their replies may still be large. */
const INITIAL_ESTIMATE_BYTES_MIN = 16 * 1024;
/** The weight of a new reply in the moving average, which therefore reflects about the last eight replies. */
const EWMA_WEIGHT = 1 / 8;

/** The memory budget for the replies of one stream. Periods are those of fair-shares.ts. */
export class ReplyBudget {
  readonly #bytesMax: number;
  #estimateBytes = INITIAL_ESTIMATE_BYTES;
  /** Slow reads lower the estimate to no less than this, which is the size of the last reply once there is one. */
  #floorBytes = INITIAL_ESTIMATE_BYTES_MIN;
  readonly #pendingReads = new RecentWork();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * Returns whether another read request may start, given `unreadBytes` of replies that the client has not
   * read yet.
   */
  mayStart(unreadBytes: number, period: number): boolean {
    this.#advance(period);
    const pending = this.#pendingReads.amount;
    if (pending === 0) return unreadBytes < this.#bytesMax;
    return unreadBytes + (pending + 1) * this.#estimateBytes <= this.#bytesMax;
  }

  /** Reserves memory for the reply of a read request that has started, at the estimated reply size. */
  reserve(period: number): void {
    this.#advance(period);
    this.#pendingReads.start(1);
  }

  /**
   * Releases the memory reserved for a read that started in `period`, and updates the estimated reply size with the
   * `bytes` of its final reply. Pass null if the reply is not representative, such as an error.
   */
  release(bytes: number | null, period: number): void {
    this.#pendingReads.end(1, period);
    if (bytes === null) return;
    this.#estimateBytes += (bytes - this.#estimateBytes) * EWMA_WEIGHT;
    this.#floorBytes = bytes;
  }

  #advance(period: number): void {
    // Waiting reads bring no replies that would correct the initial estimate, and many of them would start only slowly.
    if (this.#pendingReads.advance(period) > 0)
      this.#estimateBytes = Math.min(
        this.#estimateBytes,
        Math.max(this.#floorBytes, this.#estimateBytes / 4),
      );
  }
}
