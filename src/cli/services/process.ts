/**
 * The process around a node or a router: says when it is ready, stops in good order when it is asked to, ends when it
 * has failed, and never outlives the `ringkeep up` that started it.
 *
 * A process started by `up` has its stdin tied to it:  `stop MS\n` asks for a stop with that grace,  end of file means
 * that `up` is gone, however it went. Ctrl-C of a terminal reaches such a process too; that signal is left to `up`.
 * INVARIANT: after the first request to stop, the process ends within the grace and STOP_SLACK_MS.
 */
import { RingkeepError } from '../../common/errors.ts';
import { DRAIN_MS } from '../../common/limits.ts';
import { createLog, type Log, type LogLevel } from '../../common/log.ts';
import { onSlowTick } from '../../common/slow-tick.ts';
import {
  asError,
  EXIT,
  ignoreClosedOutput,
  omitUndefined,
  printError,
  printNote,
  printResult,
} from '../shared/index.ts';

/** A started node or router. */
interface Service {
  readonly id: string;
  readonly address: string;
  readonly httpAddress: string | null;
  /** Stops in good order, handing over for at most `graceMs`. */
  stop(graceMs: number): Promise<void>;
  /** Resolves when it has failed and the process must end. */
  readonly failed: Promise<Error>;
}

/** The options that concern the process, and not what runs in it. */
export interface ProcessFlags {
  readonly json: boolean;
  /** Either says that it speaks TLS. */
  readonly certs?: string;
  readonly tlsCert?: string;
  readonly logLevel?: LogLevel;
  /** Process that this one must not outlive. */
  readonly parentPid?: number;
}

/** Closing files after the grace. */
const STOP_SLACK_MS = 1_500;
const COMMAND_BYTES_MAX = 1024;

/** Ends this process when its parent is gone; calls `stop` when it asks for it. */
function watchParent(parentPid: number, log: Log, stop: (graceMs: number) => void): void {
  const onParentGone = (how: string) => {
    log.warn('parent_gone', { parentPid, how });
    process.exit(EXIT.OK);
  };
  let text = '';
  process.stdin.setEncoding('utf8');
  process.stdin.on('data', (chunk) => {
    text = (text + chunk).slice(-COMMAND_BYTES_MAX);
    const command = /^stop (\d{1,6})\n/m.exec(text);
    if (command !== null) stop(Number(command[1]));
  });
  process.stdin.on('end', () => onParentGone('its pipe is closed'));
  process.stdin.on('error', () => onParentGone('its pipe is broken'));
  // The pipe is enough on its own, unless something else holds its other end open.
  onSlowTick(() => {
    if (process.ppid !== parentPid) onParentGone('it has ended');
  });
}

function exitOnBugs(log: Log): void {
  const end = (error: unknown) => {
    log.fatal('bug', { error: asError(error) });
    process.exit(EXIT.BUG);
  };
  process.on('uncaughtException', end);
  process.on('unhandledRejection', end);
}

/** Runs a service until it fails, and resolves with the exit status; a stop exits the process itself. Rejects as `start` does. */
export async function runService(
  kind: 'node' | 'router',
  { json, logLevel, parentPid, certs, tlsCert }: ProcessFlags,
  start: (log: Log) => Promise<Service>,
): Promise<number> {
  // Standard output carries the ready line alone. Pipes and files are written synchronously here.
  const destination = { write: (line: string) => process.stderr.write(line) };
  const log = createLog({ process: kind, ...omitUndefined({ level: logLevel }), destination });
  let service: Service | null = null;
  let isStopping = false;

  /** Stops within `graceMs`; a later call can only make it shorter. */
  const stop = (graceMs: number): void => {
    if (service === null) process.exit(EXIT.OK);
    // Recovery copes with an end at any moment; being late is worse than being untidy.
    setTimeout(() => {
      log.warn('stop_too_slow', { graceMs });
      process.exit(EXIT.OK);
    }, graceMs + STOP_SLACK_MS).unref();
    if (isStopping) return;
    isStopping = true;
    service.stop(graceMs).then(
      () => process.exit(EXIT.OK),
      (error: unknown) => {
        log.error('stop_failed', { error: asError(error) });
        process.exit(EXIT.FAILED);
      },
    );
  };
  const onSignal = (signal: NodeJS.Signals): void => {
    if (signal === 'SIGINT' && parentPid !== undefined) return;
    if (isStopping) process.exit(EXIT.OK);
    if (!json) printNote(`${signal}: stopping; send the signal again to stop immediately`);
    stop(DRAIN_MS);
  };

  ignoreClosedOutput();
  exitOnBugs(log);
  process.on('SIGTERM', onSignal).on('SIGHUP', onSignal).on('SIGINT', onSignal);
  if (parentPid !== undefined) watchParent(parentPid, log, stop);
  service = await start(log);
  const { id, address, httpAddress: http } = service;
  const scheme = (certs ?? tlsCert) === undefined ? 'http' : 'https';
  const text = `${kind} ${id} listens on ${address}${http === null ? '' : `, metrics on ${scheme}://${http}`}`;
  await printResult({ json }, { event: 'ready', id, address, http, pid: process.pid }, text);
  const failure = await service.failed;
  const status = printError(failure, json);
  // An operating error is for whoever started it to put right: starting it again would not help.
  return failure instanceof RingkeepError ? status : EXIT.BUG;
}
