/**
 * Decides which lost writes of format 4 an import leaves out. That format marks neither transactions nor leases, so these
 * rules judge single rows, and approximate those of lost-rules.ts.
 */

import { NameTable } from '../backup/index.ts';
import { nameOf } from '../client/contention/index.ts';
import type { KeyspaceContext } from '../client/context/index.ts';
import type { Ack } from '../client/index.ts';
import { toLatin1 } from '../common/bytes/bytes.ts';
import { RingkeepError } from '../common/errors.ts';
import { managedIn } from '../common/keyspaces/managed-keyspaces.ts';
import { LEASE_TTL_MS_MAX } from '../common/limits.ts';
import { CODEC_COUNTER } from '../common/text/text.ts';
import { describeManaged } from '../environment/index.ts';
import type { Row } from './export-row.ts';
import { type ImporterOptions, WITHHELD } from './importer.ts';
import type { Input } from './input.ts';
import { isCollectionRow } from './lost-collections.ts';
import { digestOf, isLockRow, isMarker, type LostChoices } from './lost-rules.ts';
import { commit, type Dating, itemOf, readDating } from './lost-target.ts';
import { describeGuarded, describeHazard, isGuarded } from './merge-rules.ts';
import type { TargetFlags } from './target-keyspace.ts';

const GUIDE = 'docs/reference/standby.md#lost-writes';
const LEASES =
  'warning: lost writes of locks and leases are left out, because these may have other holders by now';

/** The kinds of lines that an import leaves out of a whole file. Any other line may belong to the same transaction as one of those. */
export interface Omissions {
  /** True if the import leaves out lines of a queue, a group or another keyspace. */
  readonly hasEffects: boolean;
  /** True if one of them may have completed a message, which is therefore delivered again. */
  readonly hasCompletions: boolean;
}

/** The options that affect these rules. */
export interface WithholdingFlags extends TargetFlags, LostChoices {
  readonly omissions?: Omissions;
}

/** Reads an input to its end, and resolves with what an import leaves out. */
export async function findOmissions(input: Input, { fromKeyspace }: TargetFlags): Promise<Omissions> {
  const found = { hasEffects: false, hasCompletions: false };
  for await (const line of input.lines) {
    try {
      const row = input.rowOf(line);
      if (row?.lost === undefined || row.keyspace === fromKeyspace) continue;
      const kind = managedIn(row.keyspace!)?.kind;
      const key = toLatin1(row.key);
      found.hasEffects ||= fromKeyspace !== undefined || kind === 'queue' || kind === 'group';
      found.hasCompletions ||= kind === 'group' && key.startsWith('offset:');
      found.hasCompletions ||=
        kind !== undefined && row.lost === 'delete' && /^schedule:\{\d+\}:claim:/.test(key);
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      found.hasEffects = true;
    }
  }
  return found;
}

/** Returns the warning for a row that must be left out, or null if the row may be written. */
export function whyWithheld(
  row: Row,
  { fromKeyspace, omissions, mergeManaged }: WithholdingFlags,
): string | null {
  if (row.lost === undefined) return null;
  const remainingMs = row.expiresAt - Date.now();
  if (isLockRow(row)) return LEASES;
  if (remainingMs > 0 && remainingMs <= LEASE_TTL_MS_MAX)
    return 'warning: lost writes that expire within 5 minutes are left out, because they may be leases';
  if (omissions?.hasEffects && isMarker(row))
    return `warning: idempotency keys are left out, because this file does not show whether their transactions are imported whole; a retry applies them again (see ${GUIDE})`;
  if (isCollectionRow(row) && !mergeManaged)
    return `warning: lost writes of ${describeGuarded(row.keyspace!)} are left out, because this file does not mark transactions, so its indexes could break; write the documents with the SDK, or pass --merge-managed`;
  const managed = fromKeyspace === undefined ? managedIn(row.keyspace ?? '') : null;
  if (managed === null && omissions?.hasCompletions && row.codec === CODEC_COUNTER)
    return `warning: lost writes of counters are left out, because this file does not show which of them belong to messages that are delivered again; add the others yourself (see ${GUIDE})`;
  if (managed === null || managed.kind === 'collection') return null;
  const reason =
    managed.kind === 'queue'
      ? 'they can damage a queue that is in use; send its lost messages again'
      : 'its offsets belong to the former primary';
  return `warning: lost writes of ${describeManaged(managed.kind, [managed.name])} are left out, because ${reason}. This file does not mark transactions, so their other writes are imported (see ${GUIDE})`;
}

/** Returns a function that writes rows with `put`. It writes a lost one itself, unless its key has a newer value that must stay. */
export function withLostWrites(
  put: ImporterOptions['put'],
  context: KeyspaceContext,
  { ack, warn, overwrite }: LostChoices & { readonly ack?: Ack; readonly warn: (message: string) => void },
): ImporterOptions['put'] {
  let dating: Promise<Dating> | undefined;
  /** The digests of the values that this run has written. */
  const written = new NameTable();
  const write = async (row: Row): Promise<typeof WITHHELD | undefined> => {
    const { keyspace = context.name, key } = row;
    const name = nameOf(keyspace, key);
    dating ??= readDating(context);
    const date = await dating;
    const isWritten = await commit(context, ack, async (attempt) => {
      const present = date(key, await attempt.get(keyspace, key));
      const isNewer = present?.mayBeNew && written.get(name) !== digestOf(present);
      if (isNewer && (!overwrite || present.expiresAt !== 0)) return false;
      attempt.write(itemOf(row, keyspace, Date.now()));
      return true;
    });
    if (isWritten) written.set(name, digestOf(row));
    if (isWritten && isGuarded(keyspace)) warn(`warning: this ${describeHazard(keyspace, 'part')}`);
    if (isWritten) return undefined;
    warn(
      'warning: lost writes are left out where their keys have newer values; --overwrite replaces those that do not expire, and so cannot be leases',
    );
    return WITHHELD;
  };
  return (row, ttlMs, onDone) => {
    if (row.lost === undefined) put(row, ttlMs, onDone);
    else write(row).then(onDone, onDone);
  };
}
