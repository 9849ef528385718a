/**
 * Runs an application's worker as a real process beside a cluster, and restarts it whenever it is killed, as a supervisor does.
 * INVARIANT: only children started here are signalled, and none survives the test or its runner, even if it is paused.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { onTestFinished } from 'vitest';
import { Watchdog } from '../../lab/chaos/cluster/watchdog.ts';
import type { ProcessCluster } from './processes.ts';

/** A Node.js program that runs until the end of the test. It finds the cluster in RINGKEEP_URL. */
export class WorkerProcess {
  /** The number of times that SIGKILL has ended the process. */
  kills = 0;
  /** Describes each exit that SIGKILL did not cause. The process is not restarted after one. */
  readonly failures: string[] = [];
  readonly #cluster: ProcessCluster;
  readonly #args: readonly string[];
  readonly #onLine: (line: string) => void;
  readonly #watchdog: Watchdog;
  #child: ChildProcessWithoutNullStreams;
  #isStopped = false;

  /** Starts `node ARGS`. `onLine` receives each line of its standard output. */
  constructor(cluster: ProcessCluster, args: readonly string[], onLine: (line: string) => void = () => {}) {
    this.#cluster = cluster;
    this.#args = args;
    this.#onLine = onLine;
    this.#watchdog = new Watchdog(cluster.directory, true);
    this.#child = this.#start();
    onTestFinished(async () => {
      this.#isStopped = true;
      await this.kill();
      this.#watchdog.release();
    });
  }

  #start(): ChildProcessWithoutNullStreams {
    const { directory, url } = this.#cluster;
    // The watchdog recognizes a process by the cluster's directory in its command line.
    const options = { argv0: join(directory, 'worker'), env: { ...process.env, RINGKEEP_URL: url } };
    const child = spawn(process.execPath, this.#args, options);
    this.#watchdog.watch(child.pid!);
    let stderr = '';
    child.stderr.on('data', (chunk: Buffer) => {
      stderr += chunk.toString();
    });
    createInterface({ input: child.stdout }).on('line', this.#onLine);
    child.on('exit', (_, signal) => {
      if (this.#isStopped || signal !== 'SIGKILL') return;
      this.kills++;
      this.#child = this.#start();
    });
    child.on('close', (status, signal) => {
      if (signal !== 'SIGKILL') this.failures.push(`the worker exited with ${status ?? signal}: ${stderr}`);
    });
    return child;
  }

  /** Sends a signal without waiting for its effect. */
  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Sends SIGKILL, and resolves when the process has exited. */
  async kill(): Promise<void> {
    if (this.#child.kill('SIGKILL')) await once(this.#child, 'exit');
  }

  /** Writes a line to the standard input. */
  tell(line: string): void {
    this.#child.stdin.write(`${line}\n`);
  }
}
