/**
 * Implements `ringkeep down`, which asks a running `up` to stop by creating a file in its data directory, and
 * then waits for that `up` to exit.
 * INVARIANT: No process is sent a signal. The directory's lock determines whether an `up` is running, because
 * a lock, unlike a pid, cannot become stale.
 */
import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from 'commander';
import { RingkeepError } from '../../common/errors.ts';
import { commandFor, findCluster, shortPath, withDataOption } from '../../tools/up/data-directory.ts';
import { isInUse, readPid, readRunning, requestStop } from '../../tools/up/layout.ts';
import { announceCluster, integerParser, printResult, withJson } from '../shared/index.ts';

interface DownFlags {
  readonly data: string;
  readonly timeout: number;
  readonly json: boolean;
}

const POLL_MS = 50;
const TIMEOUT_MS = 30_000;
/**
 * For this long after the stop request, a live process with the recorded pid is taken as proof that `up` is
 * still running. This exceeds the time `up` needs to stop. Afterwards only the data directory's lock is
 * checked, because the pid may have been recorded in another container, and belong to an unrelated process
 * here.
 */
const PID_TRUSTED_MS = 10_000;

function isProcessAlive(pid: number): boolean {
  try {
    // Signal 0 only checks that the process exists.
    process.kill(pid, 0);
    return process.platform !== 'linux' || !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch {
    return false;
  }
}

/**
 * Stops the `up` that runs in `directory`. Returns false if none was running. Rejects with RingkeepError
 * DEADLINE_EXCEEDED on timeout, in which case the stop request stays in effect.
 */
export async function stopUp(directory: string, timeoutMs: number): Promise<boolean> {
  if (!(await isInUse(directory))) return false;
  const pid = readPid(directory);
  requestStop(directory);
  const requestedAt = performance.now();
  for (;;) {
    await delay(POLL_MS);
    const waitedMs = performance.now() - requestedAt;
    // Check the pid before the directory lock: testing the lock writes into the data directory, which an
    // `up --ephemeral` may be removing.
    const isRunning = pid !== null && waitedMs < Math.min(timeoutMs, PID_TRUSTED_MS) && isProcessAlive(pid);
    if (!isRunning && !(await isInUse(directory))) return true;
    if (waitedMs < timeoutMs) continue;
    const advice =
      pid === null
        ? 'it may run a version without `down`: stop it with Ctrl-C in its terminal'
        : `if its \`up\` (pid ${pid}) was suspended, as by Ctrl-Z, it stops once it is resumed`;
    const text = `the cluster in ${directory} still runs after ${timeoutMs} ms; ${advice}`;
    throw new RingkeepError('DEADLINE_EXCEEDED', text, 'unknown');
  }
}

function downText(directory: string, stopped: boolean): string {
  const where = shortPath(directory);
  if (!stopped) return `The cluster in ${where} is not running.`;
  if (!existsSync(directory)) return 'Stopped. The cluster was ephemeral: its data is removed.';
  return `Stopped. The data stays in ${where}; \`${commandFor('up', directory)}\` starts it again.`;
}

/** Adds the command `down`. */
export function addDownCommand(program: Command): void {
  withDataOption(
    withJson(program.command('down').description('stop the cluster that `up` runs; its data stays')),
  )
    .option(
      '--timeout <ms>',
      'how long to wait for the cluster to stop',
      integerParser(1, 3_600_000),
      TIMEOUT_MS,
    )
    .addHelpText(
      'after',
      '\nIt returns when all processes have ended. The status is 0 also if the cluster was not running.\n' +
        '\nExamples:\n  ringkeep down\n  ringkeep down --data ./five\n',
    )
    .action(async (flags: DownFlags) => {
      const data = findCluster(flags.data);
      announceCluster(flags.json, () => readRunning(data));
      const stopped = await stopUp(data, flags.timeout);
      await printResult(flags, { stopped, data }, downText(data, stopped));
    });
}
