/**
 * Numbers the rounds in which a node's leaders have their epochs confirmed. All partitions share the round of a turn.
 * INVARIANT: no request of a round has left the node before the turn that uses the round ends.
 */

/** The start times of this many rounds are remembered. */
const REMEMBERED_ROUNDS = 8_192;

/** The rounds of one process start. */
export class ConfirmRounds {
  readonly #startedAt = new Float64Array(REMEMBERED_ROUNDS);
  #round = 0;
  #isOpen = false;

  /** Returns the round of this turn, which exceeds that of every request that has been sent. */
  current(now: number): number {
    if (!this.#isOpen) this.#startedAt[++this.#round % REMEMBERED_ROUNDS] = now;
    this.#isOpen = true;
    return this.#round;
  }

  /** Call it before the messages of a turn are sent. */
  endTurn(): void {
    this.#isOpen = false;
  }

  /** Returns a time before which no request of a round was sent, or -Infinity if the round is not known. */
  startOf(round: number): number {
    const isKnown = round > 0 && round <= this.#round && round > this.#round - REMEMBERED_ROUNDS;
    return isKnown ? this.#startedAt[round % REMEMBERED_ROUNDS]! : Number.NEGATIVE_INFINITY;
  }
}
