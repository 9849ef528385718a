/**
 * What the core asks of the store, and how many values it reads at a time.
 * A value may have megabytes, and its length is known only once
 * it is in memory: so it is the number of reads that bounds what they hold (G9), and what nobody waits for any more is
 * not read at all. Pure: it starts reads as store effects.
 * INVARIANT: at most `most` reads are with the store; the others start in the order in which they came,
 * urgent ones first.
 */

import type { DiskError } from '../../../common/disk/disk.ts';
import { assert } from '../../../common/errors.ts';
import type { Page, PageRange, StoreView, StoreWrite, ViewScope } from '../../store/index.ts';

/** One step of the ordered store queue. */
export type StoreEffect =
  | {
      readonly kind: 'write';
      readonly batch: readonly StoreWrite[];
      readonly done: (error: DiskError | null) => void;
    }
  | {
      readonly kind: 'get';
      readonly key: Uint8Array;
      readonly done: (error: DiskError | null, value?: Uint8Array | undefined) => void;
    }
  | {
      readonly kind: 'openView';
      readonly scope?: ViewScope | undefined;
      readonly done: (error: DiskError | null, view?: StoreView) => void;
    }
  | ({
      readonly kind: 'readView';
      readonly view: StoreView;
      readonly done: (error: DiskError | null, result?: Page) => void;
    } & PageRange)
  | { readonly kind: 'closeView'; readonly view: StoreView }
  | { readonly kind: 'sync'; readonly done: (error: DiskError | null) => void }
  | { readonly kind: 'clear'; readonly from: Uint8Array; readonly to: Uint8Array };

/** One value to be read. */
export type StoreRead = Extract<StoreEffect, { kind: 'get' }>;

/** Places of started reads before they are freed. */
const COMPACT_THRESHOLD = 4_096;

interface QueuedRead {
  readonly read: StoreRead;
  readonly isWanted: () => boolean;
}

/** First in, first out, without moving everything at each step. */
class Queue {
  #items: QueuedRead[] = [];
  #head = 0;

  push(item: QueuedRead): void {
    this.#items.push(item);
  }

  shift(): QueuedRead | undefined {
    const item = this.#items[this.#head];
    if (item === undefined) return undefined;
    this.#head++;
    if (this.#head === this.#items.length || this.#head >= COMPACT_THRESHOLD) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }
}

/** Queue of reads in front of the store. */
export class StoreReadQueue {
  readonly #concurrencyMax: number;
  readonly #start: (read: StoreRead) => void;
  #running = 0;
  readonly #urgent = new Queue();
  readonly #normal = new Queue();

  /** `start` hands a read to the store. */
  constructor(concurrencyMax: number, start: (read: StoreRead) => void) {
    assert(concurrencyMax >= 1, 'something is read');
    this.#concurrencyMax = concurrencyMax;
    this.#start = start;
  }

  /**
   * Reads a value for a client, now or later: as of the call or of a later state. If `wanted` says no when its turn has
   * come, it is dropped and its `done` is never called.
   */
  add(read: StoreRead, isWanted: () => boolean): void {
    if (this.#running < this.#concurrencyMax) this.#begin(read);
    else this.#normal.push({ read, isWanted });
  }

  /** Reads what the log cannot go on without, before everything that clients wait for. */
  addUrgent(read: StoreRead): void {
    if (this.#running < this.#concurrencyMax) this.#begin(read);
    else this.#urgent.push({ read, isWanted: () => true });
  }

  #begin(read: StoreRead): void {
    this.#running++;
    this.#start({
      kind: 'get',
      key: read.key,
      done: (error, value) => {
        this.#running--;
        assert(this.#running >= 0, 'a read ends once');
        this.#startQueued();
        read.done(error, value);
      },
    });
  }

  #startQueued(): void {
    while (this.#running < this.#concurrencyMax) {
      const queued = this.#urgent.shift() ?? this.#normal.shift();
      if (queued === undefined) return;
      if (queued.isWanted()) this.#begin(queued.read);
    }
  }
}
