/**
 * Limits the number of watch requests that one client has in flight. A watch request is a long poll, and it
 * occupies one of the connection's in-flight slots, which gets and puts also need. Watches may therefore use
 * only a quarter of the slots, and take turns if there are more of them.
 */
import { STREAM_IN_FLIGHT_MAX } from '../../common/limits.ts';

/** The maximum number of watch requests that one client has in flight. */
const OPEN_MAX = STREAM_IN_FLIGHT_MAX / 4;
/** The maximum long-poll time of a watch request while slots are scarce, in ms. */
const BUSY_WAIT_MS = 500;

/** A semaphore for the watch requests of one client. */
export class WatchSlots {
  #open = 0;
  readonly #waiting: (() => void)[] = [];

  /** Resolves when a watch request may be sent. The caller must call `release` afterwards. */
  async acquire(): Promise<void> {
    if (this.#open < OPEN_MAX) this.#open += 1;
    else await new Promise<void>((resolve) => void this.#waiting.push(resolve));
  }

  /**
   * Returns the long-poll time that a request may use: `waitMs`, capped when more than half of the slots are
   * taken.
   */
  waitMs(waitMs: number): number {
    return this.#open <= OPEN_MAX / 2 ? waitMs : Math.min(waitMs, BUSY_WAIT_MS);
  }

  /** Frees the slot of a finished watch request, or passes it to the next waiter. */
  release(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#open -= 1;
    else next();
  }
}
