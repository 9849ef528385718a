/**
 * The decided rows of one table that the store has not finished, by name: those that wait for a batch, and those of each batch in flight.
 * A batch is forgotten as a whole, so a write costs one entry of one map.
 * INVARIANT: batches finish in the order in which they were taken.
 */
import { assert } from '../../../common/errors.ts';

/** See the head of this file. */
export class Overlay<Row> {
  /** The newest write of each row since the last batch. */
  waiting = new Map<string, Row>();
  /** The newest first. */
  readonly #inFlight: ReadonlyMap<string, Row>[] = [];

  get batches(): number {
    return this.#inFlight.length;
  }

  get(name: string): Row | undefined {
    let row = this.waiting.get(name);
    for (let at = 0; row === undefined && at < this.#inFlight.length; at++)
      row = this.#inFlight[at]!.get(name);
    return row;
  }

  /** Makes a batch of what waits. */
  take(): ReadonlyMap<string, Row> {
    const batch = this.waiting;
    this.waiting = new Map();
    this.#inFlight.unshift(batch);
    return batch;
  }

  /** The store has a batch. */
  finish(batch: ReadonlyMap<string, Row>): void {
    assert(this.#inFlight.pop() === batch, 'batches finish in order');
  }
}
