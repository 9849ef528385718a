/**
 * Runs a cluster's routers and nodes as child processes on this machine. It starts the routers and then the
 * nodes, waits until the cluster accepts writes, and stops them all within the STOP_MS_MAX of the command. A
 * new cluster is ready only when all its nodes have started. An existing cluster needs only a leader for
 * every partition, and nodes that fail to start are retried.
 * INVARIANT: When `stop` has resolved, none of the cluster's processes is still running.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { parseStatus, type RouterJson, unavailableIn } from '../admin/model/index.ts';
import type { Ack } from '../client/index.ts';
import type { Topology } from '../common/cluster/topology.ts';
import { messageWithoutCode, RingkeepError } from '../common/errors.ts';
import type { LogLevel } from '../common/logging/log.ts';
import {
  anonymousEndpoint,
  asError,
  type ClusterEndpoint,
  statusAt,
  summarizeError,
} from '../environment/index.ts';
import { makeHello } from '../wire/protocol/index.ts';
import type { ReadyLine } from './child.ts';
import { commandFor } from './data-directory.ts';
import { requireEmptyEtcd } from './empty-etcd.ts';
import { keyEnvironment } from './encryption.ts';
import { ActiveFaults } from './faults/index.ts';
import { type Layout, makeRoom } from './layout.ts';
import { attachedBoots, lacksQuorum, notReadyReason, pendingRouters } from './readiness.ts';
import { isRouter } from './routers.ts';
import { certsIn, ensureCertificates, routerEndpoint } from './secure.ts';
import { hasDefaultFactor, resizeShape, urlOf } from './settings.ts';
import {
  ANY_ADDRESS,
  type ProcessReporter,
  type ProcessSpec,
  SupervisedProcess,
} from './supervised-process.ts';

export interface ClusterFlags {
  /** The port of the first router. 0 selects a free port. */
  readonly port: number;
  readonly logLevel: LogLevel | undefined;
  readonly slowRequestMs?: number | undefined;
  /** The startup timeout in milliseconds: the cluster must accept writes within this time. */
  readonly startMs: number;
  /** The default acknowledgement level of a new cluster. Undefined means `quorum`. */
  readonly ack: Ack | undefined;
  /** If true, a secure cluster also accepts connections without TLS. */
  readonly allowPlain?: boolean;
  /** If true, the cluster is ready once all its processes run, even if partitions have no leader. */
  readonly forRecovery?: boolean;
  /** Additional flags to pass to `ringkeep node` and to `ringkeep router`. */
  readonly nodeArgs?: readonly string[];
  readonly routerArgs?: readonly string[];
}

/** A process of a started cluster. */
export interface RunningProcess extends ReadyLine {
  readonly data: string;
}

/** Describes a cluster that has started and accepts writes. */
export interface ReadyCluster {
  readonly url: string;
  readonly clusterId: string;
  /** The present factor, which `ringkeep rebalance` may have changed since up.json was written. */
  readonly replicationFactor: number;
  readonly nodes: readonly RunningProcess[];
  readonly routers: readonly RunningProcess[];
  /**
   * The nodes that had not connected to the controller when the cluster became ready. They are not listed in
   * `nodes`.
   */
  readonly absent: readonly { readonly id: string; readonly reason: string }[];
}

/** The progress of the cluster's startup, as of one status poll. */
interface StartupState {
  readonly topology: Topology | null;
  /** The reason why the cluster does not accept writes yet. Null if it does. */
  readonly missing: string | null;
  /** The nodes whose current process has not connected to the controller. */
  readonly unattached: readonly SupervisedProcess[];
  /**
   * The reason why the routers are not ready: they wait for a controller, or for the named routers that have not registered
   * yet. Null or absent if nothing is known to be missing.
   */
  readonly routersWaitingFor?: string | null;
  /** The routers that the cluster remembers, but that are not running. */
  readonly missingRouters?: RouterJson['missingRouters'] | undefined;
}

/**
 * The intervals between status polls: longer while processes are starting and need the CPU, and shorter once
 * all of them are running.
 */
const STARTING_POLL_MS = 100;
const STATUS_POLL_MS = 25;
/**
 * Once the cluster accepts writes, the startup waits this long for a node that has neither connected to the
 * controller nor failed. The cluster is then reported as ready without that node.
 */
const STRAGGLER_MS = 10_000;
const SCALE_POLL_MS = 250;
const STATUS_TIMEOUT_MS = 1_000;
/**
 * The shutdown grace periods of nodes and routers. They let pending requests finish, but are short because
 * handing over leadership is pointless when all nodes stop.
 */
const NODE_GRACE_MS = 300;
const ROUTER_GRACE_MS = 300;
/**
 * The times after which nodes and routers that were asked to stop are killed. The routers are stopped after
 * the nodes, so the two times add up. The sum is below the 8 s within which `up` must exit.
 */
const NODES_STOP_MS = 4_000;
const ROUTER_STOP_MS = 2_000;

/** Settles like `work`, or resolves with null if `work` takes longer than `ms`. */
export function withTimeout<T>(ms: number, work: Promise<T>): Promise<T | null> {
  return Promise.race([work, delay(Math.max(0, ms), null, { ref: false })]);
}

/**
 * Asks processes to stop within `graceMs`, kills those still running after `killMs`, and resolves when all
 * have exited.
 */
export async function stopAll(
  processes: readonly SupervisedProcess[],
  graceMs: number,
  killMs: number,
): Promise<void> {
  for (const process of processes) process.stop(graceMs);
  const killTimer = setTimeout(() => {
    for (const process of processes) process.kill();
  }, killMs);
  await Promise.all(processes.map((process) => process.waitForExit()));
  clearTimeout(killTimer);
}

/** Starts, scales and stops the routers and nodes of `ringkeep up` as supervised child processes. */
export class Cluster {
  readonly faults: ActiveFaults;
  readonly #layout: Layout;
  readonly #flags: ClusterFlags;
  readonly #routers: readonly SupervisedProcess[];
  readonly #reporter: ProcessReporter;
  /** The warning of the previous poll, so that a request file that cannot be removed is reported once. */
  #scaleWarning = '';
  #nodes: SupervisedProcess[] = [];
  #stopping: Promise<void> | null = null;
  #scaleTimer: NodeJS.Timeout | undefined;
  #started = false;
  /** The time, on the `performance.now()` clock, by which the cluster must accept writes. */
  #deadline = 0;
  /** The process or condition that the cluster's startup is currently waiting for, as text for the progress line on the terminal. */
  waitingFor = 'the router';

  constructor(layout: Layout, flags: ClusterFlags, reporter: ProcessReporter) {
    this.#layout = layout;
    this.#flags = flags;
    this.#reporter = reporter;
    this.#routers = layout.routers.names.map((name) => this.#newRouter(name));
    this.faults = new ActiveFaults(layout.directory, () => [...this.#nodes, ...this.#routers], reporter);
  }

  /** The URL that lists all routers. It is valid once they have started. */
  get url(): string {
    return urlOf(
      this.#routers.map(({ address }) => address),
      this.#layout.secure,
    );
  }

  /** The processes of the nodes. */
  get nodes(): readonly SupervisedProcess[] {
    return this.#nodes;
  }

  /**
   * Starts all processes and resolves when the cluster accepts writes. If this method rejects, the caller
   * must call `stop`. Calls `onRouters` when the routers are running.
   */
  async start(onRouters?: () => void): Promise<ReadyCluster> {
    this.#deadline = performance.now() + this.#flags.startMs;
    if (this.#layout.secure) await this.#ensureCertificates();
    await this.#startRouters();
    if (this.#stopping !== null) throw new RingkeepError('SHUTTING_DOWN', 'stopped while starting');
    this.#layout.save({ ...this.#layout.addresses, ...this.#addresses() }, true);
    this.#nodes = this.#layout.nodeNames().map((name) => this.#newNode(name, '--router'));
    const nodesStarted = this.#startNodes();
    onRouters?.();
    const { topology, unattached, missingRouters = [] } = await nodesStarted;
    await this.#forgetRetiredRouters(missingRouters);
    this.#started = true;
    this.#layout.isSwitchingToTls = false;
    this.#layout.save(this.#addresses(), true);
    this.#pollScaleRequests();
    return {
      url: this.url,
      clusterId: topology?.clusterId ?? '',
      replicationFactor: topology?.replicationFactor ?? this.#layout.shape.replicationFactor,
      nodes: this.#nodes
        .filter((node) => !unattached.includes(node))
        .map((node) => this.#describeProcess(node)),
      absent: unattached.map(({ spec, failure }) => ({
        id: spec.name,
        reason: failure?.message ?? `it has not attached yet; see ${spec.logPath}`,
      })),
      routers: this.#routers.map((router) => this.#describeProcess(router)),
    };
  }

  #endpoint(address: string): ClusterEndpoint {
    return this.#layout.secure ? routerEndpoint(this.#layout.directory, address) : anonymousEndpoint(address);
  }

  /**
   * Issues any missing certificates. Rejects if the cluster was stopped meanwhile, because no process may be
   * started after a stop.
   */
  async #ensureCertificates(): Promise<void> {
    const { directory, routers } = this.#layout;
    await ensureCertificates(directory, [...routers.names, ...this.#layout.nodeNames()]);
    if (this.#stopping !== null) throw new RingkeepError('SHUTTING_DOWN', 'stopped while starting');
  }

  /**
   * Starts the routers. The router with the embedded store starts first, because the others need its address.
   */
  async #startRouters(): Promise<void> {
    const owner = this.#layout.routers.topologyOwner();
    const first = this.#router('router' in owner ? owner.router : 'router');
    await this.#startAll([first]);
    if ('url' in owner && this.#layout.hasNoNodeData()) {
      this.waitingFor = owner.url;
      await requireEmptyEtcd(this.#endpoint(first.address), owner.url, () => this.#stopping !== null);
    }
    await this.#startAll(this.#routers.filter((router) => router !== first));
  }

  /**
   * Starts the given processes. Rejects with a process's error if it exits before it is ready, or with
   * NOT_READY if a process is not ready by the startup deadline.
   */
  async #startAll(processes: readonly SupervisedProcess[]): Promise<void> {
    const started = Promise.all(processes.map((process) => process.start()));
    if ((await withTimeout(this.#deadline - performance.now(), started)) !== null) return;
    const notStarted = processes.filter(({ running }) => running === null).map(({ spec }) => spec.name);
    throw this.#timeoutError(`${notStarted.join(', ')} did not start`);
  }

  #timeoutError(reason: string): RingkeepError {
    const { directory, ephemeral } = this.#layout;
    const logs = ephemeral ? '' : `; see \`${commandFor('logs', directory)}\``;
    const text = `the cluster takes no writes after ${this.#flags.startMs} ms: ${reason}`;
    return new RingkeepError('NOT_READY', text + logs);
  }

  #router(name: string): SupervisedProcess {
    return this.#routers.find(({ spec }) => spec.name === name)!;
  }

  /** Forgets the routers that an earlier `up` ran with a higher `--routers`, so that they do not count as missing. */
  async #forgetRetiredRouters(missing: RouterJson['missingRouters']): Promise<void> {
    const { address } = this.#router('router');
    for (const { id } of missing) {
      if (!isRouter(id) || this.#layout.routers.names.includes(id)) continue;
      const call = { order: 'MOVES_FORGET', node: id } as const;
      await this.#endpoint(address)
        .connector.moves(address, makeHello({ role: 'client' }), call, STATUS_TIMEOUT_MS)
        .catch((error: RingkeepError) =>
          this.#reporter.warn(`${id} was not forgotten: ${messageWithoutCode(error)}`),
        );
    }
  }

  async #startNodes(): Promise<StartupState> {
    if (this.#layout.existed) {
      for (const node of this.#nodes) {
        node.startWithRetries((ready) => {
          if (this.#started) this.#reporter.joined(node.spec.name, ready);
        });
      }
      return this.#whenWritable();
    }
    const refused = Promise.race(this.#nodes.map((node) => node.refused)).then((error) =>
      Promise.reject(error),
    );
    await Promise.race([this.#startAll(this.#nodes), refused]);
    return Promise.race([this.#whenWritable(), refused]);
  }

  /** Returns the requested node count, or null. A request that cannot be read only causes a warning. */
  #takeScaleRequest(): number | null {
    try {
      const nodes = this.#layout.takeScaleRequest();
      this.#scaleWarning = '';
      return nodes;
    } catch (error) {
      const warning = `ignoring a scale request: ${(summarizeError(error) ?? asError(error)).message}`;
      if (warning !== this.#scaleWarning) this.#reporter.warn(warning);
      this.#scaleWarning = warning;
      return null;
    }
  }

  /** Polls for `ringkeep scale` requests and executes them one at a time. */
  #pollScaleRequests(): void {
    const nodes = this.#takeScaleRequest();
    const done = nodes === null ? Promise.resolve() : this.#scale(nodes);
    void done.then(() => {
      if (this.#stopping === null)
        this.#scaleTimer = setTimeout(() => this.#pollScaleRequests(), SCALE_POLL_MS);
    });
  }

  /**
   * Starts or stops nodes to reach the given count. `ringkeep scale` has already moved all replicas off the
   * nodes that are to be stopped. Never rejects.
   */
  async #scale(nodes: number): Promise<void> {
    const { shape } = this.#layout;
    this.#layout.shape = resizeShape(shape, nodes);
    const names = this.#layout.nodeNames();
    if (nodes > shape.nodes) {
      try {
        if (this.#layout.secure) await this.#ensureCertificates();
        // Save the new node count before the added nodes run and can become voters, so that the next `up`
        // starts them even if this `up` process is killed.
        this.#layout.save(this.#addresses(), true);
      } catch (error) {
        this.#layout.shape = shape;
        for (const name of names.slice(shape.nodes)) this.#reporter.failed(name, asError(error).message);
        return;
      }
    }
    const added = names.slice(shape.nodes).map((name) => this.#newNode(name, '--join'));
    const removed = this.#nodes.filter(({ spec }) => !names.includes(spec.name));
    this.#nodes = [...this.#nodes.filter((node) => !removed.includes(node)), ...added];
    this.faults.refresh();
    await stopAll(removed, NODE_GRACE_MS, NODES_STOP_MS);
    for (const { spec } of removed) this.#reporter.left(spec.name);
    const add = async (node: SupervisedProcess): Promise<void> => {
      try {
        const { startMs } = this.#flags;
        const ready = await withTimeout(startMs, node.start());
        if (ready === null) throw new RingkeepError('NOT_READY', `it did not start within ${startMs} ms`);
        this.#reporter.joined(node.spec.name, ready);
      } catch (error) {
        this.#reporter.failed(node.spec.name, asError(error).message);
      }
    };
    await Promise.all(added.map(add));
    this.#layout.save(this.#addresses(), true);
  }

  /** Stops all processes, the nodes first. Idempotent; never rejects. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stopProcesses();
    return this.#stopping;
  }

  /** Kills all processes immediately. */
  kill(): void {
    for (const process of [...this.#nodes, ...this.#routers]) process.kill();
  }

  /** Kills the named process, which is then restarted. */
  restart(name: string): void {
    [...this.#nodes, ...this.#routers].find(({ spec }) => spec.name === name)?.restart();
  }

  async #stopProcesses(): Promise<void> {
    clearTimeout(this.#scaleTimer);
    // Disable router restarts now: a signal to the whole process group may stop the routers while the nodes
    // are still stopping.
    for (const router of this.#routers) router.disableRestart();
    this.faults.close();
    await stopAll(this.#nodes, NODE_GRACE_MS, NODES_STOP_MS);
    await stopAll(this.#routers, ROUTER_GRACE_MS, ROUTER_STOP_MS);
  }

  #newRouter(name: string): SupervisedProcess {
    const { nodes, partitions, replicationFactor } = this.#layout.shape;
    const { port, ack, routerArgs = [] } = this.#flags;
    const shape = ['--initial-nodes', `${nodes}`, '--partitions', `${partitions}`];
    const factor = hasDefaultFactor(this.#layout.shape)
      ? []
      : ['--replication-factor', `${replicationFactor}`];
    const writes = [...factor, ...(ack ? ['--ack', ack] : [])];
    const listen = name === 'router' ? `127.0.0.1:${port}` : (this.#layout.addresses[name] ?? ANY_ADDRESS);
    return this.#supervise(name, listen, 'router', () => [
      ...shape,
      ...writes,
      ...this.#topologyFlags(name),
      ...routerArgs,
    ]);
  }

  /**
   * Returns a router's `--topology` flag. It is computed at every start of the router, because
   * `ringkeep topology move` may have moved the topology to another store since the last start.
   */
  #topologyFlags(name: string): string[] {
    const owner = this.#layout.routers.topologyOwner();
    if ('url' in owner) return ['--topology', owner.url];
    return owner.router === name ? [] : ['--topology', urlOf([this.#router(owner.router).address])];
  }

  #newNode(name: string, joinFlag: '--router' | '--join'): SupervisedProcess {
    const listen = this.#layout.addresses[name] ?? ANY_ADDRESS;
    const { nodeArgs = [] } = this.#flags;
    return this.#supervise(name, listen, 'node', () => [joinFlag, this.url, ...nodeArgs]);
  }

  #supervise(name: string, listen: string, command: string, options: () => string[]): SupervisedProcess {
    const { logLevel, slowRequestMs, allowPlain } = this.#flags;
    const { secure, directory } = this.#layout;
    const dataDirectory = this.#layout.dataOf(name);
    const args = (address: string) => [
      ...[command, '--id', name],
      ...['--data', dataDirectory, '--listen', address, '--http-listen', ANY_ADDRESS],
      ...options(),
      ...(secure ? ['--certs', certsIn(directory), ...(allowPlain ? ['--allow-plain'] : [])] : []),
      ...(logLevel === undefined ? [] : ['--log-level', logLevel]),
      ...(slowRequestMs === undefined ? [] : ['--slow-request-ms', `${slowRequestMs}`]),
    ];
    const logPath = this.#layout.logOf(name);
    const portChanges = name === 'router' ? 'never' : 'at-any-start';
    // Unlike a node, a router has no reserve of its own.
    const beforeStart = (): void => makeRoom(directory, command === 'router' ? this.#layout.shape.nodes : 0);
    const env = keyEnvironment(this.#layout.masterKeys);
    const onChange: ProcessSpec['onChange'] = (change) =>
      change === 'exited' ? this.faults.onExit(name) : this.faults.refresh();
    return new SupervisedProcess(
      { name, listen, portChanges, logPath, args, env, beforeStart, onChange },
      this.#reporter,
    );
  }

  #addresses(): Record<string, string> {
    const all = [...this.#routers, ...this.#nodes];
    return Object.fromEntries(all.map(({ spec, running }) => [spec.name, running?.address ?? spec.listen]));
  }

  #describeProcess({ spec, running }: SupervisedProcess): RunningProcess {
    if (running === null)
      throw new RingkeepError('NOT_READY', `${spec.name} ended while the cluster started`);
    const { address, http, pid } = running;
    return { id: spec.name, address, http, pid, data: this.#layout.dataOf(spec.name) };
  }

  /**
   * Fails the startup early, with the errors of the nodes that failed to start, if the cluster has no quorum
   * without those nodes. `isWaitOver` is true once the other nodes have had enough time to connect to the
   * controller. From then on, a topology that still lacks partition records also fails the startup.
   */
  #requireQuorum(
    topology: Topology | null,
    unattached: readonly SupervisedProcess[],
    isWaitOver: boolean,
  ): void {
    const failures = unattached.flatMap(({ failure }) => failure ?? []);
    const [first] = failures;
    if (first === undefined) return;
    const failed = unattached.filter(({ failure }) => failure !== null).map(({ spec }) => spec.name);
    const formed =
      topology !== null && topology.partitions > 0 && topology.records.length === topology.partitions;
    if (failed.length === this.#nodes.length || lacksQuorum(topology, failed) || (isWaitOver && !formed)) {
      throw new RingkeepError(first.code, failures.map(messageWithoutCode).join('; '));
    }
  }

  /**
   * Resolves when the cluster accepts writes, and every node has either connected to the controller or
   * failed. Nodes that do neither are waited for only up to STRAGGLER_MS.
   */
  async #whenWritable(): Promise<StartupState> {
    const deadline = this.#deadline;
    let lastUnwritableAt = performance.now();
    let lastStartingAt = lastUnwritableAt;
    for (;;) {
      const state = await this.#pollStartup();
      const { topology, missing, unattached, routersWaitingFor } = state;
      const now = performance.now();
      this.waitingFor =
        routersWaitingFor ?? (unattached.map(({ spec }) => spec.name).join(', ') || 'leaders');
      if (unattached.some(({ running, failure }) => running === null && failure === null))
        lastStartingAt = now;
      if (missing === null) {
        const waited = now > Math.min(deadline, lastUnwritableAt + STRAGGLER_MS);
        if (waited || unattached.every(({ failure }) => failure !== null)) return state;
      } else {
        lastUnwritableAt = now;
        this.#requireQuorum(topology, unattached, now > lastStartingAt + STRAGGLER_MS);
      }
      if (this.#stopping !== null) throw new RingkeepError('SHUTTING_DOWN', 'stopped while starting');
      if (now > deadline) {
        const causes = unattached.map(
          ({ spec, failure }) => failure?.message ?? `${spec.name} is not attached`,
        );
        throw this.#timeoutError([missing, ...causes].join('; '));
      }
      await delay(lastStartingAt === now ? STARTING_POLL_MS : STATUS_POLL_MS);
    }
  }

  async #pollStartup(): Promise<StartupState> {
    const router = this.#router('router').running;
    if (router === null)
      return { topology: null, unattached: this.#nodes, missing: 'the router is not running' };
    try {
      const status = await statusAt(
        router.address,
        STATUS_TIMEOUT_MS,
        this.#endpoint(router.address).connector,
      );
      const { topology } = status;
      const pids = new Map(this.#nodes.map(({ spec, running }) => [spec.name, running?.pid ?? -1]));
      const boots = attachedBoots(topology, pids);
      const unattached = this.#nodes.filter(({ spec }) => !boots.has(spec.name));
      if (this.#layout.existed) for (const { spec } of unattached) pids.delete(spec.name);
      const stats = parseStatus(status);
      const routersWaitingFor = pendingRouters(stats, this.#layout.routers.names);
      const isUsable =
        this.#flags.forRecovery === true && unattached.length === 0 && Boolean(topology?.clusterId);
      const missing = isUsable ? null : notReadyReason(topology, pids, unavailableIn(status));
      return {
        topology,
        unattached,
        routersWaitingFor,
        missingRouters: stats.missingRouters,
        missing: routersWaitingFor === null ? missing : `it waits for ${routersWaitingFor}`,
      };
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      return { topology: null, unattached: this.#nodes, missing: error.message };
    }
  }
}
