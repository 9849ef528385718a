/**
 * Defines `Disk`, the interface for storage I/O. `node-disk.ts` implements it on the real file system. Test
 * clusters use `memory-disk.ts`, and the simulation uses `sim-disk.ts`, which loses unsynced sectors in a
 * crash.
 * Blocking calls that fsync, rename or remove are for start-up and rare events. A running node uses the
 * asynchronous calls, so that a slow disk does not stop its heartbeats. These take callbacks rather than
 * returning promises, so that the simulator can run them from its own event queue.
 * Errors carry a `DiskError.code`, and nothing is retried at this level.
 */

/**
 * The codes of a `DiskError`. Most mirror errno values. `ESTALE` means a read from a store view that the
 * store has closed early to free memory or disk space.
 */
export type DiskErrorCode = 'ENOENT' | 'EEXIST' | 'ENOSPC' | 'EIO' | 'ELOCKED' | 'ESTALE' | 'EOTHER';

/** The name prefix of the temporary file of `ringkeep doctor --host`. Nodes ignore it in their directory. */
export const TEST_FILE_PREFIX = '.ringkeep-doctor-';

/** A failed disk call. */
export class DiskError extends Error {
  readonly code: DiskErrorCode;
  constructor(code: DiskErrorCode, message: string, cause?: unknown) {
    super(`${code}: ${message}`, cause === undefined ? undefined : { cause });
    this.name = 'DiskError';
    this.code = code;
  }
}

/** Returns a caught error if it is a DiskError. Any other error is a bug and is rethrown. */
export function expectDiskError(error: unknown): DiskError {
  if (error instanceof DiskError) return error;
  throw error;
}

export type Callback<T = void> = (error: DiskError | null, result?: T) => void;

/** An open file. Offsets and lengths in bytes. */
export interface DiskFile {
  /** Writes all of `chunks` one after the other at `offset`; a short write is an error (`ENOSPC` or `EIO`). */
  write(offset: number, chunks: readonly Uint8Array[], done: Callback): void;
  /** Works like `write`, but returns true instead of calling `done` if the write has already succeeded. */
  readonly writeAtOnce?:
    | ((offset: number, chunks: readonly Uint8Array[], done: Callback) => boolean)
    | undefined;
  /** fdatasync. After an error the file's unsynced contents are undefined: the caller must fail-stop. */
  sync(done: Callback): void;
  /** Reads up to `length` bytes at `offset`; fewer only at the end of the file. */
  read(offset: number, length: number, done: Callback<Uint8Array>): void;
  /** Truncates the file to `length` bytes, blocking. The change is not durable until `sync`. */
  truncateSync(length: number): void;
  sizeSync(): number;
  closeSync(): void;
}

/** A directory tree. Paths are relative to the root the disk was made with, with `/` separators. */
export interface Disk {
  /**
   * Opens a file for reading and writing. With `create`, a missing file is created; the creation is durable
   * after `syncDirectorySync`.
   */
  openSync(path: string, create: boolean): DiskFile;
  /** Returns the sorted names in a directory, or an empty list if the directory does not exist. */
  listSync(directory: string): string[];
  makeDirectorySync(path: string): void;
  existsSync(path: string): boolean;
  readSync(path: string): Uint8Array;
  /**
   * Replaces a file atomically and durably: writes and fsyncs a temporary file, renames it over the target,
   * and fsyncs the directory. After ENOSPC the target is unchanged: any failure after the rename is EIO.
   */
  replaceSync(path: string, contents: Uint8Array): void;
  renameSync(from: string, to: string): void;
  removeSync(path: string): void;
  /** fsync of the directory, so that creates, renames and removes in it survive a power cut. */
  syncDirectorySync(path: string): void;
  /** Like `renameSync`, `removeSync` and `syncDirectorySync`, but without blocking. */
  rename(from: string, to: string, done: Callback): void;
  remove(path: string, done: Callback): void;
  syncDirectory(path: string, done: Callback): void;
  /** Returns the free disk space available to the current user, in bytes. */
  freeBytesSync(): number;
  /** Returns the size of the file system, in bytes. */
  totalBytesSync(): number;
}

/** Returns the contents of a file, or null if it is missing or the disk cannot read it. Throws any other DiskError. */
export function tryReadFile(disk: Disk, path: string): Uint8Array | null {
  try {
    return disk.readSync(path);
  } catch (error) {
    if (error instanceof DiskError && (error.code === 'ENOENT' || error.code === 'EIO')) return null;
    throw error;
  }
}
