/**
 * Warns if an import writes into a queue, a consumer group or a collection that it cannot leave intact. Their keys
 * refer to each other, so only an export of the whole keyspace, imported into an empty one, is certain to work.
 * INVARIANT: No row is written to a managed keyspace before the import has listed the keyspaces that have keys.
 */

import { type KeyspaceContext, listKeyspaces } from '../../client/features/index.ts';
import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import { type Managed, managedIn } from '../../common/managed-keyspaces.ts';
import { describeManaged, MIXED_KEYS_EFFECTS } from '../shared/index.ts';
import type { ImporterOptions } from './importer.ts';
import type { RunFlags } from './run.ts';

type Put = ImporterOptions['put'];

function recordsWarning({ kind, name }: Managed): string {
  return (
    `warning: --key stores plain keys, which ${describeManaged(kind, [name])} does not recognize; ` +
    'write the records with the SDK, or import them into an ordinary keyspace'
  );
}

function mergeWarning({ kind, name }: Managed): string {
  return (
    `warning: this merges the export into the existing keys of ${describeManaged(kind, [name])}. ` +
    `${MIXED_KEYS_EFFECTS[kind]} Merging is harmless if it only finishes an interrupted import, and no ` +
    `program has used the ${kind} since.`
  );
}

/** Returns the warning for lost writes that are applied to a managed keyspace. */
export function lostWarning({ kind, name }: Managed): string {
  return `warning: this applies lost writes to ${describeManaged(kind, [name])}, which may have changed since. ${MIXED_KEYS_EFFECTS[kind]}`;
}

/** Resolves with the keyspaces that have keys. Never rejects: the import does not depend on the list. */
async function listOccupied(context: KeyspaceContext, warn: RunFlags['warn']): Promise<ReadonlySet<string>> {
  try {
    return new Set(await listKeyspaces(context, {}));
  } catch (error) {
    const reason = error instanceof RingkeepError ? messageWithoutCode(error) : String(error);
    warn(`warning: could not check whether the imported queues, groups and collections exist: ${reason}`);
    return new Set();
  }
}

/** Returns a function that writes rows with `put`, and warns once for each managed keyspace that is at risk. */
export function withMergeWarnings(put: Put, context: KeyspaceContext, { key, warn }: RunFlags): Put {
  const checked = new Set<string>();
  let occupied: Promise<ReadonlySet<string>> | undefined;
  return (row, ttlMs, onDone) => {
    const { keyspace = context.name } = row;
    const managed = checked.has(keyspace) ? null : managedIn(keyspace);
    if (managed === null) return put(row, ttlMs, onDone);
    occupied ??= listOccupied(context, warn);
    occupied
      .then((names) => {
        if (row.lost !== undefined) warn(lostWarning(managed));
        else if (key !== undefined) warn(recordsWarning(managed));
        else if (names.has(keyspace)) warn(mergeWarning(managed));
        checked.add(keyspace);
        put(row, ttlMs, onDone);
      })
      .catch(onDone);
  };
}
