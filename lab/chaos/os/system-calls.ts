/**
 * Makes the system calls of a running process fail or wait, by attaching strace to all of its threads. While
 * strace is attached, every system call is slower, including those that are not tampered with.
 * INVARIANT: no effect remains after strace exits, however it exits, because the kernel detaches it from the
 * traced process.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '#src/common/errors.ts';
import { findProgram } from './tools.ts';

const ATTACH_MS = 10_000;
/** strace is killed after this time, in ms. It cannot detach by itself from a process whose exit it holds up. */
const DETACH_MS = 1_000;

/** Specifies which system calls to tamper with, and how. */
export interface Tampering {
  /** Names of system calls. */
  readonly calls: readonly string[];
  /** The injection in strace's syntax, such as `error=EIO` or `delay_enter=300000` (in µs). */
  readonly how: string;
}

/** An strace process that is attached to a process and tampers with its system calls. */
export class TamperedCalls {
  /** When the first of the system calls began, by performance.now(). Null until then. */
  firstCallAt: number | null = null;
  /** The number of system calls that were tampered with and have returned. */
  count = 0;
  /** The first system call that was tampered with, as strace printed it. */
  example = '';
  /** True once strace has exited, and all its output has been read. */
  hasEnded = false;
  /** The traced process. */
  readonly pid: number;
  readonly #child: ChildProcess;

  private constructor(pid: number, child: ChildProcess) {
    this.pid = pid;
    child.on('close', () => {
      this.hasEnded = true;
    });
    this.#child = child;
  }

  /** Attaches to a process. Rejects with RingkeepError NOT_READY if that is not possible. */
  static async attach(pid: number, { calls, how }: Tampering): Promise<TamperedCalls> {
    const names = calls.join(',');
    const args = [
      '-f',
      '-s',
      '0',
      '-e',
      `trace=${names}`,
      '-e',
      'signal=none',
      '-e',
      `inject=${names}:${how}`,
    ];
    const child = spawn(findProgram('strace') ?? 'strace', [...args, '-p', `${pid}`], {
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    const tampered = new TamperedCalls(pid, child);
    let stderr = '';
    await new Promise<void>((resolve, reject) => {
      const fail = (text: string): void =>
        reject(new RingkeepError('NOT_READY', `strace of ${pid}: ${text}`));
      const timer = setTimeout(() => {
        child.kill('SIGKILL');
        fail(`not attached within ${ATTACH_MS} ms`);
      }, ATTACH_MS);
      child.on('error', (error) => fail(error.message));
      child.on('exit', () => {
        clearTimeout(timer);
        fail(stderr.trim());
      });
      child.stderr?.on('data', (chunk: Buffer) => {
        const text = stderr + chunk.toString();
        stderr = tampered.#read(text);
        if (!tampered.#attached) return;
        // strace prints the name of a call when it begins, and the rest of the line when it returns.
        if (calls.some((name) => text.includes(`${name}(`))) tampered.firstCallAt ??= performance.now();
        clearTimeout(timer);
        resolve();
      });
    });
    return tampered;
  }

  #attached = false;

  /** Parses the complete lines of strace's output, and returns the remaining text. */
  #read(text: string): string {
    const lines = text.split('\n');
    const rest = lines.pop() ?? '';
    for (const line of lines) {
      if (/strace: Process \d+ attached/.test(line)) this.#attached = true;
      if (!/\((INJECTED|DELAYED|INJECTED: .*)\)/.test(line)) continue;
      this.count += 1;
      if (this.count === 1) this.example = line.replace(/^\[pid +\d+\] /, '').trim();
    }
    // Until strace has attached, keep its output, because it is the error message if attaching fails.
    return this.#attached ? rest : text.slice(-1_000);
  }

  /** Ends strace, which detaches it from the process. Idempotent. */
  async detach(): Promise<void> {
    const child = this.#child;
    if (child.exitCode !== null || child.signalCode !== null) return;
    const exited = once(child, 'exit');
    child.kill('SIGTERM');
    await Promise.race([exited, delay(DETACH_MS, undefined, { ref: false })]);
    if (child.exitCode !== null || child.signalCode !== null) return;
    child.kill('SIGKILL');
    await exited;
  }
}
