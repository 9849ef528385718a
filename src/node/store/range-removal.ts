/**
 * Removes a range of a store in the background, part by part: the rows of a part, slice by slice with pauses, and then its space is given
 * back, which tombstones alone would only take more of. Parts are cut by what the tables hold of them, so that it makes no difference
 * how many rows that is, nor whether an earlier process has removed them already and ended before the space was given back.
 * INVARIANT: others have the disk for three times as long as a part of it has taken.
 * Tables that an open view still reads keep their space until the view ends.
 */

import { keyAfter } from '../../common/bytes.ts';
import { DiskError } from '../../common/disk/disk.ts';

/** How fast; see `LEVEL_STORE_DEFAULTS`. */
export interface RemovalOptions {
  readonly clearRowsMax: number;
  readonly clearPauseMs: number;
  readonly clearLevel0FilesMax: number;
  readonly clearBytesPerSecond: number;
  readonly reclaimBytes: number;
  readonly reclaimBytesMin: number;
}

/** What the store does for it. */
export interface RemovalHost {
  isClosing(): boolean;
  /** Whether other work comes first for now. */
  isDeferred(): boolean;
  level0Files(): number;
  /** What the tables hold of a range, about, bytes. */
  sizeOf(from: Uint8Array, to: Uint8Array): Promise<number>;
  /** The first keys of a range, so many at most. */
  keys(from: Uint8Array, to: Uint8Array, rowsMax: number): Promise<Uint8Array[]>;
  compact(from: Uint8Array, to: Uint8Array): Promise<void>;
  /** Deletes rows, behind all earlier writes. Rejects with DiskError. */
  remove(keys: readonly Uint8Array[]): Promise<void>;
}

/** What a store that is closed says. */
export function closedError(): DiskError {
  return new DiskError('EOTHER', 'the store is closed');
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

const DEFERRED_POLL_MS = 100;

/** Halvings after which a part may be longer: what its keys have in common takes eight for each byte. */
const BISECT_STEPS_MAX = 1_000;

/** One range on its way out. */
export class RangeRemoval {
  readonly #options: RemovalOptions;
  readonly #host: RemovalHost;
  /** Where what is removed and not given back yet begins, and how much of it there was, bytes. */
  #unreclaimedFrom: Uint8Array = new Uint8Array(0);
  #unreclaimedBytes = 0;

  constructor(options: RemovalOptions, host: RemovalHost) {
    this.#options = options;
    this.#host = host;
  }

  /** Resolves when the range is empty and its space is free. Rejects with DiskError, also when the store is closed meanwhile. */
  async run(from: Uint8Array, to: Uint8Array): Promise<void> {
    this.#unreclaimedFrom = from;
    for (let cursor = from; Buffer.compare(cursor, to) < 0; ) {
      await this.#waitForTurn();
      const startedAt = performance.now();
      const end = await this.#endOfPart(cursor, to);
      // Asked for before its rows are gone.
      const bytes = await this.#host.sizeOf(cursor, end);
      await this.#removeRows(cursor, end);
      await this.#reclaim(end, bytes, end === to);
      const minimumMs = (bytes * 1_000) / this.#options.clearBytesPerSecond;
      await pause(Math.max(0, minimumMs - (performance.now() - startedAt)));
      cursor = end;
    }
  }

  /** Where a part ends that begins here: the tables hold about `reclaimBytes` of it, or less up to the end of the range. */
  async #endOfPart(from: Uint8Array, to: Uint8Array): Promise<Uint8Array> {
    const { reclaimBytes } = this.#options;
    if ((await this.#host.sizeOf(from, to)) <= reclaimBytes) return to;
    let low = from;
    let high = to;
    for (let step = 0; step < BISECT_STEPS_MAX; step++) {
      const middle = midpointKey(low, high);
      if (middle === null) break;
      const bytes = await this.#host.sizeOf(from, middle);
      if (bytes > reclaimBytes) high = middle;
      else if (bytes >= reclaimBytes / 4) return middle;
      else low = middle;
    }
    return high;
  }

  async #removeRows(from: Uint8Array, to: Uint8Array): Promise<void> {
    let cursor = from;
    for (;;) {
      await this.#waitForTurn();
      const last = await this.#removeSlice(cursor, to);
      if (last === null) return;
      // On from behind the last one, so that the tombstones are not walked over again.
      cursor = keyAfter(last);
      await pause(this.#options.clearPauseMs);
    }
  }

  /** Waits while other work comes first, and while LevelDB has as much to do as it may. */
  async #waitForTurn(): Promise<void> {
    const { clearLevel0FilesMax, clearPauseMs } = this.#options;
    while (!this.#host.isClosing() && this.#host.isDeferred()) await pause(DEFERRED_POLL_MS);
    while (!this.#host.isClosing() && this.#host.level0Files() >= clearLevel0FilesMax)
      await pause(clearPauseMs);
    if (this.#host.isClosing()) throw closedError();
  }

  /** Removes some rows; returns the key of the last one, null: there are none. */
  async #removeSlice(from: Uint8Array, to: Uint8Array): Promise<Uint8Array | null> {
    const keys = await this.#host.keys(from, to, this.#options.clearRowsMax);
    const last = keys.at(-1);
    if (last === undefined) return null;
    await this.#host.remove(keys);
    return last;
  }

  /** Gives back what was removed up to `to`, once that is worth it. What is less, LevelDB gets to by itself. */
  async #reclaim(to: Uint8Array, bytes: number, isLast: boolean): Promise<void> {
    const { reclaimBytes, reclaimBytesMin } = this.#options;
    this.#unreclaimedBytes += bytes;
    if (this.#unreclaimedBytes < (isLast ? reclaimBytesMin : reclaimBytes / 4)) return;
    await this.#waitForTurn();
    const startedAt = performance.now();
    await this.#host.compact(this.#unreclaimedFrom, to);
    this.#unreclaimedFrom = to;
    this.#unreclaimedBytes = 0;
    await pause(3 * (performance.now() - startedAt));
  }
}

/** Returns a key between two, about in the middle of all there could be; null: there is none that is not much longer. */
export function midpointKey(from: Uint8Array, to: Uint8Array): Uint8Array | null {
  let common = 0;
  while (common < from.length && common < to.length && from[common] === to[common]) common++;
  const longest = Math.max(from.length, to.length) - common;
  // One byte more where they are neighbours otherwise.
  return midpointAtPrecision(from, to, common, longest) ?? midpointAtPrecision(from, to, common, longest + 1);
}

/** The same of keys that are equal up to `common`, at the precision of so many bytes behind that. */
function midpointAtPrecision(
  from: Uint8Array,
  to: Uint8Array,
  common: number,
  length: number,
): Uint8Array | null {
  if (length === 0) return null;
  const numberAt = (key: Uint8Array): bigint => {
    const bytes = Buffer.alloc(length);
    bytes.set(key.subarray(common));
    return BigInt(`0x${bytes.toString('hex')}`);
  };
  const middle = (numberAt(from) + numberAt(to)) / 2n;
  const tail = Buffer.from(middle.toString(16).padStart(2 * length, '0'), 'hex');
  const key = Buffer.concat([from.subarray(0, common), tail]);
  return Buffer.compare(from, key) < 0 && Buffer.compare(key, to) < 0 ? key : null;
}
