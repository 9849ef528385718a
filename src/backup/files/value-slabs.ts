/**
 * Copies the values of rows that are collected for a while. A view would keep its whole page or segment in memory, and a
 * copy in the Buffer pool would keep whatever else was allocated beside it.
 */
import { NO_BYTES } from '../../common/bytes/bytes.ts';

const SLAB_BYTES = 32 * 1024;
/** A larger value gets a buffer of its own, so that at most an eighth of a slab stays unused. */
const SHARED_BYTES_MAX = SLAB_BYTES / 8;

/** Packs values that are released together into buffers that hold nothing else. */
export class ValueSlabs {
  #slab = Buffer.alloc(0);
  #used = 0;

  /** Returns a copy of `value`. */
  copy(value: Uint8Array): Uint8Array {
    if (value.length === 0) return NO_BYTES;
    if (value.length > SHARED_BYTES_MAX) return Buffer.from(new Uint8Array(value).buffer);
    if (this.#used + value.length > this.#slab.length) {
      this.#slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
      this.#used = 0;
    }
    this.#slab.set(value, this.#used);
    this.#used += value.length;
    return this.#slab.subarray(this.#used - value.length, this.#used);
  }
}
