/**
 * Reads every finished segment once while the node runs, in the background: writes its summary, or, where the start has gone by a
 * summary, holds that against the segment. Summaries are written without fsync, and only while there is room.
 * INVARIANT: a summary that the start has used and its segment does not bear out is removed before that is told, so the next start reads
 * the segment.
 */
import { bytesEqual } from '../../common/bytes.ts';
import type { Disk, DiskError } from '../../common/disk/disk.ts';
import { segmentSeed } from './record.ts';
import type { RecoveredWal } from './recovery.ts';
import { segmentName } from './segment.ts';
import { expectDiskError, type SegmentFiles } from './segment-files.ts';
import { Summarizer, summaryName } from './summary.ts';

/** Read at a time, and the pause after it, ms: a millisecond of the event loop, and some 100 MiB a second. */
const WINDOW_BYTES = 256 * 1024;
const PAUSE_MS = 2;
/** Closing summarizes only so many of the last segments: a stop has little time. */
const CLOSING_SEGMENTS = 4;

/** What the summaries need of their WAL. */
export interface SummaryWriterHost {
  readonly disk: Disk;
  readonly directory: string;
  readonly files: SegmentFiles;
  schedule(delayMs: number, run: () => void): void;
  hasSpace(): boolean;
  /** A segment has damage that the start did not know of. */
  damaged(problem: string): void;
}

/** See the head of this file. */
export class SummaryWriter {
  readonly #host: SummaryWriterHost;
  readonly #salt: Uint8Array;
  /** What the start has gone by without reading the segment, by its number. */
  readonly #unchecked: Map<number, Uint8Array>;
  /** Damage in segments before this one may be what the start has dealt with. */
  readonly #intactFrom: number;
  /** Segments up to this one have had their turn. */
  #lastVisited = 0;
  #isBusy = false;
  /** Set when the WAL closes: nothing is waited for any more. */
  #onClosed: (() => void) | null = null;
  #isStopped = false;
  /** What goes on after the pause. */
  #continuation: (() => void) | null = null;

  constructor(
    host: SummaryWriterHost,
    { salt, unchecked, problems }: Pick<RecoveredWal, 'salt' | 'unchecked' | 'problems'>,
  ) {
    this.#host = host;
    this.#salt = salt;
    this.#unchecked = new Map(unchecked);
    this.#intactFrom = problems.length === 0 ? 0 : host.files.current.number;
  }

  /** Goes on with the segments that have not had their turn. */
  wake(): void {
    if (this.#isBusy || this.#isStopped) return;
    const segment = this.#host.files.finishedAfter(this.#lastVisited);
    if (segment === null) return this.#onClosed?.();
    const { number, baseLsn, nextBaseLsn } = segment;
    this.#lastVisited = number;
    this.#isBusy = true;
    const summarizer = new Summarizer(segmentSeed(this.#salt, number), baseLsn);
    this.#read(number, summarizer, 0, (error) => {
      // A lack of descriptors says nothing about the segment, and neither does its end with the log's head.
      const isConclusive = (error === null || error.code === 'EIO') && this.#host.files.firstNumber <= number;
      if (isConclusive) this.#reconcile(number, summarizer.finish(nextBaseLsn));
      else this.#next();
    });
  }

  /** Writes the last summaries that are missing, without pauses. */
  close(done: () => void): void {
    this.#onClosed = done;
    if (this.#isBusy) this.#resume();
    else this.wake();
  }

  /** Touches nothing any more. */
  stop(): void {
    this.#isStopped = true;
  }

  #next(): void {
    this.#unchecked.delete(this.#lastVisited);
    this.#isBusy = false;
    this.wake();
  }

  #read(
    number: number,
    summarizer: Summarizer,
    bytesMin: number,
    done: (error: DiskError | null) => void,
  ): void {
    if (this.#isStopped) return;
    // The next start goes by the summary again and checks it then, or reads the segment.
    const canWait =
      this.#unchecked.has(number) || number < this.#host.files.current.number - CLOSING_SEGMENTS;
    if (this.#onClosed !== null && canWait) return this.#next();
    const length = Math.max(WINDOW_BYTES, bytesMin);
    this.#host.files.read(number, summarizer.offset, length, (error, bytes) => {
      if (this.#isStopped) return;
      if (error !== null || bytes === undefined) return done(error);
      const needed = summarizer.consume(bytes);
      if (needed === 0 || bytes.length < length) return done(null);
      this.#continuation = () => this.#read(number, summarizer, needed, done);
      if (this.#onClosed !== null) this.#resume();
      else this.#host.schedule(PAUSE_MS, () => this.#resume());
    });
  }

  #resume(): void {
    const continuation = this.#continuation;
    this.#continuation = null;
    continuation?.();
  }

  /** `summary`: what the segment's bytes come to; null: they are damaged. */
  #reconcile(number: number, summary: Uint8Array | null): void {
    const { disk, directory } = this.#host;
    const path = `${directory}/${summaryName(number)}`;
    const used = this.#unchecked.get(number);
    const matches = (other: Uint8Array) => summary !== null && bytesEqual(summary, other);
    try {
      if (used !== undefined && matches(used)) return this.#next();
      if (disk.existsSync(path)) {
        if (used === undefined && matches(disk.readSync(path))) return this.#next();
        disk.removeSync(path);
      }
      if (used === undefined && summary !== null && this.#host.hasSpace()) return this.#write(path, summary);
    } catch (error) {
      expectDiskError(error);
    }
    if (used !== undefined) this.#host.damaged(`${segmentName(number)} does not match its summary`);
    else if (summary === null && number >= this.#intactFrom)
      this.#host.damaged(`${segmentName(number)} fails its checksums`);
    this.#next();
  }

  /** What a failed write leaves fails its checksum. */
  #write(path: string, summary: Uint8Array): void {
    const file = this.#host.disk.openSync(path, true);
    file.write(0, [summary], () => {
      file.closeSync();
      this.#next();
    });
  }
}
