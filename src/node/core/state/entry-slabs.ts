/**
 * Holds the entries of one log that are in memory. Their bytes lie packed (common/bytes/packed-entries.ts) in *slabs*:
 * buffers that this class allocates for the leader, or in which a follower has received them. The other properties of
 * an entry are in a ring of numbers, so an entry needs no object of its own.
 * INVARIANT: the bytes of an entry are never overwritten, so a view of them stays valid after the entry is removed.
 */
import { writeU32 } from '../../../common/bytes/bytes.ts';
import { ENTRY_PREFIX_BYTES } from '../../../common/bytes/packed-entries.ts';
import { assert } from '../../../common/errors.ts';
import type { Entry } from './entry.ts';

/** Slabs grow with the traffic of their log, because a node may have thousands of logs that are almost idle. */
const SLAB_BYTES_MIN = 2 * 1024;
const SLAB_BYTES_MAX = 256 * 1024;
const CAPACITY_MIN = 16;
/** An empty ring keeps at most this many slots. */
const IDLE_CAPACITY_MAX = 1_024;

/** The numbers of a slot. */
const START = 0;
const END = 1;
const LSN = 2;
const CUMULATIVE_BYTES = 3;
const IS_ACKED_EARLY = 4;
const FIELDS = 5;

const NO_SLAB = Buffer.alloc(0);

/** A double-ended queue of encoded entries, which are addressed by their position, from 0 for the oldest. */
export class EntrySlabs {
  length = 0;
  /** The slab in which `allocate` has last made room. */
  newest: Buffer = NO_SLAB;
  #used = 0;
  #nextSlabBytes = SLAB_BYTES_MIN;
  #head = 0;
  #numbers = new Float64Array(CAPACITY_MIN * FIELDS);
  #slabs = new Array<Buffer>(CAPACITY_MIN).fill(NO_SLAB);
  #decoded = new Array<Entry | null>(CAPACITY_MIN).fill(null);

  /** Makes room for an entry of `size` bytes in the slab `newest`, and returns the offset at which to write it. */
  allocate(size: number): number {
    const packedBytes = ENTRY_PREFIX_BYTES + size;
    if (this.#used + packedBytes > this.newest.length) {
      // Entries of one size fill the slab without a remainder.
      const count = Math.max(1, Math.floor(this.#slabBytes() / packedBytes));
      // A log that keeps entries must not keep slabs of Node's pool with them. Most logs are emptied all the time.
      this.newest = (this.length === 0 ? Buffer.allocUnsafe : Buffer.allocUnsafeSlow)(count * packedBytes);
      this.#nextSlabBytes = Math.min(2 * this.newest.length, SLAB_BYTES_MAX);
      this.#used = 0;
    }
    writeU32(this.newest, this.#used, size);
    this.#used += packedBytes;
    return this.#used - size;
  }

  /** Returns the size of the next slab. One entry keeps a whole slab in memory, so a log that holds little gets small ones. */
  #slabBytes(): number {
    if (this.length === 0) return this.#nextSlabBytes;
    const heldBytes = this.cumulativeBytes(this.length - 1) - this.cumulativeBytes(0);
    return Math.min(this.#nextSlabBytes, Math.max(heldBytes, SLAB_BYTES_MIN));
  }

  /** Adds the entry in `[start, end)` of a slab, in which its length precedes it. */
  push(slab: Buffer, start: number, end: number, cumulativeBytes: number): void {
    if (this.length === this.#slabs.length) this.#resize(2 * this.length);
    const slot = this.#slotOf(this.length++);
    const numbers = this.#numbers;
    this.#slabs[slot] = slab;
    numbers[slot * FIELDS + START] = start;
    numbers[slot * FIELDS + END] = end;
    numbers[slot * FIELDS + LSN] = 0;
    numbers[slot * FIELDS + CUMULATIVE_BYTES] = cumulativeBytes;
    numbers[slot * FIELDS + IS_ACKED_EARLY] = 0;
  }

  /** Removes the oldest `count` entries. */
  dropFirst(count: number): void {
    for (let position = 0; position < count; position++) this.#clear(position);
    this.#head = (this.#head + count) & (this.#slabs.length - 1);
    this.length -= count;
    if (this.length > 0) return;
    this.#nextSlabBytes = Math.min(Math.max(this.#used, SLAB_BYTES_MIN), SLAB_BYTES_MAX);
    this.newest = NO_SLAB;
    if (this.#slabs.length > IDLE_CAPACITY_MAX) this.#resize(IDLE_CAPACITY_MAX);
  }

  /** Removes all but the oldest `length` entries. */
  truncate(length: number): void {
    while (this.length > length) {
      this.#clear(this.length - 1);
      this.length--;
    }
  }

  slab(position: number): Buffer {
    return this.#slabs[this.#slotOf(position)]!;
  }

  start(position: number): number {
    return this.#numbers[this.#slotOf(position) * FIELDS + START]! | 0;
  }

  end(position: number): number {
    return this.#numbers[this.#slotOf(position) * FIELDS + END]! | 0;
  }

  /** Returns the LSN of an entry's WAL record. It is 0 for an entry recovered at startup, which is already durable. */
  lsn(position: number): number {
    return this.#numbers[this.#slotOf(position) * FIELDS + LSN]!;
  }

  setLsn(position: number, lsn: number): void {
    this.#numbers[this.#slotOf(position) * FIELDS + LSN] = lsn;
  }

  /** Returns the estimated memory use in bytes of this entry and all earlier ones since the log was opened. */
  cumulativeBytes(position: number): number {
    return this.#numbers[this.#slotOf(position) * FIELDS + CUMULATIVE_BYTES]!;
  }

  /** Returns true if this process, as the leader, acknowledged the entry before it was committed. */
  isAckedEarly(position: number): boolean {
    return this.#numbers[this.#slotOf(position) * FIELDS + IS_ACKED_EARLY] === 1;
  }

  markAckedEarly(position: number): void {
    this.#numbers[this.#slotOf(position) * FIELDS + IS_ACKED_EARLY] = 1;
  }

  /** Returns the decoded form of an entry, or null if it is not cached. */
  decoded(position: number): Entry | null {
    return this.#decoded[this.#slotOf(position)]!;
  }

  setDecoded(position: number, entry: Entry | null): void {
    this.#decoded[this.#slotOf(position)] = entry;
  }

  #slotOf(position: number): number {
    assert(position >= 0 && position < this.length, 'the entry is in memory');
    return (this.#head + position) & (this.#slabs.length - 1);
  }

  #clear(position: number): void {
    const slot = this.#slotOf(position);
    this.#slabs[slot] = NO_SLAB;
    this.#decoded[slot] = null;
  }

  #resize(capacity: number): void {
    const numbers = new Float64Array(capacity * FIELDS);
    const slabs = new Array<Buffer>(capacity).fill(NO_SLAB);
    const decoded = new Array<Entry | null>(capacity).fill(null);
    for (let position = 0; position < this.length; position++) {
      const slot = this.#slotOf(position);
      for (let field = 0; field < FIELDS; field++)
        numbers[position * FIELDS + field] = this.#numbers[slot * FIELDS + field]!;
      slabs[position] = this.#slabs[slot]!;
      decoded[position] = this.#decoded[slot]!;
    }
    this.#numbers = numbers;
    this.#slabs = slabs;
    this.#decoded = decoded;
    this.#head = 0;
  }
}
