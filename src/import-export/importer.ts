/**
 * Writes the records of an input to the cluster concurrently. The importer buffers a bounded number of
 * records and preserves the order of writes to the same key. Invalid lines are counted and skipped. Any other
 * error stops the import, because the SDK client has already retried; running the command again continues
 * with the remaining lines.
 * INVARIANT: Two writes of the same key are never in flight together, so the last record of a key wins.
 */

import { WriteWindow } from '../client/bulk/index.ts';
import { toLatin1 } from '../common/bytes/bytes.ts';
import { type ErrorCode, messageWithoutCode, RingkeepError } from '../common/errors.ts';
import { TTL_MS_MAX } from '../common/limits.ts';
import { invalidArgument } from '../environment/index.ts';
import { type BadLine, badLineOf } from './bad-line.ts';
import { DonePrefix, type ImportProgress } from './checkpoint.ts';
import { deleteIfExpired, type Row } from './export-row.ts';
import type { Line, Position } from './line-splitter.ts';
import { OverwriteCounter } from './overwrites.ts';
import { SecondHeaderError } from './table.ts';
import { KeyspaceMismatchError } from './target-keyspace.ts';

export interface ImporterOptions {
  /**
   * Converts a line to the row to store, or to null if the line is blank. Throws RingkeepError if the line is
   * invalid.
   */
  readonly rowOf: (line: Line) => Row | null;
  /** The maximum number of writes in flight. */
  readonly concurrency: number;
  /**
   * The maximum number of rejected lines to tolerate, including those from earlier, interrupted runs of the
   * same import.
   */
  readonly errorsMax: number;
  /**
   * The progress of earlier, interrupted runs of the same import. The lines passed to `Importer.run` start
   * after this position.
   */
  readonly done: ImportProgress;
  /**
   * Writes one record or deletion, and later calls `onDone`, with a RingkeepError if the write failed. It uses a
   * callback because a promise per record would cost a third of the import's time.
   */
  readonly put: (row: Row, ttlMs: number | null, onDone: (error?: unknown) => void) => void;
  /**
   * Called for every line that is rejected. `rejectedBytes` is the line's content. It is null if the line is
   * too long to be buffered, or if this line brings the number of rejected lines above `errorsMax` and so
   * stops the import.
   */
  readonly onBadLine: (line: BadLine, rejectedBytes: Uint8Array | null) => void;
  /**
   * Called when the importer needs no more lines, so that the caller can cancel a pending read of the input.
   */
  readonly onStopping: () => void;
}

/** The value that `put` passes to `onDone` if it has left the row out. The importer counts such a row as a blank line. */
export const WITHHELD = Symbol('withheld');

/** The line counts of one import run. */
export interface ImportCounts {
  readonly imported: number;
  readonly blank: number;
  /** The number of rejected lines, including those from earlier, interrupted runs of the same import. */
  readonly bad: number;
  /**
   * The number of rows in an imported export file that were skipped because they have expired. Absent if
   * there were none.
   */
  readonly expired?: number;
  /** The number of imported records that deleted their key. Absent if there were none. */
  readonly deleted?: number;
}

/** The maximum number of lines that the importer reads ahead of the oldest unfinished line. */
const READ_AHEAD_LINES_MAX = 65_536;
/** The same limit in bytes of the input. A line keeps the whole chunk in memory from which it was split, with the lines that were left out. */
const READ_AHEAD_BYTES_MAX = 32 * 1024 * 1024;

/** The error codes that indicate a problem with one line, so that the import can continue with the next. */
export const LINE_ERROR_CODES: ReadonlySet<ErrorCode> = new Set([
  'INVALID_ARGUMENT',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
  'MESSAGE_TOO_LARGE',
]);

/** Returns a string that is equal for two rows if they have the same keyspace and key. */
function identityOf({ keyspace, key, idempotencyKey }: Row): string {
  // The separators are outside Latin-1, so they occur in no key.
  if (idempotencyKey !== undefined)
    return `${keyspace}\u0100${toLatin1(key)}\u0101${toLatin1(idempotencyKey)}`;
  return keyspace ? `${keyspace}\u0100${toLatin1(key)}` : toLatin1(key);
}

export class Importer {
  /** Counts the records of this run that overwrote an earlier record of this run. */
  readonly overwrites = new OverwriteCounter();
  readonly #options: ImporterOptions;
  readonly #prefix: DonePrefix;
  readonly #inFlightKeys = new Set<string>();
  readonly #window = new WriteWindow();
  #imported = 0;
  #blank = 0;
  #expired = 0;
  #deleted = 0;
  #bad: number;
  #failure: unknown = null;
  #stopped = false;
  /** True if the latest write was of the record of an idempotency key. */
  #isPastKeys = false;
  #wake: (() => void) | null = null;

  constructor(options: ImporterOptions) {
    this.#options = options;
    this.#prefix = new DonePrefix(options.done);
    this.#bad = options.done.bad;
  }

  /**
   * The progress of the import, including earlier runs that were interrupted. This is what a checkpoint
   * saves.
   */
  get done(): ImportProgress {
    return this.#prefix.done;
  }

  /** The input position up to which every line has been written or skipped. */
  get position(): Position {
    return this.#prefix.position;
  }

  get counts(): ImportCounts {
    return {
      imported: this.#imported,
      blank: this.#blank,
      bad: this.#bad,
      ...(this.#expired > 0 && { expired: this.#expired }),
      ...(this.#deleted > 0 && { deleted: this.#deleted }),
    };
  }

  /** Stops reading lines. After the writes in flight have finished, `run` rejects with `error`. */
  abort(error: unknown): void {
    this.#fail(error);
    this.#notifyChange();
  }

  /** Stops reading lines, and lets the writes in flight finish. */
  stop(): void {
    this.#stopped = true;
    this.#options.onStopping();
    this.#notifyChange();
  }

  /**
   * Imports the lines, and resolves when every write has finished: to true if all lines were processed, and
   * to false if `stop` was called. Rejects with the first error that is not specific to a line, or if the
   * number of rejected lines exceeds `errorsMax`.
   */
  async run(lines: AsyncIterable<Line>): Promise<boolean> {
    try {
      for await (const line of lines) {
        while (!this.#isStopping && this.#isTooFarAhead(line)) await this.#waitForChange();
        const row = this.#isStopping ? null : this.#read(line);
        const key = row === null ? '' : identityOf(row);
        while (row !== null && !this.#isStopping && !this.#canWrite(key, row)) await this.#waitForChange();
        if (row !== null && !this.#isStopping) this.#write(line, key, row);
        if (this.#isStopping) break;
      }
    } catch (error) {
      // Ignore read errors while stopping, because stopping closes the input.
      if (!this.#isStopping) this.#fail(error);
    }
    while (this.#inFlightKeys.size > 0) await this.#waitForChange();
    if (this.#failure !== null) throw this.#failure;
    return !this.#stopped;
  }

  #isTooFarAhead({ end }: Line): boolean {
    const { pendingCount, position } = this.#prefix;
    return (
      pendingCount >= READ_AHEAD_LINES_MAX || (pendingCount > 0 && end - position.end > READ_AHEAD_BYTES_MAX)
    );
  }

  get #isStopping(): boolean {
    return this.#stopped || this.#failure !== null;
  }

  /**
   * Returns the row to write for a line. If the line is blank or invalid, counts it as such and returns null.
   */
  #read(line: Line): Row | null {
    try {
      const row = this.#options.rowOf(line);
      if (row !== null) return row;
      this.#blank++;
      this.#prefix.add(line)();
    } catch (error) {
      this.#reject(line, error, this.#prefix.add(line));
    }
    return null;
  }

  #canWrite(key: string, { idempotencyKey }: Row): boolean {
    // A retry must not be answered from a record before the keys of its write are stored.
    if (idempotencyKey !== undefined && !this.#isPastKeys && this.#inFlightKeys.size > 0) return false;
    const isFull = this.#inFlightKeys.size >= this.#options.concurrency || this.#window.isFull;
    return !isFull && !this.#inFlightKeys.has(key);
  }

  #write(line: Line, key: string, read: Row): void {
    const now = read.expiresAt === 0 ? 0 : Date.now();
    const row = deleteIfExpired(read, now);
    const done = this.#prefix.add(line);
    const ttlMs = row.expiresAt === 0 ? null : Math.min(row.expiresAt - now, TTL_MS_MAX);
    if (ttlMs !== null && ttlMs <= 0) {
      this.#expired++;
      return done();
    }
    // Charge the in-flight limit with the size of the input line if that is larger than the value. The line
    // stays in memory until the write finishes, in case it has to be saved in the file of rejected lines.
    const bytes = Math.max(row.value.length, line.bytes!.length);
    this.#inFlightKeys.add(key);
    this.#isPastKeys = row.idempotencyKey !== undefined;
    this.#window.start(bytes);
    const startedAt = performance.now();
    this.#options.put(row, ttlMs, (error) => {
      if (error === WITHHELD) {
        this.#blank++;
        done();
      } else if (error !== undefined) this.#reject(line, error, done);
      else {
        this.#imported++;
        if (row.lost === 'delete') this.#deleted++;
        this.overwrites.add(key);
        done();
      }
      this.#inFlightKeys.delete(key);
      this.#window.end(bytes, performance.now() - startedAt);
      this.#notifyChange();
    });
  }

  #reject(line: Line, error: unknown, done: (bad: BadLine) => void): void {
    if (
      !(error instanceof RingkeepError) ||
      error instanceof SecondHeaderError ||
      error instanceof KeyspaceMismatchError ||
      !LINE_ERROR_CODES.has(error.code)
    ) {
      this.#fail(error);
      return;
    }
    const { errorsMax, onBadLine } = this.#options;
    this.#bad++;
    const bad = badLineOf(line, error);
    onBadLine(bad, this.#bad <= errorsMax ? line.bytes : null);
    if (this.#bad <= errorsMax) done(bad);
    else {
      const text = `more than ${errorsMax} bad lines, the last one is line ${line.number}`;
      this.#fail(invalidArgument(`${text} (${messageWithoutCode(error)}); --max-errors allows more`));
    }
  }

  #fail(error: unknown): void {
    if (this.#failure !== null) return;
    this.#failure = error;
    this.#options.onStopping();
  }

  #waitForChange(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #notifyChange(): void {
    this.#wake?.();
    this.#wake = null;
  }
}
