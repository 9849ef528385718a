/**
 * Which keys the undecided end of a log touches. Built only where somebody asks, and from then on kept up by what was
 * appended since the last question.
 * INVARIANT: every entry above the decided index is looked at before an answer; what was truncated is forgotten.
 */

import { toLatin1 } from '../../../common/bytes.ts';
import { changeableKeys, type ReplicaLog } from '../state/index.ts';

/** So many keys may be remembered before those that are decided are looked for and forgotten. */
const TRACKED_KEYS_MIN = 4_096;

/** The keys of one log's undecided entries. */
export class PendingKeys {
  readonly #log: ReplicaLog;
  /** Newest entry by user key (latin1); those at or below the decided index mean nothing. */
  readonly #lastIndexByKey = new Map<string, number>();
  #scannedIndex = 0;
  #truncations = 0;
  #trackedKeysMax = TRACKED_KEYS_MIN;

  constructor(log: ReplicaLog) {
    this.#log = log;
  }

  /** Returns the index of the newest entry above `decidedIndex` that touches the user key; 0: there is none. */
  lastIndexOf(key: Uint8Array, decidedIndex: number): number {
    this.#refresh(decidedIndex);
    const index = this.#lastIndexByKey.get(toLatin1(key)) ?? 0;
    return index > decidedIndex ? index : 0;
  }

  #refresh(decidedIndex: number): void {
    const log = this.#log;
    const isAllDecided = this.#scannedIndex <= decidedIndex;
    const isFull = this.#lastIndexByKey.size > this.#trackedKeysMax;
    if (this.#truncations !== log.truncations || isAllDecided || isFull) {
      this.#lastIndexByKey.clear();
      this.#scannedIndex = decidedIndex;
      this.#truncations = log.truncations;
    }
    for (const entry of log.entriesAbove(this.#scannedIndex))
      for (const key of changeableKeys(entry)) this.#lastIndexByKey.set(toLatin1(key), entry.index);
    this.#scannedIndex = Math.max(this.#scannedIndex, log.lastIndex);
    // Twice as many before the next time: then that is as much work as noting them was.
    if (isFull || isAllDecided)
      this.#trackedKeysMax = Math.max(TRACKED_KEYS_MIN, 2 * this.#lastIndexByKey.size);
  }
}
