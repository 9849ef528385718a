/**
 * Limits the memory that a server's open requests keep alive without counting it. The keys and values of a request are views of
 * the message in which it arrived, or of a slab of Node's pool. That costs nothing while requests end soon, but one that waits
 * keeps the whole buffer. Nobody knows in advance which will wait, so requests *borrow* their buffers from a budget, and get
 * copies of their bytes when it is spent.
 * INVARIANT: the buffers on loan are together no larger than the budget, and every other open request owns its bytes.
 */
import { detachFields } from '../../common/bytes/bytes.ts';
import type { Request } from './messages.ts';

/** The requests of a busy server that has no stalled partition borrow a few MiB, so none of them is copied. */
export const BORROWED_BYTES_MAX = 16 * 1024 * 1024;

/** A buffer that consecutive requests share. */
export interface BufferLoan {
  readonly buffer: ArrayBufferLike;
  requests: number;
}

/** Returns a key of a request that may borrow its buffer. That includes a list of ranges, which may have thousands of bounds. */
function keyOf({ key, watch }: Request): Uint8Array | undefined {
  if (!watch) return key;
  return watch.waitMs > 0 ? undefined : watch.subscription?.ranges.find(({ from }) => from.length > 0)?.from;
}

/** The buffers that the open requests of one node or router have borrowed. */
export class RequestBuffers {
  #bytes = 0;
  #latest: BufferLoan | null = null;

  /**
   * Lends a new request the buffer of its key, in which its other bytes lie too. Pass the result to `release` when the request
   * ends. Returns null if the request has got copies instead. A watch that may wait always does.
   */
  borrow(request: Request): BufferLoan | null {
    const key = keyOf(request);
    const loan = key?.length ? this.#loanOf(key.buffer) : null;
    if (loan === null) detachFields(request);
    else loan.requests += 1;
    return loan;
  }

  #loanOf(buffer: ArrayBufferLike): BufferLoan | null {
    if (this.#latest?.buffer === buffer) return this.#latest;
    if (this.#bytes + buffer.byteLength > BORROWED_BYTES_MAX) return null;
    this.#bytes += buffer.byteLength;
    this.#latest = { buffer, requests: 0 };
    return this.#latest;
  }

  /** Reverses `borrow`. */
  release(loan: BufferLoan | null): void {
    if (loan === null || --loan.requests > 0) return;
    this.#bytes -= loan.buffer.byteLength;
    if (this.#latest === loan) this.#latest = null;
  }
}
