/**
 * Finds a forgotten `await` in a transaction's function, by the calls that are pending when the function returns.
 * A correct function can leave reads pending too, such as the losers of `Promise.race`. So a read counts as forgotten
 * only if the function cannot have raced it against anything, or if it leads to a write.
 * A *turn* is a stretch of promise callbacks, within which no I/O or timer can complete.
 */

import type { RingkeepError } from '../../common/errors.ts';
import { invalid } from '../calls/index.ts';

/** The longest wait for pending calls. A read that takes longer has probably lost a race against a timer. */
const WAIT_MS_MAX = 2_000;

interface OpenCall {
  /** The name of the method. */
  readonly name: string;
  /** The turn in which the call was made. */
  readonly turn: number;
}

function afterTurn(callback: () => void): void {
  queueMicrotask(() => process.nextTick(callback));
}

/** The calls that one run of a transaction's function has made, and that have not settled. */
export class OpenCalls {
  /** True if the run was refused. What remains of it may then continue without effect. */
  isRefused = false;
  readonly #calls = new Set<OpenCall>();
  #turn = 0;
  #isTurnEnding = false;
  /** The last turn in which a call settled while another was pending. The loser of a race may read on in that turn. */
  #racedTurn = -1;
  /** True if something was written, or a call has failed, since `finish` began to wait. */
  #isIncomplete = false;
  #onSettled = (): void => {};

  #currentTurn(): number {
    if (!this.#isTurnEnding)
      afterTurn(() => {
        this.#isTurnEnding = false;
        this.#turn++;
      });
    this.#isTurnEnding = true;
    return this.#turn;
  }

  /** Counts a call of the method `name` as pending until its `result` settles, and settles like that. */
  async track<R>(name: string, result: Promise<R>): Promise<R> {
    const call = { name, turn: this.#currentTurn() };
    this.#calls.add(call);
    try {
      return await result;
    } catch (error) {
      this.#isIncomplete = true;
      throw error;
    } finally {
      this.#calls.delete(call);
      if (this.#calls.size > 0) this.#racedTurn = this.#currentTurn();
      this.#onSettled();
    }
  }

  /** Counts each `next()` of `items` as a call. Between two of them nothing is pending, so a loop may be abandoned. */
  trackEach<G extends AsyncGenerator<unknown, void, undefined>>(name: string, items: G): G {
    const next = items.next.bind(items);
    items.next = () => this.track(name, next());
    return items;
  }

  /** Records that the function has buffered a write. */
  noteWrite(): void {
    this.#isIncomplete = true;
  }

  /**
   * Resolves once the function, which has just returned, is known to be complete. Waits at most half of the
   * `remainingMs` of the transaction. Rejects with INVALID_ARGUMENT if the function has forgotten an `await`.
   */
  async finish(remainingMs: number): Promise<void> {
    const lastTurn = this.#turn;
    // Work that waits for no I/O still ends in this turn, and belongs to the transaction.
    await new Promise<void>(afterTurn);
    if (this.#calls.size === 0) return;
    const calls = [...this.#calls];
    const forgotten = calls.find(
      ({ name, turn }) => name === 'update' || (turn >= lastTurn && this.#racedTurn < lastTurn),
    );
    this.#isIncomplete = false;
    // Forgotten calls get this time too. If the client closed before they ended, nobody would handle their errors.
    await this.#waitForCalls(Math.min(WAIT_MS_MAX, remainingMs / 2));
    if (
      forgotten !== undefined ||
      this.#isIncomplete ||
      [...this.#calls].some(({ name }) => name === 'update')
    )
      throw this.#refuse(forgotten ?? calls[0]!);
  }

  #waitForCalls(timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, timeoutMs);
      this.#onSettled = () =>
        afterTurn(() => {
          if (this.#calls.size > 0) return;
          clearTimeout(timer);
          resolve();
        });
    });
  }

  #refuse({ name }: OpenCall): RingkeepError {
    this.isRefused = true;
    return invalid(
      `the function of the transaction returned while its call of ${name} was pending, so nothing was written; ` +
        'await every read and update, and use `for…of` or `Promise.all` instead of `forEach(async …)`',
    );
  }
}
