/**
 * Finds the writes with idempotency keys that a restore undoes by overwriting keys. A record names only the hash tag of its
 * write, and the marker of a transaction names no key at all, so the fate of some writes cannot be known.
 * INVARIANT: a record counts as undone only if the restore replaces every key that the cluster has under its hash tag.
 */
import { scanStoredKeys } from '../../client/features/index.ts';
import type { RingkeepClient } from '../../client/index.ts';
import { fromLatin1, toLatin1 } from '../../common/bytes.ts';
import { hashTag } from '../../common/hash.ts';
import { TRANSACTION_MARKER_PREFIX } from '../../common/internal-keys.ts';
import { forEachPartition } from '../pacing/index.ts';
import { type Destination, joinName, type Selection, splitName } from './selection.ts';
import type { RestoredState } from './state.ts';
import { scopeOfRecord } from './step-items.ts';

/** The fate of the writes that a cluster has and a backup lacks. */
export interface UndoneWrites {
  /** The names of the records whose writes are undone. */
  readonly records: readonly string[];
  /** The keyspaces with writes that may be undone in part, so that a retry can neither be dropped nor applied. */
  readonly uncertain: readonly string[];
}

/** Returns the name of a key's hash tag, which is the scope of the records of its writes. */
export function scopeOfKey(name: string): string {
  if (!name.includes('{')) return name;
  const start = 1 + name.charCodeAt(0);
  return name.slice(0, start) + toLatin1(hashTag(fromLatin1(name.slice(start))));
}

async function* namesIn(client: RingkeepClient, { keyspace, prefix }: Destination): AsyncGenerator<string> {
  for await (const { keyBytes } of scanStoredKeys({ ...client.context, name: keyspace }, prefix, {}))
    yield joinName(keyspace, toLatin1(keyBytes));
}

/** Resolves with the fate of the `later` records, and of the transactions' markers in the `occupied` destinations. */
export async function findUndoneWrites(
  client: RingkeepClient,
  { state, selection }: { readonly state: RestoredState; readonly selection: Selection },
  occupied: readonly Destination[],
  later: readonly string[],
): Promise<UndoneWrites> {
  const markers = new Set<string>();
  for (const { keyspace } of occupied.filter(({ prefix }) => prefix === ''))
    for await (const name of namesIn(client, { keyspace, prefix: TRANSACTION_MARKER_PREFIX }))
      markers.add(name);
  if (later.length + markers.size === 0) return { records: [], uncertain: [] };

  const scopes = new Set(later.map(scopeOfRecord));
  const replaced = new Set<string>();
  await forEachPartition(state.partitions, undefined, async (partition) => {
    for await (const rows of state.rows(partition))
      for (const { name, expiresAt } of rows) {
        if (expiresAt !== 0 && expiresAt <= Date.now()) continue;
        const restored = joinName(selection.keyspaceOf(name), selection.keyOf(name));
        markers.delete(restored);
        if (scopes.has(scopeOfKey(restored))) replaced.add(restored);
      }
  });

  const keyspacesOf = (names: Iterable<string>): Set<string> =>
    new Set(Iterator.from(names).map((name) => splitName(name).keyspace));
  const undone = new Set(replaced.values().map(scopeOfKey));
  const mixed = new Set<string>();
  for (const keyspace of keyspacesOf(undone))
    for await (const name of namesIn(client, { keyspace, prefix: '' }))
      if (!replaced.has(name) && undone.has(scopeOfKey(name))) mixed.add(scopeOfKey(name));
  const certain = undone.difference(mixed);
  return {
    records: later.filter((name) => certain.has(scopeOfRecord(name))),
    uncertain: [...keyspacesOf(mixed.union(markers))].sort(),
  };
}
