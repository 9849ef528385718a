/** What a node tells of damage: in the JSON of its status under `damage`, from where `ringkeep status` and `ringkeep damage` show it. */

/** The kinds of files; the label of the metric. */
export const DAMAGE_KINDS = ['table', 'manifest', 'store', 'wal', 'format', 'topology', 'replica'] as const;

/** One thing that was found damaged since the process began. Never a key or a value in it. */
export interface Finding {
  /** When, ms since 1970. */
  readonly at: number;
  readonly kind: (typeof DAMAGE_KINDS)[number];
  /** Below the node's data directory; empty where no single file is known. */
  readonly file: string;
  /** What was wrong, and what was done about it, for people. */
  readonly problem: string;
  readonly action: string;
  /** Those whose replicas have lost something by it. */
  readonly partitions: readonly number[];
}

/** A place among the keys of a partition, which are ordered by the length of their keyspace's name, that name, and their bytes. */
export interface KeyPosition {
  readonly keyspace: string;
  /** Base64. */
  readonly key: string;
}

/** Keys of a partition, `from <= key < to`, of which its only replica does not know what they hold. */
export interface LostRange {
  readonly partition: number;
  /** Null: from the first key on. */
  readonly from: KeyPosition | null;
  /** Null: to the last key. */
  readonly to: KeyPosition | null;
  /** It has no keys of clients, only records of idempotency keys and parts of salted counters; `from` and `to` are null. */
  readonly internal: boolean;
}

/** All that a node knows of damage. */
export interface DamageReport {
  /** The newest ones, oldest first. */
  readonly findings: readonly Finding[];
  /** Partitions whose replicas here were given up, and are not replaced by voters yet. */
  readonly mending: readonly number[];
  /** What is refused until it is given up. */
  readonly lost: readonly LostRange[];
  /** Paths of stores that were set aside, and are still there. */
  readonly setAside: readonly string[];
}

/**
 * Told to controllers as the end of a WAL, by a node whose replicas have no others: it knows that the end is lost, and refuses all their keys.
 * Under another incarnation, as an old copy gets, their partitions would have no replica at all.
 */
export const LOG_END_LOST = Number.MAX_SAFE_INTEGER;
