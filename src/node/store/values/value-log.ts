/**
 * Owns the files of the value log, and appends to the newest one. docs/internals/value-log.md has the crash argument.
 * INVARIANT: pointers are stored only when their records, and the name of their file, are durable.
 * INVARIANT: the batch that has the pointers to new records also has the row with their file's new length.
 */
import { toLatin1 } from '../../../common/bytes.ts';
import { assert } from '../../../common/errors.ts';
import { StoreDamage, type StoreFiles } from '../../../disk/tables/index.ts';
import type { BlockLoader } from '../block-cache.ts';
import type { Batches, RowRange, StoreRow, StoreWrite } from '../contract.ts';
import type { LevelStoreOptions } from '../options.ts';
import {
  fileRow,
  parseValueFileName,
  pointedBytes,
  putRecord,
  recordBytes,
  valueFileName,
} from './format.ts';
import { renewedPointer } from './heads.ts';
import type { ValueHost } from './host.ts';
import { SampleIndex } from './samples.ts';
import { ValueFile, ValueFileSet } from './value-file.ts';

/** A file holds about this fraction of the value log, because the newest one cannot be collected. */
const FILE_FRACTION = 1 / 64;
/** Records are encoded into a reused buffer of this size, which holds a merged batch of the store. */
const BUFFER_BYTES = 2 * 1024 * 1024;

/** What a write of the value log needs from the store below it. */
export interface WriteTarget extends Pick<ValueHost, 'getStored'> {
  /** True if large values should stay in their batches, because the disk has no room to append them. */
  readonly isDiskFull: boolean;
  /** Writes batches atomically. */
  store(batches: Batches): Promise<void>;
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
  readonly #directory: StoreFiles;
  readonly #loader: BlockLoader;
  readonly #options: LevelStoreOptions;
  /** The file that takes new records, with the length at which the next one begins. */
  #newest: { readonly file: ValueFile; readonly bytesMax: number } | null = null;
  #lastNumber: number;

  constructor(directory: StoreFiles, loader: BlockLoader, options: LevelStoreOptions) {
    this.#directory = directory;
    this.#loader = loader;
    this.#options = options;
    this.set = new ValueFileSet([], loader);
    this.#lastNumber = this.listDirectory().reduce((a, b) => Math.max(a, b), 0);
  }

  /** Returns the numbers of the files in the directory, listed or not. */
  listDirectory(): number[] {
    return this.#directory.list().flatMap((name) => parseValueFileName(name) ?? []);
  }

  /** Opens a file of the directory. Its records are unknown until they are added to it. Throws StoreDamage. */
  open(number: number): ValueFile {
    this.#lastNumber = Math.max(this.#lastNumber, number);
    const handle = this.#directory.open(valueFileName(number));
    return new ValueFile(number, handle, handle.stat().size);
  }

  /** Adds files to the set. */
  add(files: readonly ValueFile[]): void {
    this.#replaceSet([...this.set.files, ...files]);
  }

  /** Deletes files whose rows have been removed durably. Open views can still read them. */
  async delete(numbers: readonly number[]): Promise<void> {
    const deleted = new Set(numbers);
    for (const number of numbers)
      for (const sample of this.set.byNumber.get(number)?.samples.live ?? []) this.samples.drop(sample);
    this.#replaceSet(this.set.files.filter(({ number }) => !deleted.has(number)));
    await this.#directory.remove(numbers.map(valueFileName));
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

  /** Notes the next record of a file. */
  addRecord(file: ValueFile, { key, value }: StoreRow): void {
    const offset = file.bytes;
    file.bytes += recordBytes(key, value.length);
    this.samples.addRecord(file.samples, key, offset, file.bytes);
  }

  /** Returns whether a write's value goes to the value log. */
  #takes(write: StoreWrite): write is StoreRow {
    const { key, value } = write;
    if (value === null) return false;
    if (pointedBytes(value) >= 0) return true;
    return (
      value.length >= this.#options.valueLogBytesMin && this.#options.maySeparate?.({ key, value }) === true
    );
  }

  /**
   * Passes batches to `target`. Their large values are appended first, and replaced by pointers. Every write of the store
   * must pass here. Only one call may run at a time, and none after one has failed.
   */
  async write(batches: Batches, target: WriteTarget): Promise<void> {
    if (batches.some((batch) => batch.some((write) => this.#takes(write))))
      return this.#separate(batches.flat(), target);
    await target.store(batches);
    for (const batch of batches) for (const write of batch) this.samples.onWritten(write);
  }

  async #separate(writes: readonly StoreWrite[], target: WriteTarget): Promise<void> {
    const separated = [...writes];
    /** The rows that get a record, by their position among the writes. */
    const taken = new Map<number, StoreRow>();
    const renewed = new Set<number>();
    for (const [at, write] of writes.entries()) {
      const { isRenewal = false } = write;
      if (!this.#takes(write)) continue;
      const mayRenew = isRenewal && this.#options.mayStoreHeads?.() === true;
      const pointer = mayRenew ? await renewedPointer(write, this, target) : null;
      if (pointer !== null) {
        separated[at] = { key: write.key, value: pointer };
        renewed.add(at);
      } else if (!target.isDiskFull || pointedBytes(write.value) >= 0) taken.set(at, write);
    }
    if (taken.size > 0) await this.#append(taken, separated);
    await target.store([separated]);
    for (const [at, write] of writes.entries()) {
      // The record of a renewed value stays live.
      if (!renewed.has(at)) this.samples.onWritten(write);
      const row = taken.get(at);
      if (row !== undefined) this.addRecord(this.#newest!.file, row);
    }
  }

  /** Durably appends rows. Puts their pointers at their positions in `writes`, and adds the row of their file. */
  async #append(rows: ReadonlyMap<number, StoreRow>, writes: StoreWrite[]): Promise<void> {
    if (this.#newest === null || this.#newest.file.bytes >= this.#newest.bytesMax) await this.#beginFile();
    const { file } = this.#newest!;
    let bytes = 0;
    for (const { key, value } of rows.values()) bytes += recordBytes(key, value.length);
    const end = file.bytes + bytes;
    assert(end < 2 ** 32, 'the offsets of a value file fit into 32 bits');
    this.#buffer ??= Buffer.allocUnsafeSlow(BUFFER_BYTES);
    const records = bytes <= BUFFER_BYTES ? this.#buffer.subarray(0, bytes) : Buffer.allocUnsafeSlow(bytes);
    let at = 0;
    for (const [position, row] of rows) {
      const pointer = putRecord(records, at, row, { file: file.number, offset: file.bytes + at });
      writes[position] = { key: row.key, value: pointer };
      at += recordBytes(row.key, row.value.length);
    }
    await file.handle.write([records], file.bytes);
    await file.handle.sync();
    this.writtenBytes += bytes;
    this.writtenAt = performance.now();
    writes.push(fileRow(file.number, end));
  }

  /** Returns the size at which a file would end that began now. */
  #nextFileBytes(): number {
    const { valueFileBytesMin, valueFileBytesMax } = this.#options;
    return Math.min(valueFileBytesMax, Math.max(valueFileBytesMin, this.set.bytes * FILE_FRACTION));
  }

  async #beginFile(): Promise<void> {
    const bytesMax = this.#nextFileBytes();
    const number = ++this.#lastNumber;
    const handle = await this.#directory.create(valueFileName(number));
    const file = new ValueFile(number, handle, bytesMax);
    this.#newest = { file, bytesMax };
    this.add([file]);
  }

  /** Estimates the live bytes of the values in a key range. */
  sizeOf(range: RowRange): number {
    const [from, to] = [toLatin1(range.from), toLatin1(range.to)];
    let sum = 0;
    for (const { samples } of this.set.byNumber.values())
      for (const { key, bytes } of samples.live) if (key >= from && key < to) sum += bytes;
    return Math.round(sum);
  }

  /** Verifies a file's records, and that its name still refers to the file that this process has open. */
  async check(file: ValueFile): Promise<void> {
    const { handle } = file;
    if (this.#directory.stat(handle.name)?.ino !== handle.stat().ino && this.set.byNumber.has(file.number))
      throw new StoreDamage(handle.name, 'it was removed or replaced');
    for await (const _ of file.records(file.bytes));
  }
}
