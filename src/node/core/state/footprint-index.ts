/**
 * Indexes the footprints (keys and ranges) of transactions, and finds those that conflict. Two footprints conflict
 * if one of them writes a key that the other reads or writes.
 * Keys are user keys (layout.ts) as latin1 strings, which compare like the bytes.
 */

/** The keys with `from <= key < to`. */
export interface NameRange {
  readonly from: string;
  readonly to: string;
}

/** The keys of one partition that a transaction or a waiting request uses. */
export interface Footprint {
  readonly writes: readonly string[];
  /** The keys that are read but not written. */
  readonly reads: readonly string[];
  /** The ranges that are read, sorted and disjoint. */
  readonly ranges: readonly NameRange[];
}

/** A conflicting holder, and a key on which it conflicts. */
export interface Overlap<Holder> {
  readonly holder: Holder;
  readonly name: string;
}

/** The approximate size of a key's entry in a lock or a list, in addition to the key itself. */
export const NAME_OVERHEAD_BYTES = 48;

/** Returns the approximate memory that a footprint uses. */
export function footprintBytes({ writes, reads, ranges }: Footprint): number {
  let bytes = (1 + writes.length + reads.length + ranges.length) * NAME_OVERHEAD_BYTES;
  for (const name of writes) bytes += name.length;
  for (const name of reads) bytes += name.length;
  for (const { from, to } of ranges) bytes += from.length + to.length;
  return bytes;
}

/** Returns the range that contains a key, or undefined. `ranges` must be sorted and disjoint. */
export function findRange<Range extends NameRange>(
  ranges: readonly Range[],
  name: string,
): Range | undefined {
  let [low, high] = [0, ranges.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (ranges[middle]!.to <= name) low = middle + 1;
    else high = middle;
  }
  const range = ranges[low];
  return range !== undefined && range.from <= name ? range : undefined;
}

/** Returns true if a footprint reads or writes a key. */
export function coversName({ writes, reads, ranges }: Footprint, name: string): boolean {
  return writes.includes(name) || reads.includes(name) || findRange(ranges, name) !== undefined;
}

type Filter<Holder> = (holder: Holder) => boolean;

const ANY = (): boolean => true;

function addHolder<Holder>(holders: Map<string, Holder[]>, names: readonly string[], holder: Holder): void {
  for (const name of names) {
    const list = holders.get(name);
    if (list === undefined) holders.set(name, [holder]);
    else list.push(holder);
  }
}

function deleteHolder<Holder>(
  holders: Map<string, Holder[]>,
  names: readonly string[],
  holder: Holder,
): void {
  for (const name of names) {
    const list = holders.get(name)!;
    if (list.length === 1) holders.delete(name);
    else list.splice(list.indexOf(holder), 1);
  }
}

/** A set of footprints. It allows conflicting footprints; callers that must avoid them ask first. */
export class FootprintIndex<Holder extends { readonly footprint: Footprint }> {
  readonly #writers = new Map<string, Holder[]>();
  readonly #readers = new Map<string, Holder[]>();
  readonly #rangeReaders = new Set<Holder>();
  /** The number of holders. */
  size = 0;

  /** Adds the footprint of a holder that is not in the set. */
  add(holder: Holder): void {
    const { writes, reads, ranges } = holder.footprint;
    addHolder(this.#writers, writes, holder);
    addHolder(this.#readers, reads, holder);
    if (ranges.length > 0) this.#rangeReaders.add(holder);
    this.size++;
  }

  /** Removes the footprint of a holder that is in the set. */
  delete(holder: Holder): void {
    const { writes, reads } = holder.footprint;
    deleteHolder(this.#writers, writes, holder);
    deleteHolder(this.#readers, reads, holder);
    this.#rangeReaders.delete(holder);
    this.size--;
  }

  /** Returns a holder that writes a key. */
  writerOf(name: string, filter: Filter<Holder> = ANY): Holder | undefined {
    return this.#writers.get(name)?.find(filter);
  }

  /** Returns a holder that reads or writes a key. */
  holderOf(name: string, filter: Filter<Holder> = ANY): Holder | undefined {
    const holder = this.writerOf(name, filter) ?? this.#readers.get(name)?.find(filter);
    if (holder !== undefined || this.#rangeReaders.size === 0) return holder;
    for (const reader of this.#rangeReaders)
      if (findRange(reader.footprint.ranges, name) !== undefined && filter(reader)) return reader;
    return undefined;
  }

  /** Returns all keys that a holder writes, in no particular order. */
  writtenNames(): IterableIterator<string> {
    return this.#writers.keys();
  }

  /** Returns a holder that writes a key in one of the sorted and disjoint `ranges`. */
  writerIn(ranges: readonly NameRange[], filter: Filter<Holder> = ANY): Overlap<Holder> | null {
    if (ranges.length === 0) return null;
    for (const [name, holders] of this.#writers) {
      const holder = findRange(ranges, name) && holders.find(filter);
      if (holder !== undefined) return { holder, name };
    }
    return null;
  }

  /** Returns a holder that passes `filter` and whose footprint conflicts with `footprint`. */
  findConflict({ writes, reads, ranges }: Footprint, filter: Filter<Holder> = ANY): Overlap<Holder> | null {
    if (this.size === 0) return null;
    for (const name of writes) {
      const holder = this.holderOf(name, filter);
      if (holder !== undefined) return { holder, name };
    }
    for (const name of reads) {
      const holder = this.writerOf(name, filter);
      if (holder !== undefined) return { holder, name };
    }
    return this.writerIn(ranges, filter);
  }
}
