/**
 * Owns the segment files of an open WAL: the segment being written, the read handles of the others, and the
 * manifest that lists them all. It creates and drops segments, and does not interpret their records.
 * INVARIANT: a segment is listed in the manifest only after its header and its directory entry are durable.
 * It is deleted only after it has been removed from the manifest.
 * INVARIANT: changes of the manifest run one at a time, and each starts from the result of the one before.
 * INVARIANT: `roll` moves to a new segment only when the current one is completely durable. The caller
 * ensures this by calling it between two group writes.
 * INVARIANT: after the last complete group of records, a file contains only the remains of a torn write and
 * preallocated zeroes.
 */

import { assert } from '../../common/errors.ts';
import { type Callback, type Disk, type DiskError, type DiskFile, expectDiskError } from '../../disk/disk.ts';
import { type DiskStep, replaceFile } from '../../disk/replace-file.ts';
import { encodeManifest, type ListedSegment, MANIFEST_NAME } from './manifest.ts';
import { segmentSeed } from './record.ts';
import type { SegmentState } from './recovery.ts';
import { encodeSegmentHeader, SEGMENT_HEADER_BYTES, segmentName } from './segment.ts';
import { summaryName } from './summary.ts';

/**
 * The number of segment files kept open for reading. It is enough for a few followers that are catching up
 * from different positions.
 */
const OPEN_MAX = 32;
/** Space is preallocated only after a batch of at most this fraction of that space. */
const PREALLOCATED_BATCH_FRACTION = 1 / 4;

/**
 * Segment sizes in bytes. `segmentBytes` is the size at which a segment is full. Until then, the file is
 * extended with zeroes in steps of `preallocateBytes`.
 */
export interface SegmentSizes {
  readonly segmentBytes: number;
  readonly preallocateBytes: number;
}

/** A segment's file. It is never closed during a read, whose descriptor could otherwise be reused. */
interface OpenFile {
  readonly file: DiskFile;
  readers: number;
  dropped: boolean;
}

function unusedFile(file: DiskFile): OpenFile {
  return { file, readers: 0, dropped: false };
}

/** A shared buffer of zeroes for preallocating file space. Its contents must never be modified. */
let zeroes = new Uint8Array(0);

function zeroFill(length: number): Uint8Array {
  if (zeroes.length < length) zeroes = new Uint8Array(length);
  return zeroes.subarray(0, length);
}

export class SegmentFiles {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #salt: Uint8Array;
  readonly #segments: SegmentState[];
  readonly #sizes: SegmentSizes;
  #current: SegmentState;
  #currentFile: OpenFile;
  /** The length of the current segment's file, including the preallocated zeroes after the last record. */
  #fileEnd: number;
  #nextNumber: number;
  /** The files open for reading, by segment number, least recently used first. */
  readonly #open = new Map<number, OpenFile>();
  /** The changes of the set of segments that have not finished. Only the first one is running. */
  readonly #changes: (() => void)[] = [];
  /** The seed of the current segment's record header checksums. */
  seed: number;
  /**
   * The total bytes submitted to the disk: records (including writes that failed on a full disk),
   * preallocated zeroes and segment headers.
   */
  writtenBytes = 0;
  /** Called after each step of a change of segments. A step takes at most as long as two fsyncs. */
  onStep: () => void = () => {};

  constructor(
    disk: Disk,
    directory: string,
    salt: Uint8Array,
    segments: SegmentState[],
    sizes: SegmentSizes,
  ) {
    const current = segments.at(-1);
    assert(current !== undefined, 'an open WAL has a segment');
    this.#disk = disk;
    this.#directory = directory;
    this.#salt = salt;
    this.#segments = segments;
    this.#sizes = sizes;
    this.#current = current;
    this.#fileEnd = current.bytes;
    this.#nextNumber = current.number + 1;
    this.#currentFile = unusedFile(disk.openSync(this.#path(current.number), false));
    this.seed = segmentSeed(salt, current.number);
  }

  /** Returns the number and length of the segment that is being appended to. */
  get current(): Readonly<SegmentState> {
    return this.#current;
  }

  /** Returns the number of the oldest segment. */
  get firstNumber(): number {
    return this.#segments[0]?.number ?? this.#current.number;
  }

  /**
   * Returns the first segment after `number` that is no longer being appended to, or null if there is none.
   */
  finishedAfter(number: number): (ListedSegment & { readonly nextBaseLsn: number }) | null {
    const at = this.#segments.findIndex((segment) => segment.number > number);
    const next = at < 0 ? undefined : this.#segments[at + 1];
    return next === undefined ? null : { ...this.#segments[at]!, nextBaseLsn: next.baseLsn };
  }

  /** Returns the total size of all segments in bytes. */
  bytes(): number {
    let sum = 0;
    for (const segment of this.#segments) sum += segment.bytes;
    return sum;
  }

  /** Returns the total size in bytes of the segments before segment `number`. */
  bytesBefore(number: number): number {
    let sum = 0;
    for (const segment of this.#segments) if (segment.number < number) sum += segment.bytes;
    return sum;
  }

  /**
   * Returns the number of the oldest segment that must be kept to retain the newest `bytes` of the log. If
   * the whole log is smaller, that is its first segment.
   */
  firstSegmentToKeep(bytes: number): number {
    let sum = 0;
    for (const segment of this.#segments.toReversed()) {
      sum += segment.bytes;
      if (sum >= bytes) return segment.number;
    }
    return this.firstNumber;
  }

  /**
   * Appends a batch of encoded records to the current segment and fsyncs it. If the file must grow and
   * `mayPreallocate` is set, extra space is preallocated, because an fsync that does not change the file's
   * length needs no file system journal commit. On an error, the `written` argument of `done` is false if the
   * write failed and true if the fsync failed.
   */
  append(
    chunks: readonly Uint8Array[],
    length: number,
    mayPreallocate: boolean,
    done: (error: DiskError | null, written: boolean) => void,
  ): void {
    const { file } = this.#currentFile;
    const segment = this.#current;
    const end = segment.bytes + length;
    const preallocatedEnd = Math.min(end + this.#sizes.preallocateBytes, this.#sizes.segmentBytes);
    // Large batches would outgrow the zeroes at once, so that nearly every byte would be written twice.
    const isSmall = length <= this.#sizes.preallocateBytes * PREALLOCATED_BATCH_FRACTION;
    const padding =
      mayPreallocate && isSmall && end > this.#fileEnd && preallocatedEnd > end
        ? [zeroFill(preallocatedEnd - end)]
        : [];
    this.#fileEnd = Math.max(this.#fileEnd, padding.length > 0 ? preallocatedEnd : end);
    this.writtenBytes += length + (padding[0]?.length ?? 0);
    const onWritten: Callback = (writeError) => {
      if (writeError?.code === 'ENOSPC' && padding.length > 0) {
        // The disk may still have space for the records alone, so retry without preallocation.
        try {
          this.truncateToLastGroup();
          this.append(chunks, length, false, done);
        } catch (error) {
          done(expectDiskError(error), false);
        }
        return;
      }
      if (writeError !== null) {
        done(writeError, false);
        return;
      }
      file.sync((syncError) => {
        if (syncError === null) segment.bytes += length;
        done(syncError, true);
      });
    };
    const padded = padding.length === 0 ? chunks : [...chunks, ...padding];
    if (file.writeAtOnce === undefined) file.write(segment.bytes, padded, onWritten);
    else if (file.writeAtOnce(segment.bytes, padded, onWritten)) onWritten(null);
  }

  /**
   * Truncates the current segment to its last durable record, removing any remains of a failed write. Throws
   * DiskError.
   */
  truncateToLastGroup(): void {
    this.#currentFile.file.truncateSync(this.#current.bytes);
    this.#fileEnd = this.#current.bytes;
  }

  /**
   * Removes the preallocated zeroes from a segment that is being closed. A disk error is ignored, because
   * recovery skips trailing zeroes.
   */
  #trimPreallocation(): void {
    if (this.#fileEnd === this.#current.bytes) return;
    try {
      this.truncateToLastGroup();
    } catch (error) {
      expectDiskError(error);
    }
  }

  /** Starts a new segment. After ENOSPC the current segment remains in use. Any other error is fatal. */
  roll(baseLsn: number, done: Callback): void {
    this.#enqueue((finish) => this.#roll(baseLsn, finish), done);
  }

  #roll(baseLsn: number, done: Callback): void {
    const number = this.#nextNumber++;
    const path = this.#path(number);
    const header = encodeSegmentHeader({ number, baseLsn, salt: this.#salt });
    const next: SegmentState = { number, baseLsn, bytes: SEGMENT_HEADER_BYTES };
    let file: DiskFile;
    try {
      file = this.#disk.openSync(path, true);
    } catch (error) {
      done(expectDiskError(error));
      return;
    }
    const abort = (error: DiskError): void => {
      // Close the new segment's file, and delete it if the disk is full. After any other error the file
      // stays, and the next recovery deletes it.
      file.closeSync();
      if (error.code === 'ENOSPC') this.#disk.remove(path, (removeError) => done(removeError ?? error));
      else done(error);
    };
    const switchOver: Callback = (error) => {
      // A failed fsync is never retried. After ENOSPC, the next roll creates another file.
      if (error !== null) return abort(error);
      this.#trimPreallocation();
      this.#segments.push(next);
      this.#keepOpen(this.#current.number, this.#currentFile);
      this.#current = next;
      this.#currentFile = unusedFile(file);
      this.#fileEnd = next.bytes;
      this.seed = segmentSeed(this.#salt, number);
      done(null);
    };
    this.writtenBytes += header.byteLength;
    file.write(0, [header], (error) => {
      if (error !== null) return abort(error);
      // Appends wait for the roll, so the header, the file's name and the new manifest are fsynced together.
      this.#writeManifest([...this.#segments, next], baseLsn - 1, switchOver, [
        (synced) => file.sync(synced),
        (synced) => this.#disk.syncDirectory(this.#directory, synced),
      ]);
    });
  }

  /**
   * Deletes the segments before segment `number`, while appends go on. They can be read until `onUnlisted` is
   * called, which is when the manifest no longer lists them. If it was not called before ENOSPC, nothing has
   * changed.
   */
  dropBefore(number: number, durableLsn: number, onUnlisted: () => void, done: Callback): void {
    this.#enqueue((finish) => {
      const kept = this.#segments.filter((segment) => segment.number >= number);
      assert(kept.at(-1) === this.#current, 'the current segment is never deleted');
      const count = this.#segments.length - kept.length;
      if (count === 0) return finish(null);
      this.#writeManifest(kept, durableLsn, (error) => {
        if (error !== null) return finish(error);
        this.onStep();
        const dropped = this.#segments.splice(0, count).map((segment) => segment.number);
        for (const each of dropped) this.#forget(each);
        onUnlisted();
        const paths = dropped.flatMap((each) => [
          this.#path(each),
          `${this.#directory}/${summaryName(each)}`,
        ]);
        this.#removeFiles(paths, finish);
      });
    }, done);
  }

  /** Closes the file of a dropped segment, as soon as nothing reads it. */
  #forget(number: number): void {
    const open = this.#open.get(number);
    if (open === undefined) return;
    open.dropped = true;
    this.#open.delete(number);
    this.#closeUnused(open);
  }

  #removeFiles([path, ...rest]: readonly string[], done: Callback): void {
    if (path === undefined) return this.#disk.syncDirectory(this.#directory, done);
    // A summary may not have been written, and a segment may have been lost to damage.
    this.#disk.remove(path, (error) =>
      error === null || error.code === 'ENOENT' ? this.#removeFiles(rest, done) : done(error),
    );
  }

  /** Runs `change` after all earlier changes, and passes its result to `done` before the next one starts. */
  #enqueue(change: (finish: Callback) => void, done: Callback): void {
    const start = (): void =>
      change((error) => {
        if (error === null) this.onStep();
        done(error);
        this.#changes.shift();
        this.#changes[0]?.();
      });
    if (this.#changes.push(start) === 1) start();
  }

  /** Reads `length` bytes of a segment. The result is shorter if the file ends first. */
  read(
    number: number,
    offset: number,
    length: number,
    done: (error: DiskError | null, bytes?: Uint8Array) => void,
  ): void {
    let open: OpenFile;
    try {
      open = this.#openForReading(number);
    } catch (error) {
      done(expectDiskError(error));
      return;
    }
    open.readers++;
    open.file.read(offset, length, (error, bytes) => {
      open.readers--;
      this.#closeUnused(open);
      done(error, bytes);
    });
  }

  /**
   * Closes all files, after any change of the manifest has ended. No method may be called afterwards. `clean`
   * means that nothing has failed and no write is incomplete, so the preallocated space can be trimmed.
   */
  close(clean: boolean, done: () => void): void {
    this.#enqueue((finish) => {
      if (clean) this.#trimPreallocation();
      for (const open of [this.#currentFile, ...this.#open.values()]) {
        open.dropped = true;
        this.#closeUnused(open);
      }
      this.#open.clear();
      finish(null);
    }, done);
  }

  #path(number: number): string {
    return `${this.#directory}/${segmentName(number)}`;
  }

  #writeManifest(
    segments: readonly SegmentState[],
    durableLsn: number,
    done: Callback,
    prerequisites: readonly DiskStep[] = [],
  ): void {
    const contents = encodeManifest({ salt: this.#salt, durableLsn, segments });
    replaceFile(this.#disk, this.#directory, MANIFEST_NAME, contents, done, prerequisites);
  }

  #openForReading(number: number): OpenFile {
    if (number === this.#current.number) return this.#currentFile;
    const open = this.#open.get(number) ?? unusedFile(this.#disk.openSync(this.#path(number), false));
    this.#keepOpen(number, open);
    return open;
  }

  /** Marks a file as the most recently used one, and closes idle files beyond `OPEN_MAX`. */
  #keepOpen(number: number, open: OpenFile): void {
    this.#open.delete(number);
    this.#open.set(number, open);
    for (const [oldest, other] of this.#open) {
      if (this.#open.size <= OPEN_MAX) break;
      if (other.readers > 0 || other === open) continue;
      this.#open.delete(oldest);
      other.file.closeSync();
    }
  }

  #closeUnused(open: OpenFile): void {
    if (open.dropped && open.readers === 0) open.file.closeSync();
  }
}
