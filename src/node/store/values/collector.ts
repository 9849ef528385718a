/**
 * Collects the garbage of the value log. It estimates each file's live bytes from its samples, and rewrites the live
 * values of the emptiest files.
 * INVARIANT: a value is rewritten only if its key still points to it while no other write runs.
 * INVARIANT: a file is deleted only after the removal of its row, and so every rewrite before that, is durable.
 */
import { fromLatin1 } from '../../../common/bytes.ts';
import type { StoreWrite } from '../contract.ts';
import type { LevelStoreOptions } from '../options.ts';
import { decodePointer, fileRow } from './format.ts';
import type { ValueHost } from './host.ts';
import type { Sample, ValueFile, ValueRecord } from './value-file.ts';
import type { ValueLog } from './value-log.ts';

/**
 * The ratios of all bytes to live bytes at which collection starts and ends, and above which writes are slowed down. The
 * higher they are, the less is rewritten. The margin to 2 is for estimates that lag behind the writes, and for what is
 * written during a step. Under random overwrites, these cost about a third of a byte per byte.
 */
const SPACE = { start: 1.8, end: 1.76, behind: 1.86 };
const SPACE_ON_FULL_DISK = { start: 1.1, end: 1.05, behind: Number.POSITIVE_INFINITY };
/**
 * The pause after each MiB of large values while collection is behind. It rises from `min` to `max` as the ratio exceeds
 * `behind` by up to `span`, so that writes settle at the rate that collection achieves.
 */
const PAUSE_MS_PER_MIB = { min: 10, max: 100, span: 0.06 };
/** The number of samples that a step checks. It rises while they turn out to be garbage. */
const PROBES_MIN = 128;
const PROBES_MAX = 2_048;
/** Collected files are deleted together, to save syncs, once they hold this fraction of the value log. */
const DELETE_FRACTION = 1 / 48;
/** While values are appended, the collector checks this many times per `collectPauseMs` whether a step is due. */
const CHECKS_PER_PAUSE = 16;
const REWRITE_BYTES = 1024 * 1024;

function pauseMsPerByte(excess: number): number {
  const { min, max, span } = PAUSE_MS_PER_MIB;
  return (min + (max - min) * Math.min(1, excess / span)) / (1024 * 1024);
}

/** Collects the garbage of one store's value log. */
export class Collector {
  readonly #log: ValueLog;
  readonly #host: ValueHost;
  readonly #options: LevelStoreOptions;
  /** The samples that the current pass has yet to check. Null between passes. */
  #pass: Iterator<[ValueFile, Sample]> | null = null;
  /** The store's write sequence number when the last pass began. */
  #passSequence = -1;
  #probes = PROBES_MIN;
  /** When the last step began, the bytes appended until then, and whether it deleted files. */
  #last = { at: Number.NEGATIVE_INFINITY, writtenBytes: 0, hasDeleted: false };
  /** The time for which the store pauses its writes per byte that it appends. It is 0 unless collection is behind. */
  pauseMsPerByte = 0;

  constructor(log: ValueLog, host: ValueHost, options: LevelStoreOptions) {
    this.#log = log;
    this.#host = host;
    this.#options = options;
  }

  /** Returns the time until `step` should be called again. */
  pauseMs(): number {
    if (this.#last.hasDeleted) return 0;
    const isIdle = performance.now() - this.#log.writtenAt > this.#options.collectPauseMs;
    return this.#options.collectPauseMs / (isIdle ? 1 : CHECKS_PER_PAUSE);
  }

  /** Returns whether the last step has left work, or is a pause or a file's worth of values ago. */
  #isDue(): boolean {
    const { at, writtenBytes, hasDeleted } = this.#last;
    const hasFilledFile = this.#log.writtenBytes - writtenBytes >= this.#log.nextFileBytes();
    return hasDeleted || hasFilledFile || performance.now() - at >= this.#options.collectPauseMs;
  }

  /**
   * Updates the estimates, and collects files if that is due. `sequence` changes with every write. Resolves with true if it
   * has deleted files.
   */
  async step(sequence: number): Promise<boolean> {
    if (!this.#isDue()) return false;
    const last = { at: performance.now(), writtenBytes: this.#log.writtenBytes, hasDeleted: false };
    this.#last = last;
    if (this.#pass === null && sequence !== this.#passSequence) {
      this.#pass = this.#samples();
      this.#passSequence = sequence;
    }
    try {
      await this.#probe();
      const collected = await (this.#options.inlinesValues ? this.#collectOldest() : this.#collectEmptiest());
      if (collected.length > 0) await this.#delete(collected);
      last.hasDeleted = collected.length > 0;
      return last.hasDeleted;
    } finally {
      // Pausing writes helps only a collection that makes progress.
      if (!last.hasDeleted) this.pauseMsPerByte = 0;
    }
  }

  *#samples(): Generator<[ValueFile, Sample]> {
    for (const file of this.#log.set.files) for (const sample of [...file.samples]) yield [file, sample];
  }

  async #probe(): Promise<void> {
    let garbage = 0;
    for (let count = 0; this.#pass !== null && count < this.#probes; count++) {
      const next = this.#pass.next();
      if (next.done) this.#pass = null;
      else if (await this.#isGarbage(...next.value)) garbage++;
    }
    this.#probes =
      garbage * 64 >= this.#probes
        ? Math.min(PROBES_MAX, 2 * this.#probes)
        : Math.max(PROBES_MIN, this.#probes / 2);
  }

  async #isGarbage(file: ValueFile, sample: Sample): Promise<boolean> {
    if (await this.#isLive(file, fromLatin1(sample.key), sample.offset)) return false;
    file.dropSample(sample);
    return true;
  }

  async #isLive({ number }: ValueFile, key: Uint8Array, offset: number): Promise<boolean> {
    const stored = await this.#host.getStored(key);
    const pointer = stored === undefined ? null : decodePointer(stored);
    return pointer?.file === number && pointer.offset === offset;
  }

  /** Moves the values of one file back into LevelDB. */
  async #collectOldest(): Promise<ValueFile[]> {
    const oldest = this.#log.set.files.filter((file) => !this.#log.isNewest(file)).slice(0, 1);
    if (oldest[0] === undefined || !this.#hasRoomFor(oldest[0].liveBytes)) return [];
    await this.#rewrite(oldest[0]);
    return oldest;
  }

  #diskSpace(): { freeBytes: number; reserveBytes: number } {
    return this.#options.diskSpace?.() ?? { freeBytes: Number.POSITIVE_INFINITY, reserveBytes: 0 };
  }

  /** Returns whether this many bytes can be rewritten safely. A write that finds the disk full would stop the node. */
  #hasRoomFor(bytes: number): boolean {
    const { freeBytes, reserveBytes } = this.#diskSpace();
    return freeBytes - bytes > Math.min(reserveBytes / 2, 2 * this.#options.valueFileBytesMax);
  }

  /** Rewrites the live values of the emptiest files, and resolves with those files. */
  async #collectEmptiest(): Promise<ValueFile[]> {
    const { valueFileBytesMin } = this.#options;
    const { freeBytes, reserveBytes } = this.#diskSpace();
    const space = freeBytes < 2 * reserveBytes ? SPACE_ON_FULL_DISK : SPACE;
    const collected: ValueFile[] = [];
    let collectedBytes = 0;
    for (let ratio = space.start; ; ratio = space.end) {
      const files = this.#log.set.files.filter((file) => !collected.includes(file));
      const [bytes, liveBytes] = files.reduce(
        ([all, live], file) => [all + file.bytes, live + file.liveBytes],
        [0, 0],
      );
      const exceeds = (factor: number): boolean =>
        bytes > Math.max(factor * liveBytes, liveBytes + 2 * valueFileBytesMin);
      const [emptiest] = files
        .filter((file) => !this.#log.isNewest(file))
        .sort((a, b) => a.liveBytes / a.bytes - b.liveBytes / b.bytes);
      const fits = emptiest !== undefined && this.#hasRoomFor(collectedBytes + emptiest.liveBytes);
      if (!fits || !exceeds(ratio) || emptiest.liveBytes * space.end > emptiest.bytes) break;
      // Collected files take space until they are deleted, so only the first round sets the pause.
      if (collected.length === 0)
        this.pauseMsPerByte = exceeds(space.behind) ? pauseMsPerByte(bytes / liveBytes - space.behind) : 0;
      await this.#rewrite(emptiest);
      collected.push(emptiest);
      collectedBytes += emptiest.liveBytes;
      if (collected.reduce((sum, file) => sum + file.bytes, 0) >= bytes * DELETE_FRACTION) break;
    }
    return collected;
  }

  /** Writes the live values of a file again. */
  async #rewrite(file: ValueFile): Promise<void> {
    let live: ValueRecord[] = [];
    let liveBytes = 0;
    for await (const records of file.records(file.bytes)) {
      for (const record of records) {
        if (!(await this.#isLive(file, record.key, record.offset))) continue;
        live.push(record);
        liveBytes += record.value.length;
      }
      if (liveBytes < REWRITE_BYTES) continue;
      await this.#rewriteRecords(file, live);
      [live, liveBytes] = [[], 0];
    }
    if (live.length > 0) await this.#rewriteRecords(file, live);
  }

  #rewriteRecords(file: ValueFile, records: readonly ValueRecord[]): Promise<void> {
    return this.#host.rewrite(async () => {
      const writes: StoreWrite[] = [];
      for (const record of records)
        if (await this.#isLive(file, record.key, record.offset)) writes.push(record);
      return writes;
    });
  }

  async #delete(files: readonly ValueFile[]): Promise<void> {
    const numbers = files.map(({ number }) => number);
    await this.#host.rewrite(async () => numbers.map((number) => fileRow(number, null)));
    await this.#host.sync();
    await this.#log.delete(numbers);
  }
}
