/**
 * Represents a store's tables at one point in time, in LevelDB's lookup order: the level 0 tables from newest
 * to oldest, then each deeper level. The table files stay open as long as the set is in use.
 */

import {
  compareTagged,
  lowerBound,
  type StoreFiles,
  TAG_BYTES,
  type TableEntry,
  type TableList,
  tableName,
} from '../../disk/tables/index.ts';
import type { RowRange } from './contract.ts';
import type { InspectionResult } from './inspection.ts';
import { RefCount } from './ref-count.ts';
import type { SortedRun, SortedRunRange, Versions } from './sorted-runs.ts';
import { type LookupResult, Table, type TableCaches } from './table.ts';

/**
 * Orders the tables of a level by their first key. If the versions of one row span two adjacent tables, the
 * table with the newer versions comes first.
 */
function byFirstKey({ entry: { smallest: a } }: Table, { entry: { smallest: b } }: Table): number {
  const tagOf = (key: Buffer): bigint => key.readBigUInt64LE(key.length - TAG_BYTES);
  return compareTagged(a, b.subarray(0, -TAG_BYTES)) || Number(tagOf(b) - tagOf(a));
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
  /**
   * The metadata of the tables in this set, including each table's digest (a checksum of its block
   * checksums).
   */
  readonly list: TableList;
  readonly byNumber = new Map<number, Table>();
  /**
   * The tables grouped into layers, in lookup order. A layer is one level 0 table or a whole deeper level.
   * Its tables are sorted by key and do not overlap.
   */
  readonly #layers: Table[][] = [];
  readonly refs = new RefCount(() => {
    for (const table of this.byNumber.values()) table.release();
  });

  /** Creates a set of the tables in `list`. `tables` must contain each of them, by table number. */
  constructor(list: TableList, tables: ReadonlyMap<number, Table>) {
    const entries = list.tables.map(({ number, level }) => ({ ...tables.get(number)!.entry, level }));
    entries.sort((a, b) => a.level - b.level || b.number - a.number);
    this.list = { ...list, tables: entries };
    for (const [at, { number, level }] of entries.entries()) {
      const table = tables.get(number)!;
      table.retain();
      this.byNumber.set(number, table);
      if (level === 0 || level !== entries[at - 1]?.level) this.#layers.push([]);
      this.#layers.at(-1)!.push(table);
    }
    for (const layer of this.#layers) layer.sort(byFirstKey);
  }

  /** Returns the total size in bytes of the tables in this set. */
  get bytes(): number {
    return this.list.tables.reduce((sum, table) => sum + table.bytes, 0);
  }

  /** Returns a new set of the tables that overlap a range. The caller releases it. */
  within(range: RowRange): TableSet {
    const numbers = new Set(this.#tablesIn(range).map(({ entry }) => entry.number));
    const tables = this.list.tables.filter(({ number }) => numbers.has(number));
    return new TableSet({ ...this.list, tables }, this.byNumber);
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

  #tablesIn(range: RowRange): Table[] {
    return this.#layers.flatMap((layer) => overlappingTables(layer, range));
  }
}

/** Opens the tables that the startup inspection has verified. The caller must release the returned set. */
export function openTableSet(
  files: StoreFiles,
  { list, indexes }: InspectionResult,
  caches: TableCaches,
): TableSet {
  const open = (entry: TableEntry): Table =>
    new Table(files.open(tableName(entry)), entry, indexes.get(entry.number)!, caches);
  return new TableSet(list, new Map(list.tables.map((entry) => [entry.number, open(entry)])));
}
