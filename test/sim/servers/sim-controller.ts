/**
 * A simulated controller process: the production controller core over the simulated topology store and links. It can
 * crash and start again. Without a lease several run at once, each believing itself to be the one; with one, a process
 * stands by until its seat (`sim-seat.ts`) begins a controller run, and outlasts that.
 * INVARIANT: a crashed controller's outstanding store requests may still take effect; their answers are lost.
 */

import { PULSE_MS } from '../../../src/common/limits.ts';
import type { Topology } from '../../../src/common/topology.ts';
import { Controller } from '../../../src/router/controller/controller.ts';
import type { PlanStatus } from '../../../src/router/controller/replicas/move-status.ts';
import type { BootstrapOptions, ControllerOptions } from '../../../src/router/controller/state/options.ts';
import type { KnownTopology } from '../../../src/router/shell/known-topology.ts';
import type { StoreCommit, TopologyStore } from '../../../src/router/store/topology-store.ts';
import type { SeatChecks } from '../checks/seat-checks.ts';
import { guarded } from '../sim-clock.ts';
import type { World } from '../world.ts';
import type { ControlLinks, ToController } from './control-links.ts';
import type { Authority } from './obedience.ts';
import type { SimEtcd } from './sim-etcd.ts';
import type { SimNode } from './sim-node.ts';
import { SimProcess } from './sim-process.ts';
import { type Mandate, SimSeat } from './sim-seat.ts';

/** Period of the controller's timer, ms. */
const CONTROLLER_TICK_MS = 30;

/** What a controller works with. */
export interface ControllerSurroundings {
  /** Draws the protocol version of a controller run. */
  protocolMax(): number;
  readonly world: World;
  readonly control: ControlLinks;
  readonly store: TopologyStore;
  /** Null: there is no lease. */
  readonly leasing: { readonly etcd: SimEtcd; readonly checks: SeatChecks } | null;
  readonly bootstrap: BootstrapOptions;
  readonly options: Partial<Omit<ControllerOptions, 'bootstrap'>>;
}

/** What runs in the same process, and is told of topologies as the production proxy is. */
export interface Housemate {
  start(): void;
  crash(): void;
  topologyPushed(change: Topology): void;
  knownTopology(): Topology | null;
}

export class SimController {
  readonly id: string;
  running = false;
  housemate: Housemate | null = null;
  /** The present one, or the last. */
  process: SimProcess;
  /** Null while it is down, and without a lease. */
  seat: SimSeat | null = null;
  private core: Controller | null = null;
  private mandate: Mandate | null = null;
  /** Whether this run has told its housemate the whole topology. */
  private announced = false;
  private readonly around: ControllerSurroundings;
  private unwatch: () => void = () => {};
  /** Commits told before the store was loaded. */
  private early: StoreCommit[] = [];
  /** By node: the last heartbeat that this process has heard, and of which run. */
  private readonly heard = new Map<string, { incarnation: string; boot: number; sequence: number }>();
  private readonly inquired = new Set<KnownTopology>();

  constructor(id: string, around: ControllerSurroundings) {
    this.id = id;
    this.around = around;
    this.process = new SimProcess(around.world, id);
  }

  get listening(): boolean {
    return this.core !== null || this.seat !== null;
  }

  /** Whether it runs, and does not stand by. */
  get isActive(): boolean {
    return this.running && (this.seat === null || this.core !== null);
  }

  /** Starts the process: reads the whole store and takes part, or with a lease stands by. */
  start(): void {
    const { world, store, control, leasing } = this.around;
    world.trace(`${this.id}: starts`);
    this.running = true;
    this.process = new SimProcess(world, this.id);
    this.early = [];
    if (leasing === null) {
      this.unwatch = store.watch((commit) => this.told(commit));
      return this.load(this.process);
    }
    const desk = { open: (mandate: Mandate) => this.takeOver(mandate), close: () => this.standBy() };
    this.seat = new SimSeat({ world, ...leasing, process: this.process }, desk);
    this.housemate?.start();
    control.started(this.id);
  }

  /** Kills the process. */
  crash(): void {
    if (!this.running) return;
    this.around.world.trace(`${this.id}: crashes`);
    this.running = false;
    this.process.end();
    this.seat = null;
    this.core = null;
    this.mandate = null;
    this.unwatch();
    this.housemate?.crash();
    this.around.control.stopped(this.id);
  }

  /** Why partitions are not served, as its status says; for failure messages. */
  describe(): string {
    if (this.core === null) return `${this.id}: ${this.running ? 'loading or standing by' : 'down'}`;
    const { mode, waitingFor, partitions } = this.core.status();
    const { state, moves, stuck } = this.core.moves.status(this.around.world.now);
    const open = moves.filter((move) => move.state !== 'done').map((move) => JSON.stringify(move));
    const plan = `moves ${state} ${open.join(' ')} stuck ${JSON.stringify(stuck)}`;
    const parts = partitions.map(
      ({ partition, phase, unavailable }) => `p${partition} ${phase} ${unavailable}`,
    );
    return `${this.id}: ${mode} ${waitingFor} ${parts.join('; ')}; ${plan}`;
  }

  /** The whole confirmed topology, or null before the cluster is formed. */
  topology(): Topology | null {
    return this.core?.formed === true ? this.core.topology() : null;
  }

  /** Takes what another router knows, once in each run and each life of that router. */
  inquire(known: KnownTopology): void {
    if (this.core?.formed !== true || this.process.paused || this.inquired.has(known)) return;
    this.inquired.add(known);
    this.event((core) => core.routerKnows(known.snapshot()));
  }

  /** Why partitions are not served, by partition. */
  unavailable(): Map<number, string> {
    const partitions = this.core?.status().partitions ?? [];
    const reasons = partitions.map(({ partition, unavailable }) => [partition, unavailable] as const);
    return new Map(reasons.filter(([, reason]) => reason !== ''));
  }

  /** Asks for a voter to be moved, when this controller can. */
  moveVoter(partition: number, replica: string, toNode: string): boolean {
    return this.core?.moveVoter(partition, replica, toNode) ?? false;
  }

  /** Asks for something of the moves, when this controller can; false: it cannot now. */
  order(order: (core: Controller, now: number) => void): boolean {
    if (this.core?.formed !== true || this.process.paused) return false;
    this.event(order);
    return true;
  }

  /** How the moves stand; null: it cannot say. */
  rebalance(): PlanStatus | null {
    return this.core?.formed === true ? this.core.moves.status(this.around.world.now) : null;
  }

  /** How many moves it would plan now. */
  preview(): number {
    return this.core?.formed === true ? this.core.moves.preview(this.around.world.now).moves.length : 0;
  }

  /** Whether it is up and has heard a heartbeat of this run of a directory that told of a record after `lsn`. */
  hasHeard(node: SimNode, lsn: number): boolean {
    const heard = this.core === null ? undefined : this.heard.get(node.id);
    if (heard === undefined || heard.incarnation !== node.incarnation || heard.boot !== node.boot)
      return false;
    return node.toldLsn(heard.sequence) > lsn;
  }

  private hear(node: string, { attachment, heartbeat }: ToController): void {
    if (this.core === null) return;
    if (attachment !== undefined) {
      const { incarnation, boot } = attachment;
      this.heard.set(node, { incarnation, boot, sequence: 0 });
    }
    const heard = this.heard.get(node);
    if (heard !== undefined && heartbeat !== undefined) heard.sequence = heartbeat.sequence;
  }

  /** What a node is told first, by a router with a lease. */
  welcome(): Authority | null {
    if (this.seat === null) return null;
    const { mandate } = this;
    return mandate?.mayAct()
      ? { storeId: mandate.state.storeId, term: mandate.term }
      : { storeId: '', term: 0 };
  }

  nodeMessage(node: string, message: ToController): void {
    const { attachment, heartbeat, sealReplies, reports } = message;
    this.seat?.hear(node);
    this.hear(node, message);
    this.event((core, now) => {
      if (attachment !== undefined) {
        core.nodeAttached(now, node, attachment);
        if (core.formed) this.around.control.toNode(this.id, node, { topology: core.topology() });
      } else {
        core.nodeMessage(now, node, {
          ...(heartbeat === undefined ? {} : { heartbeat }),
          ...(sealReplies === undefined ? {} : { sealReplies }),
          ...(reports === undefined ? {} : { reports }),
        });
      }
    });
  }

  nodeClosed(node: string): void {
    this.event((core, now) => core.nodeDetached(now, node));
  }

  private load(process: SimProcess): void {
    const { store, control } = this.around;
    store.load((error, state) =>
      process.enter(() => {
        if (error !== null || state === undefined) return void process.after(200, () => this.load(process));
        const core = this.makeCore({ store, state, term: 0, mayAct: () => true });
        this.housemate?.start();
        this.event((loaded, now) => loaded.load(now, [...state.entries.values()]));
        for (const commit of this.early) if (commit.revision > state.revision) this.told(commit);
        control.started(this.id);
        this.startTicks(core);
      }),
    );
  }

  /** Nodes begin anew, with all their reports. */
  private takeOver(mandate: Mandate): void {
    this.around.control.dismiss(this.id);
    const core = this.makeCore(mandate);
    this.event((loaded, now) => {
      loaded.load(now, [...mandate.state.entries.values()], mandate.waitedMs);
      loaded.routerKnows(this.housemate?.knownTopology() ?? null);
    });
    this.startTicks(core);
  }

  private standBy(): void {
    this.core = null;
    this.mandate = null;
    this.around.control.dismiss(this.id);
  }

  private makeCore(mandate: Mandate): Controller {
    const { world, bootstrap, options } = this.around;
    this.mandate = mandate;
    this.announced = false;
    this.heard.clear();
    this.inquired.clear();
    const protocolMax = this.around.protocolMax();
    this.core = new Controller({ random: world.random, bootstrap, options: { ...options, protocolMax } });
    return this.core;
  }

  private startTicks(core: Controller): void {
    const { process } = this;
    let tickedAt = process.now();
    const tick = (): void => {
      if (core !== this.core) return;
      if (core.isAtRest && process.now() - tickedAt < PULSE_MS)
        this.around.world.count('ticks of a controller left out');
      else {
        tickedAt = process.now();
        this.event((ticked, now) => ticked.tick(now));
      }
      process.after(CONTROLLER_TICK_MS, tick);
    };
    process.after(CONTROLLER_TICK_MS, tick);
  }

  private told(commit: StoreCommit): void {
    if (this.core === null) this.early.push(commit);
    for (const entry of commit.entries) this.event((core, now) => core.storeChanged(now, entry));
  }

  private event(run: (core: Controller, now: number) => void): void {
    const { core } = this;
    if (core === null) return;
    guarded(this.around.world, this.id, () => {
      run(core, this.process.now());
      this.carryOut(core);
    });
  }

  private carryOut(core: Controller): void {
    const { control } = this.around;
    const world: World = this.around.world;
    const { store, mayAct } = this.mandate!;
    if (!mayAct()) return;
    const { cas, reads, seals, prepares, push, events, rejections } = core.take();
    for (const { tag, changes } of cas) {
      store.compareAndSwap(changes, ({ status }) => {
        if (core === this.core) this.event((told, now) => told.casResult(now, tag, status));
      });
    }
    for (const { tag, keys } of reads) {
      store.read(keys, (error, entries) => {
        const found = error === null && entries !== undefined ? entries : null;
        if (core === this.core) this.event((told, now) => told.readResult(now, tag, found));
      });
    }
    if (push !== null) {
      control.toNode(this.id, null, { topology: push });
      this.housemate?.topologyPushed(this.announced ? push : core.topology());
      this.announced = true;
    }
    for (const { node, seal } of seals) {
      world.trace(`${this.id} -> ${node}: seal p${seal.partition} e${seal.epoch}`);
      control.toNode(this.id, node, { seals: [seal] });
    }
    for (const { node, prepare } of prepares) {
      world.trace(
        `${this.id} -> ${node}: prepare p${prepare.partition} e${prepare.epoch} for ${prepare.target}`,
      );
      control.toNode(this.id, node, { prepares: [prepare] });
    }
    for (const { level, event, ...fields } of events) {
      world.count(`controller ${event}`);
      world.trace(`${this.id}: ${level} ${event} ${JSON.stringify(fields)}`);
    }
    for (const { node, code, message } of rejections) {
      world.check(code !== 'WRONG_CLUSTER', () => `${this.id} rejects ${node}: ${code} ${message}`);
      world.count(`rejected ${code}`);
      // Whether it is an old copy, the node knows: what is rejected here may be a run that has ended meanwhile.
      if (code === 'ROLLED_BACK') control.toNode(this.id, node, { rolledBack: message });
      else if (code === 'VERSION_MISMATCH') control.toNode(this.id, node, { belowGate: true });
      else control.close(this.id, node);
    }
  }
}
