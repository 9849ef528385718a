/**
 * Opens LevelDB databases. This is the only module that opens them for data, and the only one that knows
 * its error codes and property names. Key layout and ordering belong to `src/node/store/level-store.ts` and
 * `src/router/store/embedded-topology-store.ts`. The code was checked against LevelDB 1.20, which
 * classic-level 3 ships; the C++ file names below refer to its `deps/leveldb`.
 * INVARIANT: the class comes from classic-level itself, whose version package.json pins. `level` exports the same class
 * as `Level`, but from whichever 3.x the user's project has installed.
 */
import { ClassicLevel } from 'classic-level';
import type { Level } from 'level';
import { DiskError, type DiskErrorCode } from './disk.ts';

/** The size settings of one LevelDB. All are in bytes, except `openFilesMax`. */
export interface LevelOptions {
  /** Size of the in-memory cache of uncompressed blocks. */
  readonly cacheBytes: number;
  /** Size of a memtable. LevelDB holds up to two, and its log file grows to the same size. */
  readonly writeBufferBytes: number;
  /** Table file size; larger means fewer files and longer single compactions. */
  readonly tableBytesMax: number;
  /** The uncompressed size at which a block of a table ends. Defaults to 4 KiB. */
  readonly blockBytes?: number;
  /** Maximum number of files that LevelDB keeps open, from 74 up. All but ten are tables, each with its index in memory. */
  readonly openFilesMax: number;
}

/** The LevelDB-specific methods that the portable `Level` type does not declare. */
interface LevelControls {
  compactRange(start: Uint8Array, end: Uint8Array): Promise<void>;
  getProperty(name: string): string;
}

/** An open LevelDB with bytes for keys and values, ordered by unsigned byte. */
export type LevelDatabase = Level<Uint8Array, Uint8Array> & LevelControls;

/** LevelDB's statistics about its table files. */
export interface LevelStats {
  /** Files in level 0: writes are slowed at 8 and stop at 12 until compaction has caught up. */
  readonly level0Files: number;
  /** Total size of all tables in bytes. Each level's size is rounded to whole MiB. */
  readonly tableBytes: number;
  /** Size in bytes of the deepest non-empty level, rounded to whole MiB. */
  readonly deepestBytes: number;
  /**
   * Bytes of tables that flushes and compactions have written since the database was opened, excluding
   * LevelDB's log. Each level's total is rounded to whole MiB.
   */
  readonly tableBytesWritten: number;
}

/**
 * Opens or creates the database in `directory`. It locks the directory against other processes. Rejects with
 * a DiskError: ELOCKED when another process has it, EIO when its files are damaged, ENOSPC, EOTHER.
 */
export async function openLevel(directory: string, options: LevelOptions): Promise<LevelDatabase> {
  const database = new ClassicLevel<Uint8Array, Uint8Array>(directory, {
    keyEncoding: 'view',
    valueEncoding: 'view',
    cacheSize: options.cacheBytes,
    writeBufferSize: options.writeBufferBytes,
    maxFileSize: options.tableBytesMax,
    // The binding would read an uninitialized number for `undefined`.
    blockSize: options.blockBytes ?? 4_096,
    maxOpenFiles: options.openFilesMax,
  });
  try {
    await database.open();
  } catch (error) {
    throw toDiskError(error, `cannot open the database in ${directory}`);
  }
  return database as LevelDatabase;
}

/**
 * Reads the file counts and sizes of LevelDB's levels. The call is cheap, but briefly takes LevelDB's mutex.
 */
export function readStats(database: Pick<LevelDatabase, 'getProperty'>): LevelStats {
  return parseStats(database.getProperty('leveldb.stats'));
}

/** Parses the text of the `leveldb.stats` property (db/db_impl.cc, GetProperty). */
export function parseStats(text: string): LevelStats {
  // After three header lines, each line has the columns "Level Files Size(MB) Time(sec) Read(MB) Write(MB)".
  // Empty levels may be omitted.
  let level0Files = 0;
  let mebibytes = 0;
  let deepest = 0;
  let written = 0;
  for (const line of text.split('\n').slice(3)) {
    if (line === '') continue;
    const [level, files = 0, size = 0, , , write = 0] = line.trim().split(/\s+/).map(Number);
    if (level === 0) level0Files = files;
    if (files > 0) deepest = size;
    mebibytes += size;
    written += write;
  }
  return {
    level0Files,
    tableBytes: mebibytes * MEBIBYTE,
    deepestBytes: deepest * MEBIBYTE,
    tableBytesWritten: written * MEBIBYTE,
  };
}

const MEBIBYTE = 1024 * 1024;

const CODES: Readonly<Record<string, DiskErrorCode>> = {
  LEVEL_LOCKED: 'ELOCKED',
  LEVEL_CORRUPTION: 'EIO',
  LEVEL_IO_ERROR: 'EIO',
};

/**
 * Matches LevelDB's error messages for a missing table file and for a read past the end of one. These errors
 * have no code of their own (util/env_posix.cc).
 */
const UNREADABLE = /\.(ldb|sst): (No such file or directory|Invalid argument)$/;

/**
 * Returns whether a LevelDB error indicates a corrupted file or a missing table. Such errors recur, even
 * after a restart.
 */
export function isCorruption(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause)
    if (('code' in cause && cause.code === 'LEVEL_CORRUPTION') || UNREADABLE.test(cause.message)) return true;
  return false;
}

/**
 * Converts a LevelDB error, or an error with one in its chain of causes, to a DiskError. `context` describes
 * the operation that failed.
 */
export function toDiskError(error: unknown, context: string): DiskError {
  if (error instanceof DiskError) return error;
  let code: DiskErrorCode = 'EOTHER';
  let text = '';
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    text = cause.message;
    const found = 'code' in cause ? CODES[String(cause.code)] : undefined;
    if (found !== undefined) code = found;
  }
  // LevelDB reports errno only as text in the C locale (util/env_posix.cc, IOError), so a full disk must be
  // recognized by the message.
  if (text.endsWith('No space left on device') || text.endsWith('Disk quota exceeded')) code = 'ENOSPC';
  return new DiskError(code, text === '' ? context : `${context}: ${text}`, error);
}
