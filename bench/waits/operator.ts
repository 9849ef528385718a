/**
 * A person at the command line, with one local cluster: runs `ringkeep` as a program, so that its start counts too.
 * INVARIANT: only processes that were started here, and their children, get signals; `close` leaves none.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import type { ReadyCluster } from '#src/cli/up/cluster.ts';
import { WAL_DEFAULTS } from '#src/node/wal/index.ts';
import { readProcessStats } from '../servers/sampler.ts';

/** What `up --json` prints of its processes. */
interface ProcessLine {
  readonly event: string;
  readonly id: string;
  readonly pid: number;
}

/** A cluster is at rest when it takes less than that part of a core for so long, ms. */
const IDLE = { share: 0.25, ms: 1_000, msMax: 900_000 };

/** See the head of this file. Everything rejects with what the command wrote to stderr. */
export class Operator {
  url = '';
  readonly data: string;
  readonly #program: string;
  readonly #stopped: AbortSignal;
  readonly #children = new Set<ChildProcess>();
  /** Of the nodes and the router that run, by id. */
  readonly #pids = new Map<string, number>();
  #up: ChildProcess | null = null;

  constructor(program: string, data: string, stopped: AbortSignal) {
    this.#program = program;
    this.data = data;
    this.#stopped = stopped;
  }

  #spawn(args: readonly string[]): { child: ChildProcess; succeeded: Promise<void> } {
    this.#stopped.throwIfAborted();
    const child = spawn(process.execPath, [this.#program, ...args, '--json'], {
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, RINGKEEP_URL: this.url },
      signal: this.#stopped,
    });
    this.#children.add(child);
    child.on('close', () => this.#children.delete(child));
    const succeeded = Promise.all([once(child, 'close'), text(child.stderr)]).then(([[status], stderr]) => {
      if (status !== 0) throw new Error(`${args[0]} ended with status ${status}: ${stderr.trim()}`);
    });
    return { child, succeeded };
  }

  /** Runs a command to its end, and resolves with what it has printed. */
  async run(...args: string[]): Promise<string> {
    const { child, succeeded } = this.#spawn(args);
    return (await Promise.all([text(child.stdout!), succeeded]))[0];
  }

  /** Resolves when the cluster takes writes. */
  async up(): Promise<void> {
    const { child, succeeded } = this.#spawn(['up', '--data', this.data, '--port', '0']);
    this.#up = child;
    const lines = createInterface(child.stdout!);
    lines.on('line', (line) => {
      const { event, id, pid } = JSON.parse(line) as ProcessLine;
      if (event === 'ended' || event === 'left') this.#pids.delete(id);
      if (event === 'restarted' || event === 'joined') this.#pids.set(id, pid);
    });
    const [line] = (await Promise.race([once(lines, 'line'), succeeded])) ?? [];
    const { url, nodes, routers, absent } = JSON.parse(line) as ReadyCluster;
    if (absent.length > 0) throw new Error(`it runs without ${absent[0]!.id}: ${absent[0]!.reason}`);
    this.url = url;
    for (const { id, pid } of [...nodes, ...routers]) this.#pids.set(id, pid);
  }

  /** Stops the cluster as Ctrl-C does. */
  async down(): Promise<void> {
    this.#up!.kill('SIGINT');
    await once(this.#up!, 'close');
    this.#pids.clear();
  }

  /** Kills a node, which `up` starts again. */
  kill(id: string): void {
    process.kill(this.#pids.get(id)!, 'SIGKILL');
  }

  /** Kills the cluster, and `up` with it. */
  async killAll(): Promise<void> {
    for (const id of this.#pids.keys()) this.kill(id);
    this.#up!.kill('SIGKILL');
    await once(this.#up!, 'close');
    this.#pids.clear();
  }

  /** The most anonymous memory that one of its processes has now; null where that is not told. */
  memoryBytes(): number | null {
    const pids = [...this.#pids.values(), ...[...this.#children].flatMap(({ pid }) => pid ?? [])];
    const known = pids.flatMap((pid) => readProcessStats(pid)?.rssAnonBytes ?? []);
    return known.length === 0 ? null : Math.max(...known);
  }

  /** Resolves when what earlier steps have left to do is done: compactions, checks, removals. */
  async waitUntilIdle(): Promise<void> {
    const cpuMs = () =>
      [...this.#pids.values()].reduce((sum, pid) => sum + (readProcessStats(pid)?.cpuMs ?? 0), 0);
    const until = performance.now() + IDLE.msMax;
    // So long after its start a node begins to check its log.
    await delay(WAL_DEFAULTS.startMs, undefined, { signal: this.#stopped });
    for (let before = Number.NEGATIVE_INFINITY; Math.abs(cpuMs() - before) > IDLE.share * IDLE.ms; ) {
      if (performance.now() > until) throw new Error(`the cluster is still busy after ${IDLE.msMax} ms`);
      before = cpuMs();
      await delay(IDLE.ms, undefined, { signal: this.#stopped });
    }
  }

  async close(): Promise<void> {
    const closed = [...this.#children].map((child) => new Promise((done) => child.once('close', done)));
    for (const child of this.#children) child.kill();
    await Promise.all(closed);
  }
}
