/**
 * Spreads the starts of many watches over turns of the event loop. A program may resume thousands at once, and the changes
 * of its running watches, and the replies to its calls, must not wait until all of them have started.
 */

import { Fifo } from '../../common/structures/fifo.ts';
import { runDetached } from '../engine/index.ts';

/** A start takes a few microseconds for each partition. */
const PARTITIONS_PER_TURN = 2_048;

/** The watches of one client that wait for their turn to start. */
export class StartTurns {
  readonly #waiting = new Fifo<{ readonly partitions: number; readonly start: () => void }>();
  /** The partitions of the watches that have started in this turn. */
  #started = 0;

  /** Returns null if a watch over this many partitions may start now, and otherwise a promise for its turn. */
  take(partitions: number): Promise<void> | null {
    if (this.#started >= PARTITIONS_PER_TURN)
      return new Promise((start) => this.#waiting.push({ partitions, start }));
    this.#count(partitions);
    return null;
  }

  #count(partitions: number): void {
    if (this.#started === 0) runDetached(() => setImmediate(() => this.#beginTurn()));
    this.#started += partitions;
  }

  #beginTurn(): void {
    this.#started = 0;
    while (this.#started < PARTITIONS_PER_TURN && this.#waiting.first !== undefined) {
      const { partitions, start } = this.#waiting.shift()!;
      this.#count(partitions);
      start();
    }
  }
}
