/**
 * Cleans up if the test runner of a chaos run dies without doing so. Each watchdog is a small separate
 * process that acts when its standard input closes.
 * INVARIANT: only processes that use the run's own cluster directory are killed. Processes of other clusters
 * are never killed; they are only resumed if the run had paused them.
 * INVARIANT: a pid may have been reused, so the identity of its process is checked right before the signal.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { RingkeepError } from '#src/common/errors.ts';
import type { LocalProcess } from './local-process.ts';

/**
 * The watchdog is outside the process group that receives Ctrl-C. It also ignores signals sent to it
 * directly.
 */
const IGNORE_SIGNALS = `process.on('SIGINT', () => {}).on('SIGTERM', () => {}).on('SIGHUP', () => {});`;

/**
 * The script of the watchdog that kills processes, run with `node -e`. Its arguments are the cluster
 * directory and whether to keep that directory. Its input is one pid per line.
 */
const KILL_SCRIPT = `
const { readFileSync, rmSync } = require('node:fs');
const directory = process.argv[1];
let text = '';
${IGNORE_SIGNALS}
process.stdin.on('data', (chunk) => { text += chunk; });
process.stdin.on('end', () => {
  const lines = text.split('\\n');
  if (lines.includes('done')) return;
  for (const pid of lines.map(Number).filter((pid) => pid > 1)) {
    try {
      if (!readFileSync('/proc/' + pid + '/cmdline', 'utf8').includes(directory)) continue;
      process.kill(pid, 'SIGKILL');
    } catch {}
  }
  if (process.argv[2] === 'keep') return;
  setTimeout(() => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }), 200);
});
`;

/**
 * The script of the watchdog that resumes processes. Its input is a line `PID TICKS NUMBER` for each process
 * that is about to be paused, which it echoes as an acknowledgement. SIGCONT has no effect on a process that
 * is not paused.
 */
const RESUME_SCRIPT = `
const { readFileSync } = require('node:fs');
let text = '';
${IGNORE_SIGNALS}
process.stdout.on('error', () => {});
process.stdin.on('data', (chunk) => { text += chunk; process.stdout.write(chunk); });
process.stdin.on('end', () => {
  for (const line of text.split('\\n')) {
    const [pid, ticks] = line.split(' ');
    if (!(Number(pid) > 1)) continue;
    try {
      const stat = readFileSync('/proc/' + pid + '/stat', 'utf8');
      if (stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19] !== ticks) continue;
      process.kill(Number(pid), 'SIGCONT');
    } catch {}
  }
});
`;

const ECHO_TIMEOUT_MS = 5_000;

function spawnWatchdog(program: string, args: readonly string[], output: 'pipe' | 'ignore'): ChildProcess {
  const child = spawn(process.execPath, ['-e', program, ...args], {
    stdio: ['pipe', output, 'ignore'],
    detached: true,
  });
  child.stdin!.on('error', () => {});
  child.unref();
  return child;
}

/** Kills the processes of one cluster directory if the test runner dies. */
export class Watchdog {
  readonly #child: ChildProcess;

  constructor(directory: string, keep: boolean) {
    this.#child = spawnWatchdog(KILL_SCRIPT, [directory, keep ? 'keep' : 'remove'], 'ignore');
  }

  /** Adds a process to those that the watchdog kills. */
  watch(pid: number): void {
    this.#child.stdin!.write(`${pid}\n`);
  }

  /** Tells the watchdog that the cluster was shut down cleanly, so that it exits without killing anything. */
  release(): void {
    this.#child.stdin!.end('done\n');
  }
}

/** Resumes the processes of an external cluster that a run has paused, even if the test runner dies. */
export class ResumeWatchdog {
  readonly #child: ChildProcess;
  #echoed = '';
  #sequence = 0;

  constructor() {
    this.#child = spawnWatchdog(RESUME_SCRIPT, [], 'pipe');
    this.#child.on('error', () => {});
    this.#child.stdout!.on('data', (chunk: Buffer) => {
      this.#echoed += chunk.toString();
    });
  }

  /**
   * Registers a process, and resolves once the watchdog has confirmed that it will resume it. The process
   * must not be paused before then. Rejects with RingkeepError NOT_READY if the watchdog does not respond.
   */
  async watch({ pid, startTicks }: LocalProcess): Promise<void> {
    // Require a fresh acknowledgement each time, because the watchdog may have been killed since the last
    // one.
    this.#sequence += 1;
    const line = `${pid} ${startTicks} ${this.#sequence}\n`;
    this.#child.stdin!.write(line);
    const until = performance.now() + ECHO_TIMEOUT_MS;
    while (!`\n${this.#echoed}`.includes(`\n${line}`)) {
      if (performance.now() > until || this.#child.exitCode !== null || this.#child.signalCode !== null)
        throw new RingkeepError('NOT_READY', `no watchdog would resume ${pid} if this run were killed`);
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }

  /** Ends the watchdog at the end of the run, which resumes every process that is still paused. */
  release(): void {
    this.#child.stdin!.end();
  }
}
