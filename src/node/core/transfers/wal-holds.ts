/**
 * Tracks how much WAL this node retains for replicas to which it sends a snapshot: everything written since
 * the snapshot was opened, until the replica follows the log. Without this hold, the entries after the
 * snapshot could be deleted before it is installed, and under steady load every further snapshot would fail
 * in the same way.
 * INVARIANT: at most `bytesMax` bytes are retained for this purpose. A hold that exceeds the limit is
 * abandoned, and so are all holds while the disk is low on space.
 */

/** The WAL retained for one replica: the bytes written since the hold began, and the limit on them. */
export interface WalHold {
  readonly heldBytes: number;
  readonly bytesMax: number;
}

/** Tracks the WAL holds of one node, by replica id. */
export class WalHolds {
  readonly #bytesMax: number;
  /** Total bytes written to the WAL when each hold began, by replica id. */
  readonly #writtenAtStart = new Map<string, number>();
  #writtenBytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Records the total bytes written to the WAL since the process started. */
  setWrittenBytes(writtenBytes: number): void {
    this.#writtenBytes = writtenBytes;
  }

  /** Starts retaining the WAL written from now on for a replica, replacing any earlier hold for it. */
  begin(replica: string): void {
    this.#writtenAtStart.set(replica, this.#writtenBytes);
  }

  end(replica: string): void {
    this.#writtenAtStart.delete(replica);
  }

  has(replica: string): boolean {
    return this.#writtenAtStart.has(replica);
  }

  /** Returns a replica's WAL hold, or null if it has none or the hold has exceeded its limit. */
  get(replica: string): WalHold | null {
    const writtenAtStart = this.#writtenAtStart.get(replica);
    if (writtenAtStart === undefined) return null;
    const heldBytes = this.#writtenBytes - writtenAtStart;
    return heldBytes > this.#bytesMax ? null : { heldBytes, bytesMax: this.#bytesMax };
  }

  /** Number of bytes at the end of the WAL that must be retained to satisfy all holds. */
  get bytes(): number {
    let largest = 0;
    for (const replica of this.#writtenAtStart.keys())
      largest = Math.max(largest, this.get(replica)?.heldBytes ?? 0);
    return largest;
  }
}
