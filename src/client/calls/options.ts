/** The options that each call takes: as types for the compiler, and as names for the check at run time (specs.ts). */

import type { AckLevel } from '../../common/topology.ts';
import type { ReadLevelName } from '../../wire/protocol/index.ts';
import type { Fence } from './fence.ts';
import type { Session } from './session.ts';

/** When a write is acknowledged: on the leader's disk, on a quorum's, or on every voter's. */
export type Ack = 'leader' | 'quorum' | 'all';

/** How a read is answered. */
export type ReadLevel = 'linearizable' | 'quorum' | 'session' | 'stale';

/** Options of every operation. */
export interface CallOptions {
  /** Time of this call with all its retries and any wait for its turn, in ms. */
  readonly timeoutMs?: number;
  /** Ends the wait with CANCELLED. */
  readonly signal?: AbortSignal;
  /** The session that this call belongs to, from `db.session()`; default: one that all other calls of the client share. */
  readonly session?: Session;
}

/** Options of a read. */
export interface ReadOptions extends CallOptions {
  /** How fresh the answer has to be (docs/CONSISTENCY.md); default: `linearizable`. */
  readonly read?: ReadLevel;
  /** Only with `read: 'stale'`: how old the state may be that is shown, ms. */
  readonly maxStalenessMs?: number;
}

/** Options of a write. */
export interface WriteOptions extends CallOptions {
  /** When this write is acknowledged; default: as the keyspace or the client says, else the cluster. */
  readonly ack?: Ack;
}

/** Options of a write that a caller may repeat by a call of its own. */
export interface IdempotentOptions extends WriteOptions {
  /**
   * 1 to 64 bytes (text: as UTF-8) that name this write, among those of keys with the same hash tag: for 24 hours the same call with
   * it resolves with what the first one came to, another one rejects with IDEMPOTENCY_CONFLICT. Not with `ack: 'leader'`.
   */
  readonly idempotencyKey?: string | Uint8Array;
}

/** Options of a write that may depend on a lock. */
export interface FencedOptions extends IdempotentOptions {
  /**
   * Write only while the lock of this fence is held as it was when the fence was given, whatever its holder believes (docs/LOCKS.md). The
   * lock is of the same keyspace, and its name has the same hash tag as the key. Not with `ack: 'leader'`.
   */
  readonly ifFence?: Fence;
}

/** Options of a write that may depend on what the key holds; one condition at most. */
export interface ConditionalOptions extends FencedOptions {
  /** Write only if the key is absent. */
  readonly ifAbsent?: boolean;
  /** Write only if the key has a value. */
  readonly ifExists?: boolean;
  /** Write only if the key holds the value of this version, as `getEntry` or a receipt has told it. */
  readonly ifVersion?: number;
}

/** Options of a put. */
export interface PutOptions extends ConditionalOptions {
  /** The value goes after that time, in ms: at least 1, at most ten years. Default: it stays. */
  readonly ttlMs?: number;
}

/** Options of `putMany` and `update`. */
export interface LivingOptions extends WriteOptions {
  /** The value goes after that time, in ms: at least 1, at most ten years. Default: it stays. */
  readonly ttlMs?: number;
}

/** Options of an increment. */
export interface IncrementOptions extends FencedOptions {
  /** Time to live of the counter, in ms, if this call makes it; one that is there keeps its own. */
  readonly ttlMs?: number;
}

/** Options of an increment without a result. */
export type AddOptions = Omit<IncrementOptions, 'ifFence'>;

/** Options of a change of the time to live. */
export type TouchOptions = Omit<ConditionalOptions, 'ifAbsent' | 'ifFence'>;

/** Options of `lease`, `lock` and `tryLock`. */
export interface LeaseOptions extends CallOptions {
  /** How long it stays when it is not renewed any more, in ms: from 1,000 to 300,000; default 5,000. */
  readonly ttlMs?: number;
}

/** Read levels with their wire names. */
export const READS: Readonly<Record<ReadLevel, ReadLevelName>> = {
  linearizable: 'READ_LINEARIZABLE',
  quorum: 'READ_QUORUM',
  session: 'READ_SESSION',
  stale: 'READ_STALE',
};

/** Acknowledgement levels with their wire names. */
export const ACKS: Readonly<Record<Ack, AckLevel>> = {
  leader: 'ACK_LEADER',
  quorum: 'ACK_QUORUM',
  all: 'ACK_ALL',
};

/** Returns the level, of `READS` or `ACKS`, that has a wire name; undefined: none has. */
export function levelFromWireName<L extends string>(
  levels: Readonly<Record<L, string>>,
  name: string,
): L | undefined {
  for (const level in levels) if (levels[level] === name) return level;
  return undefined;
}

const CALL = ['timeoutMs', 'signal', 'session'];
const WRITE = [...CALL, 'ack'];
const FENCED = [...WRITE, 'idempotencyKey', 'ifFence'];

/** Names of the conditions of a write. */
export const CONDITION_NAMES = ['ifAbsent', 'ifExists', 'ifVersion'];

/** Names of the options, by kind of call. Others are refused, so that a misspelt one is no silent default. */
export const OPTION_NAMES = {
  get: new Set([...CALL, 'read', 'maxStalenessMs']),
  put: new Set([...FENCED, ...CONDITION_NAMES, 'ttlMs']),
  delete: new Set([...FENCED, ...CONDITION_NAMES]),
  increment: new Set([...FENCED, 'ttlMs']),
  touch: new Set([...WRITE, 'idempotencyKey', 'ifExists', 'ifVersion']),
  batch: new Set(FENCED),
  write: new Set(WRITE),
  writeWithTtl: new Set([...WRITE, 'ttlMs']),
  lease: new Set([...CALL, 'ttlMs']),
};

/** What a call has that names no options. */
export const NO_OPTIONS: WriteOptions = {};
