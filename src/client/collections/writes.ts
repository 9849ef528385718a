/**
 * Writes documents together with their index entries. The puts and deletes of a transaction are collected until
 * it next reads the collection or commits. They are then applied as one set, so documents can swap unique values.
 * `putEach` instead applies puts one by one, so that each can be refused alone.
 * INVARIANT: a write adds the entries that only the new document has, and removes those that only the old one has.
 * INVARIANT: a write that gives a document a new value in a unique index is refused until that index can check it.
 * INVARIANT: a write neither takes nor removes an exclusive entry that belongs to another document.
 */

import { isUint8Array } from 'node:util/types';
import { asBuffer, NO_BYTES, ownCopy, toLatin1 } from '../../common/bytes/bytes.ts';
import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import {
  CODEC_TAGS,
  checkSize,
  EncodedValue,
  encodeItem,
  invalid,
  type StoredEntry,
} from '../calls/index.ts';
import type { KeyspaceContext } from '../context/index.ts';
import { nameCall } from '../engine/index.ts';
import type { Attempt } from '../transactions/index.ts';
import {
  type Catalog,
  checkUpToDate,
  findUnchecked,
  notReadyError,
  readOrProposeCatalog,
  type StoredIndex,
  writeCatalog,
} from './catalog.ts';
import type { Definition } from './definitions.ts';
import {
  describeDuplicate,
  describeRefusal,
  entriesOf,
  type IndexEntry,
  type StoredDocument,
  uniqueViolation,
} from './entries.ts';
import { differOnlyBeforeRounding } from './large-integers.ts';
import { CATALOG_KEY, documentKey } from './layout.ts';
import type { TransactionStore } from './store.ts';

/** A put of a document, or its deletion if `content` is null. */
export interface DocumentWrite {
  readonly id: Uint8Array;
  readonly content: EncodedValue | null;
  /** True if `putEach` is to skip the put if its key has a document. */
  readonly ifAbsent?: boolean;
}

/** The result of a put that may have the condition `ifAbsent`. */
export interface DocumentReceipt {
  /** False if nothing was written, because the key already had a document. */
  readonly applied: boolean;
}

const QUOTE = 0x22;

// The results of a large `putMany` share these.
const APPLIED: DocumentReceipt = Object.freeze({ applied: true });
const NOT_APPLIED: DocumentReceipt = Object.freeze({ applied: false });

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

/** The index entries that a write removes and adds. */
interface EntryChanges {
  readonly removed: readonly EntryChange[];
  readonly added: readonly EntryChange[];
  /** The document that has the added entries. */
  readonly after: StoredDocument;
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

/** Returns whether a document reads back as a string or as bytes. `toJSON` can turn an object into a string. */
function isOpaque(value: unknown, { codec, bytes }: EncodedValue): boolean {
  return (
    typeof value === 'string' || isUint8Array(value) || (codec === CODEC_TAGS.json && bytes[0] === QUOTE)
  );
}

/**
 * Encodes a put.
 * @throws RingkeepError INVALID_ARGUMENT, VALUE_TOO_LARGE
 */
export function encodePut(
  context: KeyspaceContext,
  definitions: readonly Definition[],
  id: Uint8Array,
  value: unknown,
): DocumentWrite {
  try {
    const { put } = encodeItem(context, { type: 'put', key: id, value }, 'put');
    const content = new EncodedValue(CODEC_TAGS[context.codec], put!.value);
    if (definitions.length > 0 && isOpaque(value, content))
      throw invalid(
        'a document that is a string or bytes has no fields, so no index could hold it; ' +
          'put the object itself, without JSON.stringify, and give collection() the codec msgpack or json',
      );
    return { id, content };
  } catch (error) {
    throw nameCall(error, 'collection.put', context.name, id);
  }
}

/** Throws INVALID_ARGUMENT if the options of a write set or keep a time to live. */
export function refuseTtl(options: unknown): void {
  const { ttlMs, keepTtl } = (options ?? {}) as { readonly ttlMs?: unknown; readonly keepTtl?: unknown };
  if (ttlMs !== undefined || keepTtl === true)
    throw invalid(
      `a collection does not support ${ttlMs === undefined ? 'keepTtl' : 'ttlMs'}, because expiry would remove a document but not its index entries; ` +
        'index an expiry date instead, and delete the documents that are past it',
    );
}

/** Returns the error for a write that adds a value to one of the `unchecked` unique indexes, or null if it adds none. */
function refuseUnchecked(
  unchecked: readonly StoredIndex[],
  id: Uint8Array,
  before: StoredDocument,
  after: StoredDocument,
): RingkeepError | null {
  for (const index of unchecked) {
    const old = entriesOf([index], id, before).entries;
    const { entries, refusals } = entriesOf([index], id, after);
    if (refusals[0] !== undefined) return invalid(describeRefusal(refusals[0]));
    if ([...entries].some(([name, { isExclusive }]) => isExclusive && !old.has(name)))
      return notReadyError(
        index.name,
        'is unique but not built, so it cannot check the new value; call buildIndexes(), ' +
          "or define it with unique: 'pending' while you add or drop it",
      );
  }
  return null;
}

/** Returns the changes that a write makes to the entries of the document `before`, or an error if an index refuses the new one. */
function changesOf(
  { indexes }: Catalog,
  unchecked: readonly StoredIndex[],
  { id, content }: DocumentWrite,
  before: StoredEntry,
): EntryChanges | RingkeepError {
  const old = entriesOf(indexes, id, before).entries;
  const after = { found: content !== null, codec: content?.codec ?? 0, value: content?.bytes ?? NO_BYTES };
  const { entries, refusals } = entriesOf(indexes, id, after);
  if (refusals[0] !== undefined) return invalid(describeRefusal(refusals[0]));
  const refusal = refuseUnchecked(unchecked, id, before, after);
  if (refusal !== null) return refusal;
  const removed: EntryChange[] = [];
  const added: EntryChange[] = [];
  for (const [name, entry] of old) if (!entries.has(name)) removed.push({ ...entry, id });
  for (const [name, entry] of entries) if (!old.has(name)) added.push({ ...entry, id });
  return { removed, added, after };
}

/** Reads the documents that writes replace. The catalog is read at the same time, and then needs no request. */
async function readReplaced(
  store: TransactionStore,
  writes: readonly DocumentWrite[],
): Promise<StoredEntry[]> {
  const keys = [CATALOG_KEY, ...writes.map(({ id }) => documentKey(id))];
  return (await Promise.all(keys.map((key) => store.get(key)))).slice(1);
}

/** Reads all exclusive entries at once. Later reads of them then need no request. */
function readExclusive(store: TransactionStore, changes: readonly EntryChanges[]): Promise<unknown> {
  const entries = changes.flatMap(({ removed, added }) => [...removed, ...added]);
  return Promise.all(entries.filter((entry) => entry.isExclusive).map(({ key }) => store.get(key)));
}

async function otherOwner(
  store: TransactionStore,
  { key, id, isExclusive }: EntryChange,
): Promise<Uint8Array | null> {
  const stored = isExclusive ? await store.get(key) : null;
  return stored?.found && Buffer.compare(stored.value, id) !== 0 ? stored.value : null;
}

async function removeEntries(store: TransactionStore, { removed }: EntryChanges): Promise<void> {
  // While an index is being built, the entry of a duplicate that is not indexed yet belongs to another document.
  for (const entry of removed) if ((await otherOwner(store, entry)) === null) store.delete(entry.key);
}

/** Adds the entries of one document. If another document has one of them, adds none and returns the error. */
async function addEntries(
  store: TransactionStore,
  { added, after }: EntryChanges,
): Promise<RingkeepError | null> {
  for (const entry of added) {
    const owner = await otherOwner(store, entry);
    if (owner === null) continue;
    const { index, isRounded } = entry;
    if (isRounded && differOnlyBeforeRounding(entry, after, await store.get(documentKey(owner))))
      return invalid(
        `the unique index "${index.name}" holds the integers of JSON documents as floats, and cannot tell this one ` +
          "from that of another document; store it as a string, or give the collection codec: 'msgpack'",
      );
    const text = `${describeDuplicate(index)}; error.keyText has the key of that document`;
    return uniqueViolation(text, store.context.name, index.name, owner);
  }
  for (const { key, id } of added) store.put(key, id);
  return null;
}

/** Returns a refusal that has the key of its document, because a transaction can write many. */
function withKey(refusal: RingkeepError, { context }: TransactionStore, id: Uint8Array): RingkeepError {
  const details = { index: refusal.index, keyspace: context.name, key: ownCopy(asBuffer(id)) };
  return new RingkeepError(refusal.code, messageWithoutCode(refusal), refusal.outcome, details);
}

async function applyWrites(store: TransactionStore, set: WriteSet): Promise<void> {
  const writes = [...set.writes.values()];
  const before = await readReplaced(store, writes);
  const { catalog, isStored } = await readOrProposeCatalog(store, [...set.definitions][0]!);
  for (const definitions of set.definitions) checkUpToDate(catalog, definitions);
  const unchecked = findUnchecked(catalog, [...set.definitions].flat());
  const changes: EntryChanges[] = [];
  for (const [at, write] of writes.entries()) {
    const change = changesOf(catalog, unchecked, write, before[at]!);
    if (change instanceof RingkeepError) throw withKey(change, store, write.id);
    changes.push(change);
    if (write.content === null) store.delete(documentKey(write.id));
    else store.put(documentKey(write.id), write.content);
  }
  const hasPut = writes.some(({ content }) => content !== null);
  // A clean-up script must not decide that a collection which is still empty has no indexes.
  if (!isStored && hasPut) writeCatalog(store, catalog);
  await readExclusive(store, changes);
  for (const change of changes) await removeEntries(store, change);
  for (const change of changes) {
    const violation = await addEntries(store, change);
    if (violation !== null) throw violation;
  }
}

/** Applies one put, or nothing of it. */
async function tryPut(
  store: TransactionStore,
  { id, content }: DocumentWrite,
  changes: EntryChanges | RingkeepError | null,
): Promise<DocumentReceipt | RingkeepError> {
  if (changes === null) return NOT_APPLIED;
  if (changes instanceof RingkeepError) return withKey(changes, store, id);
  try {
    // The document may have been encoded before the client knew the limit of the cluster.
    checkSize(store.context, content!.bytes);
  } catch (error) {
    return error as RingkeepError;
  }
  const violation = await addEntries(store, changes);
  if (violation !== null) return violation;
  await removeEntries(store, changes);
  store.put(documentKey(id), content!);
  return APPLIED;
}

/**
 * Applies puts in their order, in a transaction without deferred writes. Resolves with the receipt of each, or with
 * the error that has refused it alone.
 */
export async function putEach(
  store: TransactionStore,
  definitions: readonly Definition[],
  writes: readonly DocumentWrite[],
): Promise<(DocumentReceipt | RingkeepError)[]> {
  const before = await readReplaced(store, writes);
  const { catalog, isStored } = await readOrProposeCatalog(store, definitions);
  checkUpToDate(catalog, definitions);
  const unchecked = findUnchecked(catalog, definitions);
  const plan = (write: DocumentWrite, current: StoredEntry) =>
    write.ifAbsent && current.found ? null : changesOf(catalog, unchecked, write, current);
  const plans = writes.map((write, at) => plan(write, before[at]!));
  await readExclusive(
    store,
    plans.flatMap((each) => (each === null || each instanceof RingkeepError ? [] : each)),
  );
  const outcomes: (DocumentReceipt | RingkeepError)[] = [];
  for (const [at, write] of writes.entries()) {
    // An earlier put may have had the same key.
    const current = await store.get(documentKey(write.id));
    outcomes.push(await tryPut(store, write, current === before[at] ? plans[at]! : plan(write, current)));
  }
  if (!isStored && outcomes.includes(APPLIED)) writeCatalog(store, catalog);
  return outcomes;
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
  attempt.deferredBytes += write.content?.bytes.length ?? 0;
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
