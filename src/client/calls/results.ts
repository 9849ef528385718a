/** What operations resolve with, as callers see it. The `resultOf` of their specs makes it of an answer. */
import type { Value as WireValue } from '../../wire/protocol/index.ts';

/** What a write returns that ended well. */
export interface Receipt {
  /** False: its condition did not hold, and nothing was written. Always true without a condition. */
  readonly applied: boolean;
  /** Where the key lies, from 0; of an `add` that a sub-counter has taken, where that lies. */
  readonly partition: number;
  /** Epoch of the write; 0 if it was applied by an earlier attempt so far back that its leader has forgotten it. */
  readonly epoch: number;
  /**
   * Index of the write in its partition's log; grows with every write of the key, and concurrent writes of other keys may share it. If it was not applied, the version
   * of the value that was there, 0 for none. 0 also of an `add` that a sub-counter of a salted counter has taken: it wrote no version of
   * its key, that a condition could name.
   */
  readonly version: number;
  /** What held the write when it was acknowledged. */
  readonly durability: 'leader' | 'quorum' | 'all';
  /** An earlier attempt of this very call had been applied; its effect was kept, not repeated. */
  readonly duplicate: boolean;
  /** An earlier call with the same idempotency key was decided; this is what it came to. */
  readonly repeated: boolean;
  /**
   * Only there if the call had `ifFence`. True: the lock is not held any more as it was for that fence, so nothing was written; then `version`
   * tells of the value that was there only if the write's own condition did not hold either.
   */
  readonly fenced?: boolean;
}

/** A value with what is known of it. */
export interface Entry<T = unknown> {
  /** Decoded by the codec that it was stored with. */
  readonly value: T;
  /** Version of the write that produced the value; 0 for a salted counter, which is of no single write. */
  readonly version: number;
  /** Epoch of that write; 0 for a salted counter. */
  readonly epoch: number;
  /** Where the key lies, from 0. */
  readonly partition: number;
  /** When it goes, in ms since 1970 by the clock of the partition's leader; null: it stays. */
  readonly expiresAt: number | null;
  /** Of reads at `stale`: the value has every write that was acknowledged longer before the call than this, ms; else null. */
  readonly stalenessMs: number | null;
}

/** A value as it is stored, or that there is none. */
export type StoredEntry = Omit<WireValue, 'salts'>;

/** What an increment returns: its receipt and the counter after it. */
export interface CounterReceipt extends Receipt {
  /** Rounded if it is beyond 2^53. NaN if it was not applied, which only `ifFence` can bring about: nobody has told it then. */
  readonly value: number;
  /** The same in all of its 64 bits; 0 if it was not applied. */
  readonly exact: bigint;
}

/** One stored row as bytes, with the tag of its codec. */
export interface ScanRow {
  /** Empty: the default keyspace. */
  readonly keyspace: string;
  /** Of text as UTF-8. */
  readonly key: Uint8Array;
  /** As it was encoded; {@link decodeValue} reads it. */
  readonly value: Uint8Array;
  /** One of {@link CODEC_TAGS}, or of a later version; 0: none was given, as by clients in other languages. */
  readonly codec: number;
  /** Version of the write that produced the value; 0 for a salted counter. */
  readonly version: number;
  /** When it goes, in ms since 1970 by the clock of the partition's leader; 0: it stays. */
  readonly expiresAt: number;
}

/** Rows in key order and where the next page starts; an empty cursor is the end. */
export interface ScanPage {
  /** May be empty before the end, where others than those asked for were on the way. */
  readonly rows: ScanRow[];
  /** For {@link PageOptions.cursor}, also when another node leads the partition. */
  readonly cursor: Uint8Array;
  /** Entry of the partition's log that the page is as of. */
  readonly index: number;
  /** Of pages that only count: how many rows there are. */
  readonly count: number;
  /** Of the page that has opened a read view: its id. */
  readonly view: string;
}
