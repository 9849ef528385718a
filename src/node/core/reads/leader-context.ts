/**
 * What reads have at hand where their replica leads. They know hot keys by `SaltedReads` alone.
 */

import type { Salts, Value } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Leader, ReadIndex } from '../replication/index.ts';
import type { SubCounterSet } from '../state/index.ts';

/** What a read has to ask about salted keys. */
export interface SaltedReads {
  /** Where a key can be read as well; null: nowhere. */
  copiesOf(key: Uint8Array): Salts | null;
  /**
   * Sums a salted counter up, or ends the request with an error. `weak`: it need not be linearizable. `done` gets null if the counter
   * is not salted any more, or anew: it is to be read again.
   */
  sum(
    handle: RequestHandle,
    key: Uint8Array,
    set: SubCounterSet,
    weak: boolean,
    done: (sum: Value | null) => void,
  ): void;
}

/** The parts of a leadership that reads use. */
export interface LeaderContext {
  readonly leader: Leader;
  readonly readIndex: ReadIndex;
  readonly salting: SaltedReads;
}
