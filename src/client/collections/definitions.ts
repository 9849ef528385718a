/** Validates the index definitions that a process declares, and converts them to a form that can be compared. */

import { COLLECTION_INDEXES_MAX, INDEX_FIELDS_MAX } from '../../common/limits.ts';
import { checkOptionNames, hasOnlyProperties, invalid } from '../calls/index.ts';
import { foldCase } from './case-folding.ts';

/** The definition of one index of a collection. */
export interface IndexDefinition<Path = string> {
  /** The path of the indexed field, such as `'address.city'`, or up to 8 paths for a compound index. */
  readonly on: Path | readonly Path[];
  /**
   * Refuses a write that would give two documents the same value. While the index is not built, `true` refuses every new
   * value with INDEX_NOT_READY. `'pending'` lets those through, for the time in which you add or drop the index, and is
   * the same as `true` while the index is ready. Defaults to false.
   */
  readonly unique?: boolean | 'pending' | undefined;
  /** Indexes each element of an array field. It requires a single path. Defaults to false. */
  readonly each?: boolean | undefined;
  /**
   * Compares strings without regard to their case and Unicode normal form: in all fields, or in those with the
   * listed paths. Defaults to false.
   */
  readonly ignoreCase?: boolean | readonly Path[] | undefined;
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
  /** The paths whose strings are folded, in the order of `on`. Absent if there are none. */
  readonly ignoreCase?: readonly string[];
  /** True for `unique: 'pending'`. It concerns only this process, and is never stored. */
  readonly isPending?: boolean;
}

const OPTION_NAMES: ReadonlySet<string> = new Set(['on', 'unique', 'each', 'ignoreCase']);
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
  const { each = false, ignoreCase = false } = definition;
  const isPending = definition.unique === 'pending';
  const unique = isPending || (definition.unique === undefined ? false : definition.unique);
  const on: unknown[] = [definition.on].flat();
  if (on.length === 0 || on.length > INDEX_FIELDS_MAX || !on.every(isPath))
    throw invalid(
      `index "${name}": on must be a field path such as "address.city", or a list of 1 to ${INDEX_FIELDS_MAX} paths`,
    );
  if (typeof unique !== 'boolean') throw invalid(`index "${name}": unique must be true, false or 'pending'`);
  if (typeof each !== 'boolean') throw invalid(`index "${name}": each must be true or false`);
  if (each && on.length > 1) throw invalid(`index "${name}": each requires a single field path`);
  if (
    typeof ignoreCase !== 'boolean' &&
    !(Array.isArray(ignoreCase) && ignoreCase.every((path) => on.includes(path)))
  )
    throw invalid(`index "${name}": ignoreCase must be true, false or a list of paths that are in "on"`);
  const folded = on.filter((path) =>
    typeof ignoreCase === 'boolean' ? ignoreCase : ignoreCase.includes(path),
  );
  const checked = { name, on, unique, each, isPending };
  return folded.length === 0 ? checked : { ...checked, ignoreCase: folded };
}

/**
 * Validates the option `indexes` of a collection.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function checkDefinitions(indexes: Readonly<Record<string, IndexDefinition>>): Definition[] {
  if (!hasOnlyProperties(indexes) || Array.isArray(indexes))
    throw invalid('indexes must be an object that maps names to definitions');
  const entries = Object.entries(indexes);
  if (entries.length > COLLECTION_INDEXES_MAX)
    throw invalid(`a collection has at most ${COLLECTION_INDEXES_MAX} indexes`);
  return entries.map(([name, definition]) => checkDefinition(name, definition));
}

/** Returns a text that is equal for two definitions exactly if they produce the same entries. */
export function describeDefinition({ on, unique, each, ignoreCase }: Definition): string {
  return JSON.stringify({ on, unique, each, ignoreCase });
}

/** Returns the value by which an index compares its field at position `at`. */
export function comparedValue({ on, ignoreCase }: Definition, at: number, value: unknown): unknown {
  return typeof value === 'string' && ignoreCase?.includes(on[at]!) ? foldCase(value) : value;
}
