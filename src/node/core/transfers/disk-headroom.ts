/**
 * Whether a node has room for transfers of replicas that are made on it. They need more free space than writes of clients do, so that a transfer
 * which does not fit ends before those are refused.
 * INVARIANT: a transfer that was given up for want of room, which its removal gives back, is not begun again before there is more room than
 * it has had.
 */
export class DiskHeadroom {
  readonly #reserveBytes: number;
  /** Free bytes below which none is taken. */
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

  /** No transfers are taken now. */
  get isExhausted(): boolean {
    return this.#freeBytes < this.#requiredBytes;
  }

  /** The disk has nothing to spare: nothing is kept on it that could be done without. */
  get isBelowReserve(): boolean {
    return this.#freeBytes < this.#reserveBytes;
  }

  /** A transfer was given up; `bytes` of it had come. */
  onTransferAborted(bytes: number): void {
    this.#requiredBytes = Math.max(this.#requiredBytes, this.#freeBytes + this.#reserveBytes) + bytes;
  }
}
