/**
 * Counts the most requested keys in bounded memory, with the Space-Saving algorithm (Metwally, Agrawal, El
 * Abbadi, "Efficient computation of frequent and top-k elements in data streams", ICDT 2005). A new key
 * replaces the key with the lowest count, and inherits that count as its `error`, the number of its own
 * operations that may have been missed.
 * INVARIANT: if `n` operations have been counted in total (with `n` halved whenever the counts are), every
 * key with more than `n / capacity` of them is tracked.
 * INVARIANT: a key's reported count is at most its true count, and at most `error` below it.
 */

import { assert } from '../../../common/errors.ts';

/** A key and its operation counts. Each call of `TopKeys.halve` halves the counts. */
export interface KeyCount {
  readonly key: string;
  readonly reads: number;
  readonly writes: number;
  /** Number of linearizable read requests, which only the leader can answer. */
  readonly leaderReads: number;
  /** Upper bound on the operations that the key had before it became one of the tracked keys. */
  readonly error: number;
}

/**
 * Counts operations per key. Each tracked key has a slot, which is its index in the arrays of counts. A
 * min-heap finds the key to evict, and is updated lazily: an operation on a tracked key only increments a
 * count, and the heap order is restored when the minimum is needed. Operations on tracked keys are therefore
 * cheap, and consecutive evictions find the heap already in order.
 */
export class TopKeys {
  readonly #slots = new Map<string, number>();
  readonly #keys: string[] = [];
  readonly #reads: Float64Array;
  readonly #writes: Float64Array;
  readonly #leaderReads: Float64Array;
  readonly #errors: Float64Array;
  /** 1 if the last counted write of the key was an increment. */
  readonly #counterFlags: Uint8Array;
  /** The array indexes (slots) of the tracked keys, arranged as a min-heap by `#ranks`. */
  readonly #heap: Int32Array;
  /**
   * The heap priority of each tracked key. It is updated lazily, so it is at most the sum of the key's reads,
   * writes and error.
   */
  readonly #ranks: Float64Array;

  /** Creates a sketch that tracks up to `capacity` keys, which must be at least 1. */
  constructor(capacity: number) {
    assert(capacity >= 1, 'the sketch has room for at least one key');
    this.#reads = new Float64Array(capacity);
    this.#writes = new Float64Array(capacity);
    this.#leaderReads = new Float64Array(capacity);
    this.#errors = new Float64Array(capacity);
    this.#counterFlags = new Uint8Array(capacity);
    this.#heap = new Int32Array(capacity);
    this.#ranks = new Float64Array(capacity);
  }

  /** Counts operations on a key. */
  add(key: string, reads: number, writes: number, leaderReads = 0, isIncrement = false): void {
    const slot = this.#slots.get(key) ?? this.#admit(key);
    this.#reads[slot]! += reads;
    this.#writes[slot]! += writes;
    this.#leaderReads[slot]! += leaderReads;
    if (writes > 0) this.#counterFlags[slot] = isIncrement ? 1 : 0;
  }

  /** Returns whether the last counted write of a tracked key was an increment. */
  isCounter(key: string): boolean {
    return this.#counterFlags[this.#slots.get(key)!] === 1;
  }

  /** Halves all counts, so that older operations weigh less than newer ones. */
  halve(): void {
    for (const counts of [this.#reads, this.#writes, this.#leaderReads, this.#errors, this.#ranks])
      for (let slot = 0; slot < this.#keys.length; slot += 1) counts[slot]! /= 2;
  }

  /**
   * Returns up to `limit` keys with the most counted reads and writes, highest first. Operations that may
   * have been missed (`error`) are not included. `isWanted` restricts the keys.
   */
  top(limit: number, isWanted?: (key: string) => boolean): KeyCount[] {
    const sums = this.#keys.map((_, slot) => this.#reads[slot]! + this.#writes[slot]!);
    const wanted = isWanted
      ? [...sums.keys()].filter((slot) => isWanted(this.#keys[slot]!))
      : [...sums.keys()];
    const slots = wanted.sort((one, other) => sums[other]! - sums[one]!);
    return slots.slice(0, limit).map((slot) => this.#countOf(slot));
  }

  /** Returns the counts of a key, or null if the key is not tracked. */
  get(key: string): KeyCount | null {
    const slot = this.#slots.get(key);
    if (slot === undefined) return null;
    return this.#countOf(slot);
  }

  /** Returns the highest operation count of any key. */
  maxCount(): number {
    let max = 0;
    for (let slot = 0; slot < this.#keys.length; slot += 1)
      max = Math.max(max, this.#reads[slot]! + this.#writes[slot]!);
    return max;
  }

  /** Returns the highest count of leader-only reads of any key. */
  maxLeaderReads(): number {
    let max = 0;
    for (let slot = 0; slot < this.#keys.length; slot += 1) max = Math.max(max, this.#leaderReads[slot]!);
    return max;
  }

  #countOf(slot: number): KeyCount {
    return {
      key: this.#keys[slot]!,
      reads: this.#reads[slot]!,
      writes: this.#writes[slot]!,
      leaderReads: this.#leaderReads[slot]!,
      error: this.#errors[slot]!,
    };
  }

  #admit(key: string): number {
    const keys = this.#keys;
    const heap = this.#heap;
    const slots = this.#slots;
    if (keys.length < heap.length) {
      const slot = keys.length;
      keys.push(key);
      slots.set(key, slot);
      heap[slot] = slot;
      // The new key's count is 0, so it moves toward the root of the min-heap.
      this.#siftUp(slot);
      return slot;
    }
    const slot = this.#findMinSlot();
    slots.delete(keys[slot]!);
    slots.set(key, slot);
    keys[slot] = key;
    this.#errors[slot] = this.#ranks[slot]!;
    this.#reads[slot] = 0;
    this.#writes[slot] = 0;
    this.#leaderReads[slot] = 0;
    this.#counterFlags[slot] = 0;
    return slot;
  }

  #sumOf(slot: number): number {
    return this.#reads[slot]! + this.#writes[slot]! + this.#errors[slot]!;
  }

  /**
   * Returns the array index of the tracked key with the lowest sum of reads, writes and error. Refreshes
   * outdated heap priorities on the way.
   */
  #findMinSlot(): number {
    for (;;) {
      const slot = this.#heap[0]!;
      const sum = this.#sumOf(slot);
      if (this.#ranks[slot] === sum) return slot;
      this.#ranks[slot] = sum;
      this.#siftDown(0);
    }
  }

  #siftDown(from: number): void {
    const heap = this.#heap;
    const ranks = this.#ranks;
    const size = this.#keys.length;
    const slot = heap[from]!;
    const rank = ranks[slot]!;
    let at = from;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= size) break;
      if (child + 1 < size && ranks[heap[child + 1]!]! < ranks[heap[child]!]!) child += 1;
      if (ranks[heap[child]!]! >= rank) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = slot;
  }

  #siftUp(from: number): void {
    const heap = this.#heap;
    const ranks = this.#ranks;
    const slot = heap[from]!;
    let at = from;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (ranks[heap[parent]!]! <= ranks[slot]!) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = slot;
  }
}
