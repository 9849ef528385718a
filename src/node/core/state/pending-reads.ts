/**
 * Finds the log index that the result of a store read belongs to. Entries are decided and applied while a read is pending, so the store
 * returns the key's state at some unknown index between the start and the end of the read. Neither end is a safe answer: the start can be
 * older than the result, and the end can include a write that the result lacks.
 *
 * A value carries its version, so it is the key's state at the later of that version and the start. An absent key carries nothing, so
 * deletions of keys with pending reads are recorded here.
 *
 * INVARIANT: the result of a read is the key's state after exactly the entry that `indexOf` returns. That entry is decided, and is not
 * older than the start of the read.
 * INVARIANT: a key is tracked only while it has pending reads, and no value is retained.
 */
import type { StoredValue } from './layout.ts';

/** The state that all pending reads of one key share. */
export interface TrackedKey {
  /** The user key, as latin1. */
  readonly name: string;
  /** The number of pending reads. */
  reads: number;
  /** The index of the last entry that deleted the key while it was tracked, or 0. */
  deletedAt: number;
  /** The previous `deletedAt`, which is restored if the entry that deleted the key also writes it again. */
  previouslyDeletedAt: number;
}

/** The keys of one replica that are being read from the store. */
export class PendingReads {
  readonly #keys = new Map<string, TrackedKey>();

  /** The number of tracked keys. */
  get size(): number {
    return this.#keys.size;
  }

  /** Registers a read of a key that has no unapplied write. The caller must call `end` exactly once. */
  begin(name: string): TrackedKey {
    let tracked = this.#keys.get(name);
    if (tracked === undefined) {
      tracked = { name, reads: 0, deletedAt: 0, previouslyDeletedAt: 0 };
      this.#keys.set(name, tracked);
    }
    tracked.reads++;
    return tracked;
  }

  /** Unregisters a read that has finished, failed or been dropped. */
  end(tracked: TrackedKey): void {
    if (--tracked.reads === 0) this.#keys.delete(tracked.name);
  }

  /** Records that the entry at `index` wrote a key, or deleted it if `stored` is null. */
  written(name: string, index: number, stored: StoredValue | null): void {
    const tracked = this.#keys.size === 0 ? undefined : this.#keys.get(name);
    if (tracked === undefined) return;
    if (tracked.deletedAt === index) tracked.deletedAt = tracked.previouslyDeletedAt;
    if (stored !== null) return;
    tracked.previouslyDeletedAt = tracked.deletedAt;
    tracked.deletedAt = index;
  }

  /** Returns an index at which the key held `stored`, the result of a read that began when `startIndex` was the last decided entry. */
  indexOf(tracked: TrackedKey, startIndex: number, stored: StoredValue | null): number {
    return Math.max(startIndex, stored === null ? tracked.deletedAt : stored.version);
  }
}
