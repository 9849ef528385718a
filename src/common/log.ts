/**
 * Writes the structured log: one JSON line per event, `{level, time, process, node, event, ...}`, designed
 * for machines but readable by people. It does not rotate, ship or sample logs.
 * INVARIANT: user keys and values never appear in the log. Log the partition, index, epoch or byte counts
 * instead.
 * INVARIANT: passwords and tokens within a text, such as a URL, are masked.
 */
import { type DestinationStream, pino } from 'pino';
import { RingkeepError } from './errors.ts';
import { maskSecrets } from './secrets.ts';

export const LOG_LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal', 'silent'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

/**
 * The fields that can accompany a log event; keep them small. A RingkeepError is logged with its code and
 * outcome, any other error with its stack.
 */
export type LogFields = Readonly<
  Record<string, string | number | boolean | null | undefined | readonly (string | number)[] | Error>
>;

/** Writes events. `event` is a fixed name in snake_case; what varies goes into `fields`. */
export interface Log {
  debug(event: string, fields?: LogFields): void;
  info(event: string, fields?: LogFields): void;
  warn(event: string, fields?: LogFields): void;
  error(event: string, fields?: LogFields): void;
  fatal(event: string, fields?: LogFields): void;
  /** Returns a log that adds `fields` to every event. */
  with(fields: LogFields): Log;
}

export interface LogOptions {
  /** The kind of process that writes the log, such as `node`, `router`, `up` or `chaos`. */
  readonly process: string;
  /** The id of the node or router. If it is not known yet, add it later with `Log.with`. */
  readonly node?: string;
  /** The lowest level that is logged. Defaults to the RINGKEEP_LOG environment variable, or to `info`. */
  readonly level?: LogLevel;
  /**
   * Where log lines go. Defaults to standard output, written synchronously so that the last line before an
   * exit is not lost.
   */
  readonly destination?: DestinationStream;
}

/** Returns the level named by RINGKEEP_LOG, or `info` when it names none. */
export function levelFromEnvironment(environment: NodeJS.ProcessEnv = process.env): LogLevel {
  const level = environment.RINGKEEP_LOG as LogLevel | undefined;
  return level !== undefined && LOG_LEVELS.includes(level) ? level : 'info';
}

function errorFields(error: Error): Record<string, unknown> {
  const fields: Record<string, unknown> = { name: error.name, message: maskSecrets(error.message) };
  if (error instanceof RingkeepError) Object.assign(fields, { code: error.code, outcome: error.outcome });
  else fields.stack = error.stack && maskSecrets(error.stack);
  if (error.cause instanceof Error) fields.cause = errorFields(error.cause);
  return fields;
}

function prepare(fields: LogFields | undefined): Record<string, unknown> {
  const prepared: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields ?? {})) {
    if (value instanceof Error) prepared[name] = errorFields(value);
    else prepared[name] = typeof value === 'string' ? maskSecrets(value) : value;
  }
  return prepared;
}

/** Creates a process's log. */
export function createLog(options: LogOptions): Log {
  const logger = pino(
    {
      level: options.level ?? levelFromEnvironment(),
      base: { process: options.process, ...(options.node === undefined ? {} : { node: options.node }) },
      formatters: { level: (label) => ({ level: label }) },
      timestamp: pino.stdTimeFunctions.isoTime,
    },
    options.destination ?? pino.destination({ dest: 1, sync: true }),
  );
  return wrap(logger);
}

function wrap(logger: pino.Logger): Log {
  const write =
    (level: 'debug' | 'info' | 'warn' | 'error' | 'fatal') =>
    (event: string, fields?: LogFields): void => {
      if (logger.isLevelEnabled(level)) logger[level]({ event, ...prepare(fields) });
    };
  return {
    debug: write('debug'),
    info: write('info'),
    warn: write('warn'),
    error: write('error'),
    fatal: write('fatal'),
    with: (fields) => wrap(logger.child(prepare(fields))),
  };
}

/** A log that writes nothing; for tests and for libraries in other people's processes. */
export const silentLog: Log = {
  debug() {},
  info() {},
  warn() {},
  error() {},
  fatal() {},
  with: () => silentLog,
};
