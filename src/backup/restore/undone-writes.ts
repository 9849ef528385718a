/**
 * Finds the writes with idempotency keys that a restore undoes by replacing some keys. A record names only the hash tag of its
 * write, and the marker of a transaction names no key and no keyspace, so the fate of some writes cannot be known.
 * INVARIANT: a record counts as undone only if the restore replaces every key that the cluster has under its hash tag.
 */

import type { RingkeepClient } from '../../client/index.ts';
import { scanStoredKeys } from '../../client/stored-values/index.ts';
import { fromLatin1, toLatin1 } from '../../common/bytes/bytes.ts';
import { hashTag } from '../../common/cluster/hash.ts';
import { TRANSACTION_MARKER_PREFIX } from '../../common/keyspaces/internal-keys.ts';
import type { BackupRow } from '../../wire/protocol/index.ts';
import { collapseChanges, deletionOf, NameTable } from '../files/index.ts';
import { forEachPartition } from '../pacing/index.ts';
import { difference } from './difference.ts';
import { type Destination, joinName, Selection, splitName } from './selection.ts';
import type { RestoredState } from './state.ts';
import { scopeOfRecord } from './step-items.ts';

/** The data that a restore writes, and its destination. */
export interface Replacement {
  readonly client: RingkeepClient;
  readonly state: RestoredState;
  readonly selection: Selection;
}

/** The fates of a hash tag. The restore leaves its records, because it replaces none of its keys, or not all. */
const KEPT = 0;
/** It replaces keys under the tag. */
const CHANGED = 1;
/** It replaces no key under the tag, but deletes the prefix in which the tag lies. */
const EMPTIED = 2;

function isUndone(fate: number | undefined): boolean {
  return fate === CHANGED || fate === EMPTIED;
}

/** Returns the name of a key's hash tag, which is the scope of the records of its writes. */
export function scopeOfKey(name: string): string {
  if (!name.includes('{')) return name;
  const start = 1 + name.charCodeAt(0);
  return name.slice(0, start) + toLatin1(hashTag(fromLatin1(name.slice(start))));
}

/** Returns whether a row has not expired. */
export function isLive({ expiresAt }: BackupRow): boolean {
  return expiresAt === 0 || expiresAt > Date.now();
}

async function* namesIn(client: RingkeepClient, { keyspace, prefix }: Destination): AsyncGenerator<string> {
  for await (const { keyBytes } of scanStoredKeys({ ...client.context, name: keyspace }, prefix, {}))
    yield joinName(keyspace, toLatin1(keyBytes));
}

/** Resolves with whether a keyspace of the cluster has the marker of a transaction that the restored state lacks. */
export async function hasLaterMarker(
  { client, state, selection }: Replacement,
  keyspace: string,
): Promise<boolean> {
  const prefix = TRANSACTION_MARKER_PREFIX;
  const isFilled = selection.destination?.keyspace === keyspace && selection.destination.prefix === '';
  const markers = new Selection({
    keyspace: isFilled ? (selection.options.keyspace ?? '') : keyspace,
    prefix,
  });
  async function* existing(): AsyncGenerator<BackupRow[]> {
    for await (const name of namesIn(client, { keyspace, prefix })) yield [deletionOf(name)];
  }
  async function* read(image: number): AsyncGenerator<{ name: string }[]> {
    for await (const rows of state.rows(image, markers))
      yield rows.filter(isLive).map(({ name }) => ({ name: joinName(keyspace, markers.keyOf(name)) }));
  }
  for await (const _ of difference(existing(), { partitionOf: (name) => state.imageOf(name), read }))
    return true;
  return false;
}

/**
 * Passes the names of those `later` records whose writes are undone to `onUndone`, in batches. The restore deletes all keys of
 * `cleaned`, and overwrites others. Resolves with the keyspaces that have writes which may be undone in part, so that a retry can
 * neither be dropped nor applied.
 */
export async function findUndoneWrites(
  { client, state, selection }: Replacement,
  cleaned: Destination | null,
  later: AsyncIterable<readonly BackupRow[]>,
  onUndone: (names: readonly string[]) => Promise<void>,
): Promise<Set<string>> {
  using fates = new NameTable();
  using replaced = new NameTable();
  const records = state.openSorter();
  const emptied = cleaned && new Selection(cleaned);
  const [touched, uncertain] = [new Set<string>(), new Set<string>()];
  let count = 0;
  for await (const rows of later) {
    count += rows.length;
    for (const { name } of rows) {
      const scope = scopeOfRecord(name);
      // The key of a write may have been deleted since.
      const isEmptied = emptied?.has(scope) ?? false;
      fates.set(scope, isEmptied ? EMPTIED : KEPT);
      if (isEmptied) touched.add(splitName(scope).keyspace);
      records.add(0, deletionOf(name));
    }
    await records.spillIfFull();
  }
  if (count === 0) return uncertain;

  const replace = (name: string): void => {
    const scope = scopeOfKey(name);
    if (!fates.has(scope)) return;
    fates.set(scope, CHANGED);
    replaced.add(name);
    touched.add(splitName(scope).keyspace);
  };
  await forEachPartition(state.partitions, undefined, async (partition) => {
    for await (const rows of state.rows(partition))
      for (const { name } of rows.filter(isLive))
        replace(joinName(selection.keyspaceOf(name), selection.keyOf(name)));
  });
  if (cleaned !== null) for await (const name of namesIn(client, cleaned)) replace(name);

  for (const keyspace of touched)
    for await (const name of namesIn(client, { keyspace, prefix: '' })) {
      const scope = scopeOfKey(name);
      const fate = fates.get(scope);
      if (!isUndone(fate) || replaced.has(name)) continue;
      fates.set(scope, KEPT);
      if (fate === CHANGED) uncertain.add(keyspace);
    }
  await records.finish();
  for await (const rows of collapseChanges(records.sources(0)))
    await onUndone(rows.map(({ name }) => name).filter((name) => isUndone(fates.get(scopeOfRecord(name)))));
  await records.close();
  return uncertain;
}
