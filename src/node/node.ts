/**
 * A storage node as a process part: opens the directory, recovers, listens, connects, and stops in good order. What
 * the node does is decided in `core/`; this file only puts the parts together.
 * INVARIANT: nothing is answered before the WAL's tail has been made durable again (`openWal` does that first).
 */

import { DiskError } from '../common/disk/disk.ts';
import { RingkeepError } from '../common/errors.ts';
import * as limits from '../common/limits.ts';
import { createLog, type Log } from '../common/log.ts';
import { onPulse } from '../common/pulse.ts';
import type { StoreDamage } from '../common/tables/index.ts';
import { changeOf, type StoredAccess, type Topology } from '../common/topology.ts';
import { VERSION } from '../common/version.ts';
import {
  advertisedLoopback,
  checkOwnAddresses,
  grpcConnector,
  isExposed,
  mayListenAnywhere,
} from '../wire/dial/index.ts';
import { ClusterGuard, exposeSecurity, securityOf } from '../wire/guard/index.ts';
import {
  type Connector,
  type ControllerMessage,
  type Heartbeat,
  type Hello,
  hotFigures,
  hotJson,
  makeHello,
  type NodeStatus,
  type ServerIdentity,
  type Services,
  type Welcome,
} from '../wire/protocol/index.ts';
import { createHttpServer, createServer, type HttpServer, type WireServer } from '../wire/server/index.ts';
import { NodeCore } from './core/index.ts';
import { Findings } from './damage/index.ts';
import { type Format, TopologyFile } from './meta/index.ts';
import {
  AccessRelay,
  adminService,
  ControllerLinks,
  CoreRunner,
  coreOptions,
  DamageService,
  drain,
  FormatKeeper,
  hotOf,
  keepOpen,
  NodeDirectory,
  NodeMetrics,
  type NodeOptions,
  type Opening,
  othersTakeCopies,
  PeerLinks,
  ReplicaStats,
  type RunnerOutputs,
  type RunningNode,
  randomId,
  TopologyWatchers,
} from './shell/index.ts';
import { type StorageFigures, storageFigures } from './store/index.ts';

export type { RunningNode };

const SPACE_CHECK_MS = 500;
/** Between two looks at how large replicas are. */
const FIGURES_MS = 5_000;
/** Between two looks at whether a controller tells of the policy. */
const RELAY_MS = 500;

class NodeShell {
  readonly options: NodeOptions;
  readonly log: Log;
  readonly #findings: Findings;
  readonly #directory: NodeDirectory;
  readonly #guard: ClusterGuard | null;
  readonly #connector: Connector;
  readonly #isExposed: boolean;
  #damage!: DamageService;
  #stats!: ReplicaStats;
  #runner!: CoreRunner;
  #server!: WireServer;
  #http: HttpServer | null = null;
  #peers!: PeerLinks;
  #controllers: ControllerLinks | null = null;
  #watchers!: TopologyWatchers;
  /** Null where nobody can ask for them. */
  #metrics: NodeMetrics | null = null;
  #topologyFile!: TopologyFile;
  #formatKeeper!: FormatKeeper;
  readonly #stopTimers: (() => void)[] = [];
  #draining = false;
  #stopping: Promise<void> | null = null;
  #fail!: (error: Error) => void;
  readonly failed: Promise<Error>;
  #isSilent = false;
  #reopen!: (damage: Error) => void;
  readonly #damaged: Promise<Error>;

  constructor(options: NodeOptions, log: Log, findings: Findings) {
    this.options = options;
    this.log = log;
    this.#findings = findings;
    const { security, id: name, dataDirectory } = options;
    this.#guard = security ? new ClusterGuard(security, { role: 'node', name }, dataDirectory, log) : null;
    this.#connector = this.#guard?.connector ?? grpcConnector;
    this.#isExposed = isExposed(options);
    this.#directory = new NodeDirectory(options, log, findings);
    this.failed = new Promise((resolve) => {
      this.#fail = resolve;
    });
    this.#damaged = new Promise((resolve) => {
      this.#reopen = resolve;
    });
  }

  async start(hopeless: StoreDamage | null): Promise<Opening> {
    try {
      await this.#directory.open(hopeless, {
        isBusy: () => this.#movesComeFirst(),
        onDamage: (damage) => this.#metDamage(damage),
      });
      this.#makeRunner();
      await this.#recover();
    } catch (error) {
      this.#guard?.close();
      throw error;
    }
    await this.#listen().catch(async (error: unknown) => {
      await this.#kill();
      throw error;
    });
    for (const address of advertisedLoopback(this.options))
      this.log.warn('loopback_advertised', { address, listen: this.options.listen });
    this.#connect();
    this.options.surroundings?.opened({ runner: this.#runner, checkSpace: () => this.#checkSpace() });
    this.log.info('node_started', {
      address: this.#address,
      http: this.#http?.address,
      boot: this.#format.boot,
      incarnation: this.#format.incarnation,
      protocol: this.#protocolMax,
      replicas: this.#runner.core.replicas.byPartition.size,
      tables: this.#directory.store.checked.tables,
      table_check_ms: Math.round(this.#directory.store.checked.ms),
      summarized_segments: this.#directory.opened.summarized,
      pid: process.pid,
    });
    return {
      id: this.options.id,
      address: this.#address,
      clientAddress: this.#clientAddress,
      httpAddress: this.#http?.address ?? null,
      stop: (graceMs = limits.DRAIN_MS) => {
        this.#stopping ??= this.#stop(graceMs);
        return this.#stopping;
      },
      kill: () => {
        this.#stopping ??= this.#kill();
        return this.#stopping;
      },
      failed: this.failed,
      listen: this.#server.address,
      hasMended: this.#directory.mended.length > 0,
      damaged: this.#damaged,
    };
  }

  get #format(): Format {
    return this.#directory.format;
  }

  get #address(): string {
    return this.options.advertise ?? this.#server.address;
  }

  get #clientAddress(): string {
    return this.options.advertiseClient ?? this.#address;
  }

  get #protocolMax(): number {
    return this.options.protocolMax ?? limits.PROTOCOL_MAX;
  }

  // ---------------------------------------------------------------- start

  #makeRunner(): void {
    const { options } = this;
    const format = this.#format;
    const core = new NodeCore(coreOptions(options, format));
    const outputs: RunnerOutputs = {
      sendController: (part) => this.#controllers?.send(part),
      topologyChanged: (change) => this.#topologyChanged(change),
      beforeAppend: (record) => this.#formatKeeper.beforeAppend(record),
      event: (event) => {
        const { level, event: name, ...fields } = event;
        this.log[level](name, fields as Record<string, string | number>);
        this.#metrics?.event(event);
        if (name === 'replica_damaged' && this.#damage.noteDamaged(event))
          this.#metDamage(new Error(String(event.reason)));
      },
      walDamaged: (problem) => this.#metDamage(new Error(problem)),
      failed: (error) => this.#failStop(error),
    };
    this.#runner = new CoreRunner(core, this.#directory.store, outputs, options.surroundings?.wall);
    this.#damage = new DamageService(this.#runner, this.#directory, this.#findings);
    this.#peers = new PeerLinks({
      connector: this.#connector,
      nodeId: options.id,
      overrides: options.peers ?? new Map(),
      hello: (expectedNode) => this.#hello(expectedNode),
      runner: this.#runner,
      log: this.log,
    });
    if (options.httpListen !== undefined) {
      this.#metrics = new NodeMetrics(
        options.id,
        () => this.#figures(),
        () => this.#storage(),
        this.#runner.replies,
      );
      this.#findings.register(this.#metrics.registry, () => this.#damage.report());
      if (this.#guard !== null) exposeSecurity(this.#metrics.registry, this.#guard);
    }
    this.#watchers = new TopologyWatchers(() => core.topology());
    this.#topologyFile = new TopologyFile(this.#directory.disk, (error) =>
      this.log.warn('topology_not_saved', { error }),
    );
  }

  /** Replicas are copied before what they have left is removed, unless the disk needs the room. */
  #movesComeFirst(): boolean {
    const { core } = this.#runner;
    if (core.diskFull || core.room.full) return false;
    return othersTakeCopies(core.topology(), this.options.id);
  }

  /** An end without a good-bye: what was acknowledged is on disk, everything else is for recovery. */
  #failStop(error: Error): void {
    this.log.fatal('node_failed', { error });
    this.#fallSilent();
    this.#fail(error);
  }

  /** Nothing more is answered from these files before they have been opened again, which mends them. */
  #metDamage(damage: Error): void {
    if (this.#isSilent) return;
    this.log.warn('node_reopening', { reason: damage.message });
    this.#fallSilent();
    this.#reopen(damage);
  }

  #fallSilent(): void {
    this.#isSilent = true;
    this.#runner.stop();
    for (const stop of this.#stopTimers) stop();
    this.#controllers?.stop();
    this.#peers.stop();
  }

  async #recover(): Promise<void> {
    const runner = this.#runner;
    await this.#directory.recover(runner.core.options, {
      listener: runner.walListener,
      schedule: runner.schedule,
    });
    const { opened, store, topology } = this.#directory;
    const { wal, replicas, entries, lastLsn } = opened;
    const isHeld = this.#protocolMax <= limits.UNGATED_PROTOCOL;
    this.#formatKeeper = new FormatKeeper(this.#format, replicas, isHeld, this.log);
    runner.attachWal(wal);
    runner.run((core) => core.restore({ replicas, entries, store, lastLsn, topology }));
    if (topology !== null) this.#guard?.follow(topology.access);
  }

  async #listen(): Promise<void> {
    const { options } = this;
    const services: Services = {
      keyValue: {
        onStream: (peer, stream) => {
          if (peer.hello.router) this.#controllers?.hearOf([peer.hello.router]);
          return this.#runner.serve(peer, stream);
        },
      },
      topology: this.#watchers.service,
      replication: this.#peers.service,
      admin: {
        ...adminService(
          this.#runner,
          this.#directory.store,
          () => this.#status(),
          () => ({ ...this.#figures(), storage: this.#storage(), damage: this.#damage.report() }),
          (partitions) => this.#damage.giveUp(partitions),
        ),
        ...(this.#guard && {
          tellAccess: async (_peer, access) => {
            if (access === null) throw new RingkeepError('INVALID_ARGUMENT', 'the policy is missing');
            if (!this.#takeAccess(access))
              throw new RingkeepError('NOT_READY', 'the node knows no topology yet');
            return {};
          },
        }),
      },
    };
    const door = { insecure: mayListenAnywhere(options), guard: this.#guard ?? undefined };
    this.#server = await createServer({
      listen: options.listen,
      ...door,
      identity: () => this.#identity(),
      services: options.surroundings?.intercept(services) ?? services,
    });
    this.#server.setServing(true);
    if (options.httpListen === undefined || this.#metrics === null) return;
    this.#http = await createHttpServer({
      listen: options.httpListen,
      ...door,
      registry: this.#metrics.registry,
      health: () => ({ healthy: !this.#draining, ...this.#figures() }),
      pages: { '/hot': async () => hotJson(hotFigures(hotOf(this.#runner, 0))) },
    });
  }

  #connect(): void {
    const topology = this.#runner.core.topology();
    if (topology !== null) this.#peers.follow(topology.nodes);
    this.#stats = new ReplicaStats(
      this.#directory.store,
      () => this.#runner.core.replicas.byPartition.values(),
      (replica, bytes) => {
        replica.rowsBytes = bytes;
      },
    );
    this.#controllers = new ControllerLinks(
      this.options,
      this.log,
      {
        hello: () => this.#hello(''),
        opening: () => ({
          register: {
            address: this.#address,
            clientAddress: this.#clientAddress,
            zone: this.options.zone ?? '',
            pid: process.pid,
            admittedBoot: this.#format.admittedBoot,
            runs: this.#format.runs,
            durableLsn: this.#format.toldLogEnd(this.#directory.opened.wal.durableLsn()),
            joins: this.options.joins ?? false,
          },
          reports: this.#runner.core.openingReports(),
          topology: this.#runner.core.topology(),
        }),
        heartbeat: (sequence) => this.#heartbeat(sequence),
        welcomed: (welcome) => this.#welcomed(welcome),
        message: (message) => this.#controllerMessage(message),
        refused: (error) => this.#refused(error),
      },
      this.#connector,
    );
    this.#controllers.learn(topology?.routers ?? []);
    this.#runner.startTicks((isResting) => {
      this.#controllers?.tick(isResting);
      return !this.#isPaused;
    });
    this.#every(SPACE_CHECK_MS, () => this.#checkSpace());
    this.#every(FIGURES_MS, () => void this.#stats.look());
    if (this.#guard !== null) this.#relayAccess();
  }

  #relayAccess(): void {
    const relay = new AccessRelay({
      connector: this.#connector,
      overrides: this.options.peers,
      hello: (expectedNode) => this.#hello(expectedNode),
      others: () => this.#runner.core.topology()?.nodes.filter(({ id }) => id !== this.options.id) ?? [],
      take: (access) => this.#takeAccess(access),
    });
    this.#every(RELAY_MS, () => relay.follow(!this.#controllers!.attached));
    this.#stopTimers.push(() => relay.follow(false));
  }

  /** Takes a policy that has not come from the controller. Returns whether the node goes by it, or by a later one. */
  #takeAccess(access: StoredAccess): boolean {
    const known = this.#runner.core.topology();
    if (known === null) return false;
    if (access.revision > (known.access?.revision ?? 0))
      this.#runner.run((core) => core.topologyPushed(changeOf(known, { access })));
    this.#guard?.follow(access);
    return true;
  }

  #every(periodMs: number, run: () => void): void {
    this.#stopTimers.push(onPulse(() => this.#isPaused || run(), periodMs / limits.PULSE_MS));
  }

  get #isPaused(): boolean {
    return this.options.surroundings?.isPaused() === true;
  }

  // ---------------------------------------------------------------- running

  #hello(expectedNode: string): Hello {
    const { incarnation, boot, clusterId } = this.#format;
    const own = { role: 'node', nodeId: this.options.id, incarnation, boot, clusterId } as const;
    return makeHello({ ...own, expectedNode, protocolMax: this.#protocolMax });
  }

  #identity(): ServerIdentity {
    return {
      clusterId: this.#format.clusterId,
      role: 'node',
      nodeId: this.options.id,
      boot: this.#format.boot,
      partitions: this.#runner.core.topology()?.partitions ?? 0,
      keyBytesMax: limits.KEY_BYTES_MAX,
      valueBytesMax: this.options.valueBytesMax ?? limits.VALUE_BYTES_MAX,
      protocolMax: this.#protocolMax,
    };
  }

  #heartbeat(sequence: number): Heartbeat {
    const { diskBytes, diskFull, draining, security } = this.#status();
    const durableLsn = this.#format.toldLogEnd(this.#directory.opened.wal.durableLsn());
    const { full } = this.#runner.core.room;
    const figures = this.#stats.news();
    return {
      sequence,
      draining,
      diskBytes,
      diskFull: diskFull || full,
      durableLsn,
      figures,
      ...(security && { security }),
    };
  }

  #status(): NodeStatus {
    const diskBytes = this.#directory.opened.wal.bytes() + this.#directory.store.stats().tableBytes;
    const { diskFull } = this.#runner.core;
    const security = securityOf(this.#guard, this.#isExposed);
    return {
      id: this.options.id,
      diskBytes,
      diskFull,
      draining: this.#draining,
      ...(security && { security }),
    };
  }

  #figures() {
    const { core } = this.#runner;
    return {
      ...core.figures(),
      pid: process.pid,
      version: VERSION,
      protocol: this.#protocolMax,
      walBytes: this.#directory.opened.wal.bytes(),
      clearing: this.#directory.store.clearing,
      sessions: this.#runner.streams.size,
      peers: this.#runner.peers.size,
      controllerAttached: this.#controllers?.attached ?? false,
    };
  }

  #storage(): StorageFigures {
    return storageFigures(
      this.#runner.core.clientBytes,
      this.#directory.opened.wal.writtenBytes(),
      this.#directory.store.stats(),
    );
  }

  #welcomed(welcome: Welcome): boolean {
    const { clusterId } = this.#format;
    return clusterId === '' || welcome.clusterId === '' || clusterId === welcome.clusterId;
  }

  /** Keeps the list of runs short. It can wait for disk space; a failed fsync ends the node. */
  #noteAdmission(): void {
    try {
      this.#format.admit();
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== 'ENOSPC') return this.#runner.fail(error);
      this.log.warn('admission_not_noted', { error });
    }
  }

  #refused(error: RingkeepError): void {
    this.log.error('controller_refused', { error });
    if (error.code === 'ROLLED_BACK') this.#rolledBack(error);
  }

  /**
   * The directory is an old copy: nothing in it counts any more. It gets another incarnation, in one step, and the process ends;
   * when it starts again its replicas are those of another directory, and kept until others have replaced them.
   */
  #rolledBack(error: RingkeepError): void {
    try {
      if (this.#damage.hasNobodyToAsk() && !this.#format.isLogEndLost) {
        // Unless it is only the end of the log that is gone: if it is refused again, it is not.
        this.#format.loseLogEnd();
        return this.#metDamage(error);
      }
      this.#format.renew(randomId());
    } catch (cause) {
      // It will be found out again at the next start.
      return this.#runner.fail(cause);
    }
    this.#runner.fail(error);
  }

  #controllerMessage(message: ControllerMessage): void {
    const { topology } = message;
    if (topology !== null && topology.clusterId !== '') {
      try {
        this.#format.setClusterId(topology.clusterId);
      } catch (error) {
        this.log.error('topology_of_another_cluster', { error: error as Error });
        return;
      }
    }
    if (topology !== null && this.#runner.core.isAdmittedBy(topology)) this.#noteAdmission();
    this.#runner.run((core) => {
      if ((topology?.protocolGate ?? 0) > limits.UNGATED_PROTOCOL) this.#formatKeeper.gateRaised();
      if (topology !== null) core.topologyPushed(topology);
      for (const seal of message.seals) core.seal(seal);
      for (const prepare of message.prepares) core.prepare(prepare);
    });
  }

  #topologyChanged(change: Topology): void {
    this.#peers.follow(change.nodes);
    this.#watchers.push(change);
    const full = this.#runner.core.topology();
    if (full === null) return;
    this.#guard?.follow(full.access);
    this.#controllers?.learn(full.routers ?? []);
    this.#topologyFile.save(full);
  }

  #checkSpace(): void {
    const reserve = this.options.diskReserveBytes ?? limits.DISK_RESERVE_BYTES;
    const free = this.options.surroundings?.isDiskFull() ? 0 : this.#directory.disk.freeBytesSync();
    this.#runner.spaceLow(free < reserve);
    if (this.#controllers?.attached === true) this.#damage.makeRoom();
    const { wal } = this.#directory.opened;
    this.#runner.run((core) => {
      core.diskSpace(free);
      core.walSize(wal.bytes(), wal.writtenBytes(), (partition) => wal.firstIndex(partition));
      this.#formatKeeper.check(wal, core);
    });
  }

  // ---------------------------------------------------------------- stop

  async #stop(graceMs: number): Promise<void> {
    const until = Date.now() + graceMs;
    if (!this.#isSilent) {
      this.#draining = true;
      this.log.info('node_stopping', { leaders: this.#runner.core.leaderCount() });
      await drain(this.#runner, this.#controllers!, until);
    }
    this.#server.setServing(false);
    await this.#server.stop(Math.max(0, Math.min(500, until - Date.now())));
    await this.#close();
  }

  #kill(): Promise<void> {
    this.#server?.kill();
    return this.#close();
  }

  async #close(): Promise<void> {
    this.#fallSilent();
    this.#topologyFile.close();
    await this.#http?.stop();
    this.#guard?.close();
    await this.#directory.close();
    this.#runner.clearTimers();
    this.log.info('node_stopped');
  }
}

/**
 * Starts a node. Rejects with RingkeepError DIRECTORY_IN_USE, FORMAT_TOO_NEW, WRONG_NODE, WRONG_CLUSTER, DAMAGED,
 * ADDRESS_IN_USE, INSECURE_LISTEN, INVALID_ARGUMENT; with DiskError when the disk refuses.
 */
export async function startNode(options: NodeOptions): Promise<RunningNode> {
  checkOwnAddresses(options, true);
  const level = options.logLevel === undefined ? {} : { level: options.logLevel };
  const log = (options.log ?? createLog({ process: 'node', ...level })).with({ node: options.id });
  const findings = new Findings(log);
  return keepOpen(options, (again, hopeless) => new NodeShell(again, log, findings).start(hopeless));
}
