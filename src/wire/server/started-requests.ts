/**
 * The requests of one stream that its handler is executing, by id. It is a hash table with linear probing in one typed
 * array, because a `Map` allocates an entry and a value for each request, and rebuilds its table as they come and go.
 *
 *   row   id + 1, or 0 if the row is free | 1 for a read + 2 for low priority | units | started at | period | limit
 *
 * INVARIANT: at most half of the rows are in use, so every probe ends.
 */
import { randomInt } from 'node:crypto';
import type { StartedRequest } from './fair-shares.ts';

const ROW = 6;
const INITIAL_ROWS = 16;
/** Callers choose the ids. The seed keeps them from choosing ids that collide. */
const SEED = randomInt(2 ** 31);

/** A started request, and whether memory is reserved for its reply (reply-budget.ts). */
export interface Execution extends StartedRequest {
  isRead: boolean;
  isLowPriority: boolean;
}

/** Stores an `Execution` for each id, without keeping the object. */
export class StartedRequests {
  size = 0;
  #rows = new Float64Array(INITIAL_ROWS * ROW);
  #mask = INITIAL_ROWS - 1;

  has(id: number): boolean {
    return this.#rows[this.#find(id + 1) * ROW] !== 0;
  }

  /** Adds a request whose id is not in the table. */
  add(id: number, execution: Execution): void {
    if (2 * ++this.size > this.#mask + 1) this.#grow();
    const rows = this.#rows;
    const at = this.#find(id + 1) * ROW;
    rows[at] = id + 1;
    rows[at + 1] = (execution.isRead ? 1 : 0) + (execution.isLowPriority ? 2 : 0);
    rows[at + 2] = execution.units;
    rows[at + 3] = execution.startedAt;
    rows[at + 4] = execution.period;
    rows[at + 5] = execution.limit;
  }

  /** Removes a request, and copies it to `execution`. Returns false if the id is not in the table. */
  take(id: number, execution: Execution): boolean {
    const rows = this.#rows;
    const mask = this.#mask;
    let free = this.#find(id + 1);
    if (rows[free * ROW] === 0) return false;
    this.#read(free * ROW, execution);
    this.size -= 1;
    // Each later row whose probe passes the free row moves into it, so that no probe ends early.
    for (let row = (free + 1) & mask; rows[row * ROW] !== 0; row = (row + 1) & mask) {
      if (((row - this.#homeOf(rows[row * ROW]!)) & mask) < ((row - free) & mask)) continue;
      for (let field = 0; field < ROW; field++) rows[free * ROW + field] = rows[row * ROW + field]!;
      free = row;
    }
    rows[free * ROW] = 0;
    return true;
  }

  /** Removes all requests. Copies each to `execution`, and then calls `visit`. */
  takeAll(execution: Execution, visit: () => void): void {
    for (let at = 0; at < this.#rows.length; at += ROW) {
      if (this.#rows[at] === 0) continue;
      this.#rows[at] = 0;
      this.#read(at, execution);
      visit();
    }
    this.size = 0;
  }

  #read(at: number, execution: Execution): void {
    const rows = this.#rows;
    execution.isRead = (rows[at + 1]! & 1) !== 0;
    execution.isLowPriority = (rows[at + 1]! & 2) !== 0;
    execution.units = rows[at + 2]! | 0;
    execution.startedAt = rows[at + 3]!;
    execution.period = rows[at + 4]!;
    execution.limit = rows[at + 5]!;
  }

  #homeOf(key: number): number {
    let hash = Math.imul(Math.imul((key / 2 ** 32) ^ SEED, 0x9e3779b1) >>> 3, SEED | 1) ^ key;
    hash = Math.imul(hash ^ (hash >>> 16), 0x21f0aaad);
    hash = Math.imul(hash ^ (hash >>> 15), 0x735a2d97);
    return (hash ^ (hash >>> 15)) & this.#mask;
  }

  /** Returns the row that has the key, or else the free row in which it belongs. */
  #find(key: number): number {
    const rows = this.#rows;
    let row = this.#homeOf(key);
    while (rows[row * ROW] !== key && rows[row * ROW] !== 0) row = (row + 1) & this.#mask;
    return row;
  }

  #grow(): void {
    const old = this.#rows;
    this.#rows = new Float64Array(2 * old.length);
    this.#mask = 2 * this.#mask + 1;
    for (let at = 0; at < old.length; at += ROW)
      if (old[at] !== 0) this.#rows.set(old.subarray(at, at + ROW), this.#find(old[at]!) * ROW);
  }
}
