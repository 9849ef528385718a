/**
 * Whose turn it is to ask for news. A question of a watch is open for long, and each takes a place among the requests of its connection, which gets
 * and puts need, too: so the watches of one client have a quarter of these places, and take turns where they are more.
 */
import { STREAM_IN_FLIGHT_MAX } from '../../common/limits.ts';

/** Questions that one client has open at a time. */
const OPEN_MAX = STREAM_IN_FLIGHT_MAX / 4;
/** How long one may wait for news while others wait for their turn, or soon will, ms. */
const BUSY_WAIT_MS = 500;

/** The places of one client. */
export class WatchSlots {
  #open = 0;
  readonly #waiting: (() => void)[] = [];

  /** Resolves when a question may be asked; `leave` gives its place away. */
  async acquire(): Promise<void> {
    if (this.#open < OPEN_MAX) this.#open += 1;
    else await new Promise<void>((resolve) => void this.#waiting.push(resolve));
  }

  /** How long a question may wait for news that would like to for `waitMs`. */
  waitMs(waitMs: number): number {
    return this.#open <= OPEN_MAX / 2 ? waitMs : Math.min(waitMs, BUSY_WAIT_MS);
  }

  /** A question has been answered. */
  release(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#open -= 1;
    else next();
  }
}
