/**
 * Spreads a burst of work over turns of the event loop, so that I/O is served in between.
 * INVARIANT: between two polls for I/O, at most the budget and one further piece of work begin, in the order of their arrival.
 */

import { Fifo } from '../structures/fifo.ts';

/** The pieces of one kind of work that wait for their turn. */
export class TurnBudget {
  readonly #costPerTurn: number;
  readonly #waiting = new Fifo<{ readonly cost: number; readonly start: () => void }>();
  /** The cost of the work that has begun in this turn. The next turn is scheduled whenever this is above 0. */
  #spent = 0;

  constructor(costPerTurn: number) {
    this.#costPerTurn = costPerTurn;
  }

  /** Returns null if work of this positive cost may begin now, and otherwise a promise for its turn. */
  take(cost: number): Promise<void> | null {
    if (this.#spent >= this.#costPerTurn) return new Promise((start) => this.#waiting.push({ cost, start }));
    this.#spend(cost);
    return null;
  }

  #spend(cost: number): void {
    if (this.#spent === 0) setImmediate(() => this.#beginTurn());
    this.#spent += cost;
  }

  #beginTurn(): void {
    this.#spent = 0;
    while (this.#spent < this.#costPerTurn && this.#waiting.first !== undefined) {
      const { cost, start } = this.#waiting.shift()!;
      this.#spend(cost);
      start();
    }
  }
}
