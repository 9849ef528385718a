/**
 * Computes the index entries of a document. Writes, lookups, builds and verification all use this one function.
 * INVARIANT: the entries depend only on the stored bytes of the document, its id and the stored indexes.
 * INVARIANT: a document has few enough entries that one transaction can replace all of them.
 */

import { toLatin1 } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { DOCUMENT_ENTRIES_MAX, DOCUMENT_ENTRY_BYTES_MAX, KEY_BYTES_MAX } from '../../common/limits.ts';
import { decodeOrBytes, type StoredEntry } from '../calls/index.ts';
import type { StoredIndex } from './catalog.ts';
import { comparedValue } from './definitions.ts';
import { encodeField, INDEXABLE, MISSING_FIELD } from './field-encoding.ts';
import { entryPrefix, quoteId } from './layout.ts';

/** One stored key of an index. Its value is the id of its document. */
export interface IndexEntry {
  readonly index: StoredIndex;
  readonly key: Uint8Array;
  /** True if the key does not contain the id, so that documents with equal values compete for it. */
  readonly isExclusive: boolean;
}

/** Says why an index cannot hold a document. */
export interface Refusal {
  readonly index: StoredIndex;
  readonly reason: string;
}

/** The entries of one document. An index that refuses the document has none. */
export interface DocumentEntries {
  /** The entries by their keys as Latin-1 text. */
  readonly entries: ReadonlyMap<string, IndexEntry>;
  readonly refusals: readonly Refusal[];
}

/** Stands for the field of a path that leads through an array. It cannot be indexed. */
const INSIDE_ARRAY = Symbol('inside an array');
const TOO_MANY = `it would have more than ${DOCUMENT_ENTRIES_MAX} index entries, or ${DOCUMENT_ENTRY_BYTES_MAX} bytes of them`;

/** Returns the field at `path`, or null if it is missing. */
function fieldAt(document: unknown, path: string): unknown {
  let value = document;
  for (const name of path.split('.')) {
    if (Array.isArray(value)) return INSIDE_ARRAY;
    if (value === null || typeof value !== 'object' || !Object.hasOwn(value, name)) return null;
    value = (value as Record<string, unknown>)[name];
  }
  return value ?? null;
}

function explainUnindexable(path: string, value: unknown): string {
  if (value === INSIDE_ARRAY) return `the path "${path}" leads through an array`;
  const hint = Array.isArray(value) ? '; `each: true` indexes the elements of a flat array' : '';
  return `the field "${path}" is not ${INDEXABLE}${hint}`;
}

/** Returns the entries of a document in one index, or the reason why the index cannot hold it. */
function entriesIn(index: StoredIndex, id: Uint8Array, document: unknown): Map<string, IndexEntry> | string {
  const [first, ...rest] = index.on.map((path) => fieldAt(document, path));
  const entries = new Map<string, IndexEntry>();
  for (const leading of index.each && Array.isArray(first) ? first : [first]) {
    if (leading === null || leading === undefined) continue;
    const fields: Uint8Array[] = [];
    for (const [at, value] of [leading, ...rest].entries()) {
      const field = value === null ? MISSING_FIELD : encodeField(comparedValue(index, at, value));
      if (field === null) return explainUnindexable(index.on[at]!, value);
      fields.push(field);
    }
    const isExclusive = index.unique && !rest.includes(null);
    const key = entryPrefix(index.generation, isExclusive ? fields : [...fields, id]);
    if (key.length > KEY_BYTES_MAX)
      return `its index entry would have ${key.length} bytes, and ${KEY_BYTES_MAX} are allowed`;
    if (entries.set(toLatin1(key), { index, key, isExclusive }).size > DOCUMENT_ENTRIES_MAX) return TOO_MANY;
  }
  return entries;
}

/** Returns the entries that a stored document has in `indexes`. An absent or undecodable document has none. */
export function entriesOf(
  indexes: readonly StoredIndex[],
  id: Uint8Array,
  { found, codec, value }: Pick<StoredEntry, 'found' | 'codec' | 'value'>,
): DocumentEntries {
  const entries = new Map<string, IndexEntry>();
  const refusals: Refusal[] = [];
  const document = found && indexes.length > 0 ? decodeOrBytes(codec, value) : null;
  // Older indexes use up the limits first, and a refused index still counts. Neither adding nor dropping an index
  // can therefore make another one refuse a document that it holds.
  let count = 0;
  let bytes = 0;
  for (const index of indexes) {
    const own = entriesIn(index, id, document);
    if (typeof own === 'string') {
      refusals.push({ index, reason: own });
      continue;
    }
    count += own.size;
    for (const { key } of own.values()) bytes += key.length;
    if (count > DOCUMENT_ENTRIES_MAX || bytes > DOCUMENT_ENTRY_BYTES_MAX)
      refusals.push({ index, reason: TOO_MANY });
    else for (const [name, entry] of own) entries.set(name, entry);
  }
  return { entries, refusals };
}

/** Describes a refusal of the document `id`. */
export function describeRefusal({ index, reason }: Refusal, id: Uint8Array): string {
  return `the index "${index.name}" cannot hold the document ${quoteId(id)}: ${reason}`;
}

/** Describes two documents that have the same value in a unique index. It omits the value, which may be private. */
export function describeDuplicate(index: StoredIndex, id: Uint8Array, owner: Uint8Array): string {
  return `the document ${quoteId(id)} has the same value as ${quoteId(owner)} in the unique index "${index.name}"`;
}

/** Returns the error for a value that the document `owner` already has in a unique index. */
export function uniqueViolation(
  text: string,
  keyspace: string,
  index: string,
  owner: Uint8Array,
): RingkeepError {
  return new RingkeepError('UNIQUE_VIOLATION', text, 'not_applied', {
    keyspace,
    index,
    key: Buffer.from(owner),
  });
}
