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

/**
 * The deletions of one key that happened while store reads of it were pending. Those reads share this object.
 */
interface TrackedKey {
  /** The number of pending store reads of the key. */
  reads: number;
  /**
   * The index of the last entry that deleted the key while reads of it were pending, or 0 if there is none.
   */
  deletionIndex: number;
  /**
   * The index of the deletion before the last one. It becomes the last deletion again if the entry that
   * deleted the key goes on to write it.
   */
  previousDeletionIndex: number;
}

/** One read of the store. Only `PendingReads` changes it. */
export interface PendingRead {
  /** The user key, as latin1. */
  readonly name: string;
  /** The index of the last decided entry when the read began. */
  readonly startIndex: number;
  /** The read's position in the array `PendingReads.#untracked`. It is valid only while `tracked` is null. */
  position: number;
  /**
   * The deletions of the read's key. Null until some key of the partition, not necessarily this one, is
   * deleted during the read.
   */
  tracked: TrackedKey | null;
}

/** The pending store reads of one replica. */
export class PendingReads {
  /**
   * The pending reads that began after the last deletion of any key, so that no deletion can affect them.
   * Most reads finish while in this list, and never need an entry in `#keys`.
   */
  readonly #untracked: PendingRead[] = [];
  /** The recorded deletions of each key that has a pending read during which some key was deleted. */
  readonly #keys = new Map<string, TrackedKey>();

  /** True if no read is pending and no deletions are recorded for any key. */
  get isEmpty(): boolean {
    return this.#untracked.length === 0 && this.#keys.size === 0;
  }

  /** Registers a read of a key that has no unapplied write. The caller must call `end` exactly once. */
  begin(name: string, startIndex: number): PendingRead {
    const read: PendingRead = { name, startIndex, position: this.#untracked.length, tracked: null };
    this.#untracked.push(read);
    return read;
  }

  /** Unregisters a read that has finished, failed or been dropped. */
  end(read: PendingRead): void {
    if (read.tracked !== null) {
      if (--read.tracked.reads === 0) this.#keys.delete(read.name);
      return;
    }
    const last = this.#untracked.pop()!;
    if (last === read) return;
    last.position = read.position;
    this.#untracked[last.position] = last;
  }

  /** Returns false if `recordWrite` would do nothing, whatever the key is. */
  isAffected(isDeletion: boolean): boolean {
    return isDeletion ? !this.isEmpty : this.#keys.size > 0;
  }

  /** Records that the entry at `index` wrote or deleted a key. */
  recordWrite(name: string, index: number, isDeletion: boolean): void {
    if (isDeletion) this.#trackAll();
    const tracked = this.#keys.size === 0 ? undefined : this.#keys.get(name);
    if (tracked === undefined) return;
    if (tracked.deletionIndex === index) tracked.deletionIndex = tracked.previousDeletionIndex;
    if (!isDeletion) return;
    tracked.previousDeletionIndex = tracked.deletionIndex;
    tracked.deletionIndex = index;
  }

  /**
   * Returns a log index at which the key of `read` had the value `stored`, which the store returned for that
   * read.
   */
  indexOf(read: PendingRead, stored: StoredValue | null): number {
    return Math.max(read.startIndex, stored === null ? (read.tracked?.deletionIndex ?? 0) : stored.version);
  }

  #trackAll(): void {
    for (let read = this.#untracked.pop(); read !== undefined; read = this.#untracked.pop()) {
      read.tracked = this.#keys.get(read.name) ?? { reads: 0, deletionIndex: 0, previousDeletionIndex: 0 };
      read.tracked.reads++;
      this.#keys.set(read.name, read.tracked);
    }
  }
}
