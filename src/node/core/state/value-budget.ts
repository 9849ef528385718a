/**
 * Limits the memory of values that a node holds although they are in none of its log entries, so that the limits on
 * entries do not cover them. For example, a transaction's `finish` entry has a few bytes and writes megabytes.
 * INVARIANT: work waits only for bytes that the store is about to write, never for prefetched ones. Those belong to
 * undecided entries, which could in turn be waiting.
 * INVARIANT: replicas get their turns in the order in which they have asked, so a busy one cannot starve the others.
 */
import {
  PREFETCHED_BYTES_MAX,
  REWRITTEN_BYTES_MAX,
  SNAPSHOT_WRITE_BYTES_MAX,
} from '../../../common/limits.ts';

/** The number of replicas that may be reading stored bytes for their next entry. Their size is not known yet. */
const TURNS_MAX = 8;

/** A replica's state machine, which is resumed when it gets a turn for which it has waited. */
interface Rewriter {
  resume(): void;
}

/** Counts such values for all replicas of a node. */
export class ValueBudget {
  /** The bytes of values that were read from the store for undecided entries. */
  fetchedBytes = 0;
  /** The bytes of values that entries have written after reading stored bytes, until the store has them. */
  rewrittenBytes = 0;
  /** The bytes of received snapshot chunks that the store has not written yet. */
  snapshotBytes = 0;
  /** How many turns have gone to replicas that waited. With each, a replica decides an entry or starts a store read. */
  grantedTurns = 0;
  readonly #turns = new Set<Rewriter>();
  readonly #waiting = new Set<Rewriter>();

  /** True if a value may be kept for an entry that is not the next one to be decided. */
  get mayPrefetch(): boolean {
    return this.fetchedBytes < PREFETCHED_BYTES_MAX;
  }

  /** True if there is room for another entry that needs stored bytes. */
  get mayRewrite(): boolean {
    return this.rewrittenBytes < REWRITTEN_BYTES_MAX && this.#turns.size < TURNS_MAX;
  }

  /** True if another snapshot chunk may be passed to the store. */
  get mayWriteSnapshot(): boolean {
    return this.snapshotBytes < SNAPSHOT_WRITE_BYTES_MAX;
  }

  /** Returns true if the caller may read stored bytes and decide one entry. Otherwise queues it for a turn. */
  takeTurn(rewriter: Rewriter): boolean {
    if (this.#turns.has(rewriter)) return true;
    const isFree = this.#waiting.size === 0 && this.mayRewrite;
    (isFree ? this.#turns : this.#waiting).add(rewriter);
    return isFree;
  }

  /** Ends the caller's turn, or its wait for one. */
  endTurn(rewriter: Rewriter): void {
    this.#turns.delete(rewriter);
    this.#waiting.delete(rewriter);
    this.#grantTurns();
  }

  /** Adds to `rewrittenBytes`. `bytes` is negative for values that the store has written. */
  countRewritten(bytes: number): void {
    this.rewrittenBytes += bytes;
    if (bytes < 0) this.#grantTurns();
  }

  #grantTurns(): void {
    for (const rewriter of this.#waiting) {
      if (!this.mayRewrite) return;
      this.#waiting.delete(rewriter);
      this.#turns.add(rewriter);
      this.grantedTurns++;
      rewriter.resume();
    }
  }
}
