/**
 * Owns the files of the value log, and appends to the newest one. docs/internals/value-log.md has the crash argument.
 * INVARIANT: pointers are stored only when their records, and the name of their file, are durable.
 * INVARIANT: the batch that has the pointers to new records also has the row with their file's new length.
 */

import { toLatin1 } from '../../../common/bytes/bytes.ts';
import { RowBatch } from '../../../common/bytes/row-batch.ts';
import { assert } from '../../../common/errors.ts';
import { CIPHER_HEADER_BYTES } from '../../../disk/encryption/index.ts';
import { CachedFile, type FileCache, type OpenFile, StoreDamage } from '../../../disk/tables/index.ts';
import type { BlockLoader } from '../block-cache.ts';
import type { Batches, RowRange } from '../contract.ts';
import type { LevelStoreOptions } from '../options.ts';
import { compressIfSmaller, seemsCompressible } from './compression.ts';
import { addEncrypted } from './encrypted-rows.ts';
import {
  fileRow,
  hasHead,
  isFileRow,
  parseValueFileName,
  pointedBytes,
  RECORD_HEADER_BYTES,
  RecordWriter,
  storedBytesAt,
  valueFileName,
} from './format.ts';
import { renewedPointer } from './heads.ts';
import type { ValueHost } from './host.ts';
import { FileSamples, SampleIndex } from './samples.ts';
import { ValueFile, ValueFileSet } from './value-file.ts';

/** A file holds about this fraction of the value log, because the newest one cannot be collected. */
const FILE_FRACTION = 1 / 64;
/** Records are encoded into a reused buffer of this size, which holds a merged batch of the store. */
const BUFFER_BYTES = 5 * 1024 * 1024;

/** The part of the underlying store that a write of the value log uses. */
export interface WriteTarget extends Pick<ValueHost, 'getStored'> {
  /** True if large values should stay in their batches, because the disk has no room to append them. */
  readonly isDiskFull: boolean;
  /** Writes batches atomically, and copies what it keeps of them. */
  store(batches: Batches): Promise<void>;
}

function looksLikePointer(batch: RowBatch, row: number): boolean {
  return pointedBytes(batch.bytes, batch.valueAt(row), batch.endAt(row)) >= 0;
}

/** The files of an open store's value log. Its methods reject with DiskError. */
export class ValueLog {
  /** The files to which current pointers can lead. */
  set: ValueFileSet;
  /** The bytes that have been appended since the store was opened. */
  writtenBytes = 0;
  /** The time of the last append, on the monotonic clock. */
  writtenAt = Number.NEGATIVE_INFINITY;
  readonly samples = new SampleIndex();
  #buffer: Buffer | null = null;
  readonly #cache: FileCache;
  readonly #loader: BlockLoader;
  readonly #options: LevelStoreOptions;
  /** The file that takes new records, with its descriptor and the length at which the next one begins. */
  #newest: { readonly file: ValueFile; readonly writer: OpenFile; readonly bytesMax: number } | null = null;
  #lastNumber: number;

  constructor(cache: FileCache, loader: BlockLoader, options: LevelStoreOptions) {
    this.#cache = cache;
    this.#loader = loader;
    this.#options = options;
    this.set = new ValueFileSet([], loader);
    this.#lastNumber = this.listDirectory().reduce((a, b) => Math.max(a, b), 0);
  }

  /** Returns the numbers of the files in the directory, listed or not. */
  listDirectory(): number[] {
    return this.#cache.directory.list().flatMap((name) => parseValueFileName(name) ?? []);
  }

  /** Opens one of `count` files of the directory. Its records are unknown until they are added to it. Throws StoreDamage. */
  open(number: number, count: number): ValueFile {
    this.#lastNumber = Math.max(this.#lastNumber, number);
    const handle = new CachedFile(this.#cache, valueFileName(number));
    return new ValueFile(number, handle, this.#newSamples(handle.stat().size, count), this.#options.cipher);
  }

  #newSamples(expectedBytes: number, files: number): FileSamples {
    return new FileSamples(expectedBytes, this.samples.countPerFile(files, this.#options.valueSamplesMax));
  }

  /** Adds files to the set, the oldest first. They must be newer than the others. */
  add(files: readonly ValueFile[]): void {
    this.#replaceSet(this.set.files.concat(files));
  }

  /** Deletes files whose rows have been removed durably. Open views can still read them. */
  async delete(numbers: readonly number[]): Promise<void> {
    const deleted = new Set(numbers);
    for (const file of this.set.files) {
      if (!deleted.delete(file.number)) continue;
      file.isReplaced = true;
      for (const sample of file.samples.live) this.samples.drop(sample);
    }
    this.#replaceSet(this.set.files.filter(({ isReplaced }) => !isReplaced));
    // The remaining files could not be opened.
    await this.#cache.directory.remove(Array.from(deleted, valueFileName));
    await this.settled();
  }

  /** Resolves when the deleted files that nothing uses are gone from the disk. */
  settled(): Promise<void> {
    return this.#cache.settled();
  }

  #replaceSet(files: readonly ValueFile[]): void {
    const old = this.set;
    this.set = new ValueFileSet(files, this.#loader);
    old.refs.release();
  }

  /** Returns whether new records may still be appended to a file. */
  isNewest(file: ValueFile): boolean {
    return this.#newest?.file === file;
  }

  /** Notes the next record of a file. Its key is in `[keyAt, keyEnd)` of `source`. */
  addRecord(file: ValueFile, source: Buffer, keyAt: number, keyEnd: number, storedBytes: number): void {
    const offset = file.bytes;
    file.bytes += RECORD_HEADER_BYTES + keyEnd - keyAt + storedBytes;
    this.samples.addRecord(file.samples, offset, file.bytes, source, keyAt, keyEnd);
  }

  /** Returns whether the value of a row goes to the value log. */
  #takes(batch: RowBatch, row: number): boolean {
    if (batch.isDeletion(row) || batch.isSuperseded(row)) return false;
    if (looksLikePointer(batch, row)) return true;
    const isLarge = batch.endAt(row) - batch.valueAt(row) >= this.#options.valueLogBytesMin;
    return isLarge && !isFileRow(batch, row) && this.#options.maySeparate?.(batch, row) === true;
  }

  #takesAny(batch: RowBatch): boolean {
    for (let row = 0; row < batch.rows; row++) if (this.#takes(batch, row)) return true;
    return false;
  }

  /**
   * Passes batches to `target`. Their large values are appended first, and replaced by pointers. Every write of the store
   * must pass here, which is also where values are encrypted. Only one call may run at a time, and none after one has failed.
   */
  async write(batches: Batches, target: WriteTarget): Promise<void> {
    const separated = new RowBatch();
    const changesRows = this.#options.cipher !== undefined || batches.some((batch) => this.#takesAny(batch));
    const stored = changesRows ? [separated] : batches;
    if (stored !== batches) await this.#separate(batches, separated, target);
    await target.store(stored);
    for (const batch of stored) this.#noteWritten(batch);
    separated.release();
  }

  /** Updates the samples, and the length of the newest file, for a batch that the store has written. */
  #noteWritten(batch: RowBatch): void {
    const { bytes } = batch;
    for (let row = 0; row < batch.rows; row++) {
      if (batch.isSuperseded(row)) continue;
      const keyAt = batch.keyAt(row);
      const valueAt = batch.valueAt(row);
      const isPointer = looksLikePointer(batch, row);
      // The record of a renewed value stays live. Every other pointer leads to the next new record.
      if (isPointer && hasHead(valueAt, batch.endAt(row))) continue;
      this.samples.onWritten(bytes, keyAt, valueAt);
      if (isPointer) this.addRecord(this.#newest!.file, bytes, keyAt, valueAt, storedBytesAt(bytes, valueAt));
    }
  }

  /** Adds the rows of batches to `separated`, with pointers in place of their large values, which it appends durably. */
  async #separate(batches: Batches, separated: RowBatch, target: WriteTarget): Promise<void> {
    let writer: RecordWriter | null = null;
    for (const batch of batches) {
      for (let row = 0; row < batch.rows; row++) {
        if (batch.isSuperseded(row)) continue;
        const isTaken = this.#takes(batch, row);
        if (isTaken && batch.isRenewal(row) && (await this.#renew(batch, row, separated, target))) continue;
        if (isTaken && (!target.isDiskFull || looksLikePointer(batch, row))) {
          writer ??= await this.#startRecords(batches);
          writer.add(batch, row, this.#compress(batch, row), separated);
        } else this.#addInline(batch, row, separated);
      }
    }
    if (writer === null) return;
    const { file, writer: descriptor } = this.#newest!;
    await descriptor.write([writer.records], file.bytes);
    await descriptor.sync();
    this.writtenBytes += writer.bytes;
    this.writtenAt = performance.now();
    separated.add(fileRow(file.number, file.bytes + writer.bytes));
  }

  /** Adds a row whose value stays in LevelDB. */
  #addInline(batch: RowBatch, row: number, separated: RowBatch): void {
    const { cipher } = this.#options;
    if (cipher === undefined) separated.addFrom(batch, row);
    else addEncrypted(cipher, batch, row, separated);
  }

  /** Returns the compressed value of a row, or null if the value is to be stored as it is. */
  #compress(batch: RowBatch, row: number): Buffer | null {
    if (!seemsCompressible(batch.bytes, batch.valueAt(row), batch.endAt(row))) return null;
    return compressIfSmaller(batch.value(row)!);
  }

  /** Adds a renewal to `separated` as a pointer with a head. Resolves with false if the value must be written in full. */
  async #renew(batch: RowBatch, row: number, separated: RowBatch, target: WriteTarget): Promise<boolean> {
    const key = batch.key(row);
    const pointer = await renewedPointer(
      { key, value: batch.value(row)! },
      this,
      target,
      this.#options.cipher,
    );
    if (pointer !== null) separated.add({ key, value: pointer });
    return pointer !== null;
  }

  /** Resolves with a writer of records for the end of the newest file, which has room for all rows of the batches. */
  async #startRecords(batches: Batches): Promise<RecordWriter> {
    if (this.#newest === null || this.#newest.file.bytes >= this.#newest.bytesMax) await this.#beginFile();
    const { file } = this.#newest!;
    let bytesMax = 0;
    for (const { liveRows, liveBytes } of batches)
      bytesMax += liveRows * (RECORD_HEADER_BYTES + CIPHER_HEADER_BYTES) + liveBytes;
    assert(file.bytes + bytesMax < 2 ** 32, 'the offsets of a value file fit into 32 bits');
    this.#buffer ??= Buffer.allocUnsafeSlow(BUFFER_BYTES);
    const buffer = bytesMax <= BUFFER_BYTES ? this.#buffer : Buffer.allocUnsafeSlow(bytesMax);
    return new RecordWriter(buffer, file.number, file.bytes, this.#options.cipher);
  }

  /** Returns the size at which a file would end that began now. */
  #nextFileBytes(): number {
    const { valueFileBytesMin, valueFileBytesMax } = this.#options;
    return Math.min(valueFileBytesMax, Math.max(valueFileBytesMin, this.set.bytes * FILE_FRACTION));
  }

  async #beginFile(): Promise<void> {
    const bytesMax = this.#nextFileBytes();
    const number = ++this.#lastNumber;
    const name = valueFileName(number);
    const handle = new CachedFile(this.#cache, name, null, await this.#cache.directory.create(name));
    const samples = this.#newSamples(bytesMax, this.set.files.length);
    const file = new ValueFile(number, handle, samples, this.#options.cipher);
    this.#newest?.file.handle.unhold();
    this.#newest = { file, writer: handle.hold(), bytesMax };
    this.add([file]);
  }

  /** Estimates the live bytes of the values in a key range. */
  sizeOf(range: RowRange): number {
    return Math.round(this.samples.bytesBetween(toLatin1(range.from), toLatin1(range.to)));
  }

  /** Verifies a file's records, and that its name still refers to the file that this process has open. */
  async check(file: ValueFile): Promise<void> {
    const { handle } = file;
    if (this.#cache.directory.stat(handle.name)?.ino !== handle.stat().ino && !file.isReplaced)
      throw new StoreDamage(handle.name, 'it was removed or replaced');
    for await (const _ of file.records(file.bytes));
  }
}
