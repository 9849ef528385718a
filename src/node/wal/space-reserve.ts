/**
 * Manages the WAL's reserve file, which only occupies disk space. When the disk is full, deleting it frees
 * space for replica metadata (META records), which a replica must write to accept a new epoch in a failover.
 * This module also determines when the disk has enough space again. The WAL writer decides which records to
 * write.
 * INVARIANT: the reserve file consists of random bytes, so that it occupies its blocks even on a file system
 * that compresses or deduplicates. A reserve file whose length differs from the configured one is replaced.
 * INVARIANT: a write that contains only log entries never uses the space freed by deleting the reserve file.
 * The writer ensures this by calling `hasSpaceFor`.
 */
import { randomBytes } from 'node:crypto';
import { type Disk, DiskError, type DiskFile, expectDiskError } from '../../disk/disk.ts';
import { RESERVE_NAME } from './recovery.ts';

/**
 * The number of random bytes that are generated and written to the reserve file at a time while the node
 * runs. It is limited because generating them blocks the event loop. One chunk reserves space for a few
 * thousand META (replica metadata) records.
 */
const CHUNK_BYTES = 1024 * 1024;

export class SpaceReserve {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #reserveBytes: number;
  readonly #spareBytes: number;
  #isComplete: boolean;
  /**
   * True if a reserve file exists but has the wrong length. Until it is replaced, it can still be deleted to
   * free its space.
   */
  #hasWrongSize: boolean;
  /**
   * At startup, `allocateInitial` writes only the first part of a missing reserve file, and the rest is added
   * later. This is the number of bytes written to that file so far, or 0 if there is no such file.
   */
  #partialBytes = 0;
  #filling: DiskFile | null = null;

  /**
   * Creates the tracker of the reserve file. `spareBytes` is the space that must be free, in addition to the
   * reserve, before the disk no longer counts as full.
   */
  constructor(disk: Disk, directory: string, reserveBytes: number, spareBytes: number) {
    this.#disk = disk;
    this.#path = `${directory}/${RESERVE_NAME}`;
    this.#reserveBytes = reserveBytes;
    this.#spareBytes = spareBytes;
    this.#isComplete = reserveBytes === 0 || this.#existsAtFullSize();
    this.#hasWrongSize = !this.#isComplete && disk.existsSync(this.#path);
  }

  /** Returns whether a reserve file exists, of any length. Always true if the configured size is 0. */
  get isPresent(): boolean {
    return this.#isComplete || this.#hasWrongSize;
  }

  /** Deletes the reserve file to free its space. Returns false if there is no reserve to delete. */
  free(): boolean {
    if (!this.isPresent || this.#reserveBytes === 0) return false;
    this.#hasWrongSize = false;
    this.#isComplete = false;
    this.#partialBytes = 0;
    // Unlinking an open file frees no space, so truncate it first.
    this.#filling?.truncateSync(0);
    this.#filling = null;
    // Another process may have deleted the file in order to start (start-room.ts).
    if (!this.#disk.existsSync(this.#path)) return false;
    this.#disk.removeSync(this.#path);
    return true;
  }

  /** Checks whether `bytes` can be written without using the space of a deleted reserve. */
  hasSpaceFor(bytes: number): boolean {
    return this.isPresent || this.#disk.freeBytesSync() >= bytes + this.#reserveBytes;
  }

  /**
   * Checks whether the disk has enough free space to recreate the reserve and still leave `spareBytes` for
   * normal writes.
   */
  hasEnoughSpace(): boolean {
    const wanted = this.#spareBytes + (this.#isComplete ? 0 : this.#reserveBytes);
    return this.#disk.freeBytesSync() >= wanted;
  }

  /**
   * Writes the reserve file up to its full size, in the background. If the disk fills up meanwhile, the
   * partial file that was created at startup (by `allocateInitial`) keeps the bytes already written. Any
   * other incomplete reserve file is deleted.
   */
  restore(done: (error: DiskError | null) => void): void {
    if (this.#isComplete) return done(null);
    let file: DiskFile;
    try {
      if (this.#partialBytes === 0) this.free();
      file = this.#disk.openSync(this.#path, true);
    } catch (error) {
      return done(expectDiskError(error));
    }
    this.#filling = file;
    const finish = (failure: DiskError | null): void => {
      const isAborted = this.#filling !== file;
      this.#filling = null;
      this.#isComplete = failure === null && !isAborted;
      let error = isAborted ? new DiskError('ENOSPC', 'the space reserve was released') : failure;
      try {
        if (failure !== null && !isAborted) this.#undoRestore(file);
      } catch (cause) {
        error = expectDiskError(cause);
      }
      file.closeSync();
      done(error);
    };
    const writeFrom = (offset: number): void => {
      const end = Math.min(offset + CHUNK_BYTES, this.#reserveBytes);
      file.write(offset, [randomBytes(end - offset)], (error) => {
        if (error !== null || this.#filling !== file) finish(error);
        else if (end === this.#reserveBytes) file.sync(finish);
        else {
          if (this.#partialBytes > 0) this.#partialBytes = end;
          writeFrom(end);
        }
      });
    };
    writeFrom(this.#partialBytes);
  }

  #undoRestore(file: DiskFile): void {
    if (this.#partialBytes > 0) file.truncateSync(this.#partialBytes);
    else this.#disk.removeSync(this.#path);
  }

  /**
   * Creates the first part of a missing reserve file before the WAL is used. That part is large enough for
   * replica metadata (META records), and for the next recovery to copy a last segment of `tailBytes` bytes. A
   * later call of `restore` writes the rest. Returns false if the disk has no space for the full reserve.
   * Throws DiskError for any other failure.
   */
  allocateInitial(tailBytes = 0): boolean {
    if (this.#isComplete) return true;
    const hasEnoughSpace = this.hasEnoughSpace();
    const bytes = Math.min(CHUNK_BYTES + tailBytes, this.#reserveBytes);
    // Even a full disk gets the first part if that fits. Without any reserve, a new epoch's first entry could not be written.
    const isPartWanted =
      !this.isPresent && bytes < this.#reserveBytes && this.#disk.freeBytesSync() >= bytes + CHUNK_BYTES;
    if (!hasEnoughSpace && !isPartWanted) return false;
    try {
      this.#disk.replaceSync(this.#path, randomBytes(bytes));
    } catch (error) {
      if (expectDiskError(error).code === 'ENOSPC') return false;
      throw error;
    }
    this.#isComplete = bytes === this.#reserveBytes;
    this.#hasWrongSize = !this.#isComplete;
    this.#partialBytes = bytes;
    return hasEnoughSpace;
  }

  /**
   * Recovery copies the WAL's last segment, and on a full disk needs the reserve file's space for that.
   * Checks whether the partial reserve file that was created at startup will soon be too small for a last
   * segment of `tailBytes` bytes.
   */
  isTooSmallFor(tailBytes: number): boolean {
    return (
      !this.#isComplete && this.#partialBytes > 0 && tailBytes > this.#partialBytes - (CHUNK_BYTES * 3) / 4
    );
  }

  /** Aborts any background writing of the reserve file. The next start replaces the incomplete file. */
  stop(): void {
    this.#filling = null;
  }

  #existsAtFullSize(): boolean {
    if (!this.#disk.existsSync(this.#path)) return false;
    const file = this.#disk.openSync(this.#path, false);
    const size = file.sizeSync();
    file.closeSync();
    return size === this.#reserveBytes;
  }
}
