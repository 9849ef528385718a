/** One salted key as the leader of its home sees it: what is known of its copies, and what they are to become. */

import type { Replica as ReplicaName } from '../../../common/topology.ts';
import type { CopyOrderKind } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import { type SaltSet, splitUserKey } from '../state/index.ts';

/** One copy of one key. Times are on the core's clock, ms. */
export interface CopyState {
  readonly partition: number;
  /**
   * `dropped`: it can answer nothing, and `token` is that of its next install, if there is one. `sent`: its install is under way. `held`:
   * it is there, or was when its holder answered last. `unknown`: an earlier leader may have installed it.
   */
  state: 'unknown' | 'dropped' | 'sent' | 'held';
  token: string;
  /** Who has answered last, in which epoch of its partition. */
  holder: ReplicaName | null;
  epoch: number;
  lastReplyAt: number;
  /** The order that is not answered yet; 0: none. */
  pendingRequestId: number;
  /** The last one. */
  lastRequestId: number;
  requestKind: CopyOrderKind;
  /** How often it was repeated. */
  retries: number;
  requestedAt: number;
}

/** What a key's copies are to become. */
export interface SetChange {
  readonly set: SaltSet;
  /** Who is told. */
  handles: readonly RequestHandle[];
  /** Of its entry; 0: not appended yet. */
  index: number;
}

export interface SaltedKey {
  /** User key. */
  readonly key: Uint8Array;
  copies: CopyState[];
  /** Salted since it was hot, and no longer than that. */
  automatic: boolean;
  /** The newest entry that may touch the key. */
  lastWriteIndex: number;
  /** When the value that its copies hold expires, in log time; 0: never; null: unknown, since this leader has installed none. */
  expiresAt: number | null;
  /** The newest entry of an earlier leader that changes its set; 0: none. */
  inheritedIndex: number;
  /** No copy is installed before this time. */
  quietUntil: number;
  /** An install is being prepared, until then at most. */
  busyUntil: number;
  change: SetChange | null;
  /** Writes that wait until its copies are gone. */
  waitingWrites: number;
  /** Gets that its copies have answered, as far as they have told. */
  copyReads: number;
}

/** One salted key, as others are told. */
export interface SaltReport {
  readonly keyspace: string;
  readonly key: Uint8Array;
  /** Its home. */
  readonly partition: number;
  readonly automatic: boolean;
  /** `held`: as far as the home knows, it answers reads. */
  readonly copies: readonly { readonly partition: number; readonly held: boolean }[];
  /** Writes that wait for copies to be dropped. */
  readonly waitingWrites: number;
}

/** A key that has no copies yet; no entry from `touchedAt` on is known to touch it. */
export function createSaltedKey(key: Uint8Array, lastWriteIndex: number): SaltedKey {
  const defaults = {
    expiresAt: null,
    inheritedIndex: 0,
    waitingWrites: 0,
    quietUntil: 0,
    busyUntil: 0,
    change: null,
    copyReads: 0,
    automatic: false,
  };
  return { key: Buffer.from(key), copies: [], lastWriteIndex, ...defaults };
}

/** A copy that somebody may have installed. */
export function unknownCopy(partition: number): CopyState {
  const pendingRequestId = {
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
    ...pendingRequestId,
  };
}

/** Where it has copies, or is about to have them. */
export function setOf({ copies, automatic }: SaltedKey): SaltSet {
  return { partitions: copies.map(({ partition }) => partition), automatic, counter: null };
}

/** A copy that nobody has installed. */
export function droppedCopy(partition: number): CopyState {
  return { ...unknownCopy(partition), state: 'dropped' };
}

/** Whether none of its copies can answer. */
export function areAllCopiesDropped({ copies }: SaltedKey): boolean {
  return copies.every(({ state }) => state === 'dropped');
}

/** What others are told of a key. */
export function buildKeyReport(
  { key, copies, automatic, waitingWrites }: SaltedKey,
  partition: number,
): SaltReport {
  const copyReports = copies.map((copy) => ({ partition: copy.partition, held: copy.state === 'held' }));
  return { ...splitUserKey(key), partition, automatic, copies: copyReports, waitingWrites };
}
