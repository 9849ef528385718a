/**
 * Writes documents together with their index entries. The puts and deletes of a transaction are collected until
 * it next reads the collection or commits. They are then applied as one set, so documents can swap unique values.
 * INVARIANT: a write adds the entries that only the new document has, and removes those that only the old one has.
 * INVARIANT: a write neither takes nor removes an exclusive entry that belongs to another document.
 */

import { isUint8Array } from 'node:util/types';
import { NO_BYTES, toLatin1 } from '../../common/bytes.ts';
import { managedIn } from '../../common/managed-keyspaces.ts';
import { CODEC_TAGS, EncodedValue, encodeItem, invalid } from '../calls/index.ts';
import { warnOnce } from '../engine/index.ts';
import type { KeyspaceContext } from '../features/index.ts';
import type { Attempt } from '../transactions/index.ts';
import {
  type Catalog,
  checkUpToDate,
  findUnenforced,
  readOrProposeCatalog,
  writeCatalog,
} from './catalog.ts';
import type { Definition } from './definitions.ts';
import {
  describeDuplicate,
  describeRefusal,
  entriesOf,
  type IndexEntry,
  uniqueViolation,
} from './entries.ts';
import { CATALOG_KEY, documentKey } from './layout.ts';
import type { TransactionStore } from './store.ts';

/** A put of a document, or its deletion if `content` is null. */
export interface DocumentWrite {
  readonly id: Uint8Array;
  readonly content: EncodedValue | null;
  /** True if the document is a string or bytes, which have no fields. */
  readonly isOpaque?: boolean;
}

/** The writes of one attempt to one collection that have not been applied. */
interface WriteSet {
  /** The last write of each document. */
  readonly writes: Map<string, DocumentWrite>;
  /** The definitions of every collection object that has contributed a write. */
  readonly definitions: Set<readonly Definition[]>;
}

/** An entry that the document `id` gains or loses. */
interface EntryChange extends IndexEntry {
  readonly id: Uint8Array;
}

/** The set that still accepts writes, by attempt and keyspace. All objects for one collection share it. */
const openSets = new WeakMap<Attempt, Map<string, WriteSet>>();

/** The last write of each document, by attempt, whether or not it has been applied. */
const lastWrites = new WeakMap<Attempt, Map<string, DocumentWrite>>();

function nameOf({ context }: TransactionStore, id: Uint8Array): string {
  return `${context.name.length}:${context.name}${toLatin1(id)}`;
}

/** Returns the transaction's last write of a document, if it has one. */
export function lastWriteOf(store: TransactionStore, id: Uint8Array): DocumentWrite | undefined {
  return lastWrites.get(store.attempt)?.get(nameOf(store, id));
}

/**
 * Encodes a put.
 * @throws RingkeepError INVALID_ARGUMENT, VALUE_TOO_LARGE
 */
export function encodePut(context: KeyspaceContext, id: Uint8Array, value: unknown): DocumentWrite {
  const { put } = encodeItem(context, { type: 'put', key: id, value }, 'put');
  const isOpaque = typeof value === 'string' || isUint8Array(value);
  return { id, content: new EncodedValue(CODEC_TAGS[context.codec], put!.value), isOpaque };
}

/** Throws INVALID_ARGUMENT if the options of a write have a time to live. */
export function refuseTtl(options: unknown): void {
  if ((options as { readonly ttlMs?: unknown } | null | undefined)?.ttlMs !== undefined)
    throw invalid(
      'a collection does not support ttlMs, because expiry would remove a document but not its index entries; ' +
        'index an expiry date instead, and delete the documents that are past it',
    );
}

async function updateEntries(
  store: TransactionStore,
  removed: readonly EntryChange[],
  added: readonly EntryChange[],
): Promise<void> {
  // Read all exclusive entries at once. The reads below then need no request.
  await Promise.all(
    [...removed, ...added].filter((entry) => entry.isExclusive).map(({ key }) => store.get(key)),
  );
  const otherOwner = async ({ key, id, isExclusive }: EntryChange): Promise<Uint8Array | null> => {
    const stored = isExclusive ? await store.get(key) : null;
    return stored?.found && Buffer.compare(stored.value, id) !== 0 ? stored.value : null;
  };
  // While an index is being built, the entry of a duplicate that is not indexed yet belongs to another document.
  for (const entry of removed) if ((await otherOwner(entry)) === null) store.delete(entry.key);
  for (const entry of added) {
    const { index, key, id } = entry;
    const owner = await otherOwner(entry);
    if (owner !== null)
      throw uniqueViolation(describeDuplicate(index, id, owner), store.context.name, index.name, owner);
    store.put(key, id);
  }
}

/** Warns of indexes that do not do for a put what their definitions promise. The put goes on, as a rollout needs. */
function warnOfIdleIndexes(
  { context }: TransactionStore,
  catalog: Catalog,
  definitions: readonly Definition[],
  writes: readonly DocumentWrite[],
): void {
  const warn = (text: string): void =>
    warnOnce(context, `in the collection "${managedIn(context.name)!.name}", ${text}`);
  for (const { message } of findUnenforced(catalog, definitions)) warn(message);
  if (definitions.length > 0 && writes.some(({ isOpaque }) => isOpaque))
    warn(
      'documents that are strings or bytes have no fields, so no index holds them; put objects, with the codec msgpack or json',
    );
}

async function applyWrites(store: TransactionStore, set: WriteSet): Promise<void> {
  const writes = [...set.writes.values()];
  const [, ...before] = await Promise.all(
    [CATALOG_KEY, ...writes.map(({ id }) => documentKey(id))].map((key) => store.get(key)),
  );
  const { catalog, isStored } = await readOrProposeCatalog(store, [...set.definitions][0]!);
  for (const definitions of set.definitions) checkUpToDate(catalog, definitions);
  const removed: EntryChange[] = [];
  const added: EntryChange[] = [];
  for (const [at, { id, content }] of writes.entries()) {
    const old = entriesOf(catalog.indexes, id, before[at]!).entries;
    const stored = { found: content !== null, codec: content?.codec ?? 0, value: content?.bytes ?? NO_BYTES };
    const { entries, refusals } = entriesOf(catalog.indexes, id, stored);
    if (refusals[0] !== undefined) throw invalid(describeRefusal(refusals[0], id));
    for (const [name, entry] of old) if (!entries.has(name)) removed.push({ ...entry, id });
    for (const [name, entry] of entries) if (!old.has(name)) added.push({ ...entry, id });
    if (content === null) store.delete(documentKey(id));
    else store.put(documentKey(id), content);
  }
  const hasPut = writes.some(({ content }) => content !== null);
  // A clean-up script must not decide that a collection which is still empty has no indexes.
  if (!isStored && hasPut) writeCatalog(store, catalog);
  await updateEntries(store, removed, added);
  if (hasPut)
    for (const definitions of set.definitions) warnOfIdleIndexes(store, catalog, definitions, writes);
}

/** Adds a write to the transaction. It is applied by `flushWrites`, or before the commit. */
export function deferWrite(
  store: TransactionStore,
  definitions: readonly Definition[],
  write: DocumentWrite,
): void {
  const { attempt, context } = store;
  attempt.checkOpen();
  attempt.calls.noteWrite();
  lastWrites.set(attempt, (lastWrites.get(attempt) ?? new Map()).set(nameOf(store, write.id), write));
  const sets = openSets.get(attempt) ?? new Map<string, WriteSet>();
  openSets.set(attempt, sets);
  const set: WriteSet = sets.get(context.name) ?? { writes: new Map(), definitions: new Set() };
  set.writes.set(toLatin1(write.id), write);
  set.definitions.add(definitions);
  if (sets.has(context.name)) return;
  sets.set(context.name, set);
  attempt.defer(() => {
    if (sets.get(context.name) === set) sets.delete(context.name);
    return applyWrites(store, set);
  });
}

/** Applies the writes that the transaction has made so far, so that a read shows them. */
export async function flushWrites({ attempt }: TransactionStore): Promise<void> {
  openSets.delete(attempt);
  await attempt.runDeferred();
}
