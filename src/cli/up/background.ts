/**
 * Both ends of `up --background`. The command starts a second `up` in a session of its own, which no terminal's end reaches, passes on
 * what that writes to stderr, and leaves when it is handed the greeting. So errors and exit statuses are those of a plain `up`.
 * INVARIANT: a start that fails or is interrupted leaves no process behind.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { RingkeepError } from '../../common/errors.ts';
import { EXIT, print } from '../shared/index.ts';
import { PROGRAM } from './child.ts';

/** The signals at which `up` stops. */
export const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Starts `ringkeep up ARGS` apart from this process. Resolves with an exit status when it is ready, or has ended. */
export async function startInBackground(args: readonly string[]): Promise<number> {
  const child = spawn(process.execPath, [...process.execArgv, PROGRAM, 'up', '--handed-over', ...args], {
    detached: true,
    windowsHide: true,
    // Nothing is inherited: `$(ringkeep up --background)` waits for all who hold its pipe.
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
  });
  child.stderr?.pipe(process.stderr);
  for (const signal of STOP_SIGNALS) process.on(signal, () => child.kill('SIGTERM'));
  const closed = once(child, 'close');
  const [banner] = await Promise.race([once(child, 'message'), closed]);
  if (typeof banner === 'string' && !child.killed) {
    await print(banner);
    return EXIT.OK;
  }
  await closed;
  if (child.killed) return EXIT.INTERRUPTED;
  if (child.exitCode !== null && child.exitCode !== EXIT.OK) return child.exitCode;
  const how = child.signalCode === null ? 'stopped' : `ended by ${child.signalCode}`;
  throw new RingkeepError('SHUTTING_DOWN', `the cluster was ${how} before it was ready`);
}

/** Hands the greeting to the command that waits for it. If that was killed, the cluster runs on: `down` finds it. */
export function sendBanner(banner: string): void {
  process.send?.(banner, () => {});
}
