/**
 * Defines the state that the leader of a salted key's own partition keeps for the key: the known state of
 * each of its copies on other leaders, and any pending change to the partitions that hold them.
 */

import { ownCopy } from '../../../common/bytes/bytes.ts';
import type { Replica as ReplicaName } from '../../../common/cluster/topology.ts';
import type { CopyOrderKind } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import { type SaltSet, splitUserKey } from '../state/index.ts';

/**
 * The state of one copy of a key on another leader, as the leader of the key's own partition knows it. Times are in ms
 * on the core's clock.
 */
export interface CopyState {
  readonly partition: number;
  /**
   * The state of the copy, as far as the leader of the key's own partition knows:
   * - `dropped`: it cannot serve reads. `token`, if not empty, is the single-use token for its next install.
   * - `sent`: its install request is in flight.
   * - `held`: it was installed when the leader that holds it last replied.
   * - `unknown`: an earlier leader may have installed it.
   */
  state: 'unknown' | 'dropped' | 'sent' | 'held';
  token: string;
  /**
   * The leader of the copy's partition that last replied to a request to drop the copy, or null if none has.
   * `epoch` is the latest known epoch of the copy's partition.
   */
  holder: ReplicaName | null;
  epoch: number;
  lastReplyAt: number;
  /** Id of the unanswered request for this copy, or 0 if there is none. */
  pendingRequestId: number;
  /** Id of the most recent request for this copy, answered or not. */
  lastRequestId: number;
  requestKind: CopyOrderKind;
  /** Number of times that the current request to drop the copy has been resent. */
  retries: number;
  requestedAt: number;
}

/** A pending change to the set of partitions that hold a key's copies. */
export interface SetChange {
  readonly set: SaltSet;
  /** Client requests that are answered when the change is decided. */
  handles: readonly RequestHandle[];
  /** Log index of the change's entry, or 0 if it has not been appended yet. */
  index: number;
}

export interface SaltedKey {
  /** The user key, which includes the keyspace. */
  readonly key: Uint8Array;
  copies: CopyState[];
  /**
   * True if the key was salted automatically because it was hot (salt-policy.ts). It is then unsalted when it
   * is no longer hot.
   */
  automatic: boolean;
  /** Index of the newest log entry that may change the key. */
  lastWriteIndex: number;
  /**
   * Expiry time of the value in the copies, in log time. 0 if it never expires. Null if unknown, because this
   * leader has not installed a copy yet.
   */
  expiresAt: number | null;
  /**
   * Index of the newest undecided entry inherited from an earlier leader that changes the key's set of
   * copies, or 0 if there is none.
   */
  inheritedIndex: number;
  /**
   * No copy of the key is installed before this time. It is postponed by a write, an expiry or a refused
   * install.
   */
  installNotBefore: number;
  /**
   * While the leader confirms its leadership and reads the value in order to install copies, no second
   * attempt starts before this time. Otherwise it is 0 or a past time.
   */
  installInProgressUntil: number;
  change: SetChange | null;
  /** Number of writes waiting for the key's copies to be dropped. */
  waitingWrites: number;
  /**
   * Number of gets that the key's copies have served, as reported by the leaders that hold them, since
   * salt-policy.ts last collected the count.
   */
  copyReads: number;
}

/** The status report of one salted key. */
export interface SaltReport {
  readonly keyspace: string;
  readonly key: Uint8Array;
  /** The partition that the key hashes to. */
  readonly partition: number;
  readonly automatic: boolean;
  /**
   * The key's copies. `held` is true if the copy serves reads, as far as the leader of the key's own
   * partition knows.
   */
  readonly copies: readonly { readonly partition: number; readonly held: boolean }[];
  /** Number of writes waiting for the key's copies to be dropped. */
  readonly waitingWrites: number;
}

/** Creates the state of a key that has no copies yet. No entry after `lastWriteIndex` may touch the key. */
export function createSaltedKey(key: Uint8Array, lastWriteIndex: number): SaltedKey {
  const defaults = {
    expiresAt: null,
    inheritedIndex: 0,
    waitingWrites: 0,
    installNotBefore: 0,
    installInProgressUntil: 0,
    change: null,
    copyReads: 0,
    automatic: false,
  };
  return { key: ownCopy(key), copies: [], lastWriteIndex, ...defaults };
}

/** Creates the state of a copy that an earlier leader may have installed. */
export function unknownCopy(partition: number): CopyState {
  const requestFields = {
    pendingRequestId: 0,
    lastRequestId: 0,
    requestKind: 'COPY_DROP' as const,
    retries: 0,
    requestedAt: 0,
  };
  return {
    partition,
    state: 'unknown',
    token: '',
    holder: null,
    epoch: 0,
    lastReplyAt: Number.NEGATIVE_INFINITY,
    ...requestFields,
  };
}

/** Returns the set of partitions in which a key has copies or is about to get them. */
export function setOf({ copies, automatic }: SaltedKey): SaltSet {
  return { partitions: copies.map(({ partition }) => partition), automatic, counter: null };
}

/** Creates the state of a copy that is known not to be installed. */
export function droppedCopy(partition: number): CopyState {
  return { ...unknownCopy(partition), state: 'dropped' };
}

/** Returns whether all copies of a key are dropped, so that none can serve reads. */
export function areAllCopiesDropped({ copies }: SaltedKey): boolean {
  return copies.every(({ state }) => state === 'dropped');
}

/** Builds the status report of a key that has copies. */
export function buildKeyReport(
  { key, copies, automatic, waitingWrites }: SaltedKey,
  partition: number,
): SaltReport {
  const copyReports = copies.map((copy) => ({ partition: copy.partition, held: copy.state === 'held' }));
  return { ...splitUserKey(key), partition, automatic, copies: copyReports, waitingWrites };
}
