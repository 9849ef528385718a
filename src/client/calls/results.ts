/**
 * Defines the result types that operations resolve with. The `resultOf` function of an operation's spec
 * builds the result from the reply.
 */
import type { Value as WireValue } from '../../wire/protocol/index.ts';

/** The result of a write that completed without an error. */
export interface Receipt {
  /** False if the write's condition did not hold and nothing was written. Always true without a condition. */
  readonly applied: boolean;
  /**
   * The key's partition, numbered from 0. For an `add` accepted by a sub-counter, the sub-counter's
   * partition.
   */
  readonly partition: number;
  /**
   * The epoch of the write. 0 if an earlier attempt applied the write so long ago that the leader no longer
   * knows its epoch.
   */
  readonly epoch: number;
  /**
   * The index of the write in its partition's log. It increases with every write of the key, and concurrent
   * writes of other keys may share it. If the write was not applied, this is the version of the existing
   * value, or 0 if the key is absent. It is also 0 for an `add` accepted by a sub-counter of a salted
   * counter, because that creates no version of the key that a condition could refer to.
   */
  readonly version: number;
  /** Which replicas had stored the write when it was acknowledged. */
  readonly durability: 'leader' | 'quorum' | 'all';
  /**
   * True if an earlier attempt of this same call had already been applied. The write was not applied twice.
   */
  readonly duplicate: boolean;
  /**
   * True if an earlier call with the same idempotency key had already been executed. This receipt is then the
   * result of that call.
   */
  readonly repeated: boolean;
  /**
   * Present only if the call had `ifFence`. True if the lock was no longer held under that fence, so nothing
   * was written. In that case, `version` is the existing value's version only if the write's own condition
   * also failed.
   */
  readonly fenced?: boolean;
}

/** A value with its metadata. */
export interface Entry<T = unknown> {
  /** The value, decoded by the codec that it was stored with. */
  readonly value: T;
  /**
   * The version of the write that produced the value. 0 for a salted counter, whose value does not come from
   * a single write.
   */
  readonly version: number;
  /** The epoch of the write that produced the value. 0 for a salted counter. */
  readonly epoch: number;
  /** The key's partition, numbered from 0. */
  readonly partition: number;
  /**
   * The expiry time, in ms since 1970 on the clock of the partition's leader. Null if the value never
   * expires.
   */
  readonly expiresAt: number | null;
  /**
   * For a read at level `stale`, an upper bound on the staleness in ms: the value reflects every write that
   * was acknowledged more than this long before the call. Null for other levels.
   */
  readonly stalenessMs: number | null;
}

/**
 * The undecoded result of a get: the stored bytes and their metadata, or `found: false` for an absent key.
 */
export type StoredEntry = Omit<WireValue, 'salts' | 'expired'>;

/** The result of an increment: its receipt and the counter's new value. */
export interface CounterReceipt extends Receipt {
  /**
   * The counter's new value. Reading it throws if it is beyond 2^53; use `exact` for such counters. NaN if the
   * increment was not applied, which can happen only with `ifFence`; the reply then contains no value.
   */
  readonly value: number;
  /** The counter's new value with full 64-bit precision. 0 if the increment was not applied. */
  readonly exact: bigint;
}

/** One stored row as bytes, with the tag of its codec. */
export interface ScanRow {
  /** The row's keyspace. Empty for the default keyspace. */
  readonly keyspace: string;
  /** The key's bytes. String keys are encoded as UTF-8. */
  readonly key: Uint8Array;
  /** The encoded value. Use {@link decodeValue} to decode it. */
  readonly value: Uint8Array;
  /**
   * The codec tag: one of {@link CODEC_TAGS}, or a tag added by a later version. 0 if the writer set none, as
   * with clients in other languages.
   */
  readonly codec: number;
  /** Version of the write that produced the value; 0 for a salted counter. */
  readonly version: number;
  /** The expiry time, in ms since 1970 on the clock of the partition's leader. 0 if the row never expires. */
  readonly expiresAt: number;
}

/**
 * One page of a scan: rows in key order and the cursor of the next page. An empty cursor marks the last page.
 */
export interface ScanPage {
  /**
   * The rows of this page. A short or empty page need not be the last: it may end before a key that a
   * transaction has locked.
   */
  readonly rows: ScanRow[];
  /**
   * The position of the next page, to pass as {@link PageOptions.cursor}. It remains valid after a leader
   * change.
   */
  readonly cursor: Uint8Array;
  /** The index in the partition's log at which the page was read. */
  readonly index: number;
  /** The number of rows that this page covers, if the scan requested only a count instead of the rows. */
  readonly count: number;
  /** The id of the read view, if this page's request opened one. */
  readonly view: string;
}
