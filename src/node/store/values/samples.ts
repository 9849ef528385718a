/**
 * Estimates the live bytes of the value log's files. It keeps a random sample of each file's records, and drops a
 * sample when its key is written again. That costs a write one hash lookup, where an exact count would cost it a read.
 * The estimates only steer garbage collection, which checks every pointer itself.
 */
import { fromLatin1, hashBetween } from '../../../common/bytes/bytes.ts';
import type { StoredSample } from './format.ts';

/** The number of samples of a full file. Their estimate of its live share is typically off by 5 percentage points. */
const SAMPLES_PER_FILE = 64;
/** A large value log has fewer, down to this. Its total is still estimated well, but the choice of a file is less exact. */
const SAMPLES_PER_FILE_MIN = 8;

/** A sample holds its key. With longer keys than this, a value log has proportionally fewer samples. */
const TYPICAL_KEY_BYTES = 128;

/** The live bytes are summed by this many first bytes of their keys. In a node, those name the replica and the kind of row. */
const PREFIX_BYTES = 9;

/** A sample in memory. */
export interface Sample extends StoredSample {
  readonly hash: number;
  readonly owner: FileSamples;
}

/** The samples of one file that are not known to be garbage. */
export class FileSamples {
  readonly live = new Set<Sample>();
  /** The bytes that they stand for. */
  liveBytes = 0;
  /** True if the file's row has its samples, so that a start need not read the file. */
  isStored = false;
  /** One byte is sampled at random from each stretch of this length. */
  readonly strideBytes: number;
  #strides = 0;
  #nextSampleAt: number;

  constructor(expectedBytes: number, count: number) {
    this.strideBytes = Math.max(1, expectedBytes / count);
    this.#nextSampleAt = this.strideBytes * Math.random();
  }

  /** Returns the bytes for which the next record stands, given where it ends. That is 0 unless it is sampled. */
  weighNext(end: number): number {
    let bytes = 0;
    for (; this.#nextSampleAt < end; bytes += this.strideBytes)
      this.#nextSampleAt = this.strideBytes * (++this.#strides + Math.random());
    return bytes;
  }
}

/** The samples of all files of a value log, by their keys. */
export class SampleIndex {
  /** The total length of the samples' keys. */
  keyBytes = 0;
  #samples = 0;
  readonly #byHash = new Map<number, Sample[]>();
  /** The number of live samples and the bytes that they stand for, by the prefix of their keys. */
  readonly #byPrefix = new Map<string, { count: number; bytes: number }>();

  /** Returns the number of samples of the next full file, in a value log with this many files. */
  countPerFile(files: number, samplesMax: number): number {
    const weight = Math.max(1, this.keyBytes / Math.max(1, this.#samples) / TYPICAL_KEY_BYTES);
    const count = samplesMax / weight / Math.max(1, files);
    return Math.max(SAMPLES_PER_FILE_MIN, Math.min(SAMPLES_PER_FILE, count));
  }

  /** Returns the bytes that the live samples with `from <= key < to` stand for. Keys are given as latin1. */
  bytesBetween(from: string, to: string): number {
    let sum = 0;
    for (const [prefix, { bytes }] of this.#byPrefix) {
      const isCut = (from > prefix && from.startsWith(prefix)) || (to > prefix && to.startsWith(prefix));
      if (isCut) return this.#sumSamples(from, to);
      if (prefix >= from && prefix < to) sum += bytes;
    }
    return sum;
  }

  #sumSamples(from: string, to: string): number {
    let sum = 0;
    for (const samples of this.#byHash.values())
      for (const { key, bytes } of samples) if (key >= from && key < to) sum += bytes;
    return sum;
  }

  /** Adds a sample to the total of its prefix, or with -1 removes it. */
  #count({ key, bytes }: Sample, change: 1 | -1): void {
    this.#samples += change;
    this.keyBytes += change * key.length;
    const prefix = key.slice(0, PREFIX_BYTES);
    const total = this.#byPrefix.get(prefix) ?? { count: 0, bytes: 0 };
    total.count += change;
    total.bytes += change * bytes;
    if (total.count === 0) this.#byPrefix.delete(prefix);
    else this.#byPrefix.set(prefix, total);
  }

  /** Notes the next record of a file, which lies from `offset` to `end`. Its key is in `[keyAt, keyEnd)` of `source`. */
  addRecord(
    owner: FileSamples,
    offset: number,
    end: number,
    source: Buffer,
    keyAt: number,
    keyEnd: number,
  ): void {
    const bytes = owner.weighNext(end);
    if (bytes === 0) return;
    const key = source.toString('latin1', keyAt, keyEnd);
    this.#add({ key, hash: hashBetween(source, keyAt, keyEnd), offset, bytes, owner });
  }

  /** Adds the samples from the row of a file, or a random part if it has far more than `owner` wants. Some may have become garbage since. */
  restore(owner: FileSamples, samples: readonly StoredSample[]): void {
    owner.isStored = true;
    let end = 0;
    for (const { key, offset, bytes: storedBytes } of samples) {
      const isThinned = 2 * storedBytes <= owner.strideBytes;
      if (isThinned) end += storedBytes;
      const bytes = isThinned ? owner.weighNext(end) : storedBytes;
      if (bytes > 0)
        this.#add({ key, hash: hashBetween(fromLatin1(key), 0, key.length), offset, bytes, owner });
    }
  }

  #add(sample: Sample): void {
    const { owner, bytes } = sample;
    owner.live.add(sample);
    owner.liveBytes += bytes;
    this.#count(sample, 1);
    this.#byHash.set(sample.hash, [...(this.#byHash.get(sample.hash) ?? []), sample]);
  }

  /** Notes that a write has replaced or deleted the value of the key in `[keyAt, keyEnd)` of `source`. */
  onWritten(source: Buffer, keyAt: number, keyEnd: number): void {
    if (this.#byHash.size === 0) return;
    const candidates = this.#byHash.get(hashBetween(source, keyAt, keyEnd));
    if (candidates === undefined) return;
    const name = source.toString('latin1', keyAt, keyEnd);
    for (const sample of candidates) if (sample.key === name) this.drop(sample);
  }

  /** Notes that a sampled record is garbage, unless that is known. */
  drop(sample: Sample): void {
    if (!sample.owner.live.delete(sample)) return;
    this.#count(sample, -1);
    // The weights are fractions, so subtracting all of them may not give exactly 0.
    sample.owner.liveBytes = sample.owner.live.size === 0 ? 0 : sample.owner.liveBytes - sample.bytes;
    const others = this.#byHash.get(sample.hash)!.filter((other) => other !== sample);
    if (others.length === 0) this.#byHash.delete(sample.hash);
    else this.#byHash.set(sample.hash, others);
  }
}
