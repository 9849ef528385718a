/**
 * Reads a caller's iterable in the background, and hands its items over in batches.
 * INVARIANT: at most one batch waits here, and an item never waits for a source that has stalled.
 */

import { Readable } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';

/** When a batch is full. */
export interface BatchLimits {
  readonly itemsMax: number;
  readonly bytesMax: number;
}

/** The batches of one source. */
export class ReadAhead<T extends { readonly bytes: number }> {
  readonly #limits: BatchLimits;
  readonly #source: Iterable<unknown> | AsyncIterable<unknown>;
  readonly #items: T[] = [];
  #bytes = 0;
  #hasEnded = false;
  #failure: { readonly error: unknown } | null = null;
  #onItem = (): void => {};
  #onRoom = (): void => {};

  /** Starts reading. Each element is converted before the next is requested, so a source may reuse its objects. */
  constructor(
    source: Iterable<unknown> | AsyncIterable<unknown>,
    convert: (element: unknown) => T,
    limits: BatchLimits,
  ) {
    this.#limits = limits;
    this.#source = source;
    void this.#read(source, convert);
  }

  async #read(
    source: Iterable<unknown> | AsyncIterable<unknown>,
    convert: (element: unknown) => T,
  ): Promise<void> {
    try {
      for await (const element of source) {
        if (this.#hasEnded) break;
        const item = convert(element);
        this.#items.push(item);
        this.#bytes += item.bytes;
        this.#onItem();
        if (this.#items.length >= this.#limits.itemsMax || this.#bytes >= this.#limits.bytesMax)
          await new Promise<void>((resolve) => {
            this.#onRoom = resolve;
          });
        if (this.#hasEnded) break;
      }
    } catch (error) {
      this.#failure ??= { error };
    }
    this.#end();
  }

  /** Resolves with the next batch, which is empty at the end. An error of the source follows its last batch. */
  async next(): Promise<T[]> {
    if (this.#items.length === 0 && !this.#hasEnded)
      await new Promise<void>((resolve) => {
        this.#onItem = resolve;
      });
    // A source that has more items at hand fills the batch meanwhile.
    await nextTurn();
    if (this.#items.length === 0 && this.#failure !== null) throw this.#failure.error;
    this.#bytes = 0;
    this.#onRoom();
    return this.#items.splice(0);
  }

  /** Acts as if the source had thrown `error`, and closes the source: a stream at once, and any other as soon as it is not busy. */
  stop(error: unknown): void {
    if (this.#hasEnded) return;
    this.#failure = { error };
    if (this.#source instanceof Readable) this.#source.destroy();
    this.#end();
  }

  #end(): void {
    this.#hasEnded = true;
    this.#onItem();
    this.#onRoom();
  }
}
