/**
 * Writes the records of an input, many at once. It holds a bounded number of records, keeps the order of writes to the
 * same key, counts what it cannot write because of the line itself, and gives up at the first error that is not the
 * line's: retrying is the client's, and what is left is for the next run.
 * INVARIANT: two writes of one key are never open at once, so the last record of a key wins.
 */
import { toLatin1 } from '../../common/bytes.ts';
import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { TTL_MS_MAX } from '../../common/limits.ts';
import { messageWithoutCode } from '../../wire/protocol/index.ts';
import { invalidArgument } from '../shared/index.ts';
import { type BadLine, DonePrefix, type ImportProgress } from './checkpoint.ts';
import type { Row } from './export-row.ts';
import type { Line, Position } from './line-splitter.ts';
import { SecondHeaderError } from './table.ts';

export interface ImporterOptions {
  /** Returns what is stored of a line, null for a blank one; throws RingkeepError. */
  readonly rowOf: (line: Line) => Row | null;
  /** Writes that may be open at once. */
  readonly concurrency: number;
  /** Bad lines that are put up with, those of earlier runs included. */
  readonly errorsMax: number;
  /** What earlier runs have done; the lines begin after it. */
  readonly done: ImportProgress;
  /** Writes one record. `ended` is told later, with a RingkeepError if it has failed: promises for each record cost a third of the time. */
  readonly put: (row: Row, ttlMs: number | null, onDone: (error?: unknown) => void) => void;
  /** Told of every bad line; with its bytes, unless they are too many or the import stops before it. */
  readonly onBadLine: (line: BadLine, rejectedBytes: Uint8Array | null) => void;
  /** Told once no further lines are wanted, so that a wait for input can be ended. */
  readonly onStopping: () => void;
}

/** Counts of this run. */
export interface ImportCounts {
  readonly imported: number;
  readonly blank: number;
  /** With those of earlier runs. */
  readonly bad: number;
  /** Rows of an export whose time to live is over, if there are any. */
  readonly expired?: number;
}

/** Value bytes that are open at once. */
const IN_FLIGHT_BYTES_MAX = 32 * 1024 * 1024;
/** Lines behind one that is not done yet. */
const WAITING_MAX = 65_536;

/** Errors that are the line's own: the next line may be fine. */
const LINE_ERROR_CODES: ReadonlySet<ErrorCode> = new Set([
  'INVALID_ARGUMENT',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
  'MESSAGE_TOO_LARGE',
]);

export class Importer {
  readonly #options: ImporterOptions;
  readonly #prefix: DonePrefix;
  readonly #inFlightKeys = new Set<string>();
  #inFlightBytes = 0;
  #imported = 0;
  #blank = 0;
  #expired = 0;
  #bad: number;
  #failure: unknown = null;
  #stopped = false;
  #wake: (() => void) | null = null;

  constructor(options: ImporterOptions) {
    this.#options = options;
    this.#prefix = new DonePrefix(options.done);
    this.#bad = options.done.bad;
  }

  /** What this run and the earlier ones have done. */
  get done(): ImportProgress {
    return this.#prefix.done;
  }

  /** Everything up to here is done. */
  get position(): Position {
    return this.#prefix.position;
  }

  get counts(): ImportCounts {
    const counts = { imported: this.#imported, blank: this.#blank, bad: this.#bad };
    return this.#expired === 0 ? counts : { ...counts, expired: this.#expired };
  }

  /** Takes no further lines; what is open ends, and then `run` rejects with `error`. */
  abort(error: unknown): void {
    this.#fail(error);
    this.#notifyChange();
  }

  /** Takes no further lines; what is open ends. */
  stop(): void {
    this.#stopped = true;
    this.#options.onStopping();
    this.#notifyChange();
  }

  /**
   * Imports the lines and resolves when every write has ended, with whether all lines were taken. Rejects with the
   * first error that is not a line's own, or when there are more bad lines than are put up with.
   */
  async run(lines: AsyncIterable<Line>): Promise<boolean> {
    try {
      for await (const line of lines) {
        while (!this.#isStopping && this.#prefix.waiting >= WAITING_MAX) await this.#waitForChange();
        const row = this.#isStopping ? null : this.#read(line);
        const key = row === null ? '' : toLatin1(row.key);
        while (row !== null && !this.#isStopping && !this.#canWrite(key)) await this.#waitForChange();
        if (row !== null && !this.#isStopping) this.#write(line, key, row);
        if (this.#isStopping) break;
      }
    } catch (error) {
      // Once nothing more is wanted, an input that breaks off is as good as its end.
      if (!this.#isStopping) this.#fail(error);
    }
    while (this.#inFlightKeys.size > 0) await this.#waitForChange();
    if (this.#failure !== null) throw this.#failure;
    return !this.#stopped;
  }

  get #isStopping(): boolean {
    return this.#stopped || this.#failure !== null;
  }

  /** Returns what is to be written of a line; null: nothing, and the line is settled. */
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

  #canWrite(key: string): boolean {
    const isFull =
      this.#inFlightKeys.size >= this.#options.concurrency || this.#inFlightBytes >= IN_FLIGHT_BYTES_MAX;
    return !isFull && !this.#inFlightKeys.has(key);
  }

  #write(line: Line, key: string, row: Row): void {
    const done = this.#prefix.add(line);
    const ttlMs = row.expiresAt === 0 ? null : Math.min(row.expiresAt - Date.now(), TTL_MS_MAX);
    if (ttlMs !== null && ttlMs <= 0) {
      this.#expired++;
      return done();
    }
    // The line is held until the write has ended, in case it is refused.
    const bytes = Math.max(row.value.length, line.bytes!.length);
    this.#inFlightKeys.add(key);
    this.#inFlightBytes += bytes;
    this.#options.put(row, ttlMs, (error) => {
      if (error !== undefined) this.#reject(line, error, done);
      else {
        this.#imported++;
        done();
      }
      this.#inFlightKeys.delete(key);
      this.#inFlightBytes -= bytes;
      this.#notifyChange();
    });
  }

  #reject(line: Line, error: unknown, done: (bad: BadLine) => void): void {
    if (
      !(error instanceof RingkeepError) ||
      error instanceof SecondHeaderError ||
      !LINE_ERROR_CODES.has(error.code)
    ) {
      this.#fail(error);
      return;
    }
    const { errorsMax, onBadLine } = this.#options;
    this.#bad++;
    const bad: BadLine = { line: line.number, code: error.code, message: messageWithoutCode(error) };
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
