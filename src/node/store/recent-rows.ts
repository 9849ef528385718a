/**
 * The writes that no checked table has yet: our copy of LevelDB's memtable, which cannot be read without its tables. They lie in
 * slabs in the order of writing, so that a write makes no object for the garbage collector; a slab is put in the order of its keys
 * only when a range is read.
 * INVARIANT: `sequence` is LevelDB's own number of the last finished write.
 * INVARIANT: slabs go oldest first, once checked tables have all that is in them.
 */

import { compareAt, hashOfKey } from '../../common/bytes.ts';
import { lowerBound } from '../../common/tables/index.ts';
import type { RowRange, StoreWrite } from './contract.ts';
import { DELETED, type RunRange, Versions } from './sorted-runs.ts';
import type { LookupResult } from './table.ts';

const SLAB_BYTES = 2 * 1024 * 1024;
/** So many are put in order within some milliseconds. */
const SLAB_ROWS = 16_384;
/** Twice as many places as rows. */
const SLOT_BITS = 15;
const RUN_ROWS = 32;
/** The arrays beside a slab's bytes: two offsets, a flag and a sorted position for each row, and the hash table. */
const SLAB_INDEX_BYTES = (8 + 1 + 2) * SLAB_ROWS + 4 * (1 << SLOT_BITS);

/** An append-only buffer of consecutive writes. */
export class Slab {
  readonly #bytes: Buffer;
  readonly #firstSequence: number;
  /** Where the key and the value of each row begin. */
  readonly #starts = new Uint32Array(2 * SLAB_ROWS + 1);
  readonly #isDeletion = new Uint8Array(SLAB_ROWS);
  /** By hash, with linear probing: half of the hash, and 1 + the newest row of a key; 0: free. */
  readonly #slots = new Int32Array(1 << SLOT_BITS);
  /** The first rows by key, the newest of a key first. Replaced, never changed: runs go on with theirs. */
  #order = new Uint16Array(0);
  #rows = 0;

  constructor(firstSequence: number, bytes: number) {
    this.#firstSequence = firstSequence;
    this.#bytes = Buffer.allocUnsafeSlow(bytes);
  }

  get usedBytes(): number {
    return this.#starts[2 * this.#rows]!;
  }

  /** The memory that it has allocated, with its indexes. */
  get allocatedBytes(): number {
    return this.#bytes.length + SLAB_INDEX_BYTES;
  }

  get lastSequence(): number {
    return this.#firstSequence + this.#rows - 1;
  }

  hasCapacity(bytes: number): boolean {
    return this.#rows < SLAB_ROWS && this.usedBytes + bytes <= this.#bytes.length;
  }

  add({ key, value }: StoreWrite): void {
    const at = this.usedBytes;
    const row = this.#rows++;
    this.#bytes.set(key, at);
    if (value === null) this.#isDeletion[row] = 1;
    else this.#bytes.set(value, at + key.length);
    this.#starts[2 * row + 1] = at + key.length;
    this.#starts[2 * row + 2] = at + key.length + (value?.length ?? 0);
    const hash = hashOfKey(key);
    this.#slots[this.#findSlot(key, hash)] = (hash << 16) | (row + 1);
  }

  find(key: Uint8Array, hash: number): LookupResult {
    const row = (this.#slots[this.#findSlot(key, hash)]! & 0xffff) - 1;
    return row < 0 ? undefined : this.#value(row);
  }

  /** Yields the versions in a range whose sequence numbers are at most `newest`. */
  *sortedRun(range: RunRange, newest: number): Generator<Versions> {
    const { reverse } = range;
    if (this.#firstSequence > newest) return;
    for (let rest = this.#rowsIn(range); rest.length > 0; ) {
      yield this.#versions(reverse ? rest.subarray(-RUN_ROWS) : rest.subarray(0, RUN_ROWS), newest);
      rest = reverse ? rest.subarray(0, -RUN_ROWS) : rest.subarray(RUN_ROWS);
    }
  }

  /** Returns the writes to a range whose sequence numbers are at most `newest`, in the order in which they were made. */
  writesTo(range: RowRange, newest: number): StoreWrite[] {
    const rows = this.#rowsIn(range).filter((row) => this.#firstSequence + row <= newest);
    return Array.from(rows.sort(), (row) => ({
      key: this.#bytes.subarray(this.#starts[2 * row], this.#starts[2 * row + 1]),
      value: this.#value(row),
    }));
  }

  /** Returns the rows in a range, by key. */
  #rowsIn({ from, to }: RowRange): Uint16Array {
    const order = this.#sortRows();
    const bound = (key: Uint8Array) => lowerBound(order.length, (at) => this.#compare(order[at]!, key) < 0);
    return order.subarray(bound(from), bound(to));
  }

  #versions(rows: Uint16Array, newest: number): Versions {
    const versions = new Versions(this.#bytes, this.#bytes);
    const starts = this.#starts;
    for (const row of rows) {
      const sequence = this.#firstSequence + row;
      if (sequence > newest) continue;
      const keyEnd = starts[2 * row + 1]!;
      const valueAt = this.#isDeletion[row] === 1 ? DELETED : keyEnd;
      versions.add(starts[2 * row]!, keyEnd, valueAt, starts[2 * row + 2]!, sequence);
    }
    return versions;
  }

  #findSlot(key: Uint8Array, hash: number): number {
    const slots = this.#slots;
    for (let at = Math.imul(hash, 0x9e3779b1) >>> (32 - SLOT_BITS); ; at = (at + 1) & (slots.length - 1)) {
      const slot = slots[at]!;
      if (slot === 0) return at;
      if (slot >>> 16 === (hash & 0xffff) && this.#compare((slot & 0xffff) - 1, key) === 0) return at;
    }
  }

  #value(row: number): Buffer | null {
    if (this.#isDeletion[row] === 1) return null;
    return this.#bytes.subarray(this.#starts[2 * row + 1], this.#starts[2 * row + 2]);
  }

  #compare(row: number, key: Uint8Array): number {
    const at = this.#starts[2 * row]!;
    return compareAt(this.#bytes, at, this.#starts[2 * row + 1]! - at, key);
  }

  #compareRows(one: number, other: number): number {
    const bytes = this.#bytes;
    const starts = this.#starts;
    let a = starts[2 * one]!;
    let b = starts[2 * other]!;
    const aEnd = starts[2 * one + 1]!;
    const bEnd = starts[2 * other + 1]!;
    for (; a < aEnd && b < bEnd; a++, b++) if (bytes[a] !== bytes[b]) return bytes[a]! - bytes[b]!;
    return aEnd - a - (bEnd - b) || other - one;
  }

  /** Sorts the rows that have come since the last time in among the others. */
  #sortRows(): Uint16Array {
    const old = this.#order;
    if (old.length === this.#rows) return old;
    const added = Array.from({ length: this.#rows - old.length }, (_, at) => old.length + at);
    const order = new Uint16Array(this.#rows);
    let copied = 0;
    for (const [before, row] of added.sort((a, b) => this.#compareRows(a, b)).entries()) {
      const upTo = lowerBound(old.length, (at) => this.#compareRows(old[at]!, row) < 0);
      if (upTo > copied) order.set(old.subarray(copied, upTo), copied + before);
      copied = upTo;
      order[copied + before] = row;
    }
    order.set(old.subarray(copied), copied + added.length);
    this.#order = order;
    return order;
  }
}

/** The slabs of an open store. */
export class RecentRows {
  sequence: number;
  /** The newest first. The array is replaced, never changed, so a view can keep it. */
  slabs: readonly Slab[] = [];
  #open: Slab | null = null;

  constructor(sequence: number) {
    this.sequence = sequence;
  }

  /** Of keys and values. */
  get bytes(): number {
    return this.slabs.reduce((sum, slab) => sum + slab.usedBytes, 0);
  }

  /** Takes a batch that LevelDB has finished. */
  add(batch: readonly StoreWrite[]): void {
    for (const write of batch) {
      const bytes = write.key.length + (write.value?.length ?? 0);
      this.sequence++;
      if (this.#open === null || !this.#open.hasCapacity(bytes)) {
        this.#open = new Slab(this.sequence, Math.max(SLAB_BYTES, bytes));
        this.slabs = [this.#open, ...this.slabs];
      }
      this.#open.add(write);
    }
  }

  /** Finds the newest version of a row. `hash` is the key's. */
  find(key: Uint8Array, hash: number): LookupResult {
    for (const slab of this.slabs) {
      const found = slab.find(key, hash);
      if (found !== undefined) return found && Buffer.from(found);
    }
    return undefined;
  }

  /** Lets the next write begin a slab, so that a flush makes all present ones superfluous. */
  endSlab(): void {
    this.#open = null;
  }

  /** Checked tables have all writes up to this one. */
  dropUpTo(sequence: number): void {
    const kept = this.slabs.filter((slab) => slab === this.#open || slab.lastSequence > sequence);
    if (kept.length < this.slabs.length) this.slabs = kept;
  }
}
