/**
 * A cluster of real processes for what kills them: routers and nodes, started directly and not under `ringkeep up`, so that
 * the caller alone decides when a dead process comes back. Ports are fixed for the life of the cluster, so that a restarted
 * process is found where it was. Data and logs live in a directory of their own.
 * INVARIANT: all of its processes are gone after `stop`, and also when the own process dies, however it does (watchdog.ts).
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { AccessOptions } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import type { Topology } from '#src/common/topology.ts';
import type { RouterFigures } from '#src/router/index.ts';
import { grpcConnector } from '#src/wire/dial/index.ts';
import {
  type Connector,
  type HashReply,
  type MovesCall,
  type MovesReply,
  makeHello,
  type ScrubOrder,
  type ScrubReply,
  type StatusReply,
} from '#src/wire/protocol/index.ts';
import { Authority } from './authority.ts';
import { leaderAmong } from './etcd.ts';
import { missingIn } from './health.ts';
import { everyWay, Links } from './links.ts';
import { ClusterProcess, eventually, freePort, HEALTHY_MS, HOST, STEP_MS } from './process.ts';
import type { ChaosCluster } from './target.ts';
import { Watchdog } from './watchdog.ts';
import type { Zones } from './zones.ts';

const STATUS_TIMEOUT_MS = 2_000;
/** A router is given so long before the others are asked too, and is not asked more often: each question costs a connection, ms. */
const LOOK_MS = 100;
const ROUTER = 'router';
/** Metrics and health, on any port. */
export const HTTP = ['--http-listen', `${HOST}:0`];

/** What a cluster is made of. */
export interface ClusterShape {
  readonly nodes?: number;
  /** Nodes that are not there at the beginning, and may join. */
  readonly spares?: number;
  readonly partitions?: number;
  readonly replicationFactor?: number;
  /** More flags of every node, such as `--checkpoint-bytes`. */
  readonly nodeFlags?: readonly string[];
  readonly routerFlags?: readonly string[];
  /** Puts a proxy in the place of every link between its processes. */
  readonly links?: boolean;
  /** Where each process listens, by its name; without: on loopback. */
  readonly hosts?: (name: string) => string;
  /** Its directory is kept also when the own process is killed. */
  readonly keep?: boolean;
  /** TLS on every connection; only on loopback. */
  readonly secure?: boolean;
  /** Of the links' jitter. */
  readonly seed?: number;
}

/** The partitions whose recorded leader is on `node`. */
export function ledBy(topology: Topology, node: string): number[] {
  return topology.records.filter(({ leader }) => leader?.node === node).map(({ partition }) => partition);
}

/** Returns the URL of the routers at these addresses. */
export function urlOf(addresses: readonly string[], authority: Authority | null): string {
  return `ringkeep${authority === null ? '' : 's'}://${addresses.join(',')}`;
}

/** Returns the flags that make a node or a router secure, if there is an authority. */
export function certsFlags(authority: Authority | null): string[] {
  return authority === null ? [] : ['--certs', authority.directory];
}

/** What a cluster is put together from. */
export interface ClusterParts
  extends Pick<
    ProcessCluster,
    'directory' | 'routers' | 'nodes' | 'spares' | 'links' | 'zones' | 'replicationFactor'
  > {
  readonly keep: boolean;
  readonly authority?: Authority | null;
}

/** What a router says of itself, without asking the controller. */
export interface RouterView extends RouterFigures {
  readonly isController: boolean;
  readonly status: StatusReply;
}

/** Routers and their nodes. */
export class ProcessCluster implements ChaosCluster {
  readonly directory: string;
  readonly oneMachine = true;
  /** One, but for a cluster in zones. */
  readonly routers: readonly ClusterProcess[];
  readonly nodes: ClusterProcess[];
  /** Nodes that may join. */
  readonly spares: ClusterProcess[];
  /** The links between its processes; null: they dial each other. */
  readonly links: Links | null;
  /** Null: it has none, and its router has the topology store. */
  readonly zones: Zones | null;
  readonly replicationFactor: number;
  /** Null: it is open. */
  readonly authority: Authority | null;
  /** How the run itself calls. */
  readonly connector: Connector;
  readonly #watchdog: Watchdog;
  #controller: ClusterProcess;

  constructor(parts: ClusterParts) {
    this.directory = parts.directory;
    this.routers = parts.routers;
    this.nodes = [...parts.nodes];
    this.spares = [...parts.spares];
    this.links = parts.links;
    this.zones = parts.zones;
    this.replicationFactor = parts.replicationFactor;
    this.authority = parts.authority ?? null;
    this.connector = this.authority?.connector ?? grpcConnector;
    this.#controller = parts.routers[0]!;
    this.#watchdog = new Watchdog(parts.directory, parts.keep);
    for (const process of [...this.processes, ...this.spares, ...this.etcd])
      process.onStart = (pid) => this.#watchdog.watch(pid);
    for (const process of [...this.processes, ...this.spares]) process.agent = this.authority?.agent ?? null;
  }

  /** The router that was the controller when a status was last asked for. */
  get router(): ClusterProcess {
    return this.#controller;
  }

  /** The members of its etcd, if it has one. */
  get etcd(): Zones['etcd'] {
    return this.zones?.etcd ?? [];
  }

  /** For `connect`: through a router. */
  get url(): string {
    return urlOf(
      this.routers.map((router) => this.#forClients(router)),
      this.authority,
    );
  }

  get overseer(): AccessOptions | undefined {
    return this.authority?.overseer;
  }

  get access(): AccessOptions {
    return this.authority?.access ?? {};
  }

  /** For `connect` with mode `direct`, and for sessions of one's own; also of nodes that may join. */
  get nodeAddresses(): string[] {
    return [...this.nodes, ...this.spares].map((node) => this.#forClients(node));
  }

  get routerZones(): string[] {
    return this.routers.flatMap((router) => this.zones?.of(router) ?? []);
  }

  #forClients({ name, address }: ClusterProcess): string {
    return this.zones?.clientAddress(name) ?? address;
  }

  get processes(): readonly ClusterProcess[] {
    return [...this.routers, ...this.nodes];
  }

  /** Also of nodes that have left: what they have counted still counts. */
  get journals(): readonly ClusterProcess[] {
    return [...this.processes, ...this.spares];
  }

  node(name: string): ClusterProcess {
    const found = this.nodes.find((node) => node.name === name);
    if (found === undefined) throw new RingkeepError('INVALID_ARGUMENT', `there is no node ${name}`);
    return found;
  }

  /** Starts a node that was not there yet. */
  async join(): Promise<ClusterProcess> {
    const node = this.spares.shift();
    if (node === undefined) throw new RingkeepError('INVALID_ARGUMENT', 'there is no node that could join');
    this.nodes.push(node);
    await node.start();
    return node;
  }

  /** Ends a node for good, which may join again as another one would: without its data. */
  async retire(node: ClusterProcess): Promise<void> {
    await node.kill('SIGTERM');
    await node.wipe();
    this.nodes.splice(this.nodes.indexOf(node), 1);
    this.spares.push(node);
  }

  /** Asks the router for something of moves. Rejects with RingkeepError. */
  moves(call: MovesCall): Promise<MovesReply> {
    return this.connector.moves(this.router.address, makeHello({ role: 'client' }), call, STATUS_TIMEOUT_MS);
  }

  /** Resolves when no moves are under way and none are to come. */
  whenMoved(timeoutMs: number = HEALTHY_MS): Promise<MovesReply> {
    return eventually(
      'the end of all moves',
      async (missing) => {
        try {
          const told = await this.moves({ order: 'MOVES_TELL' });
          if (told.state === 'running' || told.state === 'aborting') {
            const open = told.moves.filter(({ state }) => state !== 'done');
            return missing(`${open.length} moves: ${open[0]?.reason}`);
          }
          const { moves } = await this.moves({ order: 'MOVES_PREVIEW' });
          return moves.length === 0 ? told : missing(`${moves.length} moves to come`);
        } catch (error) {
          return missing(String(error));
        }
      },
      timeoutMs,
    );
  }

  /** Status as `from` tells it. Default: the controller, and while there is none, any router. */
  status(from?: ClusterProcess): Promise<StatusReply> {
    if (from === undefined && this.routers.length > 1) return this.#statusOfRouters();
    const { address } = from ?? this.router;
    return this.connector.adminStatus(address, makeHello({ role: 'client' }), STATUS_TIMEOUT_MS);
  }

  async #statusOfRouters(): Promise<StatusReply> {
    const last = this.viewOf(this.#controller);
    const soon = await Promise.race([last.catch(() => null), delay(LOOK_MS, null)]);
    if (soon?.isController === true) return soon.status;
    const views = this.routers.map((router) => (router === this.#controller ? last : this.viewOf(router)));
    const claims = views.map(async (view, at) => ((await view).isController ? at : Promise.reject()));
    const at = await Promise.any(claims).catch(() => null);
    if (at === null) return (await Promise.any(views).catch(() => views[0]!)).status;
    this.#controller = this.routers[at]!;
    return (await views[at]!).status;
  }

  /** Asks a router as another router would, so that it answers for itself. Rejects with RingkeepError. */
  async viewOf({ address }: ClusterProcess): Promise<RouterView> {
    const status = await this.connector.adminStatus(
      address,
      makeHello({ role: 'router' }),
      STATUS_TIMEOUT_MS,
    );
    const figures = JSON.parse(status.json) as RouterFigures;
    const isController = figures.routers.some(({ id, controller }) => controller && id === figures.id);
    return { ...figures, isController, status };
  }

  /** Resolves when a router says that it is the controller. Rejects with RingkeepError NOT_READY. */
  async whenController(router: ClusterProcess): Promise<void> {
    const probe = async (): Promise<true | null> =>
      (await this.viewOf(router).catch(() => null))?.isController || delay(LOOK_MS, null);
    await eventually(`${router.name} as the controller`, probe, STEP_MS);
    this.#controller = router;
  }

  /** The protocol version that a process speaks with this one, as its welcome says. Rejects with RingkeepError. */
  protocolOf({ address }: ClusterProcess): Promise<number> {
    return new Promise((resolve, reject) => {
      const session = this.connector.openStream(address, makeHello({ role: 'client' }), {
        onWelcome: ({ protocol }) => {
          resolve(protocol);
          session.close();
        },
        onReplies: () => {},
        onGoaway: () => {},
        onEnd: reject,
      });
    });
  }

  hash(node: ClusterProcess, partition: number): Promise<HashReply> {
    return this.connector.hashPartition(
      node.address,
      makeHello({ role: 'client' }),
      partition,
      STATUS_TIMEOUT_MS,
    );
  }

  /** Begins a scrub of all partitions, or tells how one stands, as the router knows. */
  scrub(order: ScrubOrder): Promise<ScrubReply> {
    return this.connector.scrub(this.router.address, makeHello({ role: 'client' }), order, STATUS_TIMEOUT_MS);
  }

  async topology(): Promise<Topology> {
    const { topology } = await this.status();
    if (topology === null) throw new RingkeepError('NOT_READY', 'there is no topology');
    return topology;
  }

  /** Starts every process that does not run. */
  async start(): Promise<void> {
    for (const member of this.etcd) member.start();
    await Promise.all(this.processes.filter(({ running }) => !running).map((process) => process.start()));
  }

  /**
   * Resolves when all is well: every node is known under its present pid, every partition has an established leader in a
   * process that runs, no set is in change, and every voter holds everything that its leader had committed.
   */
  whenHealthy(timeoutMs: number = HEALTHY_MS): Promise<Topology> {
    return eventually('a healthy cluster', (missing) => this.#ifHealthy(missing), timeoutMs);
  }

  /** Resolves when no partition is led by `dead` any more and every one has an established leader. */
  whenServed(dead: ClusterProcess, timeoutMs: number = HEALTHY_MS): Promise<Topology> {
    return eventually(
      `leaders without ${dead.name}`,
      async (missing) => {
        const topology = await this.topology();
        const open = topology.records.filter(
          ({ established, leader }) => !established || leader === null || leader.node === dead.name,
        );
        return open.length === 0 ? topology : missing(`${open.length} partitions are not served`);
      },
      timeoutMs,
    );
  }

  async #ifHealthy(missing: (text: string) => null): Promise<Topology | null> {
    let replies: StatusReply[];
    try {
      replies = await Promise.all([this.status(), ...this.nodes.map((node) => this.status(node))]);
      const lack = this.zones === null ? null : await this.#missingInControl();
      if (lack !== null) return missing(lack);
    } catch (error) {
      return missing(String(error));
    }
    const [router, ...nodes] = replies;
    const topology = router?.topology ?? null;
    if (topology === null || topology.partitions === 0) return missing('not formed');
    const boots = new Map<string, number>();
    for (const { id, alive, pid, boot } of topology.nodes) {
      if (alive && this.nodes.find(({ name }) => name === id)?.pid === pid) boots.set(id, boot);
    }
    if (boots.size < this.nodes.length) return missing(`alive: ${[...boots.keys()].join(', ')}`);
    const reports = new Map(
      nodes.flatMap(({ replicas }) => replicas).map((report) => [report.replica, report]),
    );
    const lack = missingIn(topology, boots, reports);
    return lack === null ? topology : missing(lack);
  }

  /** What is missing until all of etcd has a leader, and every router reaches it and is known to the one controller; null: nothing. */
  async #missingInControl(): Promise<string | null> {
    if ((await leaderAmong(this.etcd)) === null) return 'a leader of all members of etcd';
    const views = await Promise.all(this.routers.map((router) => this.viewOf(router)));
    if (views.filter(({ isController }) => isController).length !== 1) return 'one controller';
    const knowsAll = ({ routers }: RouterView): boolean =>
      this.routers.every(({ pid }) => routers.some((told) => told.pid === pid));
    const lost = views.find((view) => view.storeTrouble !== '' || !knowsAll(view));
    return lost === undefined ? null : `${lost.id}: ${lost.storeTrouble || 'it does not know all routers'}`;
  }

  /** Kills everything and removes the directory, unless it is to be kept. */
  async stop({ keep = false } = {}): Promise<void> {
    // A stopped (SIGSTOP) process takes SIGKILL as well.
    await Promise.all(this.processes.map((process) => process.kill('SIGKILL')));
    await this.zones?.stop();
    this.links?.close();
    this.authority?.agent.destroy();
    this.#watchdog.release();
    if (!keep) await rm(this.directory, { recursive: true, force: true });
  }
}

/** Prepares a cluster without starting it; its caller stops it. */
export async function prepareProcesses(shape: ClusterShape = {}): Promise<ProcessCluster> {
  const { nodes = 3, spares = 0, partitions = 48, replicationFactor = Math.min(3, nodes) } = shape;
  const processes = 1 + nodes + spares;
  const ports: number[] = [];
  const linkPorts = shape.links === true ? Links.portsFor(processes) : 0;
  while (ports.length < processes + linkPorts) ports.push(await freePort());
  const names = [ROUTER, ...Array.from({ length: nodes + spares }, (_, at) => `n${at + 1}`)];
  const { hosts = () => HOST } = shape;
  const endpoints = names.map((name, at) => ({ name, address: `${hosts(name)}:${ports[at]}` }));
  const links =
    linkPorts === 0
      ? null
      : await Links.open(endpoints, everyWay(endpoints), ports.slice(names.length), shape.seed ?? 1);
  const dialled = (from: string, to: string): string =>
    links?.address(from, to) ?? endpoints.find(({ name }) => name === to)!.address;
  const others = (from: string): string[] =>
    links === null ? [] : names.filter((name) => name !== from && name !== ROUTER);
  const peers = (from: string): string[] =>
    others(from).flatMap((name) => ['--peer', `${name}=${dialled(from, name)}`]);
  const directory = await mkdtemp(join(tmpdir(), 'ringkeep-chaos-'));
  const holders = names.map((name) => ({ role: name === ROUTER ? 'router' : 'node', name }) as const);
  let authority: Authority | null = null;
  try {
    if (shape.secure === true) authority = await Authority.create(directory, holders);
  } catch (error) {
    links?.close();
    await rm(directory, { recursive: true, force: true });
    throw error;
  }
  const common = [...HTTP, ...(shape.hosts === undefined ? [] : ['--insecure']), ...certsFlags(authority)];
  const router = new ClusterProcess(ROUTER, endpoints[0]!.address, directory, [
    ...['router', ...common, '--initial-nodes', `${nodes}`, '--partitions', `${partitions}`],
    ...['--replication-factor', `${replicationFactor}`, ...peers(ROUTER), ...(shape.routerFlags ?? [])],
  ]);
  const members = names.slice(1).map((name, at) => {
    const router = dialled(name, ROUTER);
    const way = at < nodes ? ['--router', router] : ['--join', urlOf([router], authority)];
    const flags = ['node', ...common, '--id', name, ...way, ...peers(name)];
    return new ClusterProcess(name, endpoints[at + 1]!.address, directory, [
      ...flags,
      ...(shape.nodeFlags ?? []),
    ]);
  });
  return new ProcessCluster({
    ...{ directory, routers: [router], nodes: members.slice(0, nodes), spares: members.slice(nodes) },
    ...{ links, zones: null, replicationFactor, keep: shape.keep === true, authority },
  });
}
