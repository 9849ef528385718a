/**
 * One process that is kept running: its first start, which may fail, and then a restart after every end, with a pause
 * that grows while it keeps ending soon. The same address is used again as long as it is free.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RotatingFile } from '../../common/disk/rotating-file.ts';
import { RingkeepError } from '../../common/errors.ts';
import { type Child, type ChildExit, type ReadyLine, startChild } from './child.ts';

/** How a process is started. */
export interface ProcessSpec {
  readonly name: string;
  /** Address to listen on at first. */
  readonly listen: string;
  /** Whether another port may be taken when that one is not free. */
  readonly portMayChange: boolean;
  readonly logPath: string;
  readonly dataDirectory: string;
  /** Its command line, given the address to listen on. */
  readonly args: (listen: string) => readonly string[];
}

/** Told about ends and restarts. */
export interface ProcessReporter {
  ended(name: string, pid: number, reason: string, restartMs: number): void;
  restarted(name: string, ready: ReadyLine, reason: string): void;
  /** A node was added, taken away, or could not be added, as `scale` had asked for. */
  joined(name: string, ready: ReadyLine): void;
  left(name: string): void;
  failed(name: string, reason: string): void;
}

/** Any free port of this machine's loopback. */
export const ANY_ADDRESS = '127.0.0.1:0';

const RESTART_MS_MIN = 100;
const RESTART_GROWTH = 3;
const RESTART_MS_MAX = 10_000;
/** A process that ran this long starts anew with the shortest pause. */
const HEALTHY_MS = 30_000;
/** Processes of an `up` that was killed need a moment to notice and to let go of their directories. */
const DIRECTORY_WAIT_MS = 5_000;
const DIRECTORY_POLL_MS = 100;

/** A process that has ended so often is not counted on for a start of the cluster. */
const EXITS_MAX = 3;

/** Refusals that waiting does not mend. */
const PERMANENT_ERRORS: ReadonlySet<string> = new Set(['WRONG_CLUSTER', 'WRONG_NODE', 'VERSION_MISMATCH']);

/** See the head of this file. */
export class SupervisedProcess {
  readonly spec: ProcessSpec;
  readonly #reporter: ProcessReporter;
  readonly #log: RotatingFile;
  readonly #stop = new AbortController();
  #listen: string;
  #child: Child | null = null;
  #ready: ReadyLine | null = null;
  #restartMs = RESTART_MS_MIN;
  #supervision: Promise<void> = Promise.resolve();
  #exits = 0;
  #failure: RingkeepError | null = null;
  /** Resolves if the cluster refuses this process for good. */
  readonly refused: Promise<RingkeepError>;
  #refuse: (error: RingkeepError) => void = () => {};

  constructor(spec: ProcessSpec, reporter: ProcessReporter) {
    this.spec = spec;
    this.#reporter = reporter;
    this.#log = new RotatingFile(spec.logPath);
    this.#listen = spec.listen;
    this.refused = new Promise((resolve) => {
      this.#refuse = resolve;
    });
  }

  /** Its ready line, the newest one; null while it does not run. */
  get running(): ReadyLine | null {
    return this.#ready;
  }

  /** Where it listens, or will when it runs again. */
  get address(): string {
    return this.#listen;
  }

  /** Why it cannot be counted on: its last start has failed, the cluster refuses it, or it keeps ending. */
  get failure(): RingkeepError | null {
    return this.#failure;
  }

  /** Starts it for the first time, and again and again if that fails. `onReady` is told if the first start succeeds. */
  startWithRetries(onReady: (ready: ReadyLine) => void): void {
    this.start().then(onReady, () => {
      if (this.#child !== null) this.#supervision = this.#supervise(this.#child);
    });
  }

  #errorOf({ error, reason }: ChildExit): RingkeepError {
    return error ?? new RingkeepError('INTERNAL', `${this.spec.name} ${reason}; see ${this.spec.logPath}`);
  }

  /** Starts it for the first time. Rejects with the error it ended with. */
  async start(): Promise<ReadyLine> {
    const deadline = performance.now() + DIRECTORY_WAIT_MS;
    while (!this.#stop.signal.aborted) {
      const child = this.#spawn();
      const ready = await this.#whenStarted(child);
      if (ready !== null) {
        this.#supervision = this.#supervise(child);
        return ready;
      }
      const exit = await child.exited;
      const { error } = exit;
      if (this.#stop.signal.aborted) break;
      if (this.#takeAnotherPort(error)) continue;
      if (error?.code !== 'DIRECTORY_IN_USE' || performance.now() > deadline) throw this.#errorOf(exit);
      await this.#pause(DIRECTORY_POLL_MS);
    }
    throw new RingkeepError('SHUTTING_DOWN', 'stopped while starting');
  }

  /** Starts it no more when it ends. */
  disableRestart(): void {
    this.#stop.abort();
  }

  /** Asks it to stop within `graceMs`, and starts it no more. */
  stop(graceMs: number): void {
    this.disableRestart();
    this.#child?.stop(graceMs);
  }

  /** Ends it at once, and starts it no more. */
  kill(): void {
    this.disableRestart();
    this.#child?.kill();
  }

  /** Ends it at once; it is started again as after any end. */
  restart(): void {
    this.#child?.kill();
  }

  /** Resolves when it has ended for good, after `stop` or `kill`. */
  async waitForExit(): Promise<void> {
    await this.#child?.exited;
    await this.#supervision;
  }

  #spawn(): Child {
    this.#child = startChild(this.spec.name, this.spec.args(this.#listen), this.#log, (error) => {
      if (!PERMANENT_ERRORS.has(error.code)) return;
      this.#failure = error;
      this.#refuse(error);
    });
    return this.#child;
  }

  /** Resolves with null if it ends before it is ready. */
  async #whenStarted(child: Child): Promise<ReadyLine | null> {
    this.#ready = await Promise.race([child.ready, child.exited.then(() => null)]);
    this.#listen = this.#ready?.address ?? this.#listen;
    return this.#ready;
  }

  #takeAnotherPort(error: RingkeepError | null): boolean {
    if (error?.code !== 'ADDRESS_IN_USE' || !this.spec.portMayChange) return false;
    if (this.#listen === ANY_ADDRESS) return false;
    this.#listen = ANY_ADDRESS;
    return true;
  }

  #pause(ms: number): Promise<void> {
    return delay(ms, undefined, { signal: this.#stop.signal }).catch(() => {});
  }

  /** Restarts the process whenever it ends, until it is stopped. */
  async #supervise(first: Child): Promise<void> {
    let child = first;
    let readyAt = performance.now();
    for (;;) {
      const exit = await child.exited;
      this.#exits += 1;
      if (this.#ready === null || this.#exits >= EXITS_MAX) this.#failure = this.#errorOf(exit);
      this.#ready = null;
      if (this.#stop.signal.aborted) return;
      if (performance.now() - readyAt > HEALTHY_MS) this.#restartMs = RESTART_MS_MIN;
      this.#takeAnotherPort(exit.error);
      const { reason } = exit;
      this.#reporter.ended(this.spec.name, child.pid, reason, this.#restartMs);
      await this.#pause(this.#restartMs);
      if (this.#stop.signal.aborted) return;
      this.#restartMs = Math.min(RESTART_MS_MAX, this.#restartMs * RESTART_GROWTH);
      child = this.#spawn();
      const ready = await this.#whenStarted(child);
      if (ready !== null) {
        if (this.#exits < EXITS_MAX) this.#failure = null;
        readyAt = performance.now();
        this.#reporter.restarted(this.spec.name, ready, reason);
      }
    }
  }
}
