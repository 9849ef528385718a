/**
 * Runs a storage node within a process: opens the data directory, recovers, listens, connects to the cluster
 * and shuts down cleanly. The node's decisions are made in `core/` and `damage/`. This file wires the
 * components together.
 * INVARIANT: no request is answered before the WAL's last segment has been made durable again (`openWal` does
 * that first).
 */

import { resolve } from 'node:path';
import { formatHotJson, toHotFigures } from '../admin/reports/index.ts';
import { findGateRefusal, PROTOCOL_MAX } from '../common/cluster/protocol-versions.ts';
import { makeTopologyChange, type StoredAccess, type Topology } from '../common/cluster/topology.ts';
import type { RingkeepError } from '../common/errors.ts';
import * as limits from '../common/limits.ts';
import { createLog, type Log, type LogFields } from '../common/logging/log.ts';
import { StallMonitor } from '../common/monitoring/stall-monitor.ts';
import { onSlowTick } from '../common/time/slow-tick.ts';
import { SLOW_TICK_MS } from '../common/time/ticks.ts';
import { withPath } from '../disk/error-path.ts';
import { processResources } from '../disk/host-report.ts';
import { checkLevelVersion } from '../disk/level-version.ts';
import type { StoreDamage } from '../disk/tables/index.ts';
import { ClusterGuard, exposeSecurity } from '../wire/auth/index.ts';
import {
  advertisedLoopback,
  checkOwnAddresses,
  grpcConnector,
  mayListenAnywhere,
} from '../wire/dial/index.ts';
import type { Connector, ControllerMessage } from '../wire/protocol/index.ts';
import {
  capacityOf,
  createHttpServer,
  createServer,
  type HttpServer,
  type WireServer,
} from '../wire/server/index.ts';
import { NodeCore, SPACE_CHECK_MS } from './core/index.ts';
import { Findings } from './damage/index.ts';
import { type Format, TopologyFile } from './meta/index.ts';
import {
  AccessRelay,
  areOnlyOthersCopying,
  buildHotReply,
  ControllerConnections,
  CoreRunner,
  coreOptions,
  DamageService,
  drain,
  FormatRecorder,
  NodeDirectory,
  NodeLatency,
  NodeMetrics,
  type NodeOpener,
  type NodeOptions,
  NodeReporter,
  NodeSpans,
  nodeServices,
  type OpenedNode,
  PeerConnections,
  ReplicaStatsSampler,
  type RunnerOutputs,
  type RunningNode,
  startWithReopening,
  TopologyWatchers,
  VitalsSampler,
  withDirectoryInAlarms,
} from './shell/index.ts';

export type { RunningNode };

/** The interval between samples of the replicas' sizes. */
const STATS_SAMPLE_MS = 5_000;
/**
 * The interval between checks of whether a controller is connected. Without a controller, the node gets
 * updates of the access policy from the other nodes.
 */
const RELAY_CHECK_MS = 500;

class NodeShell {
  readonly options: NodeOptions;
  readonly log: Log;
  readonly #findings: Findings;
  readonly #directory: NodeDirectory;
  readonly #guard: ClusterGuard | null;
  readonly #connector: Connector;
  #damage!: DamageService;
  #replicaStats!: ReplicaStatsSampler;
  #vitals!: VitalsSampler;
  #runner!: CoreRunner;
  #server!: WireServer;
  #http: HttpServer | null = null;
  #peers!: PeerConnections;
  #controllers: ControllerConnections | null = null;
  #watchers!: TopologyWatchers;
  /** The node's metrics. Null if the node has no HTTP listener to serve them. */
  #metrics: NodeMetrics | null = null;
  #topologyFile!: TopologyFile;
  #reporter!: NodeReporter;
  /** Undefined until the WAL has been recovered. */
  #formatRecorder!: FormatRecorder;
  readonly #stopTimers: (() => void)[] = [];
  #draining = false;
  #stopping: Promise<void> | null = null;
  readonly #failure = Promise.withResolvers<Error>();
  readonly failed: Promise<Error> = this.#failure.promise;
  #isHalted = false;
  #hasRecovered = false;
  /** The damage that the store has reported before the recovery ended. Another start then repairs it. */
  earlyDamage: Error | null = null;
  readonly #damaged = Promise.withResolvers<Error>();

  constructor(options: NodeOptions, log: Log, findings: Findings) {
    this.options = options;
    this.log = log;
    this.#findings = findings;
    const { security, id: name, dataDirectory } = options;
    this.#guard = security ? new ClusterGuard(security, { role: 'node', name }, dataDirectory, log) : null;
    if (this.#guard !== null) this.#guard.waitingFor = () => 'a controller of a formed cluster';
    this.#connector = this.#guard?.connector ?? grpcConnector;
    this.#directory = new NodeDirectory(options, log, findings);
  }

  async start(unrepairable: StoreDamage | null, isReopening: boolean): Promise<OpenedNode> {
    let probes: HttpServer | null = null;
    try {
      if (isReopening) probes = await this.#listenForProbes();
      await this.#directory.open(unrepairable, {
        verifiesAll: isReopening,
        shouldDeferClear: () => this.#shouldDeferRemovals(),
        onDamage: (damage) => this.#onStoreDamage(damage),
      });
      this.#createRunner();
      await this.#recover();
      if (this.earlyDamage !== null) throw this.earlyDamage;
      this.#hasRecovered = true;
    } catch (error) {
      this.#runner?.stop();
      for (const stop of this.#stopTimers) stop();
      this.#guard?.close();
      await this.#directory.close();
      this.#runner?.clearTimers();
      throw withPath(error, resolve(this.options.dataDirectory));
    } finally {
      await probes?.stop();
    }
    this.#guard?.audit.prepare();
    await this.#listen().catch(async (error: unknown) => {
      await this.#kill();
      throw error;
    });
    for (const address of advertisedLoopback(this.options))
      this.log.warn('loopback_advertised', { address, listen: this.options.listen });
    this.#connect();
    this.options.hooks?.onOpen({ runner: this.#runner, checkSpace: () => this.#checkSpace() });
    this.log.info('node_started', {
      address: this.#address,
      http: this.#http?.address,
      boot: this.#format.boot,
      incarnation: this.#format.incarnation,
      master_key_fingerprint: this.#directory.encryption?.report.fingerprint,
      protocol: PROTOCOL_MAX,
      replicas: this.#runner.core.host.replicas.byPartition.size,
      tables: this.#directory.store.checked.tables,
      table_check_ms: Math.round(this.#directory.store.checked.ms),
      summarized_segments: this.#directory.openedWal.summarizedSegments,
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
      hasRepaired: this.#directory.repairs.length > 0,
      damaged: this.#damaged.promise,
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

  // ---------------------------------------------------------------- start

  #createRunner(): void {
    const { options } = this;
    const format = this.#format;
    const core = new NodeCore(coreOptions(options, format));
    const outputs: RunnerOutputs = {
      sendController: (part) => this.#controllers?.send(part),
      topologyChanged: (change) => this.#onTopologyChange(change),
      saveTopology: (done) => this.#topologyFile.saveDurably(core.host.topology()!, done),
      beforeAppend: (record) => this.#formatRecorder.beforeAppend(record),
      event: (event) => {
        const { level, event: name, ...fields } = event;
        this.log[level](name, fields as LogFields);
        this.#metrics?.event(event);
        if (name === 'replica_damaged' && this.#damage.recordDamagedReplica(event))
          this.#onDamage(new Error(String(event.reason)));
      },
      measureSpace: () => this.#measureSpace(),
      walDamaged: (problem) => this.#onDamage(new Error(problem)),
      failed: (error) => this.#failStop(error),
    };
    const stalls = new StallMonitor();
    this.#stopTimers.push(() => stalls.stop());
    const slowMs = options.slowRequestMs ?? limits.SLOW_REQUEST_MS;
    const level0Files = (): number => this.#directory.store.stats().level0Files;
    const latency = new NodeLatency(options.id, slowMs, stalls, this.log, level0Files);
    this.#runner = new CoreRunner(core, this.#directory.store, outputs, latency, options.hooks?.wallClock);
    if (options.tracer) this.#runner.spans = new NodeSpans(options.tracer);
    this.#damage = new DamageService(this.#runner, this.#directory, this.#findings);
    this.#vitals = new VitalsSampler({
      host: core.host,
      reserveBytes: core.host.options.diskReserveBytes,
      totalBytes: () => this.#directory.disk.totalBytesSync(),
      walBytes: () => this.#directory.openedWal.wal.bytes(),
      damage: () => this.#damage.reportFromMemory(),
      server: () => this.#server?.stats(),
    });
    this.#reporter = new NodeReporter({
      options,
      directory: this.#directory,
      runner: this.#runner,
      guard: this.#guard,
      damage: this.#damage,
      vitals: this.#vitals,
      isDraining: () => this.#draining,
      isAttached: () => this.#controllers?.attached ?? false,
    });
    this.#peers = new PeerConnections({
      connector: this.#connector,
      nodeId: options.id,
      overrides: options.peers ?? new Map(),
      hello: (expectedNode) => this.#reporter.hello(expectedNode),
      runner: this.#runner,
      log: this.log,
    });
    if (options.httpListen !== undefined) {
      this.#metrics = new NodeMetrics(
        options.id,
        () => this.#reporter.stats(),
        () => this.#reporter.storageStats(),
        this.#runner.replies,
      );
      this.#metrics.addLatency(latency);
      this.#findings.register(this.#metrics.registry, () => this.#damage.report());
      this.#vitals.register(this.#metrics.registry);
      if (this.#guard !== null) exposeSecurity(this.#metrics.registry, this.#guard);
    }
    this.#watchers = new TopologyWatchers(() => core.host.topology());
    this.#topologyFile = new TopologyFile(
      this.#directory.disk,
      (error) => this.log.warn('topology_not_saved', { error }),
      this.#directory.encryption?.cipher,
    );
  }

  /**
   * Checks whether deleting the data of removed replicas should wait, so that other nodes can finish copying
   * replicas first. Deletion never waits if the disk is short of space.
   */
  #shouldDeferRemovals(): boolean {
    const { core } = this.#runner;
    if (core.host.disk.isShortOfSpace) return false;
    return areOnlyOthersCopying(core.host.topology(), this.options.id);
  }

  /**
   * Stops the node immediately after a fatal error, without draining. All acknowledged writes are already on
   * disk, and the next recovery handles the rest.
   */
  #failStop(error: Error): void {
    this.log.fatal('node_failed', { error });
    this.#halt();
    this.#failure.resolve(error);
  }

  /**
   * Halts the node after damage is detected and requests a reopen of the data directory, which repairs the
   * files. No requests are served until then.
   */
  #onDamage(damage: Error): void {
    if (this.#isHalted) return;
    this.log.warn('node_reopening', { reason: damage.message });
    this.#halt();
    this.#damaged.resolve(damage);
  }

  #onStoreDamage(damage: Error): void {
    if (this.#hasRecovered) return this.#onDamage(damage);
    this.earlyDamage = damage;
    // The core must not act on a failed read, because the repair may restore the row.
    this.#runner?.stop();
  }

  #halt(): void {
    this.#isHalted = true;
    this.#runner.stop();
    for (const stop of this.#stopTimers) stop();
    this.#controllers?.stop();
    this.#peers.stop();
  }

  async #recover(): Promise<void> {
    const runner = this.#runner;
    await this.#directory.recover(runner.core.host.options, {
      listener: runner.walListener,
      schedule: runner.schedule,
    });
    const { openedWal: opened, store, topology } = this.#directory;
    const { wal, replicas, entries, lastLsn } = opened;
    this.#formatRecorder = new FormatRecorder(this.#format, runner, this.log);
    runner.attachWal(wal);
    runner.run((core) => core.restore({ replicas, entries, store, lastLsn, topology }));
    this.#measureSpace();
    if (topology !== null) this.#guard?.applyPolicy(topology.access);
  }

  /** Answers probes while the node repairs its files, so that a supervisor does not restart it in the middle. */
  async #listenForProbes(): Promise<HttpServer | null> {
    const { httpListen } = this.options;
    if (httpListen === undefined) return null;
    return createHttpServer({
      listen: httpListen,
      names: this.options,
      insecure: mayListenAnywhere(this.options),
      guard: this.#guard ?? undefined,
      registry: null,
      health: () => ({ healthy: false }),
    });
  }

  async #listen(): Promise<void> {
    const { options } = this;
    const services = nodeServices({
      runner: this.#runner,
      store: this.#directory.store,
      reporter: this.#reporter,
      damage: this.#damage,
      vitals: this.#vitals,
      topology: this.#watchers.service,
      replication: this.#peers.service,
      controllers: () => this.#controllers,
      applyAccess: this.#guard && ((access) => this.#applyAccess(access)),
    });
    const listenerOptions = { insecure: mayListenAnywhere(options), guard: this.#guard ?? undefined };
    const resources = processResources();
    const memoryBytes = Math.min(resources.memoryBytes, options.memoryBytes ?? Number.POSITIVE_INFINITY);
    this.#server = await createServer({
      listen: options.listen,
      ...listenerOptions,
      identity: () => this.#reporter.identity(),
      limits: capacityOf({ ...resources, memoryBytes }, options.clientsMax, this.#guard !== null),
      services: options.hooks?.intercept(services) ?? services,
    });
    this.#server.setServing(true);
    if (options.httpListen === undefined || this.#metrics === null) return;
    this.#http = await createHttpServer({
      listen: options.httpListen,
      names: options,
      ...listenerOptions,
      registry: this.#metrics.registry,
      health: () => this.#reporter.health(),
      whyNotReady: () => this.#reporter.whyNotReady(),
      pages: { '/hot': async () => formatHotJson(toHotFigures(buildHotReply(this.#runner, { limit: 0 }))) },
    });
  }

  #connect(): void {
    const topology = this.#runner.core.host.topology();
    if (topology !== null) this.#peers.updatePeers(topology.nodes);
    this.#replicaStats = new ReplicaStatsSampler(
      this.#directory.store,
      () => this.#runner.core.host.replicas.byPartition.values(),
      (replica, bytes) => {
        replica.rowsBytes = bytes;
      },
    );
    this.#controllers = new ControllerConnections(
      this.options,
      this.log,
      {
        hello: () => this.#reporter.hello(''),
        opening: () => ({
          register: this.#reporter.registration(this.#address, this.#clientAddress),
          reports: this.#runner.core.host.replicas.reports(),
          topology: this.#runner.core.host.topology(),
        }),
        heartbeat: (sequence) => this.#reporter.heartbeat(sequence, this.#replicaStats),
        acceptWelcome: (welcome) => {
          // Until it has received the sizes, a controller plans no split, and plans moves as if the replicas were empty.
          void this.#replicaStats.sample();
          return this.#formatRecorder.acceptWelcome(welcome);
        },
        onMessage: (message) => this.#onControllerMessage(message),
        onRefused: (error, router) => this.#onRefused(error, router),
      },
      this.#connector,
    );
    this.#controllers.setRouters(topology?.routers ?? []);
    this.#runner.startTicks((isQuiescent) => {
      this.#controllers?.tick(isQuiescent || this.#runner.core.host.condition.hasUrgentUpdate);
      return !this.#isPaused;
    });
    this.#runEvery(SLOW_TICK_MS, () => this.#feedCondition());
    this.#runEvery(SPACE_CHECK_MS, () => this.#checkSpace());
    this.#runEvery(STATS_SAMPLE_MS, () => void this.#replicaStats.sample());
    if (this.#guard !== null) this.#startAccessRelay();
  }

  /** Gives the core the measurements for the node's condition that only the shell can take. */
  #feedCondition(): void {
    const { user, system } = process.cpuUsage();
    const arriving = this.#peers.pollArriving();
    this.#runner.run(({ host: { condition } }) => {
      condition.cpuMs = (user + system) / 1_000;
      for (const peer of arriving) condition.onReceived(peer, 0);
    });
  }

  #startAccessRelay(): void {
    const relay = new AccessRelay({
      connector: this.#connector,
      overrides: this.options.peers,
      hello: (expectedNode) => this.#reporter.hello(expectedNode),
      otherNodes: () =>
        this.#runner.core.host.topology()?.nodes.filter(({ id }) => id !== this.options.id) ?? [],
      onAccess: (access) => this.#applyAccess(access),
    });
    this.#runEvery(RELAY_CHECK_MS, () => relay.setActive(!this.#controllers!.attached));
    this.#stopTimers.push(() => relay.setActive(false));
  }

  /**
   * Applies an access policy that came from a source other than the controller. Returns true if the node now
   * uses this policy or a newer one, and false if it has no topology yet.
   */
  #applyAccess(access: StoredAccess): boolean {
    const known = this.#runner.core.host.topology();
    if (known === null) return false;
    if (access.revision > (known.access?.revision ?? 0))
      this.#runner.run((core) => core.onTopology(makeTopologyChange(known, { access })));
    this.#guard?.applyPolicy(access);
    return true;
  }

  #runEvery(periodMs: number, run: () => void): void {
    this.#stopTimers.push(onSlowTick(() => this.#isPaused || run(), periodMs / SLOW_TICK_MS));
  }

  get #isPaused(): boolean {
    return this.options.hooks?.isPaused() === true;
  }

  // ---------------------------------------------------------------- running

  #onRefused(error: RingkeepError, router: string): void {
    this.log.error('controller_refused', { router, error });
    if (error.code === 'ROLLED_BACK')
      this.#formatRecorder.onRollback(error, this.#damage, () => this.#onDamage(error));
  }

  #onControllerMessage(message: ControllerMessage): void {
    const { topology } = message;
    // Until the cluster has formed, the controller's gate says nothing about the nodes.
    const refusal = topology?.clusterId ? findGateRefusal(topology.protocolGate ?? 0) : null;
    if (refusal !== null) return this.#runner.fail(refusal);
    if (topology !== null && !this.#formatRecorder.acceptTopology(topology)) return;
    this.#runner.run((core) => {
      if (topology !== null) core.onTopology(topology);
      for (const seal of message.seals) core.seal(seal);
      for (const prepare of message.prepares) core.prepare(prepare);
    });
  }

  #onTopologyChange(change: Topology): void {
    this.#peers.updatePeers(change.nodes);
    this.#server?.announceSplits();
    this.#watchers.push(change);
    const full = this.#runner.core.host.topology();
    if (full === null) return;
    this.#guard?.applyPolicy(full.access);
    this.#controllers?.setRouters(full.routers ?? []);
    this.#topologyFile.save(full);
  }

  /** Reports the free disk space to the core, and returns it. */
  #measureSpace(): number {
    const { disk, store } = this.#directory;
    const { core, isWalFull } = this.#runner;
    const freeBytes =
      this.options.hooks?.fakeFreeBytes(core.host.options.diskReserveBytes) ?? disk.freeBytesSync();
    const { heldBytes, borrowedBytes, workingBytes } = store;
    this.#runner.run(() =>
      core.host.disk.onMeasured({ freeBytes, heldBytes, borrowedBytes, workingBytes, isWalFull }),
    );
    if (core.host.disk.needsReclaiming) store.onDiskFull();
    return freeBytes;
  }

  #checkSpace(): void {
    const free = this.#measureSpace();
    if (this.#controllers?.attached === true) this.#damage.reclaimSpace();
    const { wal } = this.#directory.openedWal;
    this.#runner.run((core) => {
      core.onWalSize(wal.bytes(), wal.writtenBytes(), (partition) => wal.firstIndex(partition));
      core.checkRetention(wal);
      this.#formatRecorder.check();
    });
    this.#vitals.onSpaceChecked(performance.now(), free);
  }

  // ---------------------------------------------------------------- stop

  async #stop(graceMs: number): Promise<void> {
    const deadline = performance.now() + graceMs;
    if (!this.#isHalted) {
      this.#draining = true;
      this.log.info('node_stopping', { leaders: this.#runner.core.host.leaderships().length });
      await drain(this.#runner, this.#controllers!, deadline);
    }
    this.#server.setServing(false);
    await this.#server.stop(Math.max(0, Math.min(500, deadline - performance.now())));
    await this.#close(!this.#isHalted);
  }

  #kill(): Promise<void> {
    this.#server?.kill();
    return this.#close(false);
  }

  async #close(isCleanStop: boolean): Promise<void> {
    this.#halt();
    await this.#topologyFile.close(isCleanStop);
    await this.#http?.stop();
    this.#guard?.close();
    await this.#directory.close();
    this.#runner.clearTimers();
    this.log.info('node_stopped');
  }
}

/**
 * Starts a node. Rejects with RingkeepError DIRECTORY_IN_USE, FORMAT_TOO_NEW, WRONG_NODE, WRONG_CLUSTER,
 * DAMAGED, ADDRESS_IN_USE, INSECURE_LISTEN or INVALID_ARGUMENT, or with DiskError if a disk operation fails.
 * A failed start releases the data directory and the ports.
 */
export async function startNode(options: NodeOptions): Promise<RunningNode> {
  checkOwnAddresses(options, true);
  const level = options.logLevel === undefined ? {} : { level: options.logLevel };
  const log = withDirectoryInAlarms(
    (options.log ?? createLog({ process: 'node', ...level })).with({ instance: options.id }),
    resolve(options.dataDirectory),
  );
  if (options.hooks?.memory === undefined) checkLevelVersion(log);
  const findings = new Findings(log);
  let openings = 0;
  const open: NodeOpener = async (reopenOptions, unrepairable) => {
    const isReopening = openings++ > 0;
    const shell = new NodeShell(reopenOptions, log, findings);
    try {
      return await shell.start(unrepairable, isReopening);
    } catch (error) {
      if (shell.earlyDamage === null || isReopening) throw error;
      log.warn('node_reopening', { reason: shell.earlyDamage.message });
      return open(reopenOptions, unrepairable);
    }
  };
  return startWithReopening(options, open);
}
