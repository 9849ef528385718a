/**
 * Which keys the undecided end of a log touches. Built only where somebody asks, and from then on kept up by what was
 * appended since the last question.
 * INVARIANT: every entry above the decided index is looked at before an answer; what was truncated is forgotten.
 */

import { toLatin1 } from '../../../common/bytes.ts';
import { changeableKeys, type ReplicaLog } from '../state/index.ts';

/** So many keys may be remembered before those that are decided are looked for and forgotten. */
const REMEMBERED_MIN = 4_096;

/** The keys of one log's undecided entries. */
export class PendingKeys {
  readonly #log: ReplicaLog;
  /** Newest entry by user key (latin1); those at or below the decided index mean nothing. */
  readonly #newest = new Map<string, number>();
  #upTo = 0;
  #truncations = 0;
  #rememberedMax = REMEMBERED_MIN;

  constructor(log: ReplicaLog) {
    this.#log = log;
  }

  /** Returns the index of the newest entry above `decidedIndex` that touches the user key; 0: there is none. */
  newestOf(key: Uint8Array, decidedIndex: number): number {
    this.#keepUp(decidedIndex);
    const index = this.#newest.get(toLatin1(key)) ?? 0;
    return index > decidedIndex ? index : 0;
  }

  #keepUp(decidedIndex: number): void {
    const log = this.#log;
    const isPast = this.#upTo <= decidedIndex;
    const isFull = this.#newest.size > this.#rememberedMax;
    if (this.#truncations !== log.truncations || isPast || isFull) {
      this.#newest.clear();
      this.#upTo = decidedIndex;
      this.#truncations = log.truncations;
    }
    for (const entry of log.entriesAbove(this.#upTo))
      for (const key of changeableKeys(entry)) this.#newest.set(toLatin1(key), entry.index);
    this.#upTo = Math.max(this.#upTo, log.lastIndex);
    // Twice as many before the next time: then that is as much work as noting them was.
    if (isFull || isPast) this.#rememberedMax = Math.max(REMEMBERED_MIN, 2 * this.#newest.size);
  }
}
