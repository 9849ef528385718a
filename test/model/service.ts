/** Runs a command that lasts, such as `backup run`, beside a run of the model test. */
import { spawn } from 'node:child_process';
import { type RealWorld, TIMEOUT_MS } from './world.ts';

/** Stops a service. Resolves with false if it has said that it could not finish in time. */
export type Stop = () => Promise<boolean>;

/** Starts `ringkeep ARGS`, and resolves when it has printed `awaited`. It ends with the run at the latest. */
export async function startService(
  { build, until }: RealWorld,
  args: readonly string[],
  awaited: string,
): Promise<Stop> {
  const options = ['--timeout', `${TIMEOUT_MS}`, '--log-level', 'info'];
  const child = spawn(process.execPath, [build.program, ...args, ...options]);
  let [output, hasEnded] = ['', false];
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
  child.on('close', () => (hasEnded = true));
  const failure = (): Error => new Error(`ringkeep ${args.join(' ')}: status ${child.exitCode}: ${output}`);
  const ended = until(() => hasEnded).catch(() => child.kill('SIGKILL'));
  await until(() => hasEnded || output.includes(awaited));
  if (hasEnded) throw failure();
  return async () => {
    child.kill('SIGTERM');
    await ended;
    if (child.exitCode === 0) return true;
    if (output.includes('stop_incomplete')) return false;
    throw failure();
  };
}
