/** Validates the query of a lookup, and converts it to a range of index entries. */

import {
  checkOptionNames,
  invalid,
  isIntegerIn,
  isPlain,
  isRecord,
  warnProcessOnce,
} from '../calls/index.ts';
import { type Range, rangeOf } from '../features/index.ts';
import { checkIndexName, comparedValue, type Definition } from './definitions.ts';
import { encodeField, INDEXABLE, type IndexValue } from './field-encoding.ts';
import { entryPrefix } from './layout.ts';

/**
 * A range of an index. The bounds apply to the first field that `prefix` leaves open, and match only values of
 * their own type. `{}` is the whole index.
 */
export interface IndexRange<Value = IndexValue, Prefix = readonly IndexValue[]> {
  /** The exact values of the leading fields. With at least one, the lookup reads a single partition's entries. */
  readonly prefix?: Prefix | undefined;
  /** Includes only values greater than this one. */
  readonly gt?: Value | undefined;
  /** Includes only values greater than or equal to this one. */
  readonly gte?: Value | undefined;
  /** Includes only values less than this one. */
  readonly lt?: Value | undefined;
  /** Includes only values less than or equal to this one. */
  readonly lte?: Value | undefined;
  /** Yields the documents in descending order. */
  readonly reverse?: boolean | undefined;
  /** The maximum number of documents. */
  readonly limit?: number | undefined;
  /** Continues after the document with this `cursor`, in the direction of this lookup. `null` starts at the beginning. */
  readonly after?: string | null | undefined;
}

/** What `find` looks for: a value, the values of the leading fields of a compound index, or a range. */
export type IndexQuery = IndexValue | readonly IndexValue[] | IndexRange;

interface Bound {
  readonly field: Buffer;
  readonly isInclusive: boolean;
}

/** A validated query, with encoded values. */
export interface Lookup {
  readonly definition: Definition;
  readonly prefix: readonly Buffer[];
  readonly lower: Bound | null;
  readonly upper: Bound | null;
  readonly reverse: boolean;
  readonly limit: number;
  /** The cursor as the caller gave it. */
  readonly after: string | null;
}

/** The names of the fields of an `IndexRange`. */
export const RANGE_NAMES: ReadonlySet<string> = new Set([
  'prefix',
  'gt',
  'gte',
  'lt',
  'lte',
  'reverse',
  'limit',
  'after',
]);

function definitionOf(definitions: readonly Definition[], name: string): Definition {
  checkIndexName(name);
  const definition = definitions.find((each) => each.name === name);
  if (definition === undefined) throw invalid(`the options of this collection define no index "${name}"`);
  return definition;
}

function checkValue(definition: Definition, at: number, value: unknown): Buffer {
  const field = encodeField(comparedValue(definition, at, value));
  if (field === null) throw invalid(`a value in a lookup must be ${INDEXABLE}`);
  return field;
}

function boundOf(definition: Definition, at: number, exclusive: unknown, inclusive: unknown): Bound | null {
  if (exclusive === undefined)
    return inclusive === undefined
      ? null
      : { field: checkValue(definition, at, inclusive), isInclusive: true };
  if (inclusive !== undefined) throw invalid('gt and gte are mutually exclusive, as are lt and lte');
  return { field: checkValue(definition, at, exclusive), isInclusive: false };
}

/** Returns whether an instance without bounds may be a range, and then warns. An id has a conversion of its own. */
function isUnsetRange(query: object): boolean {
  if ('toJSON' in query || Object.keys(query).length > 0) return false;
  if (query.valueOf?.() !== query || String(query) !== '[object Object]') return false;
  warnProcessOnce('find was given an instance of a class without any bound, which matches the whole index');
  return true;
}

/** Returns whether an object is meant as a range. One of another class, such as an id, would match the whole index. */
function isRange(query: object): query is IndexRange {
  const prototype = Object.getPrototypeOf(query);
  if (!isPlain(prototype)) return [...RANGE_NAMES].some((name) => name in query) || isUnsetRange(query);
  // Some query builders use symbols as their operators.
  return Object.keys(query).length > 0 || Object.getOwnPropertySymbols(query).length === 0;
}

function listOf(values: unknown): IndexValue[] {
  return Array.isArray(values) ? Array.from(values) : [values as IndexValue];
}

function toRange(query: unknown): IndexRange {
  if (isRecord(query) && isRange(query)) return query;
  const prefix = listOf(query);
  if (prefix.length === 0) throw invalid('a list in a lookup must have at least one value');
  return { prefix };
}

/**
 * Validates the arguments of `find`.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function lookupOf(definitions: readonly Definition[], name: string, query: unknown): Lookup {
  const definition = definitionOf(definitions, name);
  const range = toRange(query);
  checkOptionNames('find', range, RANGE_NAMES);
  const { prefix = [], reverse = false, limit = Number.POSITIVE_INFINITY, after = null } = range;
  if (!Array.isArray(prefix)) throw invalid('prefix must be a list of the values of the leading fields');
  if (typeof reverse !== 'boolean') throw invalid('reverse must be true or false');
  if (limit !== Number.POSITIVE_INFINITY && !isIntegerIn(limit, 0))
    throw invalid('limit must be a whole number of at least 0');
  if (after !== null && typeof after !== 'string')
    throw invalid('after must be the `cursor` of a document that find has yielded');
  const lower = boundOf(definition, prefix.length, range.gt, range.gte);
  const upper = boundOf(definition, prefix.length, range.lt, range.lte);
  if (lower !== null && upper !== null && lower.field[0] !== upper.field[0])
    throw invalid('both bounds of a lookup must have the same type');
  const fields = prefix.length + ((lower ?? upper) === null ? 0 : 1);
  if (fields > definition.on.length)
    throw invalid(`the lookup uses ${fields} fields, but the index "${name}" has ${definition.on.length}`);
  const encoded = Array.from(prefix, (value, at) => checkValue(definition, at, value));
  return { definition, prefix: encoded, lower, upper, reverse, limit, after };
}

/**
 * Validates the arguments of `findOne`. It accepts no range, so that an object from a request body cannot match
 * an arbitrary document.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function exactLookupOf(definitions: readonly Definition[], name: string, value: unknown): Lookup {
  const lookup = lookupOf(definitions, name, { prefix: listOf(value), limit: 1 });
  const { length } = lookup.definition.on;
  if (lookup.prefix.length < length)
    throw invalid(`findOne needs a value for every field of the index "${name}", which has ${length}`);
  return lookup;
}

/** Returns the range of the entries that a lookup matches in the index with this generation. */
export function entryRange({ prefix, lower, upper }: Lookup, generation: number): Range {
  const head = entryPrefix(generation, prefix);
  const startingWith = (bytes: Uint8Array): Range => rangeOf(Buffer.concat([head, bytes]), {});
  const type = (lower ?? upper)?.field.subarray(0, 1);
  const all = type === undefined ? rangeOf(head, {}) : startingWith(type);
  return {
    prefix: head,
    from: lower === null ? all.from : startingWith(lower.field)[lower.isInclusive ? 'from' : 'to'],
    to: upper === null ? all.to : startingWith(upper.field)[upper.isInclusive ? 'to' : 'from'],
  };
}
