/** Support for tests of `ringkeep chaos`: a run in the background, and routers that refuse floods. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { onTestFinished, vi } from 'vitest';
import type { ChaosEvent } from '../../lab/chaos/run-result.ts';
import { eventually } from './wait.ts';

const PROGRAM = fileURLToPath(new URL('../../bin/ringkeep.js', import.meta.url));

/** Makes every bound on time 10 s or more, so that it only detects a hang. The simulation asserts the times. */
export const SLACK = ['--slack', '10'];

/** Returns the events that a run with `--json` has printed. */
export function eventsOf(stderr: string): ChaosEvent[] {
  return stderr
    .split('\n')
    .filter((line) => line.startsWith('{'))
    .map((line) => JSON.parse(line) as ChaosEvent);
}

/**
 * Gives the routers that this test starts from now on a credit of 64 requests per stream. One message of a flood has more than twice
 * as many, so it is refused however fast the machine is.
 */
export function forceFloodRefusal(): void {
  vi.stubEnv('RINGKEEP_STREAM_IN_FLIGHT_MAX', '64');
  onTestFinished(() => void vi.unstubAllEnvs());
}

/** A run that is under way. */
export interface BackgroundRun {
  readonly child: ChildProcess;
  /** Its output so far. */
  readonly output: { stdout: string; stderr: string };
  /** Calls `act` as soon as the first round is over. Resolves with the exit status of the run. */
  afterFirstRound(act: () => unknown): Promise<number | null>;
  /** Sends a signal; resolves with the exit status, null if the signal has ended it. */
  end(signal: NodeJS.Signals): Promise<number | null>;
}

/** Starts a run with `--json`; resolves once its first fault is on. It is killed after the test. */
export async function startChaos(...args: string[]): Promise<BackgroundRun> {
  const child = spawn(process.execPath, [PROGRAM, 'chaos', ...args, ...SLACK, '--json'], {
    stdio: 'pipe',
    detached: true,
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const output = { stdout: '', stderr: '' };
  child.stdout.on('data', (chunk: Buffer) => {
    output.stdout += chunk.toString();
  });
  child.stderr.on('data', (chunk: Buffer) => {
    output.stderr += chunk.toString();
  });
  await eventually('a fault', (missing) =>
    output.stderr.includes('"event":"fault"') ? true : missing(output.stderr),
  );
  const end = async (signal: NodeJS.Signals): Promise<number | null> => {
    const ended = once(child, 'close');
    // A terminal sends Ctrl-C to the whole process group.
    process.kill(signal === 'SIGINT' ? -child.pid! : child.pid!, signal);
    const [status] = (await ended) as [number | null];
    return status;
  };
  const afterFirstRound = async (act: () => unknown): Promise<number | null> => {
    const closed = once(child, 'close');
    while (!output.stderr.includes('"event":"over"')) await once(child.stderr, 'data');
    await act();
    return (await closed)[0] as number | null;
  };
  return { child, output, afterFirstRound, end };
}
