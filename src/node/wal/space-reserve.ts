/**
 * The WAL's dealings with a full disk: a reserve file whose removal lets metas (promises!) through, and the
 * question whether there is room again. Decides nothing about groups.
 * INVARIANT: the reserve consists of random bytes, so that its blocks are taken also where a file system
 * compresses or deduplicates. One of another length than is asked for is replaced.
 * INVARIANT: groups of entries alone never eat the space that a removed reserve has freed (`roomFor`).
 */
import { randomBytes } from 'node:crypto';
import { type Disk, DiskError, type DiskFile } from '../../common/disk/disk.ts';
import { RESERVE_NAME } from './recovery.ts';
import { expectDiskError } from './segment-files.ts';

/** Random bytes that are made at a time while the node runs: its event loop waits for them. The first piece holds some thousand promises. */
const CHUNK_BYTES = 1024 * 1024;

export class SpaceReserve {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #reserveBytes: number;
  readonly #spareBytes: number;
  #isComplete: boolean;
  /** There is one of another length: until it is replaced, it gives what space it has. */
  #hasWrongSize: boolean;
  /** What there is of one that `begin` has begun. */
  #partialBytes = 0;
  #filling: DiskFile | null = null;

  /** `spareBytes`: what must be free besides before the disk counts as not full. */
  constructor(disk: Disk, directory: string, reserveBytes: number, spareBytes: number) {
    this.#disk = disk;
    this.#path = `${directory}/${RESERVE_NAME}`;
    this.#reserveBytes = reserveBytes;
    this.#spareBytes = spareBytes;
    this.#isComplete = reserveBytes === 0 || this.#existsAtFullSize();
    this.#hasWrongSize = !this.#isComplete && disk.existsSync(this.#path);
  }

  /** A reserve is held (a reserve of no bytes always is). */
  get isPresent(): boolean {
    return this.#isComplete || this.#hasWrongSize;
  }

  /** Gives the reserve's space free; false if there is none to give. */
  free(): boolean {
    if (!this.isPresent || this.#reserveBytes === 0) return false;
    this.#hasWrongSize = false;
    this.#isComplete = false;
    this.#partialBytes = 0;
    // The name's removal frees nothing of a file that is open.
    this.#filling?.truncateSync(0);
    this.#filling = null;
    this.#disk.removeSync(this.#path);
    return true;
  }

  /** Whether `bytes` can be written without touching what the reserve should hold. */
  hasSpaceFor(bytes: number): boolean {
    return this.#isComplete || this.#disk.freeBytesSync() >= bytes + this.#reserveBytes;
  }

  /** Whether the disk has space to work with and to make the reserve again. */
  hasEnoughSpace(): boolean {
    const wanted = this.#spareBytes + (this.#isComplete ? 0 : this.#reserveBytes);
    return this.#disk.freeBytesSync() >= wanted;
  }

  /** Makes the reserve whole, in the background. ENOSPC leaves as much as there is of one that `begin` has begun, else none. */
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
   * Before the WAL is used, makes as much of a missing reserve as promises need, and the copy of a last segment of `tailBytes`;
   * `restore` makes the rest. False if there is no space for all of it. Throws DiskError for anything else.
   */
  allocateInitial(tailBytes = 0): boolean {
    if (this.#isComplete) return true;
    if (!this.hasEnoughSpace()) return false;
    const bytes = Math.min(CHUNK_BYTES + tailBytes, this.#reserveBytes);
    try {
      this.#disk.replaceSync(this.#path, randomBytes(bytes));
    } catch (error) {
      if (expectDiskError(error).code === 'ENOSPC') return false;
      throw error;
    }
    this.#isComplete = bytes === this.#reserveBytes;
    this.#hasWrongSize = !this.#isComplete;
    this.#partialBytes = bytes;
    return true;
  }

  /** Whether what `begin` has made is about to be too little for the copy of a last segment of this size. */
  isTooSmallFor(tailBytes: number): boolean {
    return (
      !this.#isComplete && this.#partialBytes > 0 && tailBytes > this.#partialBytes - (CHUNK_BYTES * 3) / 4
    );
  }

  /** Ends a `restore` that is under way; the next start replaces what it leaves. */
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
