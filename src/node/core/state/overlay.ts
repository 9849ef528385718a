/**
 * The decided values that the store has not finished, by user key (latin1): those that wait for a batch, and those of each batch in flight.
 * A batch is forgotten as a whole, so a write costs one entry of one map.
 * INVARIANT: batches finish in the order in which they were taken.
 */
import { assert } from '../../../common/errors.ts';
import type { KeyEffect } from './outcomes.ts';

/** The newest write of each key. */
export type Writes = ReadonlyMap<string, KeyEffect>;

/** See the head of this file. */
export class Overlay {
  #waiting = new Map<string, KeyEffect>();
  /** The newest first. */
  readonly #inFlight: Writes[] = [];

  /** Keys that wait for a batch. */
  get waiting(): number {
    return this.#waiting.size;
  }

  get batches(): number {
    return this.#inFlight.length;
  }

  set(name: string, write: KeyEffect): void {
    this.#waiting.set(name, write);
  }

  get(name: string): KeyEffect | undefined {
    let write = this.#waiting.get(name);
    for (let at = 0; write === undefined && at < this.#inFlight.length; at++)
      write = this.#inFlight[at]!.get(name);
    return write;
  }

  /** Makes a batch of what waits. */
  take(): Writes {
    const writes = this.#waiting;
    this.#waiting = new Map();
    this.#inFlight.unshift(writes);
    return writes;
  }

  /** The store has a batch. */
  finish(writes: Writes): void {
    assert(this.#inFlight.pop() === writes, 'batches finish in order');
  }
}
