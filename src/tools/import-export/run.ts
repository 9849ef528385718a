/**
 * Runs one import: wires together the input, the importer, the checkpoint file and the file of rejected
 * lines, and prints the summary.
 * INVARIANT: The checkpoint is removed only after every line has been processed. In every other case it is
 * kept or updated.
 */
import { EXIT, print, printJson, printNote, showProgress } from '../../cli/shared/index.ts';
import { BAD_LINES_KEPT, type BadLine, type Checkpoint, type ImportProgress } from './checkpoint.ts';
import { type ImportCounts, Importer, type ImporterOptions } from './importer.ts';
import type { Input } from './input.ts';
import { RejectedLines } from './rejected-lines.ts';
import { SecondHeaderError } from './table.ts';
import {
  KeyspaceMismatchError,
  missingKeyspaceError,
  retarget,
  type TargetFlags,
} from './target-keyspace.ts';

/** The options of `ringkeep import` that affect an import run. */
export interface RunFlags extends TargetFlags {
  readonly json: boolean;
  readonly concurrency: number;
  readonly maxErrors: number;
  /** The path of the checkpoint file, true for the default path, or false for no checkpoint. */
  readonly resume: string | boolean;
  readonly rejected?: string;
  readonly key?: string | undefined;
  readonly oldExport?: boolean;
  readonly warn: (message: string) => void;
}

/**
 * The starting state of an import. `done` is the progress of earlier runs that were interrupted, and `input`
 * has already been advanced to that position.
 */
export interface ImportStart {
  readonly input: Input;
  readonly done: ImportProgress;
  readonly checkpoint: Checkpoint | null;
}

const CHECKPOINT_MS = 1_000;

/** The result of an import run, as printed at its end. */
interface Summary extends ImportCounts {
  /** The number of imported records that overwrote an earlier record of the same input. Absent if 0. */
  readonly overwritten?: number;
  /**
   * Present if `overwritten` may be too low, because the run was resumed or the input has more than
   * IMPORT_KEYS_TRACKED_MAX keys.
   */
  readonly overwrittenIsLowerBound?: true;
  readonly lines: number;
  readonly bytes: number;
  /** The input line after which the import resumed from its checkpoint. 0 if it started at the beginning. */
  readonly resumedAfterLine: number;
  readonly complete: boolean;
  readonly ms: number;
  /** The first BAD_LINES_KEPT lines that could not be imported. */
  readonly badLines: readonly BadLine[];
  /** The path of the file to which this run wrote the rejected lines. */
  readonly rejected?: string;
}

/** Returns a function that prints non-fatal warnings to stderr, each distinct message only once. */
export function createWarnOnce(json: boolean): (message: string) => void {
  const warned = new Set<string>();
  return (message) => {
    if (!warned.has(message)) printNote(json ? JSON.stringify({ event: 'warning', message }) : message);
    warned.add(message);
  };
}

function overwritesText({ overwritten, overwrittenIsLowerBound }: Summary): string {
  if (overwritten === undefined) return overwrittenIsLowerBound ? ', not all checked for repeated keys' : '';
  const count = `${overwrittenIsLowerBound ? 'at least ' : ''}${overwritten.toLocaleString('en')}`;
  return `, ${count} overwrote an earlier record with the same key`;
}

function summaryText(summary: Summary, isResumable: boolean): string {
  const { imported, expired, bad, ms, lines, complete, rejected } = summary;
  const rate = Math.round(imported / Math.max(ms / 1_000, 0.001)).toLocaleString('en');
  let text = `imported ${imported.toLocaleString('en')} records in ${(ms / 1_000).toFixed(1)} s (${rate}/s)`;
  text += overwritesText(summary);
  if (expired !== undefined) text += `, ${expired} left out because they have expired`;
  if (bad > 0) text += `, ${bad} bad lines left out`;
  if (!complete)
    text += `; stopped after line ${lines}${isResumable ? ', the same command continues from there' : ''}`;
  return rejected === undefined ? text : `${text}; fix the bad lines in ${rejected}, and import that file`;
}

/** One run of an import. It reads the input, writes the records to the cluster, and saves checkpoints. */
export class ImportRun {
  readonly #flags: RunFlags;
  readonly #start: ImportStart;
  readonly #importer: Importer;
  readonly #badLines: BadLine[];
  readonly #startedAt = performance.now();
  #checkpoint: Checkpoint | null;
  #rejected: RejectedLines | null;
  /**
   * When an export file is imported: the total row count that the file's last row declares. Undefined until
   * that row has been read.
   */
  #exportedRows: number | undefined;
  /** The number of rows that `--from-keyspace` has excluded. The importer counts them as blank lines. */
  #excluded = 0;

  constructor(put: ImporterOptions['put'], start: ImportStart, flags: RunFlags) {
    const { input, done, checkpoint } = start;
    this.#flags = flags;
    this.#start = start;
    this.#badLines = [...done.badLines];
    this.#checkpoint = checkpoint;
    this.#rejected = new RejectedLines(input, flags.rejected, done.bad > 0);
    this.#importer = new Importer({
      rowOf: (line) => {
        const row = input.rowOf(line);
        if (row?.rows !== undefined) this.#exportedRows = (this.#exportedRows ?? 0) + row.rows;
        if (row === null) return null;
        const target = retarget(row, flags);
        if (target === null) this.#excluded++;
        return target;
      },
      concurrency: flags.concurrency,
      errorsMax: flags.maxErrors,
      done,
      put,
      onBadLine: (line, rejectedBytes) => this.#onBadLine(line, rejectedBytes),
      onStopping: () => input.close(),
    });
  }

  /** Runs the import and resolves with the exit status. Rejects with the error that stopped the import. */
  async run(): Promise<number> {
    const { input } = this.#start;
    const stop = () => this.#importer.stop();
    process.once('SIGINT', stop).once('SIGTERM', stop);
    const checkpointTimer = setInterval(() => {
      const failure = this.#saveCheckpoint(false);
      if (failure !== null) this.#importer.abort(failure);
    }, CHECKPOINT_MS);
    const endProgress = showProgress(() => ({
      count: this.#importer.counts.imported,
      of: 'records',
      bytes: input.bytesRead(),
      total: input.size,
    }));
    let complete = false;
    let isRefused = false;
    let failure: unknown;
    try {
      complete = await this.#importer.run(input.lines);
    } catch (error) {
      isRefused = error instanceof KeyspaceMismatchError || error instanceof SecondHeaderError;
      throw error;
    } finally {
      clearInterval(checkpointTimer);
      endProgress();
      process.off('SIGINT', stop).off('SIGTERM', stop);
      this.#rejected?.close();
      failure = this.#saveCheckpoint(complete);
      await this.#printSummary(complete, isRefused);
    }
    if (failure !== null) throw failure;
    if (!complete) return EXIT.INTERRUPTED;
    if (this.#flags.key === undefined && !this.#flags.oldExport) this.#warnIfIncomplete();
    this.#requireSourceKeyspace();
    return this.#importer.counts.bad > 0 ? EXIT.FAILED : EXIT.OK;
  }

  /** Throws INVALID_ARGUMENT if `--from-keyspace` has excluded every row, as a misspelt name does. */
  #requireSourceKeyspace(): void {
    const { imported, expired = 0 } = this.#importer.counts;
    const { input, done } = this.#start;
    if (this.#excluded === 0 || imported + expired > 0 || done.end > 0) return;
    throw missingKeyspaceError(input.name, this.#flags);
  }

  /**
   * Warns if the export file that was just imported lacks some of its rows. This is not an error, because the
   * user may want to import only a part.
   */
  #warnIfIncomplete(): void {
    const { imported, expired = 0, bad } = this.#importer.counts;
    const { input, done } = this.#start;
    const rowsSeen = imported + expired + bad + this.#excluded;
    if (this.#exportedRows === undefined)
      this.#flags.warn(
        `${input.name} lacks the last row of its export: it is empty, cut off, or a part of one`,
      );
    else if (done.end === 0 && rowsSeen < this.#exportedRows)
      this.#flags.warn(`${input.name} has ${rowsSeen} of the ${this.#exportedRows} rows that were exported`);
  }

  /**
   * Saves the checkpoint, or removes it if the import is complete. Returns the file system's error if that
   * fails and the user named the checkpoint file with `--resume`. A failure of the default checkpoint file
   * only causes a warning. Returns null in all other cases.
   */
  #saveCheckpoint(complete: boolean): unknown {
    const { done } = this.#importer;
    try {
      if (complete) this.#checkpoint?.remove();
      else if (done.end > this.#start.done.end) this.#checkpoint?.write(done);
    } catch (error) {
      this.#checkpoint = null;
      if (this.#flags.resume !== true) return error;
      const text =
        `continuing without a checkpoint (${(error as Error).message}); ` +
        `--resume FILE keeps one elsewhere`;
      this.#flags.warn(text);
    }
    return null;
  }

  #onBadLine(line: BadLine, rejectedBytes: Uint8Array | null): void {
    if (this.#badLines.length < BAD_LINES_KEPT) {
      this.#badLines.push(line);
      if (!this.#flags.json) printNote(`line ${line.line}: ${line.code} ${line.message}`);
    }
    try {
      if (rejectedBytes !== null) this.#rejected?.add(rejectedBytes);
    } catch (error) {
      this.#rejected = null;
      this.#flags.warn(`bad lines from line ${line.line} on are not kept (${(error as Error).message})`);
    }
  }

  /** `isRefused` means that the input does not fit the options, so the same command would fail again. */
  async #printSummary(complete: boolean, isRefused: boolean): Promise<void> {
    const { position, counts, overwrites } = this.#importer;
    const rejected = this.#rejected?.path;
    const summary: Summary = {
      ...counts,
      blank: counts.blank - this.#excluded,
      ...(overwrites.count > 0 ? { overwritten: overwrites.count } : {}),
      ...(overwrites.isExact && this.#start.done.end === 0 ? {} : { overwrittenIsLowerBound: true }),
      lines: position.number,
      bytes: position.end,
      resumedAfterLine: this.#start.done.number,
      complete,
      ms: Math.round(performance.now() - this.#startedAt),
      badLines: this.#badLines,
      ...(rejected ? { rejected } : {}),
    };
    if (this.#flags.json) return printJson({ event: 'imported', ...summary });
    if (isRefused && counts.imported + counts.bad === 0) return;
    return print(summaryText(summary, this.#checkpoint !== null && !isRefused));
  }
}
