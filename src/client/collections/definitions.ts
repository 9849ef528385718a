/** Validates the index definitions that a process declares, and converts them to a form that can be compared. */

import { COLLECTION_INDEXES_MAX, INDEX_FIELDS_MAX } from '../../common/limits.ts';
import { checkOptionNames, invalid, isRecord } from '../calls/index.ts';

/** The definition of one index of a collection. */
export interface IndexDefinition {
  /** The path of the indexed field, such as `'address.city'`, or up to 8 paths for a compound index. */
  readonly on: string | readonly string[];
  /** Refuses a write that would give two documents the same value. Defaults to false. */
  readonly unique?: boolean;
  /** Indexes each element of an array field. It requires a single path. Defaults to false. */
  readonly each?: boolean;
}

/** A validated definition with its name. */
export interface Definition {
  /** The name of the index. */
  readonly name: string;
  /** The paths of the indexed fields. */
  readonly on: readonly string[];
  /** True if no two documents may have the same value. */
  readonly unique: boolean;
  /** True if each element of an array is indexed. */
  readonly each: boolean;
}

const OPTION_NAMES: ReadonlySet<string> = new Set(['on', 'unique', 'each']);
const NAME = /^[\w.-]{1,64}$/;

function isPath(path: unknown): path is string {
  return typeof path === 'string' && !path.split('.').includes('');
}

/** Throws INVALID_ARGUMENT unless `name` can be the name of an index. */
export function checkIndexName(name: unknown): asserts name is string {
  if (typeof name !== 'string' || !NAME.test(name))
    throw invalid('the name of an index must have 1 to 64 ASCII letters, digits, "_", "." or "-"');
}

function checkDefinition(name: string, definition: IndexDefinition): Definition {
  checkIndexName(name);
  checkOptionNames(`index "${name}"`, definition, OPTION_NAMES);
  const { unique = false, each = false } = definition;
  const on: unknown[] = [definition.on].flat();
  if (on.length === 0 || on.length > INDEX_FIELDS_MAX || !on.every(isPath))
    throw invalid(
      `index "${name}": on must be a field path such as "address.city", or a list of 1 to ${INDEX_FIELDS_MAX} paths`,
    );
  if (typeof unique !== 'boolean' || typeof each !== 'boolean')
    throw invalid(`index "${name}": unique and each must be true or false`);
  if (each && on.length > 1) throw invalid(`index "${name}": each requires a single field path`);
  return { name, on, unique, each };
}

/**
 * Validates the option `indexes` of a collection.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function checkDefinitions(indexes: Readonly<Record<string, IndexDefinition>>): Definition[] {
  if (!isRecord(indexes)) throw invalid('indexes must be an object that maps names to definitions');
  const entries = Object.entries(indexes);
  if (entries.length > COLLECTION_INDEXES_MAX)
    throw invalid(`a collection has at most ${COLLECTION_INDEXES_MAX} indexes`);
  return entries.map(([name, definition]) => checkDefinition(name, definition));
}

/** Returns a text that is equal for two definitions exactly if they produce the same entries. */
export function describeDefinition({ on, unique, each }: Definition): string {
  return JSON.stringify({ on, unique, each });
}
