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
import { diskError } from './segment-files.ts';

/** Random bytes that are made at a time while the node runs: its event loop waits for them. The first piece holds some thousand promises. */
const PIECE_BYTES = 1024 * 1024;

export class SpaceReserve {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #reserveBytes: number;
  readonly #spareBytes: number;
  #present: boolean;
  /** There is one of another length: until it is replaced, it gives what space it has. */
  #outdated: boolean;
  /** What there is of one that `begin` has begun. */
  #begunBytes = 0;
  #filling: DiskFile | null = null;

  /** `spareBytes`: what must be free besides before the disk counts as not full. */
  constructor(disk: Disk, directory: string, reserveBytes: number, spareBytes: number) {
    this.#disk = disk;
    this.#path = `${directory}/${RESERVE_NAME}`;
    this.#reserveBytes = reserveBytes;
    this.#spareBytes = spareBytes;
    this.#present = reserveBytes === 0 || this.#find();
    this.#outdated = !this.#present && disk.existsSync(this.#path);
  }

  /** A reserve is held (a reserve of no bytes always is). */
  get present(): boolean {
    return this.#present || this.#outdated;
  }

  /** Gives the reserve's space free; false if there is none to give. */
  free(): boolean {
    if (!this.present || this.#reserveBytes === 0) return false;
    this.#outdated = false;
    this.#present = false;
    this.#begunBytes = 0;
    // The name's removal frees nothing of a file that is open.
    this.#filling?.truncateSync(0);
    this.#filling = null;
    this.#disk.removeSync(this.#path);
    return true;
  }

  /** Whether `bytes` can be written without touching what the reserve should hold. */
  roomFor(bytes: number): boolean {
    return this.#present || this.#disk.freeBytesSync() >= bytes + this.#reserveBytes;
  }

  /** Whether the disk has space to work with and to make the reserve again. */
  enough(): boolean {
    const wanted = this.#spareBytes + (this.#present ? 0 : this.#reserveBytes);
    return this.#disk.freeBytesSync() >= wanted;
  }

  /** Makes the reserve whole, in the background. ENOSPC leaves as much as there is of one that `begin` has begun, else none. */
  restore(done: (error: DiskError | null) => void): void {
    if (this.#present) return done(null);
    let file: DiskFile;
    try {
      if (this.#begunBytes === 0) this.free();
      file = this.#disk.openSync(this.#path, true);
    } catch (error) {
      return done(diskError(error));
    }
    this.#filling = file;
    const finish = (failure: DiskError | null): void => {
      const isGivenUp = this.#filling !== file;
      this.#filling = null;
      this.#present = failure === null && !isGivenUp;
      let error = isGivenUp ? new DiskError('ENOSPC', 'the reserve was given up') : failure;
      try {
        if (failure !== null && !isGivenUp) this.#cutBack(file);
      } catch (cause) {
        error = diskError(cause);
      }
      file.closeSync();
      done(error);
    };
    const writeFrom = (offset: number): void => {
      const end = Math.min(offset + PIECE_BYTES, this.#reserveBytes);
      file.write(offset, [randomBytes(end - offset)], (error) => {
        if (error !== null || this.#filling !== file) finish(error);
        else if (end === this.#reserveBytes) file.sync(finish);
        else {
          if (this.#begunBytes > 0) this.#begunBytes = end;
          writeFrom(end);
        }
      });
    };
    writeFrom(this.#begunBytes);
  }

  #cutBack(file: DiskFile): void {
    if (this.#begunBytes > 0) file.truncateSync(this.#begunBytes);
    else this.#disk.removeSync(this.#path);
  }

  /**
   * Before the WAL is used, makes as much of a missing reserve as promises need, and the copy of a last segment of `tailBytes`;
   * `restore` makes the rest. False if there is no space for all of it. Throws DiskError for anything else.
   */
  begin(tailBytes = 0): boolean {
    if (this.#present) return true;
    if (!this.enough()) return false;
    const bytes = Math.min(PIECE_BYTES + tailBytes, this.#reserveBytes);
    try {
      this.#disk.replaceSync(this.#path, randomBytes(bytes));
    } catch (error) {
      if (diskError(error).code === 'ENOSPC') return false;
      throw error;
    }
    this.#present = bytes === this.#reserveBytes;
    this.#outdated = !this.#present;
    this.#begunBytes = bytes;
    return true;
  }

  /** Whether what `begin` has made is about to be too little for the copy of a last segment of this size. */
  isShortFor(tailBytes: number): boolean {
    return !this.#present && this.#begunBytes > 0 && tailBytes > this.#begunBytes - (PIECE_BYTES * 3) / 4;
  }

  /** Ends a `restore` that is under way; the next start replaces what it leaves. */
  stop(): void {
    this.#filling = null;
  }

  #find(): boolean {
    if (!this.#disk.existsSync(this.#path)) return false;
    const file = this.#disk.openSync(this.#path, false);
    const size = file.sizeSync();
    file.closeSync();
    return size === this.#reserveBytes;
  }
}
