/** What a store on LevelDB may be told when it is opened, with the defaults and their reasons. */
import type { Disk } from '../../common/disk/disk.ts';
import { VIEW_DISK_BYTES, VIEW_MEMORY_BYTES_MAX } from '../../common/limits.ts';
import type { StoreDamage } from '../../common/tables/index.ts';

/** Sizes that suit a node with some GiB of data on two cores. */
export const LEVEL_STORE_DEFAULTS = {
  /** Blocks of rows that are kept in memory; indexes and filters, which are some 3 % of the tables that are read. */
  cacheBytes: 64 * 1024 * 1024,
  indexCacheBytes: 256 * 1024 * 1024,
  /** Between two looks for new tables. */
  refreshMs: 100,
  /** The pause between two checks of all files, and how fast these read. */
  checkIntervalMs: 10_000,
  checkBytesPerSecond: 4 * 1024 * 1024,
  /** A crash replays up to two of these from the WAL; a checkpoint (64 MiB of WAL) writes a few tables. */
  writeBufferBytes: 16 * 1024 * 1024,
  tableBytesMax: 8 * 1024 * 1024,
  openFilesMax: 512,
  /** Queued batches are merged into one up to this size. */
  mergeBytesMax: 1024 * 1024,
  /** Rows that one slice of `clear` deletes, and the pause after it: at most 100,000 rows a second. */
  clearRowsMax: 500,
  clearPauseMs: 5,
  /** Bytes of tables that are removed per second, at most. */
  clearBytesPerSecond: 64 * 1024 * 1024,
  /** Bytes of tables whose space is given back at a time, and the least that is worth it. */
  reclaimBytes: 8 * 1024 * 1024,
  reclaimBytesMin: 1024 * 1024,
  /** `clear` waits while level 0 holds this many files; LevelDB slows all writes at 8. */
  clearLevel0FilesMax: 6,
  /** So long after it was asked for, `clear` waits no more for work that `isBusy` tells of. */
  clearDeferMs: 30_000,
  /** Caps on what long-lived views retain; see views.ts. */
  viewMemoryBytesMax: VIEW_MEMORY_BYTES_MAX,
  viewDiskBytes: VIEW_DISK_BYTES,
} as const;

type Numbers<T> = { readonly [name in keyof T]: number };

/** Where the store's files are, and its sizes (defaults: `LEVEL_STORE_DEFAULTS`). */
export interface LevelStoreOptions extends Numbers<typeof LEVEL_STORE_DEFAULTS> {
  readonly disk: Pick<Disk, 'listSync' | 'openSync' | 'removeSync'>;
  /** Path of `directory` below the root of `disk`. */
  readonly path: string;
  /** Damage is mended or cut out instead of refused: for who takes care of `checked.lost`. */
  readonly repairsDamage?: boolean;
  /** Whether there is work that comes before removals, which cost as much as writing the rows has. */
  readonly isBusy?: () => boolean;
  /** Returns the free disk space, and the reserve below which the node refuses writes. Both limit what views retain. */
  readonly diskSpace?: () => { readonly freeBytes: number; readonly reserveBytes: number };
  /** Called before the one-time check of a store that an earlier build wrote, which reads all of its `bytes`. */
  readonly onVersionCheck?: (bytes: number) => void;
  /** Told once of damage that is met while it is open, before any call fails for it. Opening it again mends it. */
  readonly onDamage?: (damage: StoreDamage) => void;
}
