/**
 * Finds the requests of one stream that await their final reply, by id, without allocating memory for each. A request
 * lies in the slot that the low bits of its id name. New ids skip the slots that older requests still occupy.
 * INVARIANT: ids increase, and at most half of the slots are occupied.
 */

const SLOTS_MIN = 16;

/** The unanswered requests of one stream, each with a value. */
export class RequestTable<T> {
  size = 0;
  /** The id of each slot's request, or 0 for a free slot. */
  #ids = new Float64Array(SLOTS_MIN);
  #values: (T | null)[] = new Array(SLOTS_MIN).fill(null);
  #lastId = 0;

  /** Returns the id that the next request must have. */
  get nextId(): number {
    let id = this.#lastId + 1;
    while (this.#ids[this.#slotOf(id)] !== 0) id++;
    return id;
  }

  /** Adds the request that was sent with the id `nextId`. */
  add(id: number, value: T): void {
    this.#lastId = id;
    this.#ids[this.#slotOf(id)] = id;
    this.#values[this.#slotOf(id)] = value;
    this.size += 1;
    if (2 * this.size > this.#ids.length) this.#grow();
  }

  /** Returns the value of a request, null if that was dropped, or undefined if there is no such request. */
  get(id: number): T | null | undefined {
    const slot = this.#slotOf(id);
    return id !== 0 && this.#ids[slot] === id ? this.#values[slot] : undefined;
  }

  /** Drops the value of a request. The request keeps its slot until it is deleted. */
  dropValue(id: number): void {
    if (this.get(id) !== undefined) this.#values[this.#slotOf(id)] = null;
  }

  /** Deletes a request that is in the table. */
  delete(id: number): void {
    this.#ids[this.#slotOf(id)] = 0;
    this.#values[this.#slotOf(id)] = null;
    this.size -= 1;
  }

  /** Deletes all requests, and returns the values that were not dropped, in the order of their ids. */
  takeAll(): T[] {
    const ids = Array.from(this.#ids.filter((id) => id !== 0).sort());
    const values = ids.map((id) => this.get(id) ?? null);
    for (const id of ids) this.delete(id);
    return values.filter((value) => value !== null);
  }

  #slotOf(id: number): number {
    return id & (this.#ids.length - 1);
  }

  /** Doubles the table. Ids that differ in their low bits still do so with one bit more. */
  #grow(): void {
    const ids = this.#ids;
    const values = this.#values;
    this.#ids = new Float64Array(2 * ids.length);
    this.#values = new Array(2 * ids.length).fill(null);
    for (const [slot, id] of ids.entries()) {
      if (id === 0) continue;
      this.#ids[this.#slotOf(id)] = id;
      this.#values[this.#slotOf(id)] = values[slot]!;
    }
  }
}
