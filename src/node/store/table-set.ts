/**
 * Represents a store's tables at one point in time, in LevelDB's lookup order: the level 0 tables from newest
 * to oldest, then each deeper level. The tables stay readable as long as the set is in use.
 * A store of 1 TiB has 130,000 tables, so a set is derived from the last one with nothing dearer than copies of arrays.
 */

import { assert } from '../../common/errors.ts';
import {
  CachedFile,
  compareTagged,
  lowerBound,
  type OpenFile,
  TAG_BYTES,
  type TableEntry,
  type TablePosition,
  tableName,
} from '../../disk/tables/index.ts';
import type { RowRange } from './contract.ts';
import type { InspectionResult } from './inspection.ts';
import { RefCount } from './ref-count.ts';
import type { SortedRun, SortedRunRange, Versions } from './sorted-runs.ts';
import { type LookupResult, Table, type TableCaches } from './table.ts';

/** The number of LevelDB's levels (`kNumLevels`). */
const LEVELS = 7;

/**
 * Orders the tables of a level by their first key. If the versions of one row span two adjacent tables, the
 * table with the newer versions comes first.
 */
function byFirstKey({ entry: { smallest: a } }: Table, { entry: { smallest: b } }: Table): number {
  const tagOf = (key: Buffer): bigint => key.readBigUInt64LE(key.length - TAG_BYTES);
  return compareTagged(a, b.subarray(0, -TAG_BYTES)) || Number(tagOf(b) - tagOf(a));
}

function byAge(a: Table, b: Table): number {
  return b.entry.number - a.entry.number;
}

function orderOf(level: number): (a: Table, b: Table) => number {
  return level === 0 ? byAge : byFirstKey;
}

/** Takes a reference to each table, and returns their size. */
function retainAll(tables: readonly Table[]): number {
  let bytes = 0;
  for (const table of tables) {
    table.retain();
    bytes += table.entry.bytes;
  }
  return bytes;
}

function findTableIndex(layer: readonly Table[], key: Uint8Array): number {
  return lowerBound(layer.length, (at) => compareTagged(layer[at]!.entry.largest, key) < 0);
}

function overlappingTables(layer: readonly Table[], { from, to }: RowRange): Table[] {
  const end = lowerBound(layer.length, (at) => compareTagged(layer[at]!.entry.smallest, to) < 0);
  return layer.slice(findTableIndex(layer, from), end);
}

async function* concatTables(tables: Table[], range: SortedRunRange): AsyncGenerator<Versions> {
  for (const table of range.reverse ? tables.reverse() : tables) yield* table.sortedRun(range);
}

/**
 * An immutable, reference-counted set of a store's tables in lookup order. The creator holds the first
 * reference and must release it.
 */
export class TableSet {
  /** The place in the MANIFEST at which the store had these tables. */
  readonly position: TablePosition;
  /** The tables of each level: those of level 0 from newest to oldest, and the others by key. */
  readonly levels: readonly (readonly Table[])[];
  /** The size of each level's tables, and of all. */
  readonly levelBytes: readonly number[];
  readonly bytes: number;
  /** The number of tables. */
  readonly size: number;
  /**
   * The tables grouped into layers, in lookup order. A layer is one level 0 table or a whole deeper level.
   * Its tables are sorted by key and do not overlap.
   */
  readonly #layers: readonly (readonly Table[])[];
  readonly refs = new RefCount(() => {
    for (const level of this.levels) for (const table of level) table.release();
  });

  constructor(position: TablePosition, levels: readonly (readonly Table[])[]) {
    this.position = position;
    this.levels = levels;
    this.levelBytes = levels.map(retainAll);
    this.bytes = this.levelBytes.reduce((sum, bytes) => sum + bytes, 0);
    this.size = levels.reduce((sum, { length }) => sum + length, 0);
    this.#layers = [
      ...levels[0]!.map((table) => [table]),
      ...levels.slice(1).filter(({ length }) => length > 0),
    ];
  }

  /** Returns a new array of the tables, in lookup order. */
  tables(): Table[] {
    return this.levels.reduce<Table[]>((all, level) => all.concat(level), []);
  }

  /** Yields the metadata of the tables, with their levels in this set. */
  *entries(): Generator<TableEntry> {
    for (const [level, tables] of this.levels.entries())
      for (const { entry } of tables) yield { ...entry, level };
  }

  /** Returns a new set without the tables `removed`, and then with those `added` at their levels. The caller releases it. */
  with(
    position: TablePosition,
    removed: readonly Table[],
    added: readonly { readonly table: Table; readonly level: number }[],
  ): TableSet {
    const levels = [...this.levels] as Table[][];
    const editable = (level: number): Table[] => {
      if (levels[level] === this.levels[level]) levels[level] = levels[level]!.slice();
      return levels[level]!;
    };
    const placeOf = (table: Table, level: number): number => {
      const tables = levels[level]!;
      return lowerBound(tables.length, (at) => orderOf(level)(tables[at]!, table) < 0);
    };
    for (const table of removed) {
      const level = levels.findIndex((tables, at) => tables[placeOf(table, at)] === table);
      assert(level >= 0, 'a table that is removed is in the set');
      editable(level).splice(placeOf(table, level), 1);
    }
    for (const { table, level } of added) editable(level).splice(placeOf(table, level), 0, table);
    return new TableSet(position, levels);
  }

  /** Returns a new set of the tables that overlap a range. The caller releases it. */
  within(range: RowRange): TableSet {
    const levels = this.levels.map((tables, level) =>
      level === 0
        ? tables.flatMap((table) => overlappingTables([table], range))
        : overlappingTables(tables, range),
    );
    return new TableSet(this.position, levels);
  }

  /**
   * Finds the newest version of a row. The tables are searched in LevelDB's lookup order, one layer (a level
   * 0 table or a whole deeper level) at a time, starting at layer `first`. `hash` is the hash of `key`.
   */
  find(key: Uint8Array, hash: number, blocking: boolean, first = 0): LookupResult | Promise<LookupResult> {
    for (let at = first; at < this.#layers.length; at++) {
      const layer = this.#layers[at]!;
      const table = layer[findTableIndex(layer, key)];
      if (table === undefined || compareTagged(table.entry.smallest, key) > 0) continue;
      const found = table.find(key, hash, blocking);
      if (found instanceof Promise)
        return found.then((value) => (value === undefined ? this.find(key, hash, blocking, at + 1) : value));
      if (found !== undefined) return found;
    }
    return undefined;
  }

  sortedRuns(range: SortedRunRange): SortedRun[] {
    return this.#layers.map((layer) => concatTables(overlappingTables(layer, range), range));
  }

  /** Returns the approximate number of bytes that the table files hold for a key range. */
  async sizeOf(range: RowRange): Promise<number> {
    let bytes = 0;
    for (const layer of this.#layers) {
      const tables = overlappingTables(layer, range);
      if (tables.length === 0) continue;
      for (let at = 0; at < tables.length - 1; at++) bytes += tables[at]!.entry.bytes;
      bytes += (await tables.at(-1)!.bytesBefore(range.to)) - (await tables[0]!.bytesBefore(range.from));
    }
    return bytes;
  }

  /**
   * Lists the keys whose versions continue from one table into the next table of the same LevelDB level.
   * `layer` is the index of that level's sorted run in the result of `sortedRuns`.
   */
  splitKeys(): { layer: number; key: Buffer }[] {
    return this.#layers.flatMap((tables, layer) =>
      tables.slice(1).flatMap(({ entry }, before) => {
        const key = entry.smallest.subarray(0, -TAG_BYTES);
        return compareTagged(tables[before]!.entry.largest, key) === 0 ? [{ layer, key }] : [];
      }),
    );
  }
}

/** Returns the file of a table, which can be read through its hard link once LevelDB has deleted it. Throws DiskError. */
export function tableFile(
  entry: TableEntry,
  { files }: TableCaches,
  file: OpenFile | null = null,
): CachedFile {
  return new CachedFile(files, tableName(entry), tableName(entry, 'kept'), file);
}

/** Opens the tables that the startup inspection has verified. The caller must release the returned set. */
export function openTableSet({ list, indexes }: InspectionResult, caches: TableCaches): TableSet {
  const { tables, manifest, end, log, sequence, flushing, flushed } = list;
  const levels = Array.from({ length: LEVELS }, (): Table[] => []);
  for (const entry of tables)
    levels[entry.level]!.push(new Table(tableFile(entry, caches), entry, indexes.get(entry.number)!, caches));
  for (const [level, each] of levels.entries()) each.sort(orderOf(level));
  return new TableSet({ manifest, end, log, sequence, flushing, flushed }, levels);
}
