/**
 * Decides which lost transactions an import leaves out (docs/reference/standby.md#lost-writes). The new primary is in use:
 * its leases have other holders, it delivers messages again, and programs have repeated their calls there.
 * INVARIANT: a transaction is accepted only if it is whole, and all transactions that it follows were imported.
 */
import { NameTable } from '../backup/index.ts';
import { nameOf } from '../client/contention/index.ts';
import { toLatin1 } from '../common/bytes/bytes.ts';
import { crc32c } from '../common/bytes/crc32c.ts';
import {
  FENCE_PREFIX,
  LOAD_LEASE_PREFIX,
  LOCK_PREFIX,
  TRANSACTION_MARKER_PREFIX,
} from '../common/keyspaces/internal-keys.ts';
import { managedIn } from '../common/keyspaces/managed-keyspaces.ts';
import { CODEC_COUNTER } from '../common/text/text.ts';
import type { Row } from './export-row.ts';
import { catalogRowOf, indexesWhole, isCollectionRow, putsDocument } from './lost-collections.ts';
import type { LostTransaction, MarkedRow } from './lost-input.ts';
import type { TargetFlags } from './target-keyspace.ts';

const LOCK_PREFIXES = [LOCK_PREFIX, FENCE_PREFIX, LOAD_LEASE_PREFIX];

/** Why transactions are left out, and what the user can do. */
export const CAUSES = {
  incomplete: 'some of their lines were removed, damaged or moved. To import them, use the original lines',
  selector: 'they also wrote to other keyspaces. To import them, omit --from-keyspace',
  lease:
    'they took, renewed or released locks, leases or similar short-lived keys, which may have other holders by now. Nothing is to be done',
  queue:
    'they changed queues, which have moved on. Messages whose completion was lost are delivered again. Repeat the calls that sent messages',
  group: "they changed consumer groups, whose offsets belong to the former primary. Handle each group's gap",
  repeated: 'programs have repeated them here with the same idempotency key. Nothing is to be done',
  retry:
    'they are increments with idempotency keys, and a retry would count twice. Repeat the calls, or import the file again 24 hours after them',
  changed:
    'their keys have changed here since the promotion. Compare the values, and write what is missing. --overwrite replaces those that are plain values',
  indexes:
    'their documents may have been deleted here, or their collections have other indexes now. Write the documents with the SDK',
  dependent:
    'they overwrote keys of transactions that were left out or removed, and may contain their effects. Compare the values, and write what is missing',
  refused: 'the cluster has refused them, for the reasons above. Write them in smaller parts',
} as const;

/** Why a transaction is left out. */
export type Cause = keyof typeof CAUSES;

/** The causes that leave nothing missing. */
export const HARMLESS_CAUSES: readonly Cause[] = ['lease', 'repeated'];

/** The options with which the user accepts what the rules would leave out. */
export interface LostChoices {
  /** Replaces plain values that are newer. */
  readonly overwrite?: boolean;
  /** Writes into queues, groups and collections even if that can break them. */
  readonly mergeManaged?: boolean;
}

/** The value that the cluster has under a key. */
export interface Present extends Pick<Row, 'value' | 'codec' | 'expiresAt'> {
  /** False only if the value is certainly from before the promotion. */
  readonly mayBeNew: boolean;
}

function hasPrefix({ key }: Row, prefix: string): boolean {
  return toLatin1(key.subarray(0, prefix.length)) === prefix;
}

/** Returns whether a row belongs to a lock, or to the lease of a load. */
export function isLockRow(row: Row): boolean {
  return LOCK_PREFIXES.some((prefix) => hasPrefix(row, prefix));
}

/** Returns whether a row records the idempotency key of a transaction. */
export function isMarker(row: Row): boolean {
  return row.lost === 'put' && hasPrefix(row, TRANSACTION_MARKER_PREFIX);
}

/** Returns a number that tells apart the contents of a key. A deletion has -1. */
export function digestOf({ value, codec, lost }: Pick<Row, 'value' | 'codec' | 'lost'>): number {
  return lost === 'delete' ? -1 : crc32c(value, codec);
}

function nameOfRow({ keyspace, key }: MarkedRow): string {
  return nameOf(keyspace, key);
}

function messagingKindOf({ keyspace }: MarkedRow): 'queue' | 'group' | null {
  const kind = managedIn(keyspace)?.kind ?? null;
  return kind === 'collection' ? null : kind;
}

/** Returns why a transaction is left out whatever the cluster has, or null. */
export function whyUnsafe(
  { rows, isWhole }: LostTransaction,
  { fromKeyspace }: TargetFlags,
  now: number,
): Cause | null {
  if (!isWhole) return 'incomplete';
  if (rows.some((row) => row.origin.kind === 'lease' || isLockRow(row))) return 'lease';
  const messaging = rows.find((row) => row.keyspace !== fromKeyspace && messagingKindOf(row) !== null);
  if (messaging !== undefined) return messagingKindOf(messaging);
  if (fromKeyspace !== undefined && rows.some(({ keyspace }) => keyspace !== fromKeyspace)) return 'selector';
  const countsAgain = ({ codec, origin }: MarkedRow): boolean =>
    codec === CODEC_COUNTER && (origin.onceUntil ?? 0) > now;
  return rows.some(countsAgain) ? 'retry' : null;
}

/** Judges the transactions of one file. Call `survey` with all of them, and then `whyLeftOut` with each in its order. */
export class LostRules {
  /** The keys that a retry or a redelivery may have written on the new primary. */
  readonly #contested = new NameTable();
  /** The ids of the transactions that this run or an earlier one has imported. */
  readonly #imported = new NameTable();
  /** The digests of the values that the import has last written to each key. */
  readonly #written = new NameTable();

  readonly #choices: LostChoices;

  constructor(choices: LostChoices) {
    this.#choices = choices;
  }

  /** Notes the ids of the transactions that earlier runs have imported. */
  noteReceipts(ids: Iterable<string>): void {
    for (const id of ids) this.#imported.add(id);
  }

  /** Notes the keys of a transaction that can take effect on the new primary without the import. */
  survey({ rows, isWhole }: LostTransaction): void {
    const mayRecur = (row: MarkedRow): boolean =>
      row.origin.kind === 'once' || isMarker(row) || messagingKindOf(row) !== null;
    if (!isWhole || rows.some(mayRecur)) for (const row of rows) this.#contested.add(nameOfRow(row));
  }

  isImported({ id }: LostTransaction): boolean {
    return this.#imported.has(id);
  }

  /** Notes that the cluster has a transaction, from this run or an earlier one. */
  noteImported({ id, rows }: LostTransaction): void {
    this.#imported.add(id);
    for (const row of rows) this.#written.set(nameOfRow(row), digestOf(row));
  }

  /**
   * Returns why each of some transactions is left out, or null if it is to be imported with the others. They have passed
   * `whyUnsafe`. `presentOf` returns what the cluster has before them, also for the catalogs of their collections.
   * This method changes nothing.
   */
  whyLeftOut(
    transactions: readonly LostTransaction[],
    presentOf: (row: MarkedRow) => Present | null,
  ): (Cause | null)[] {
    const [accepted, ownKeys] = [new Set<string>(), new Set<string>()];
    const isMissing = (id: string | undefined): boolean =>
      id !== undefined && !accepted.has(id) && !this.#imported.has(id);
    return transactions.map(({ id, rows }) => {
      const others = rows.filter((row) => !ownKeys.has(nameOfRow(row)));
      if (others.some((row) => isMarker(row) && presentOf(row) !== null)) return 'repeated';
      if (rows.some(({ origin }) => isMissing(origin.follows))) return 'dependent';
      if (others.some((row) => this.#mustKeep(row, presentOf(row)))) return 'changed';
      if (!this.#choices.mergeManaged && others.some((row) => this.#breaksIndexes(row, rows, presentOf)))
        return 'indexes';
      accepted.add(id);
      for (const row of rows) ownKeys.add(nameOfRow(row));
      return null;
    });
  }

  /** Returns whether a value may have been written since the promotion, and not by an import. */
  #isNewer(row: MarkedRow, present: Present): boolean {
    const written = this.#written.get(nameOfRow(row));
    return written === undefined ? present.mayBeNew : written !== digestOf(present);
  }

  /** Returns whether a row, with the other `rows` of its transaction, would leave a document without its index entries. */
  #breaksIndexes(
    row: MarkedRow,
    rows: readonly MarkedRow[],
    presentOf: (row: MarkedRow) => Present | null,
  ): boolean {
    const catalog = isCollectionRow(row) ? presentOf(catalogRowOf(row)) : null;
    if (catalog === null) return false;
    if (this.#isNewer(catalogRowOf(row), catalog)) return true;
    return putsDocument(row) && presentOf(row) === null && !indexesWhole(row, rows, catalog.value);
  }

  /** Returns whether a row would overwrite a newer value that must stay. */
  #mustKeep(row: MarkedRow, present: Present | null): boolean {
    const name = nameOfRow(row);
    const written = this.#written.get(name);
    const isTouch = row.origin.kind === 'touch';
    if (present === null) return isTouch && written === undefined;
    if (!this.#isNewer(row, present)) return false;
    if (!this.#choices.overwrite) return true;
    // Any value that expires may be a lease.
    if (isTouch || present.expiresAt !== 0 || present.codec === CODEC_COUNTER) return true;
    return this.#contested.has(name) || managedIn(row.keyspace) !== null;
  }
}
