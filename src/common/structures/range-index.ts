/**
 * Finds the key ranges that contain a key. Ranges are filed under the prefix that all their keys share, so adding and removing
 * one takes constant time, and a key is compared only with the ranges that are filed under one of its own prefixes.
 * Keys and bounds are strings with one character for each byte.
 */

/** A range in an index: the keys with `from <= key < to`. */
export interface IndexedRange<T> {
  readonly prefix: string;
  readonly from: string;
  readonly to: string;
  readonly value: T;
}

function commonPrefix(from: string, to: string): string {
  let length = 0;
  while (length < from.length && from.charCodeAt(length) === to.charCodeAt(length)) length++;
  // The range of a prefix ends at that prefix with its last byte raised by one.
  const isNext = length === to.length - 1 && from.charCodeAt(length) + 1 === to.charCodeAt(length);
  return from.slice(0, isNext ? length + 1 : length);
}

/** A set of key ranges, each with a value. */
export class RangeIndex<T> {
  readonly #byPrefix = new Map<string, Set<IndexedRange<T>>>();
  /** The number of prefixes of each length. */
  readonly #lengths = new Map<number, number>();

  get isEmpty(): boolean {
    return this.#byPrefix.size === 0;
  }

  /** Adds a range, and returns what `delete` takes. */
  add(from: string, to: string, value: T): IndexedRange<T> {
    const prefix = commonPrefix(from, to);
    const indexed = { prefix, from, to, value };
    const ranges = this.#byPrefix.get(prefix) ?? new Set();
    if (ranges.size === 0) {
      this.#byPrefix.set(prefix, ranges);
      this.#count(prefix.length, 1);
    }
    ranges.add(indexed);
    return indexed;
  }

  /** Removes a range that is in the index. */
  delete(indexed: IndexedRange<T>): void {
    const ranges = this.#byPrefix.get(indexed.prefix)!;
    ranges.delete(indexed);
    if (ranges.size > 0) return;
    this.#byPrefix.delete(indexed.prefix);
    this.#count(indexed.prefix.length, -1);
  }

  #count(length: number, change: number): void {
    const count = (this.#lengths.get(length) ?? 0) + change;
    if (count === 0) this.#lengths.delete(length);
    else this.#lengths.set(length, count);
  }

  /** Calls `visit` with the value of each range that contains a key. */
  find(key: string, visit: (value: T) => void): void {
    for (const length of this.#lengths.keys()) {
      const ranges = length <= key.length ? this.#byPrefix.get(key.slice(0, length)) : undefined;
      if (ranges === undefined) continue;
      for (const { from, to, value } of ranges) if (key >= from && key < to) visit(value);
    }
  }
}
