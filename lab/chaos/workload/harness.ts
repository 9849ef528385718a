/**
 * What the workloads of a chaos run share: clients, one record of every operation, lanes that run until they are stopped, and
 * the list of what was found to be wrong. Half of the clients go through the router, the others to the leaders directly.
 * INVARIANT: every operation is in `history`, with what its caller was told.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { credentialsOf } from '#src/client/api/index.ts';
import { type AccessOptions, connect, type RingkeepClient } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { partitionOf } from '#src/common/hash.ts';
import type { HistoryEvent } from '#src/common/history.ts';
import type { Random } from '#src/common/random.ts';
import { createConnector } from '#src/wire/dial/index.ts';
import { inKeyspace, type KeyspaceClient } from './keyspace.ts';
import type { NodeClientOptions } from './node-client.ts';

/** Promises of docs/GUARANTEES.md, the levels of reads of docs/CONSISTENCY.md that promise less, that faults pass, within their bounds, and that TLS is no obstacle. */
export type Guarantee =
  | 'G1'
  | 'G2'
  | 'G3'
  | 'G4'
  | 'G5'
  | 'G6'
  | 'G7'
  | 'G8'
  | 'G9'
  | 'G10'
  | 'session'
  | 'stale'
  | 'ranges'
  | 'recovery'
  | 'bounds'
  | 'secure';

/** Something that a guarantee rules out. */
export interface Violation {
  readonly guarantee: Guarantee;
  /** Of what; null: of the whole. */
  readonly key: string | null;
  readonly text: string;
}

/** A workload: lanes that work on keys of their own, and what must hold of these at the end. */
export interface Workload {
  readonly name: string;
  /** What it shows, in one sentence. */
  readonly text: string;
  /** Starts its lanes on the bench. */
  start(harness: WorkloadHarness): void;
  /** The faults are over, the lanes have ended and every replica is whole: what is wrong goes to `bench.breach`. */
  verify(harness: WorkloadHarness): Promise<void>;
}

const READY_TIMEOUT_MS = 60_000;
/** Partitions that are worked on; every one has lanes of its own. */
const PARTITIONS_WORKED_MAX = 64;
/** Of a final read. */
export const VERIFY_TIMEOUT_MS = 60_000;

/** Where a cluster is reached, and how hard it is worked. */
export interface HarnessOptions {
  readonly url: string;
  /** What clients connect with; asked from `open` on. */
  access(): AccessOptions;
  /** Who may see the whole cluster, where they may not. */
  readonly adminAccess: AccessOptions | undefined;
  /** HOST:PORT of the nodes. */
  readonly nodes: readonly string[];
  /** One client prefers the router of each. The others spread by chance, which may leave a router without any. */
  readonly routerZones: readonly string[];
  readonly partitions: number;
  /** Where all keys are; empty: the default keyspace. */
  readonly keyspace: string;
  /** Clients; at least two. */
  readonly clients: number;
  /** Mean pause of a lane between two operations, ms. */
  readonly paceMs: number;
  /** Time of one operation, ms. */
  readonly timeoutMs: number;
  readonly random: Random;
}

/** Clients and records of one run. */
export class WorkloadHarness {
  readonly options: HarnessOptions;
  readonly history: HistoryEvent[] = [];
  /** What watches were told, which is no operation of anybody. */
  readonly watchEvents: HistoryEvent[] = [];
  readonly violations: Violation[] = [];
  /** Acknowledgements by guarantee that they were held against, so that it is known what was exercised. */
  readonly exercised = new Map<Guarantee, number>();
  readonly #connected: RingkeepClient[] = [];
  #clients: KeyspaceClient[] = [];
  /** As histories name them: the clients that go to leaders directly. */
  readonly directClients = new Set<string>();
  readonly #workers: Promise<void>[] = [];
  readonly #recorder = (event: HistoryEvent): void =>
    void (event.op === 'watch' ? this.watchEvents : this.history).push(event);
  #nodeClientOptions: NodeClientOptions | undefined;
  #running = true;
  #values = 0;

  constructor(options: HarnessOptions) {
    this.options = options;
  }

  /** Connects the clients. Rejects with RingkeepError UNAVAILABLE. */
  async open(): Promise<void> {
    const { clients, routerZones } = this.options;
    for (let at = 0; at < clients; at += 1)
      this.#connected.push(at % 2 === 1 ? this.connect(true) : this.connect(false, routerZones[at / 2]));
    this.#clients = this.#connected.map((client) => inKeyspace(client, this.options.keyspace));
    await Promise.all(this.#connected.map((client) => client.ready({ timeoutMs: READY_TIMEOUT_MS })));
  }

  /** Returns one more client, recorded like the others; its caller closes it. */
  connect(direct: boolean, zone = ''): RingkeepClient {
    const { url, nodes, timeoutMs } = this.options;
    const common = { ...this.options.access(), requestTimeoutMs: timeoutMs, zone };
    if (!direct || nodes.length === 0) return connect(url, { ...common, recorder: this.#recorder });
    const recorder = (event: HistoryEvent): void => {
      if (event.op !== 'watch') this.directClients.add(event.client);
      this.#recorder(event);
    };
    return connect({ ...common, endpoints: nodes, mode: 'direct', recorder });
  }

  /** For sessions with single nodes, as the user that the clients are. */
  get nodeClientOptions(): NodeClientOptions {
    const { url, access, keyspace } = this.options;
    this.#nodeClientOptions ??= { connector: createConnector(credentialsOf(url, access())), keyspace };
    return this.#nodeClientOptions;
  }

  /** Client of a lane. */
  client(worker: number): KeyspaceClient {
    return this.#clients[worker % this.#clients.length]!;
  }

  /** Where the keys are, as the options of an order say it. */
  get keyspaceOption(): { readonly keyspace?: string } {
    const { keyspace } = this.options;
    return keyspace === '' ? {} : { keyspace };
  }

  /** Asks which keys of the cluster are hot and salted. Rejects with RingkeepError. */
  async fetchHotKeys(): ReturnType<RingkeepClient['admin']['hot']> {
    const { url, access, adminAccess = access(), timeoutMs } = this.options;
    const client = connect(url, adminAccess);
    try {
      return await client.admin.hot({ timeoutMs });
    } finally {
      client.destroy();
    }
  }

  /** What a lane may order of the cluster. */
  admin(worker: number): RingkeepClient['admin'] {
    return this.#connected[worker % this.#connected.length]!.admin;
  }

  /**
   * Repeats `step` from `firstMs` on until the lanes are stopped, with pauses. An operation that fails is in the history and no trouble
   * of the lane's, except that another error than RingkeepError ends the run.
   */
  startWorker(step: () => Promise<unknown>, paceMs = this.options.paceMs, firstMs = 0): void {
    this.#workers.push(this.#repeat(step, paceMs, firstMs));
  }

  async #repeat(step: () => Promise<unknown>, paceMs: number, firstMs: number): Promise<void> {
    const { random } = this.options;
    if (firstMs > 0) await delay(firstMs);
    while (this.#running) {
      try {
        await step();
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
      }
      await delay(paceMs * (0.5 + random.next()));
    }
  }

  /** Lets what is open end, and the lanes. */
  async stop(): Promise<void> {
    this.#running = false;
    await Promise.all(this.#workers.splice(0));
  }

  async close(): Promise<void> {
    this.#running = false;
    for (const client of this.#connected.splice(0)) client.destroy();
    await Promise.allSettled(this.#workers.splice(0));
  }

  /** Returns a value that nobody else writes. */
  nextValue(): string {
    this.#values += 1;
    return `v${this.#values}`;
  }

  pick<T>(list: readonly T[]): T {
    return list[this.options.random.integer(list.length)]!;
  }

  chance(probability: number): boolean {
    return this.options.random.next() < probability;
  }

  /** Keys with this prefix, `each` of every partition, or of as many, evenly spread, where there are very many. */
  keysOf(prefix: string, perPartition: number): string[] {
    const { partitions } = this.options;
    const worked = Math.min(partitions, PARTITIONS_WORKED_MAX);
    return Array.from({ length: worked }, (_, at) =>
      keysIn(Math.floor((at * partitions) / worked), partitions, perPartition, prefix),
    ).flat();
  }

  addViolation(guarantee: Guarantee, key: string | null, text: string): void {
    this.violations.push({ guarantee, key, text });
  }

  /** Something was held against a guarantee. */
  markExercised(guarantee: Guarantee, times = 1): void {
    this.exercised.set(guarantee, (this.exercised.get(guarantee) ?? 0) + times);
  }
}

/** Returns microseconds of the clock that histories have. */
export function nowUs(): number {
  return Number(process.hrtime.bigint() / 1_000n);
}

/** Returns `count` keys of one partition. */
export function keysIn(partition: number, partitions: number, count: number, prefix: string): string[] {
  const keys: string[] = [];
  for (let number = 0; keys.length < count; number += 1) {
    const key = `${prefix}-${partition}-${number}`;
    if (partitionOf(Buffer.from(key), partitions) === partition) keys.push(key);
  }
  return keys;
}
