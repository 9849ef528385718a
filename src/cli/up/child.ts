/**
 * One child process of `up`: a node or a router, its log file, its ready line, and why it ended. Restarting is the
 * supervisor's. The child's stdin is what ties it to this process: see ../services/process.ts.
 */
import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { RotatingFile } from '../../common/disk/rotating-file.ts';
import { RingkeepError } from '../../common/errors.ts';
import { isErrorCode } from '../../wire/protocol/index.ts';
import { parseJson } from '../shared/index.ts';

/** The file that starts the command line. */
export const PROGRAM = fileURLToPath(new URL('../../../bin/ringkeep.js', import.meta.url));
const LINE_BYTES_MAX = 64 * 1024;

/** A child's ready line. */
export interface ReadyLine {
  readonly id: string;
  /** HOST:PORT as bound. */
  readonly address: string;
  readonly http: string | null;
  readonly pid: number;
}

/** Why a child ended. */
export interface ChildExit {
  /** For people: a signal, or the last error it wrote, or its exit status. */
  readonly reason: string;
  /** The operating error it ended with, if it wrote one. */
  readonly error: RingkeepError | null;
}

/** A process that was started. */
export interface Child {
  readonly pid: number;
  /** Resolves when it is ready; never, if it ends before. */
  readonly ready: Promise<ReadyLine>;
  /** Resolves once it is gone and everything it wrote has been read. Never rejects. */
  readonly exited: Promise<ChildExit>;
  /** Asks it to stop within `graceMs`. */
  stop(graceMs: number): void;
  kill(): void;
}

/** Calls `onLine` for every line; longer ones than LINE_BYTES_MAX lose their beginning. */
function eachLine(stream: NodeJS.ReadableStream, onLine: (line: string) => void): void {
  let rest = '';
  stream.on('data', (chunk: Buffer) => {
    const lines = (rest + chunk.toString('utf8')).split('\n');
    rest = (lines.pop() ?? '').slice(-LINE_BYTES_MAX);
    for (const line of lines) onLine(line);
  });
  stream.on('end', () => {
    if (rest !== '') onLine(rest);
  });
}

interface LoggedError {
  readonly code?: unknown;
  readonly message?: unknown;
}

/** A line of a child's stderr, as far as it matters here. */
interface LogLine {
  readonly level?: unknown;
  readonly event?: unknown;
  readonly error?: LoggedError;
}

function parse<T>(line: string): T | undefined {
  return line.startsWith('{') ? (parseJson(line) as T | undefined) : undefined;
}

function toError(name: string, logged: LoggedError): RingkeepError | null {
  const { code, message } = logged;
  if (typeof code !== 'string' || typeof message !== 'string' || !isErrorCode(code)) return null;
  const prefix = `${code}: `;
  const text = message.startsWith(prefix) ? message.slice(prefix.length) : message;
  return new RingkeepError(code, `${name}: ${text}`);
}

function reasonOf(code: number | null, signal: NodeJS.Signals | null, text: string): string {
  if (signal !== null) return `ended by ${signal}`;
  const status = `ended with status ${code ?? 'unknown'}`;
  return text === '' ? status : `${status}: ${text}`;
}

/**
 * Starts `ringkeep ARGS` as a child, with the flags of Node that this process has, whose stderr goes to `log`. `onRefused` is told
 * the first time that the cluster which it tries to join refuses it.
 */
export function startChild(
  name: string,
  args: readonly string[],
  log: RotatingFile,
  onRefused: (error: RingkeepError) => void,
): Child {
  const supervisorArgs = ['--json', '--parent-pid', `${process.pid}`];
  const child = spawn(process.execPath, [...process.execArgv, PROGRAM, ...args, ...supervisorArgs], {
    stdio: ['pipe', 'pipe', 'pipe'],
    env: { ...process.env, UV_THREADPOOL_SIZE: process.env.UV_THREADPOOL_SIZE ?? '8' },
  });
  let lastError: RingkeepError | null = null;
  let lastText = '';
  let refusal: RingkeepError | null = null;
  child.stderr.on('data', (chunk: Buffer) => log.write(chunk));
  eachLine(child.stderr, (line) => {
    const parsed = parse<LogLine>(line);
    // A crash of the JavaScript engine itself speaks plain text.
    if (parsed === undefined) lastText = line.trim() || lastText;
    const { event, level, error } = parsed ?? {};
    if (error === undefined || error === null) return;
    if (event === undefined) lastError = toError(name, error);
    if ((event === undefined || level === 'fatal') && typeof error.message === 'string')
      lastText = error.message.split('\n')[0]!;
    if (event !== 'controller_refused' || refusal !== null) return;
    refusal = toError(name, error);
    if (refusal !== null) onRefused(refusal);
  });
  // The other end may be gone; its end is reported by `close`.
  child.stdin.on('error', () => {});
  const ready = new Promise<ReadyLine>((resolve) => {
    eachLine(child.stdout, (line) => {
      const event = parse<ReadyLine & { readonly event?: string }>(line);
      if (event?.event === 'ready') resolve(event);
    });
  });
  const exited = new Promise<ChildExit>((resolve) => {
    child.on('error', (error) => {
      // Without a pid it never ran and `close` may not come.
      if (child.pid === undefined) resolve({ reason: `cannot be started: ${error.message}`, error: null });
    });
    child.on('close', (code, signal) => {
      log.close();
      resolve({ reason: reasonOf(code, signal, lastText), error: lastError });
    });
  });
  return {
    pid: child.pid ?? 0,
    ready,
    exited,
    stop: (graceMs) => child.stdin.write(`stop ${graceMs}\n`),
    kill: () => child.kill('SIGKILL'),
  };
}
