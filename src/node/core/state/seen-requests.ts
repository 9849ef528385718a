/**
 * Holds the requests that one dedup session remembers (dedup-table.ts). A client's sequence numbers mostly arrive in
 * order and are forgotten in order, so they form a queue in one array, and a request allocates no memory.
 *
 *   #fields   … forgotten … | sequence, decision | sequence, decision | … free …
 *                           #start                                    #end
 *
 * A decision is `index * 2 + (stored ? 1 : 0)`, where `index` is the log index of the request's entry, and `stored`
 * says whether its result is a row in the store.
 * INVARIANT: the sequence numbers between `#start` and `#end` are ascending.
 */

/** An array of more than this many numbers is replaced once less than a quarter of it is in use. */
const KEPT_FIELDS_MAX = 32;
const NO_SEQUENCES: readonly number[] = [];

/** Maps the remembered sequence numbers of one client to their decisions. */
export class SeenRequests {
  #fields: number[] = [];
  #start = 0;
  #end = 0;

  /** Reverses `toArray`. */
  static from(fields: readonly number[]): SeenRequests {
    const seen = new SeenRequests();
    for (let at = 0; at < fields.length; at += 2) seen.add(fields[at]!, fields[at + 1]!);
    return seen;
  }

  get size(): number {
    return (this.#end - this.#start) / 2;
  }

  /** Returns the decision of a request, or undefined if the request is not remembered. */
  get(sequence: number): number | undefined {
    const at = this.#positionOf(sequence);
    return at < this.#end && this.#fields[at] === sequence ? this.#fields[at + 1] : undefined;
  }

  /** Returns the position of the first request whose sequence number is at least `sequence`. */
  #positionOf(sequence: number): number {
    let low = this.#start;
    let high = this.#end;
    if (low === high || this.#fields[high - 2]! < sequence) return high;
    while (low < high) {
      const middle = ((low + high) >>> 2) << 1;
      if (this.#fields[middle]! < sequence) low = middle + 2;
      else high = middle;
    }
    return low;
  }

  /** Remembers a request that is not remembered yet. */
  add(sequence: number, decision: number): void {
    const fields = this.#fields;
    if (this.#end === fields.length) this.#makeRoom();
    const at = this.#positionOf(sequence);
    for (let from = this.#end - 1; from >= at; from--) fields[from + 2] = fields[from]!;
    fields[at] = sequence;
    fields[at + 1] = decision;
    this.#end += 2;
  }

  #makeRoom(): void {
    const fields = this.#fields;
    const used = this.#end - this.#start;
    if (this.#start <= used) {
      fields.push(0, 0);
      return;
    }
    for (let at = 0; at < used; at++) fields[at] = fields[this.#start + at]!;
    this.#start = 0;
    this.#end = used;
  }

  /** Forgets the requests below `lowWater`. Returns the sequence numbers of those whose results are stored. */
  forgetBelow(lowWater: number): readonly number[] {
    const fields = this.#fields;
    let released: number[] | null = null;
    for (; this.#start < this.#end && fields[this.#start]! < lowWater; this.#start += 2) {
      if (fields[this.#start + 1]! % 2 === 0) continue;
      released ??= [];
      released.push(fields[this.#start]!);
    }
    if (fields.length > KEPT_FIELDS_MAX && 4 * (this.#end - this.#start) < fields.length) {
      this.#fields = fields.slice(this.#start, this.#end);
      this.#start = 0;
      this.#end = this.#fields.length;
    }
    return released ?? NO_SEQUENCES;
  }

  /** Returns the sequence numbers of the requests whose results are stored. */
  withResults(): number[] {
    const sequences: number[] = [];
    for (let at = this.#start; at < this.#end; at += 2)
      if (this.#fields[at + 1]! % 2 === 1) sequences.push(this.#fields[at]!);
    return sequences;
  }

  /**
   * Returns the sequence number and the decision of each request, in log order. An archived session has this form,
   * and must have the same bytes on replicas of all releases, because scrubs compare it.
   */
  toArray(): number[] {
    const fields = this.#fields.slice(this.#start, this.#end);
    if (fields.every((field, at) => at % 2 === 0 || at === 1 || fields[at - 2]! <= field)) return fields;
    return Array.from({ length: this.size }, (_, request) => 2 * request)
      .sort((one, other) => fields[one + 1]! - fields[other + 1]!)
      .flatMap((at) => [fields[at]!, fields[at + 1]!]);
  }
}
