/**
 * How many reads of one stream may be on their way, so that the answers fit into what may wait for a client that does not
 * read them: how long an answer is shows only when it has been made, so the ones before it are the guess. Pure.
 * A guess that is too low costs work, not memory: what does not fit then is refused after all (admission.ts).
 * INVARIANT: a stream whose answers are all read may start a read: nobody starves, however long its values are.
 */
import { assert } from '../../common/errors.ts';

/** Before the first answer: few enough that a stream that begins with long values makes no heap of them. */
const INITIAL_ESTIMATE_BYTES = 256 * 1024;
/** The guess follows the last eight answers or so. */
const EWMA_WEIGHT = 1 / 8;

/** The room for answers of one stream. */
export class ReplyBudget {
  readonly #bytesMax: number;
  #estimateBytes = INITIAL_ESTIMATE_BYTES;
  #pendingReads = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Whether one more read may start while `unread` bytes of answers wait for the client. */
  mayStart(unreadBytes: number): boolean {
    if (this.#pendingReads === 0) return unreadBytes < this.#bytesMax;
    return unreadBytes + (this.#pendingReads + 1) * this.#estimateBytes <= this.#bytesMax;
  }

  /** A read has been started. */
  reserve(): void {
    this.#pendingReads += 1;
  }

  /** Its last answer has been made, with so many bytes; null if that says nothing of other answers. */
  release(bytes: number | null): void {
    this.#pendingReads -= 1;
    assert(this.#pendingReads >= 0, 'a read is answered once');
    if (bytes !== null) this.#estimateBytes += (bytes - this.#estimateBytes) * EWMA_WEIGHT;
  }

  /** Nothing is expected any more. */
  clear(): void {
    this.#pendingReads = 0;
  }
}
