/**
 * What the commands print and how they end: results on stdout, notes and errors on stderr, an exit status.
 * INVARIANT: with `--json` every line on stdout and every error line on stderr is one JSON value.
 * INVARIANT: a reader that goes away (`| head`) ends a command quietly, and does not end a service.
 */
import { DiskError } from '../../common/disk/disk.ts';
import {
  AssertionError,
  type ErrorCode,
  FailStop,
  type Outcome,
  RingkeepError,
} from '../../common/errors.ts';
import { maskSecrets } from '../../common/secrets.ts';
import { messageWithoutCode } from '../../wire/protocol/index.ts';

/**
 * Exit statuses. `FAILED` is the answer no, such as an absent key, or an operating error of a call that has no such answer; `UNANSWERED` is an
 * operating error of one that has. `USAGE` is a command line that makes no sense, `UNDECIDED` a check that did not come to an end.
 */
export const EXIT = {
  OK: 0,
  FAILED: 1,
  USAGE: 2,
  UNDECIDED: 3,
  UNANSWERED: 4,
  BUG: 70,
  INTERRUPTED: 130,
} as const;

/** The code of an error whose code is none of ours: the system's name of it, such as EACCES. */
export interface ErrorSummary {
  readonly code: ErrorCode | string;
  readonly message: string;
  readonly outcome?: Outcome;
}

const REDRAW_MS = 200;
const ERASE = '\r\u001b[K';

let isLineShown = false;
let errorStatus: number = EXIT.FAILED;

/** Says that status 1 is an answer of this process: from now on an operating error ends it with `UNANSWERED`, wherever it is met. */
export function reserveExitOne(): void {
  errorStatus = EXIT.UNANSWERED;
}

/** Writes to stdout and resolves when more may be written. */
export function write(text: string | Uint8Array): Promise<void> {
  if (process.stdout.write(text)) return Promise.resolve();
  return new Promise((resolve) => process.stdout.once('drain', resolve));
}

/** Prints a line of text. */
export function print(text: string): Promise<void> {
  return write(`${text}\n`);
}

/** Prints a value as one line of JSON. */
export function printJson(value: object): Promise<void> {
  return write(`${JSON.stringify(value)}\n`);
}

/** Prints what came of a command: `value` with `--json`, else `text`. */
export function printResult(flags: { readonly json: boolean }, value: object, text: string): Promise<void> {
  return flags.json ? printJson(value) : print(text);
}

/** Returns rows, the head first, with their columns under each other. */
export function formatTable(rows: readonly (readonly string[])[]): string {
  const widths = rows[0]?.map((_, column) => Math.max(...rows.map((row) => row[column]?.length ?? 0))) ?? [];
  const line = (row: readonly string[]) => row.map((cell, column) => cell.padEnd(widths[column] ?? 0));
  return rows.map((row) => line(row).join('  ').trimEnd()).join('\n');
}

/** Returns a text for stdout in red, if that is a terminal or FORCE_COLOR is set, and NO_COLOR is not. */
export function red(text: string): string {
  const { NO_COLOR, FORCE_COLOR, TERM } = process.env;
  const isColorEnabled = FORCE_COLOR ? FORCE_COLOR !== '0' : process.stdout.isTTY && TERM !== 'dumb';
  return isColorEnabled && !NO_COLOR ? `\u001b[31m${text}\u001b[39m` : text;
}

/** Writes a line to stderr, for people; nothing depends on it. */
export function printNote(text: string): void {
  process.stderr.write(`${isLineShown ? ERASE : ''}${text}\n`);
}

/** Redraws a line on stderr until the returned function is called; on a terminal only, so that logs of scripts stay readable. */
export function showStatusLine(text: () => string): () => void {
  if (!process.stderr.isTTY) return () => {};
  // A line that wraps cannot be drawn over.
  const draw = () => process.stderr.write(`${ERASE}${text().slice(0, (process.stderr.columns || 200) - 1)}`);
  const timer = setInterval(draw, REDRAW_MS);
  isLineShown = true;
  return () => {
    clearInterval(timer);
    isLineShown = false;
    process.stderr.write(ERASE);
  };
}

/** Ends a command quietly when the reader of its output goes away. */
export function exitOnClosedOutput(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') process.exit(EXIT.OK);
    process.exit(printError(error, process.argv.includes('--json')));
  });
  process.stderr.on('error', () => {});
}

/** Lets a service go on when nobody reads what it prints. */
export function ignoreClosedOutput(): void {
  process.stdout.removeAllListeners('error');
  process.stdout.on('error', () => {});
}

const BY_ERRNO: Readonly<Record<string, ErrorCode>> = {
  EADDRINUSE: 'ADDRESS_IN_USE',
  ENOSPC: 'DISK_FULL',
  ELOCKED: 'DIRECTORY_IN_USE',
};

/** Returns what is shown of an operating error, or null if it is none: then it is a bug. */
export function summarizeError(error: unknown): ErrorSummary | null {
  if (error instanceof RingkeepError) {
    return { code: error.code, message: messageWithoutCode(error), outcome: error.outcome };
  }
  if (error instanceof AssertionError || error instanceof FailStop || !(error instanceof Error)) return null;
  const { code } = error as NodeJS.ErrnoException;
  if (error instanceof DiskError) {
    return { code: BY_ERRNO[error.code] ?? error.code, message: error.message.slice(error.code.length + 2) };
  }
  if (typeof code !== 'string' || !/^E[A-Z0-9]+$/.test(code)) return null;
  return { code: BY_ERRNO[code] ?? code, message: error.message.replace(`${code}: `, '') };
}

/** Writes an error to stderr and returns the exit status it stands for. */
export function printError(error: unknown, json: boolean): number {
  const summary = summarizeError(error);
  if (summary === null) {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    printNote(
      json ? JSON.stringify({ error: { code: 'INTERNAL', message: text } }) : `error: INTERNAL ${text}`,
    );
    return EXIT.BUG;
  }
  const message = maskSecrets(summary.message);
  printNote(json ? JSON.stringify({ error: { ...summary, message } }) : `error: ${summary.code} ${message}`);
  return errorStatus;
}

/** Returns whether somebody sees a question, and can answer it: a script is never left waiting. */
export function isInteractive(): boolean {
  return Boolean(process.stdin.isTTY && process.stderr.isTTY);
}

/** Asks on stderr, and resolves with whether the answer is yes. */
export async function confirm(question: string): Promise<boolean> {
  const { createInterface } = await import('node:readline');
  process.stderr.write(`${question} [y/N] `);
  for await (const line of createInterface(process.stdin)) return /^y(es)?$/i.test(line.trim());
  return false;
}
