/**
 * Chooses the sizes of the blocks and tables that LevelDB writes. LevelDB keeps the indexes of the last 64 tables that it has
 * written or compacted in memory, whatever their size. Larger blocks make an index smaller, and so do smaller tables. Both
 * cost time, so a store uses them only while its rows need them (docs/internals/store.md, "Large indexes").
 * INVARIANT: with the chosen sizes, any 64 tables of the store's rows have at most about 96 times `tableIndexBytes` of indexes.
 */
import { DEFAULT_BLOCK_BYTES, indexBytesWith, type TableEntry } from '../../disk/tables/index.ts';
import type { LevelStoreOptions } from './options.ts';

const MIB = 1024 * 1024;
/** With its last row, a block of this size is still small enough to be read without a thread (block-cache.ts). */
export const BLOCK_BYTES_MAX = 60 * 1024;

/** The sizes at which LevelDB ends an uncompressed block, and a compressed table. */
export interface TableSizes {
  readonly blockBytes: number;
  readonly tableBytesMax: number;
}

/**
 * The sizes, from the fastest to those with the smallest indexes. The last ones suit all rows: Snappy compresses to a 21st at
 * best, so a table has up to 360 blocks, and its index has 1.5 MiB with the longest keys.
 */
const STEPS: readonly TableSizes[] = [
  { blockBytes: DEFAULT_BLOCK_BYTES, tableBytesMax: Number.POSITIVE_INFINITY },
  { blockBytes: 16 * 1024, tableBytesMax: Number.POSITIVE_INFINITY },
  { blockBytes: BLOCK_BYTES_MAX, tableBytesMax: Number.POSITIVE_INFINITY },
  { blockBytes: BLOCK_BYTES_MAX, tableBytesMax: 4 * MIB },
  { blockBytes: BLOCK_BYTES_MAX, tableBytesMax: 2 * MIB },
  { blockBytes: BLOCK_BYTES_MAX, tableBytesMax: MIB },
];

/**
 * The total by which indexes may exceed their allowance, in multiples of `tableIndexBytes`. A few long keys thus change
 * nothing. A store returns to faster sizes only well below the limit, so that it does not alternate between two.
 */
const EXCESS = { max: 24, forReturn: 8 };
/** The most that LevelDB's indexes take, in the same unit. */
const LEVEL_INDEXES_MAX = 96;

/** The tables of a store, as a `TableSet` has them. */
interface Tables {
  readonly levels: readonly (readonly { readonly entry: TableEntry }[])[];
}

type SizeOptions = Pick<LevelStoreOptions, 'tableBytesMax' | 'tableIndexBytes'>;

/** Returns the sizes of a step. Step 0 has the defaults. */
export function sizesAt(step: number, options: SizeOptions): TableSizes {
  const { blockBytes, tableBytesMax } = STEPS[step]!;
  return { blockBytes, tableBytesMax: Math.min(tableBytesMax, options.tableBytesMax) };
}

/** Returns by how much the indexes would exceed `tableIndexBytes` for each full table, if all rows were written with `sizes`. */
function excessBytes(set: Tables, sizes: TableSizes, options: SizeOptions): number {
  const allowedShare = options.tableIndexBytes / sizes.tableBytesMax;
  let excess = 0;
  for (const level of set.levels)
    for (const { entry } of level)
      if (entry.largeIndex !== undefined)
        excess += Math.max(
          0,
          indexBytesWith(entry.largeIndex, sizes.blockBytes) - allowedShare * entry.bytes,
        );
  return excess;
}

/** Returns the step whose sizes LevelDB should use for a store with these tables, if it now uses the step `current`. */
export function chooseStep(set: Tables, current: number, options: SizeOptions): number {
  for (let step = 0; step < STEPS.length - 1; step++) {
    const limit = step < current ? EXCESS.forReturn : EXCESS.max;
    if (excessBytes(set, sizesAt(step, options), options) <= limit * options.tableIndexBytes) return step;
  }
  return STEPS.length - 1;
}

/** Returns about the most memory that LevelDB uses for the large indexes among these tables. */
export function levelIndexBytes(set: Tables, { tableIndexBytes }: SizeOptions): number {
  let bytes = 0;
  for (const level of set.levels) for (const { entry } of level) bytes += entry.largeIndex?.bytes ?? 0;
  return Math.min(bytes, LEVEL_INDEXES_MAX * tableIndexBytes);
}
