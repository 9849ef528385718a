/**
 * What the faults of a cluster in zones share (availability.ts, stale-control.ts). Each is a sequence of steps that begins in a settled
 * cluster, is on alone, and notes what it demands of the cluster on its way.
 * INVARIANT: a step that the cluster owes and does not take in time is a demand that is missed; only a step of the fault's own that
 * fails leaves it unconfirmed.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '#src/common/errors.ts';
import type { Random } from '#src/common/random.ts';
import type { PartitionRecord } from '#src/common/topology.ts';
import { keepConnected } from '#src/wire/dial/index.ts';
import { makeHello } from '#src/wire/protocol/index.ts';
import {
  type ClusterProcess,
  eventually,
  type Flow,
  type ProcessCluster,
  partitionsLedBy,
  STEP_TIMEOUT_MS,
  type Zones,
} from '../cluster/index.ts';
import { nowUs } from '../workload/index.ts';
import { ALWAYS_SUPPORTED, type FaultContext, type FaultDriver, pick, type Requirement } from './fault.ts';

/** No leader has changed for so long in a cluster that is settled, ms. */
const SETTLED_MS = 1_000;
const POLL_MS = 200;

/** A fault whose parts are cast. */
export interface FaultScript {
  readonly target: string;
  readonly cutOff?: readonly string[];
  /** Of its pauses together, ms. */
  readonly lastsMs?: number;
  /** Takes all steps; resolves with what shows that they took effect. */
  execute(): Promise<string>;
}

/** Resolves with whether something that is waited for comes about. */
export function succeeds(promise: Promise<unknown>): Promise<boolean> {
  return promise.then(
    () => true,
    (error: unknown) => {
      if (error instanceof RingkeepError) return false;
      throw error;
    },
  );
}

/** Fails the fault unless something holds that shows its effect. */
export function confirm(condition: boolean, message: string): asserts condition {
  if (!condition) throw new RingkeepError('NOT_READY', message);
}

/** Resolves with the value of the one series of a process that `series` matches. Fails the fault if it tells none. */
export async function readMetric(process: ClusterProcess, series: RegExp): Promise<number> {
  const { text } = await process.httpGet('/metrics', STEP_TIMEOUT_MS).catch(() => ({ text: '' }));
  const line = text.split('\n').find((each) => series.test(each));
  confirm(line !== undefined, `${process.name} does not report ${series.source}`);
  return Number(line.split(' ').at(-1));
}

/** Waits until every node leads its share, and none is handing over: whichever is hit then, there is something to fail over. */
export async function waitForStableLeaders(cluster: ProcessCluster): Promise<void> {
  let last = { epochs: '', since: 0 };
  await eventually('balanced and stable leaders', async (missing) => {
    await delay(POLL_MS);
    const topology = await cluster.whenHealthy(STEP_TIMEOUT_MS);
    const epochs = topology.records.map(({ epoch }) => epoch).join();
    if (epochs !== last.epochs) last = { epochs, since: performance.now() };
    const counts = cluster.nodes.map(({ name }) => partitionsLedBy(topology, name).length);
    const least = topology.partitions < counts.length ? 0 : 1;
    const isSpread =
      Math.min(...counts) >= Math.max(least, Math.floor(topology.partitions / counts.length / 2));
    return isSpread && performance.now() - last.since >= SETTLED_MS ? true : missing(`they lead ${counts}`);
  });
}

/** One fault, from its first step until it is undone. */
export class ZoneFaultContext {
  readonly cluster: ProcessCluster;
  readonly zones: Zones;
  readonly random: Random;
  /** The routers, by what they were at the beginning. */
  readonly controller: ClusterProcess;
  readonly standby: ClusterProcess;
  readonly requirements: Requirement[] = [];
  readonly #context: FaultContext;
  readonly #abort = new AbortController();
  readonly #cuts: Flow[] = [];

  constructor(context: FaultContext) {
    const { cluster, random } = context;
    this.#context = context;
    this.cluster = cluster;
    this.zones = cluster.zones!;
    this.random = random;
    this.controller = cluster.router;
    this.standby = cluster.routers.find((router) => router !== cluster.router)!;
  }

  /** Returns a bound on time as this run has it. */
  scaleLimitMs(ms: number): number {
    return ms * (this.#context.tuning?.slack ?? 1);
  }

  /** Returns the length of an outage as this run has it. */
  outageMs(ms: number): number {
    return this.#context.tuning?.outageMs ?? ms;
  }

  /** Waits until `ms` after `from`, µs. Rejects with RingkeepError CANCELLED once the fault is undone. */
  async sleep(ms: number, from = nowUs()): Promise<void> {
    await delay(Math.max(0, ms - (nowUs() - from) / 1_000), null, { signal: this.#abort.signal }).catch(
      () => {
        throw new RingkeepError('CANCELLED', 'the fault was ended');
      },
    );
  }

  /** Cuts flows until `heal`, or until the fault is undone. */
  cut(flows: readonly Flow[]): void {
    for (const flow of flows) flow.set({ cut: true });
    this.#cuts.push(...flows);
  }

  heal(): void {
    for (const flow of this.#cuts.splice(0)) flow.set({ cut: false });
  }

  /** Resolves with one of the nodes that lead most. */
  async pickBusiestNode(): Promise<ClusterProcess> {
    const topology = await this.cluster.topology();
    const led = ({ name }: ClusterProcess): number => partitionsLedBy(topology, name).length;
    const most = Math.max(...this.cluster.nodes.map(led));
    return pick(
      this.random,
      this.cluster.nodes.filter((node) => led(node) === most),
    );
  }

  /** Resolves with when `witness` was told of records that are all as wanted, µs; null: it was not in time. */
  async waitForRecords(
    witness: ClusterProcess,
    isWanted: (record: PartitionRecord) => boolean,
  ): Promise<number | null> {
    const records = new Map<number, PartitionRecord>();
    let at: number | null = null;
    const watch = keepConnected(({ up, down }) =>
      this.cluster.connector.watchTopology(witness.address, makeHello({ role: 'client' }), {
        onTopology: (topology) => {
          up();
          for (const record of topology.records) records.set(record.partition, record);
          if (records.size === topology.partitions && [...records.values()].every(isWanted)) at ??= nowUs();
        },
        onEnd: down,
      }),
    );
    await succeeds(eventually('records', () => at, STEP_TIMEOUT_MS)).finally(() => watch.stop());
    return at;
  }

  /** Kills a node. Resolves with when all partitions had an established leader elsewhere, µs; null: they had not in time. */
  async failOver(node: ClusterProcess): Promise<number | null> {
    await node.kill('SIGKILL');
    const witness = this.cluster.nodes.find((other) => other !== node)!;
    return this.waitForRecords(
      witness,
      ({ established, leader }) => established && leader?.node !== node.name,
    );
  }

  /** Ends the steps, and brings back whatever they have cut, stopped and killed. */
  async undo(execution: Promise<unknown>): Promise<void> {
    this.#abort.abort();
    await execution.catch(() => {});
    this.heal();
    this.controller.signal('SIGCONT');
    await this.cluster.start();
  }
}

/** Returns the driver of a fault. `cast` may arrange the cluster, and hits nothing yet. */
export function zoneFault(
  definition: Pick<FaultDriver, 'kind' | 'text' | 'cutsClients'> & Partial<Pick<FaultDriver, 'missing'>>,
  plan: (zoneContext: ZoneFaultContext) => Promise<FaultScript>,
): FaultDriver {
  return {
    missing: ALWAYS_SUPPORTED,
    ...definition,
    family: 'availability',
    alone: true,
    prepare: ({ cluster }) => waitForStableLeaders(cluster),
    inject: async (context) => {
      const zoneContext = new ZoneFaultContext(context);
      const { target, cutOff = [], lastsMs = 0, execute } = await plan(zoneContext);
      const confirmed = execute();
      confirmed.catch(() => {});
      let undone: Promise<void> | null = null;
      const undo = (): Promise<void> => {
        undone ??= zoneContext.undo(confirmed);
        return undone;
      };
      return { target, cutOff, lastsMs, confirmed, requirements: zoneContext.requirements, undo };
    },
  };
}
