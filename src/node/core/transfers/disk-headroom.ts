/**
 * Decides whether a node has enough disk space to receive replica transfers. Transfers require more free
 * space than client writes do, so a transfer that does not fit is aborted before writes are refused.
 * INVARIANT: a transfer that was aborted for lack of space is not restarted until more space is free than it
 * had available. The space freed by deleting its partial data is not enough.
 */
export class DiskHeadroom {
  readonly #reserveBytes: number;
  /** Minimum free disk space, in bytes, at which transfers are accepted. */
  #requiredBytes: number;
  #freeBytes = Number.POSITIVE_INFINITY;

  constructor(reserveBytes: number) {
    this.#reserveBytes = reserveBytes;
    this.#requiredBytes = reserveBytes;
  }

  update(freeBytes: number): void {
    this.#freeBytes = freeBytes;
    if (freeBytes >= this.#requiredBytes) this.#requiredBytes = this.#reserveBytes;
  }

  /** The free disk space beyond the amount that transfers must leave. It can be negative. */
  get roomBytes(): number {
    return this.#freeBytes - this.#reserveBytes;
  }

  /** True if there is too little free disk space to accept transfers. */
  get isExhausted(): boolean {
    return this.#freeBytes < this.#requiredBytes;
  }

  /**
   * True if free disk space is below the amount that transfers must leave free (`reserveBytes`). The node
   * should then retain no optional data, such as extra WAL for replicas that are catching up.
   */
  get isBelowReserve(): boolean {
    return this.#freeBytes < this.#reserveBytes;
  }

  /**
   * Raises the free disk space that is required to accept transfers, after a transfer was aborted for lack of
   * space. `bytes` is how much of that transfer had been received.
   */
  onTransferAborted(bytes: number): void {
    this.#requiredBytes = Math.max(this.#requiredBytes, this.#freeBytes + this.#reserveBytes) + bytes;
  }
}
