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
import { reconnecting } from '#src/wire/dial/index.ts';
import { makeHello } from '#src/wire/protocol/index.ts';
import {
  type ClusterProcess,
  eventually,
  type Flow,
  ledBy,
  type ProcessCluster,
  STEP_MS,
  type Zones,
} from '../cluster/index.ts';
import { nowUs } from '../workload/index.ts';
import { ANYWHERE, type Demand, type FaultContext, type FaultDriver, pick } from './fault.ts';

/** No leader has changed for so long in a cluster that is settled, ms. */
const SETTLED_MS = 1_000;
const LOOK_MS = 200;

/** A fault whose parts are cast. */
export interface Act {
  readonly target: string;
  readonly cutOff?: readonly string[];
  /** Of its pauses together, ms. */
  readonly lastsMs?: number;
  /** Takes all steps; resolves with what shows that they took effect. */
  play(): Promise<string>;
}

/** Resolves with whether something that is waited for comes about. */
export function comes(waited: Promise<unknown>): Promise<boolean> {
  return waited.then(
    () => true,
    (error: unknown) => {
      if (error instanceof RingkeepError) return false;
      throw error;
    },
  );
}

/** Fails the fault unless something holds that shows its effect. */
export function confirm(holds: boolean, otherwise: string): asserts holds {
  if (!holds) throw new RingkeepError('NOT_READY', otherwise);
}

/** Resolves with the value of the one series of a process that `series` matches. Fails the fault if it tells none. */
export async function metricOf(process: ClusterProcess, series: RegExp): Promise<number> {
  const { text } = await process.page('/metrics', STEP_MS).catch(() => ({ text: '' }));
  const line = text.split('\n').find((each) => series.test(each));
  confirm(line !== undefined, `${process.name} does not tell ${series.source}`);
  return Number(line.split(' ').at(-1));
}

/** Waits until every node leads its share, and none is handing over: whichever is hit then, there is something to fail over. */
export async function settle(cluster: ProcessCluster): Promise<void> {
  let last = { epochs: '', since: 0 };
  await eventually('leaders that are spread and stay', async (missing) => {
    await delay(LOOK_MS);
    const topology = await cluster.whenHealthy(STEP_MS);
    const epochs = topology.records.map(({ epoch }) => epoch).join();
    if (epochs !== last.epochs) last = { epochs, since: performance.now() };
    const counts = cluster.nodes.map(({ name }) => ledBy(topology, name).length);
    const least = topology.partitions < counts.length ? 0 : 1;
    const isSpread =
      Math.min(...counts) >= Math.max(least, Math.floor(topology.partitions / counts.length / 2));
    return isSpread && performance.now() - last.since >= SETTLED_MS ? true : missing(`they lead ${counts}`);
  });
}

/** One fault, from its first step until it is undone. */
export class Scene {
  readonly cluster: ProcessCluster;
  readonly zones: Zones;
  readonly random: Random;
  /** The routers, by what they were at the beginning. */
  readonly controller: ClusterProcess;
  readonly standby: ClusterProcess;
  readonly demands: Demand[] = [];
  readonly #context: FaultContext;
  readonly #over = new AbortController();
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
  limit(ms: number): number {
    return ms * (this.#context.tuning?.slack ?? 1);
  }

  /** Returns the length of an outage as this run has it. */
  outage(ms: number): number {
    return this.#context.tuning?.outageMs ?? ms;
  }

  /** Waits until `ms` after `from`, µs. Rejects with RingkeepError CANCELLED once the fault is undone. */
  async pause(ms: number, from = nowUs()): Promise<void> {
    await delay(Math.max(0, ms - (nowUs() - from) / 1_000), null, { signal: this.#over.signal }).catch(() => {
      throw new RingkeepError('CANCELLED', 'the fault was ended');
    });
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
  async busiest(): Promise<ClusterProcess> {
    const topology = await this.cluster.topology();
    const led = ({ name }: ClusterProcess): number => ledBy(topology, name).length;
    const most = Math.max(...this.cluster.nodes.map(led));
    return pick(
      this.random,
      this.cluster.nodes.filter((node) => led(node) === most),
    );
  }

  /** Resolves with when `witness` was told of records that are all as wanted, µs; null: it was not in time. */
  async whenTold(
    witness: ClusterProcess,
    isWanted: (record: PartitionRecord) => boolean,
  ): Promise<number | null> {
    const records = new Map<number, PartitionRecord>();
    let at: number | null = null;
    const watch = reconnecting(({ up, down }) =>
      this.cluster.connector.watchTopology(witness.address, makeHello({ role: 'client' }), {
        onTopology: (topology) => {
          up();
          for (const record of topology.records) records.set(record.partition, record);
          if (records.size === topology.partitions && [...records.values()].every(isWanted)) at ??= nowUs();
        },
        onEnd: down,
      }),
    );
    await comes(eventually('records', () => at, STEP_MS)).finally(() => watch.stop());
    return at;
  }

  /** Kills a node. Resolves with when all partitions had an established leader elsewhere, µs; null: they had not in time. */
  async failOver(node: ClusterProcess): Promise<number | null> {
    await node.kill('SIGKILL');
    const witness = this.cluster.nodes.find((other) => other !== node)!;
    return this.whenTold(witness, ({ established, leader }) => established && leader?.node !== node.name);
  }

  /** Ends the steps, and brings back whatever they have cut, stopped and killed. */
  async undo(played: Promise<unknown>): Promise<void> {
    this.#over.abort();
    await played.catch(() => {});
    this.heal();
    this.controller.signal('SIGCONT');
    await this.cluster.start();
  }
}

/** Returns the driver of a fault. `cast` may arrange the cluster, and hits nothing yet. */
export function staged(
  about: Pick<FaultDriver, 'kind' | 'text' | 'cutsClients'> & Partial<Pick<FaultDriver, 'missing'>>,
  cast: (scene: Scene) => Promise<Act>,
): FaultDriver {
  return {
    missing: ANYWHERE,
    ...about,
    family: 'availability',
    alone: true,
    prepare: ({ cluster }) => settle(cluster),
    inject: async (context) => {
      const scene = new Scene(context);
      const { target, cutOff = [], lastsMs = 0, play } = await cast(scene);
      const confirmed = play();
      confirmed.catch(() => {});
      let undone: Promise<void> | null = null;
      const undo = (): Promise<void> => {
        undone ??= scene.undo(confirmed);
        return undone;
      };
      return { target, cutOff, lastsMs, confirmed, demands: scene.demands, undo };
    },
  };
}
