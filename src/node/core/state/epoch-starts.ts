/**
 * Records the log index at which each recent epoch begins. The list is part of the replicated state, so that
 * a replica can look up the epoch of a decided entry that is not, or no longer, in its log.
 * INVARIANT: the list depends only on the decided log, so it is identical on all replicas at the same decided
 * index.
 */

import { asBuffer, readU64, writeU64 } from '../../../common/bytes.ts';
import { assert } from '../../../common/errors.ts';
import { EPOCH_STARTS_MAX } from '../../../common/limits.ts';
import { DamagedRowError } from './layout.ts';

/** Holds the first log index of each of a partition's most recent epochs. */
export class EpochStarts {
  readonly #starts: { readonly index: number; readonly epoch: number }[];

  constructor(starts: readonly { readonly index: number; readonly epoch: number }[] = []) {
    this.#starts = [...starts];
  }

  /** Records that the decided entry at `index` is the first entry of a higher epoch. */
  add(index: number, epoch: number): void {
    const last = this.#starts[this.#starts.length - 1];
    assert(last === undefined || (last.index < index && last.epoch < epoch), 'epochs are recorded in order');
    this.#starts.push({ index, epoch });
    if (this.#starts.length > EPOCH_STARTS_MAX) this.#starts.shift();
  }

  /** Returns the epoch of a decided entry, or undefined if the entry predates all recorded epochs. */
  epochAt(index: number): number | undefined {
    return this.#starts.findLast((start) => start.index <= index)?.epoch;
  }

  /** Returns the index of an epoch's first entry, or undefined if the list does not have the epoch. */
  startOf(epoch: number): number | undefined {
    return this.#starts.find((start) => start.epoch === epoch)?.index;
  }

  /** The epoch of the last decided entry, or 0 if no entry is decided. */
  get lastEpoch(): number {
    return this.#starts.at(-1)?.epoch ?? 0;
  }

  /** Encodes the list as a u64 first index and a u64 epoch for each epoch. */
  encode(): Buffer {
    const buffer = Buffer.allocUnsafe(16 * this.#starts.length);
    for (const [i, { index, epoch }] of this.#starts.entries()) {
      writeU64(buffer, 16 * i, index);
      writeU64(buffer, 16 * i + 8, epoch);
    }
    return buffer;
  }

  /** Decodes the output of `encode`. Throws `DamagedRowError`. */
  static decode(bytes: Uint8Array): EpochStarts {
    const buffer = asBuffer(bytes);
    if (buffer.byteLength % 16 !== 0)
      throw new DamagedRowError('the list of epoch starts has the wrong size');
    const starts: { index: number; epoch: number }[] = [];
    for (let at = 0; at < buffer.byteLength; at += 16) {
      starts.push({ index: readU64(buffer, at), epoch: readU64(buffer, at + 8) });
    }
    return new EpochStarts(starts);
  }
}
