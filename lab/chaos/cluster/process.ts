/**
 * One real process of a cluster, a node or a router, for what kills it, pauses it, and starts it in other surroundings. It keeps
 * its name, port and directory through all of its lives.
 * INVARIANT: only what was started here is signalled, by its pid; it follows when the own process dies.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import type { Agent } from 'node:https';
import { createRequire } from 'node:module';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '#src/common/errors.ts';
import { type HttpResponse, sendHttpRequest } from './http.ts';

/** Found by the package's name: this file lies deeper in the build than in the sources. */
const PROGRAM = join(createRequire(import.meta.url).resolve('ringkeep/package.json'), '../bin/ringkeep.js');
export const HOST = '127.0.0.1';
/** Below the ports that the system hands to outgoing connections, which could take a dead process's port. */
const PORT_MIN = 15_000;
const PORT_MAX = 32_000;
const POLL_MS = 25;
const LOG_TAIL_LINES = 40;
const TERMINATE_TIMEOUT_MS = 15_000;
/** One that is not ready by then is killed, ms: it may have been stopped, or hang. */
const START_TIMEOUT_MS = 45_000;
/** Liveness only: generous, because the machine may be shared. */
export const HEALTHY_TIMEOUT_MS = 60_000;
/** Of a step of a fault, which another fault beside it may keep from coming about. */
export const STEP_TIMEOUT_MS = 20_000;

/** Waits until `probe` returns something else than null; fails with what it last said is missing. */
export async function eventually<T>(
  description: string,
  probe: (missing: (text: string) => null) => Promise<T | null> | T | null,
  timeoutMs: number = HEALTHY_TIMEOUT_MS,
): Promise<T> {
  const until = performance.now() + timeoutMs;
  let reason = '';
  const missing = (text: string): null => {
    reason = text;
    return null;
  };
  for (;;) {
    const value = await probe(missing);
    if (value !== null) return value;
    if (performance.now() > until)
      throw new RingkeepError(
        'NOT_READY',
        `timeout after ${timeoutMs} ms waiting for ${description} (${reason})`,
      );
    await delay(POLL_MS);
  }
}

/** The latest ones: their owners may not listen yet, or be down for a while. */
const allocatedPorts = new Set<number>();
const ALLOCATED_PORTS_MAX = 8_192;

/** Finds a port that nobody listens on, and that this process has not just been given. */
export async function freePort(): Promise<number> {
  for (;;) {
    // Not Math.random, which tests seed: two runs on one machine would pick the same ports.
    const port = randomInt(PORT_MIN, PORT_MAX);
    if (allocatedPorts.has(port)) continue;
    if (allocatedPorts.add(port).size > ALLOCATED_PORTS_MAX)
      allocatedPorts.delete(allocatedPorts.values().next().value!);
    const server = createServer();
    const free = await new Promise<boolean>((resolve) => {
      server.once('error', () => resolve(false));
      server.listen({ port, host: HOST, exclusive: true }, () => server.close(() => resolve(true)));
    });
    if (free) return port;
  }
}

/** A command line with its environment, as it is about to be started. */
export interface Launch {
  readonly file: string;
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
}

/** The parts of a ready line that matter here. */
interface ReadyLine {
  readonly event?: string;
  readonly http?: string | null;
}

/** One process of the cluster: the same name, port and directory in all of its lives. */
export class ClusterProcess {
  readonly name: string;
  readonly address: string;
  readonly data: string;
  readonly logPath: string;
  /** Told about the pid of every life. */
  onStart: (pid: number) => void = () => {};
  /** Told how it has ended, if it was not asked to. */
  onUnexpectedExit: (reason: string) => void = () => {};
  /** HOST:PORT of its metrics, of its last life; null: it has none. */
  http: string | null = null;
  /** How they are asked for; null: in plain text. */
  agent: Agent | null = null;
  /** It is started in a session of its own. */
  isDetached = false;
  readonly #args: readonly string[];
  readonly #launchWrappers = new Set<(launch: Launch) => Launch>();
  #child: ChildProcess | null = null;
  /** The life that was asked to end. */
  #signalledChild: ChildProcess | null = null;
  /** The life that has said that it is ready. */
  #readyChild: ChildProcess | null = null;

  constructor(name: string, address: string, directory: string, args: readonly string[]) {
    this.name = name;
    this.address = address;
    this.data = join(directory, name);
    this.logPath = join(directory, `${name}.log`);
    this.#args = [...args, '--data', this.data, '--listen', address];
  }

  /** 0 while it does not run. */
  get pid(): number {
    return this.running ? (this.#child?.pid ?? 0) : 0;
  }

  get running(): boolean {
    return this.#child !== null && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** It runs, and has said so: what is sent to it before may end it. */
  get ready(): boolean {
    return this.running && this.#readyChild === this.#child;
  }

  /**
   * Changes how its next lives are started, until the function that is returned is called: in another environment, with other
   * flags, or by way of another program that becomes it. Changes are made in the order in which they came, and end in any.
   */
  wrapLaunch(wrap: (launch: Launch) => Launch): () => void {
    // Of its own, also where the same function comes twice.
    const wrapper = (launch: Launch): Launch => wrap(launch);
    this.#launchWrappers.add(wrapper);
    return () => void this.#launchWrappers.delete(wrapper);
  }

  /** Starts it; resolves at its ready line. Rejects with RingkeepError NOT_READY if it ends before, or has not come to it in time. */
  async start(): Promise<void> {
    if (this.running) throw new RingkeepError('DIRECTORY_IN_USE', `${this.name} is already running`);
    const args = [PROGRAM, ...this.#args, '--json', '--parent-pid', `${process.pid}`];
    let launch: Launch = { file: process.execPath, args, env: process.env };
    for (const wrap of this.#launchWrappers) launch = wrap(launch);
    const log = openSync(this.logPath, 'a');
    const child = spawn(launch.file, launch.args, {
      stdio: ['pipe', 'pipe', log],
      env: launch.env,
      detached: this.isDetached,
    });
    closeSync(log);
    this.#child = child;
    child.on('exit', (code, signal) => {
      if (this.#signalledChild !== child)
        this.onUnexpectedExit(code === null ? `by ${signal}` : `with status ${code}`);
    });
    if (child.pid !== undefined) this.onStart(child.pid);
    // The other end may be gone; its exit tells.
    child.stdin?.on('error', () => {});
    let text = '';
    let timer: NodeJS.Timeout | null = null;
    await new Promise<void>((resolve, reject) => {
      timer = setTimeout(() => {
        this.#signalledChild = child;
        child.kill('SIGKILL');
        reject(
          new RingkeepError(
            'NOT_READY',
            `${this.name} was not ready within ${START_TIMEOUT_MS} ms, and was killed`,
          ),
        );
      }, START_TIMEOUT_MS);
      child.on('error', reject);
      child.on('exit', (code, signal) =>
        reject(new RingkeepError('NOT_READY', `${this.name} exited before it was ready: ${code ?? signal}`)),
      );
      child.stdout?.on('data', (chunk: Buffer) => {
        text += chunk.toString();
        const line = text.split('\n').find((one) => one.includes('"event":"ready"'));
        if (line === undefined) return;
        this.http = (JSON.parse(line) as ReadyLine).http ?? null;
        this.#readyChild = child;
        resolve();
      });
    }).finally(() => clearTimeout(timer ?? undefined));
  }

  /** Asks its HTTP port. Rejects with the error of the system. */
  httpGet(path: '/metrics' | '/healthz', timeoutMs: number): Promise<HttpResponse> {
    return sendHttpRequest(`${this.http}`, path, { agent: this.agent, timeoutMs });
  }

  /** Sends a signal without waiting for anything. */
  signal(signal: NodeJS.Signals): void {
    if (this.running) this.#child?.kill(signal);
  }

  /** Sends a signal that ends it, and resolves with the exit status once it is gone; null: ended by the signal. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    const child = this.#child;
    if (child === null || !this.running) return child?.exitCode ?? null;
    const exited = once(child, 'exit');
    this.#signalledChild = child;
    child.kill(signal);
    await exited;
    return child.exitCode;
  }

  /**
   * SIGTERM; one that has not ended by then, as it does not while it is stopped, is killed after 15 s. Resolves once it is gone, with
   * what was not as it should be: it has to end with status 0. Empty: nothing.
   */
  async terminate(): Promise<string> {
    const timer = setTimeout(() => this.signal('SIGKILL'), TERMINATE_TIMEOUT_MS);
    try {
      const status = await this.kill('SIGTERM');
      if (status === 0) return '';
      if (status === null)
        return `${this.name} did not exit within ${TERMINATE_TIMEOUT_MS} ms of SIGTERM, and was killed`;
      this.onUnexpectedExit(`with status ${status}, after SIGTERM`);
      return `${this.name} exited with status ${status} after SIGTERM`;
    } finally {
      clearTimeout(timer);
    }
  }

  /** Takes away its data directory. It must not run. */
  async wipe(): Promise<void> {
    if (this.running) throw new RingkeepError('DIRECTORY_IN_USE', `${this.name} runs`);
    await rm(this.data, { recursive: true, force: true });
  }

  /** The last lines of its log. */
  async logTail(lines: number = LOG_TAIL_LINES): Promise<string> {
    const text = await readFile(this.logPath, 'utf8').catch(() => '');
    return text.trimEnd().split('\n').slice(-lines).join('\n');
  }

  /** The lines of its log, of all its lives. */
  async logLines(): Promise<Record<string, unknown>[]> {
    const text = await readFile(this.logPath, 'utf8').catch(() => '');
    return text.split('\n').flatMap((line) => parseLogLine(line));
  }

  /** All its log lines with this event, of all its lives. */
  async logged(event: string): Promise<Record<string, unknown>[]> {
    return (await this.logLines()).filter((line) => line.event === event);
  }
}

/** A line of a log as a list of one; what is no JSON, such as the last words of the engine, is none. */
function parseLogLine(line: string): Record<string, unknown>[] {
  if (!line.startsWith('{')) return [];
  try {
    return [JSON.parse(line) as Record<string, unknown>];
  } catch {
    return [];
  }
}
