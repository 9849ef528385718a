/**
 * Counts the work in progress that started in the current or the previous period of fair-shares.ts. Older work usually waits for
 * something other than the server, and must not keep new work from starting. This file does no I/O.
 */
import { assert } from '../../common/errors.ts';

/** The amount of work that started recently and has not ended. Periods are numbered, and never go back. */
export class RecentWork {
  #period = 0;
  #current = 0;
  #previous = 0;

  get amount(): number {
    return this.#current + this.#previous;
  }

  /** Makes `period` the current one. Returns the amount of work that stops counting. */
  advance(period: number): number {
    if (period === this.#period) return 0;
    const before = this.amount;
    this.#previous = period === this.#period + 1 ? this.#current : 0;
    this.#current = 0;
    this.#period = period;
    return before - this.amount;
  }

  /** Counts work that starts in the current period. */
  start(amount: number): void {
    this.#current += amount;
  }

  /** Ends work that started in `period`. Returns whether it still counted. */
  end(amount: number, period: number): boolean {
    if (period === this.#period) this.#current -= amount;
    else if (period === this.#period - 1) this.#previous -= amount;
    else return false;
    assert(this.#current >= 0 && this.#previous >= 0, 'started work was ended twice');
    return true;
  }
}
