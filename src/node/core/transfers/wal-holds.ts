/**
 * What of the WAL is kept for replicas that are sent a snapshot from here: all that has been written since the snapshot was opened, until
 * they follow. Without it, what comes after a snapshot is gone when that is installed, and under a steady load the next one
 * goes the same way, for ever.
 * INVARIANT: no more than `bytesMax` is kept for it. What goes beyond, and all while the disk has no room to spare, is given up.
 */

/** What is held for one replica: bytes written since it began, of how many at most. */
export interface WalHold {
  readonly heldBytes: number;
  readonly bytesMax: number;
}

/** The holds of one node, by replica id. */
export class WalHolds {
  readonly #bytesMax: number;
  /** What had been written when a hold began. */
  readonly #writtenAtStart = new Map<string, number>();
  #writtenBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Takes note of the bytes that were written to the WAL since the process began. */
  setWrittenBytes(writtenBytes: number): void {
    this.#writtenBytes = writtenBytes;
  }

  /** Keeps what is written from now on. What was held for this replica before is not needed any more. */
  begin(replica: string): void {
    this.#writtenAtStart.set(replica, this.#writtenBytes);
  }

  end(replica: string): void {
    this.#writtenAtStart.delete(replica);
  }

  has(replica: string): boolean {
    return this.#writtenAtStart.has(replica);
  }

  /** What is held for a replica; null: nothing, or it was more than may be. */
  get(replica: string): WalHold | null {
    const writtenAtStart = this.#writtenAtStart.get(replica);
    if (writtenAtStart === undefined) return null;
    const heldBytes = this.#writtenBytes - writtenAtStart;
    return heldBytes > this.#bytesMax ? null : { heldBytes, bytesMax: this.#bytesMax };
  }

  /** Bytes at the end of the WAL that are held, for all of them. */
  get bytes(): number {
    let largest = 0;
    for (const replica of this.#writtenAtStart.keys())
      largest = Math.max(largest, this.get(replica)?.heldBytes ?? 0);
    return largest;
  }
}
