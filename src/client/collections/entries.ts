/**
 * Computes the index entries of a document. Writes, lookups, builds and verification all use this one function.
 * INVARIANT: the entries depend only on the stored bytes of the document, its id and the stored indexes.
 * INVARIANT: every number of a JSON document is indexed as a float, as in all releases (large-integers.ts).
 * INVARIANT: a document has few enough entries that one transaction can replace all of them.
 */

import { asBuffer, ownCopy, toLatin1 } from '../../common/bytes/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { DOCUMENT_ENTRIES_MAX, DOCUMENT_ENTRY_BYTES_MAX, KEY_BYTES_MAX } from '../../common/limits.ts';
import { CODEC_TAGS, decodeRounded, type StoredEntry } from '../calls/index.ts';
import type { StoredIndex } from './catalog.ts';
import { comparedValue } from './definitions.ts';
import { encodeField, INDEXABLE, isLargeNumber, MISSING_FIELD } from './field-encoding.ts';
import { entryPrefix } from './layout.ts';

/** A document as it is stored, or its absence. */
export type StoredDocument = Pick<StoredEntry, 'found' | 'codec' | 'value'>;

/** One stored key of an index. Its value is the id of its document. */
export interface IndexEntry {
  readonly index: StoredIndex;
  readonly key: Uint8Array;
  /** True if the key does not contain the id, so that documents with equal values compete for it. */
  readonly isExclusive: boolean;
  /** True if the key has a float that may differ from the integer in its JSON document. */
  readonly isRounded: boolean;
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

/** Returns the values of each entry that a document has in an index. A missing field is null. */
export function valuesIn({ on, each }: StoredIndex, document: unknown): unknown[][] {
  const [first, ...rest] = on.map((path) => fieldAt(document, path));
  return (each && Array.isArray(first) ? first : [first])
    .filter((leading) => leading !== null && leading !== undefined)
    .map((leading) => [leading, ...rest]);
}

/** Encodes the values of an entry. A value that cannot be indexed becomes null. */
export function encodeValues(index: StoredIndex, values: readonly unknown[]): (Buffer | null)[] {
  return values.map((value, at) =>
    value === null ? MISSING_FIELD : encodeField(comparedValue(index, at, value)),
  );
}

function isExclusive({ unique }: StoredIndex, fields: readonly Buffer[]): boolean {
  return unique && !fields.includes(MISSING_FIELD);
}

/** Returns the key of the entry that has these encoded fields and belongs to the document `id`. */
export function entryKey(index: StoredIndex, fields: readonly Buffer[], id: Uint8Array): Uint8Array {
  return entryPrefix(index.generation, isExclusive(index, fields) ? fields : [...fields, id]);
}

/** Returns the entries of a document in one index, or the reason why the index cannot hold it. */
function entriesIn(
  index: StoredIndex,
  id: Uint8Array,
  document: unknown,
  isJson: boolean,
): Map<string, IndexEntry> | string {
  const entries = new Map<string, IndexEntry>();
  for (const values of valuesIn(index, document)) {
    const fields = encodeValues(index, values);
    const refused = fields.indexOf(null);
    if (!fields.every((field) => field !== null))
      return explainUnindexable(index.on[refused]!, values[refused]);
    const key = entryKey(index, fields, id);
    if (key.length > KEY_BYTES_MAX)
      return `its index entry would have ${key.length} bytes, and ${KEY_BYTES_MAX} are allowed`;
    const isRounded = isJson && values.some(isLargeNumber);
    entries.set(toLatin1(key), { index, key, isExclusive: isExclusive(index, fields), isRounded });
    if (entries.size > DOCUMENT_ENTRIES_MAX) return TOO_MANY;
  }
  return entries;
}

/** Returns the entries that a stored document has in `indexes`. An absent or undecodable document has none. */
export function entriesOf(
  indexes: readonly StoredIndex[],
  id: Uint8Array,
  { found, codec, value }: StoredDocument,
): DocumentEntries {
  const entries = new Map<string, IndexEntry>();
  const refusals: Refusal[] = [];
  const document = found && indexes.length > 0 ? decodeRounded(codec, value) : null;
  // Older indexes use up the limits first, and a refused index still counts. Neither adding nor dropping an index
  // can therefore make another one refuse a document that it holds.
  let count = 0;
  let bytes = 0;
  for (const index of indexes) {
    const own = entriesIn(index, id, document, codec === CODEC_TAGS.json);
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

/** Describes a refusal. Like every message of a collection, it quotes no key or value, because they may be private. */
export function describeRefusal({ index, reason }: Refusal): string {
  return `the index "${index.name}" cannot hold the document: ${reason}`;
}

/** Describes a document that has the same value as another in a unique index. */
export function describeDuplicate({ name }: StoredIndex): string {
  return `another document has the same value in the unique index "${name}"`;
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
    key: ownCopy(asBuffer(owner)),
  });
}
