/**
 * Declares the leader components that reads can use when their replica is the leader. Reads depend on the
 * hot-key code only through `SaltedReads`, and on transactions only through `LockedReads`.
 */

import type { Salts, Value } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Expiry, Leader, ReadIndex, UrgentExpiry } from '../replication/index.ts';
import type { Lock, NameRange, SubCounterSet } from '../state/index.ts';

/** The operations on salted keys that reads need. */
export interface SaltedReads {
  /** Returns the partitions that hold readable copies of a key, or null if there are none. */
  copiesOf(key: Uint8Array): Salts | null;
  /**
   * Computes the total of a salted counter, or fails the request. `weak` means that the read does not need to
   * be linearizable. `done` receives null if the counter was unsalted or salted again in the meantime; the
   * caller must then repeat the read.
   */
  sum(
    handle: RequestHandle,
    key: Uint8Array,
    set: SubCounterSet,
    weak: boolean,
    done: (sum: Value | null) => void,
  ): void;
}

/** Lets linearizable reads wait for the write locks of transactions. */
export interface LockedReads {
  /**
   * Calls `resume` as soon as the entry that ends `lock` is decided, or fails the request if that takes too
   * long. If the read needs a whole `range` to be free of write locks, the range takes no new ones once the
   * read has waited for a while.
   */
  waitForUnlock(handle: RequestHandle, lock: Lock, resume: () => void, range?: NameRange): void;
}

/** The leader components that reads use. */
export interface LeaderContext {
  readonly leader: Leader;
  readonly readIndex: ReadIndex;
  readonly expiry: Pick<Expiry, 'mayHaveExpired'>;
  readonly urgentExpiry: Pick<UrgentExpiry, 'remove'>;
  readonly salting: SaltedReads;
  readonly transactions: LockedReads;
}
