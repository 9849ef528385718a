/**
 * Paces the WAL or the snapshot that a leader sends to one voter that is behind, so that the clients of a healthy quorum keep most of
 * their rate. The voter earns credit from the growth of the log, and takes more from the node's budget, which
 * shrinks while clients are delayed.
 * INVARIANT: credit grows faster than the log, so the voter catches up under any load.
 */
import type { TransferBudget } from './budget.ts';

/** The credit for each byte of new entries. Under a constant load, catching up takes at most four times the absence. */
const CREDIT_PER_NEW_BYTE = 1.25;

/** The credit of one voter, in bytes. */
export class CatchUpPace {
  #creditBytes = 0;
  /** The size of the log when credit was last earned, or null if the voter has not been paced since `reset`. */
  #creditedLogBytes: number | null = null;

  /** Discards the credit, so that none is earned for a time in which the voter was absent or not paced. */
  reset(): void {
    this.#creditBytes = 0;
    this.#creditedLogBytes = null;
  }

  /** Returns whether a chunk may be sent now. `logBytes` is the size of all entries that the log has ever taken. */
  admits(logBytes: number, budget: TransferBudget): boolean {
    this.#creditBytes += CREDIT_PER_NEW_BYTE * (logBytes - (this.#creditedLogBytes ?? logBytes));
    this.#creditedLogBytes = logBytes;
    while (this.#creditBytes <= 0) {
      const grantedBytes = budget.takeForCatchUp(this);
      if (grantedBytes === 0) return false;
      this.#creditBytes += grantedBytes;
    }
    return true;
  }

  /** Charges a chunk that was sent. It may exceed the credit, which delays the next one. */
  charge(bytes: number, budget: TransferBudget): void {
    budget.catchUpBytes += bytes;
    this.#creditBytes -= bytes;
  }
}
