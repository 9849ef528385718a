/**
 * A cluster that runs already and belongs to somebody else, as a chaos run sees it: by its status, and by those of its processes that
 * are of this machine.
 * INVARIANT: nothing of it is started or stopped for good: what is paused is continued whatever happens to this process, and what is
 * ended is only ended where faults that do so were asked for.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { ClusterEndpoint } from '#src/cli/shared/index.ts';
import type { AccessOptions } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import type { NodeRecord, Topology } from '#src/common/topology.ts';
import { formatAddress, parseClusterUrl } from '#src/wire/dial/index.ts';
import {
  type Connector,
  makeHello,
  type ReplicaReport,
  type ScrubCall,
  type ScrubReply,
  type StatusReply,
} from '#src/wire/protocol/index.ts';
import { findHealthProblem } from './health.ts';
import {
  findProcess,
  isSameProcess,
  type LocalProcess,
  type ProcessKind,
  signalIfSame,
} from './local-process.ts';
import { eventually } from './process.ts';
import type { ChaosCluster, Member } from './target.ts';
import { ResumeWatchdog } from './watchdog.ts';

const STATUS_TIMEOUT_MS = 2_000;
/** Whoever watches over a process starts it again within this, ms. */
const RESTART_TIMEOUT_MS = 60_000;
const POLL_MS = 100;
/** A process that has just begun may not listen yet. */
const LOOKUPS_MAX = 20;

/** The parts of a router's figures that matter here. */
interface RouterIdentity {
  readonly id: string;
  readonly pid: number;
  readonly mode: string;
}

/** One process of a running cluster. */
export class ExternalMember implements Member {
  readonly name: string;
  readonly kind: ProcessKind;
  address: string;
  /** Names its present life: another one, another process. */
  startId = '';
  /** Why it cannot be signalled; empty: it can. */
  missing = 'it is not known';
  /** A fault of this run has ended its last life. */
  isExitExpected = false;
  /** Nobody has started it again. */
  lost = false;
  #local: LocalProcess | null = null;
  #lookups = 0;

  constructor(name: string, kind: ProcessKind, address: string) {
    this.name = name;
    this.kind = kind;
    this.address = address;
  }

  /** Takes in what the cluster tells of it. */
  async update(startId: string, pid: number, addresses: readonly string[]): Promise<void> {
    if (startId !== this.startId) this.#lookups = 0;
    // What has once been found and is gone has ended: its pid in what the cluster tells is out of date.
    else if (this.missing === '' || this.#lookups >= LOOKUPS_MAX) return;
    this.#lookups += 1;
    const found = await findProcess({ kind: this.kind, id: this.name, pid, addresses });
    this.#local = 'process' in found ? found.process : null;
    this.missing = 'process' in found ? '' : found.missing;
    this.startId = startId;
    this.lost = false;
  }

  /** Its process, as long as that is the one which was found; null: it is not of this machine, or has ended. */
  get process(): LocalProcess | null {
    return this.#local !== null && isSameProcess(this.#local) ? this.#local : null;
  }

  get pid(): number {
    return this.process?.pid ?? 0;
  }

  get running(): boolean {
    return this.process !== null;
  }
}

/** See the top of this file. */
export class ExternalCluster implements ChaosCluster {
  readonly url: string;
  readonly access: AccessOptions;
  readonly router: ExternalMember;
  readonly nodes: readonly ExternalMember[];
  /** Routers that the URL names. */
  readonly addresses: readonly string[];
  readonly logs = null;
  readonly nodeAddresses: readonly string[];
  readonly isSingleMachine: boolean;
  readonly #clusterId: string;
  readonly #connector: Connector;
  #guard: ResumeWatchdog | null = null;

  private constructor(
    { url, access }: Pick<ClusterEndpoint, 'url' | 'access'>,
    addresses: readonly string[],
    discovery: Discovery,
  ) {
    this.url = url;
    this.access = access;
    this.#connector = discovery.connector;
    this.addresses = addresses;
    this.#clusterId = discovery.topology.clusterId;
    this.router = discovery.router;
    this.nodes = discovery.nodes;
    this.nodeAddresses = discovery.reached
      ? discovery.topology.nodes.map(({ clientAddress }) => clientAddress)
      : [];
    this.isSingleMachine = [discovery.router, ...discovery.nodes].every(({ running }) => running);
  }

  /**
   * Finds a cluster and its processes. Rejects with RingkeepError: UNAVAILABLE where nobody answers, INVALID_ARGUMENT where no router
   * does, NOT_READY before the cluster is formed.
   */
  static async attach({ url, access, connector }: ClusterEndpoint): Promise<ExternalCluster> {
    const addresses = parseClusterUrl(url).map(formatAddress);
    const { status, address } = await fetchRouterStatus(connector, addresses, '');
    const { topology } = status;
    if (topology === null || topology.partitions === 0 || topology.records.length === 0)
      throw new RingkeepError('NOT_READY', `the cluster at ${address} is not formed yet`);
    const identity = parseRouterIdentity(status)!;
    const router = new ExternalMember(identity.id, 'router', address);
    await router.update(`${identity.pid}`, identity.pid, [address]);
    const nodes = topology.nodes.map(
      ({ id, clientAddress }) => new ExternalMember(id, 'node', clientAddress),
    );
    const reached = await Promise.all(
      topology.nodes.map((record) =>
        fetchNodeStatus(connector, record, topology.clusterId).catch(() => null),
      ),
    );
    for (const [at, record] of topology.nodes.entries()) await updateNode(nodes[at]!, record);
    const found = { connector, topology, router, nodes, reached: reached.every((reply) => reply !== null) };
    return new ExternalCluster({ url, access }, addresses, found);
  }

  get processes(): readonly ExternalMember[] {
    return this.nodeAddresses.length === 0 ? [this.router] : [this.router, ...this.nodes];
  }

  async status(): Promise<StatusReply> {
    return (await fetchRouterStatus(this.#connector, this.addresses, this.#clusterId)).status;
  }

  async topology(): Promise<Topology> {
    const { topology } = await this.status();
    if (topology === null) throw new RingkeepError('NOT_READY', 'there is no topology');
    return topology;
  }

  /** Begins a scrub of all partitions, or tells how one stands. */
  scrub(request: ScrubCall): Promise<ScrubReply> {
    const hello = makeHello({ role: 'client', clusterId: this.#clusterId });
    return this.#connector.scrub(this.router.address, hello, request, STATUS_TIMEOUT_MS);
  }

  /** Takes in which processes there are now. */
  async refresh(): Promise<Topology> {
    const { status, address } = await fetchRouterStatus(this.#connector, this.addresses, this.#clusterId);
    const identity = parseRouterIdentity(status)!;
    await this.router.update(`${identity.pid}`, identity.pid, [address]);
    const { topology } = status;
    if (topology === null) throw new RingkeepError('NOT_READY', 'there is no topology');
    for (const record of topology.nodes) {
      const node = this.nodes.find(({ name }) => name === record.id);
      if (node !== undefined) await updateNode(node, record);
    }
    return topology;
  }

  /**
   * Resolves with true when every node is alive and every replica whole. Rejects with RingkeepError NOT_READY once it is known that a
   * process which this run has ended does not come back.
   */
  async checkHealth(missing: (text: string) => null): Promise<true | null> {
    let topology: Topology;
    try {
      topology = await this.refresh();
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      this.#failIfLost();
      return missing(error.message);
    }
    this.#failIfLost();
    const dead = topology.nodes.filter(({ alive }) => !alive);
    if (dead.length > 0) return missing(dead.map(({ id, reason }) => `${id} is dead: ${reason}`).join('; '));
    const exited = this.nodes.filter(({ missing: reason, running }) => reason === '' && !running);
    if (exited.length > 0) return missing(`ended: ${exited.map(({ name }) => name).join(', ')}`);
    const boots = new Map(topology.nodes.map(({ id, boot }) => [id, boot]));
    const reports = this.nodeAddresses.length === 0 ? null : await this.#reports(topology);
    const problem = findHealthProblem(topology, boots, reports);
    return problem === null ? true : missing(problem);
  }

  async #reports(topology: Topology): Promise<Map<string, ReplicaReport>> {
    const replies = await Promise.all(
      topology.nodes.map((record) =>
        fetchNodeStatus(this.#connector, record, this.#clusterId).catch(() => null),
      ),
    );
    return new Map(
      replies.flatMap((reply) => reply?.replicas ?? []).map((report) => [report.replica, report]),
    );
  }

  #failIfLost(): void {
    const lost = [this.router, ...this.nodes].filter((member) => member.lost);
    if (lost.length === 0) return;
    const names = lost.map(({ name }) => name).join(', ');
    throw new RingkeepError(
      'NOT_READY',
      `a fault terminated ${names}, and no supervisor restart followed within ` +
        `${RESTART_TIMEOUT_MS / 1_000} s`,
    );
  }

  /**
   * Stops a process, of which it is sure before that it will be continued. Resolves with what continues it. Rejects with RingkeepError
   * NOT_READY if it is not there.
   */
  async pause(member: ExternalMember): Promise<{ readonly process: LocalProcess; resume(): void }> {
    const { process } = member;
    if (process === null)
      throw new RingkeepError('NOT_READY', `${member.name}: ${member.missing || 'ended'}`);
    this.#guard ??= new ResumeWatchdog();
    await this.#guard.watch(process);
    if (!signalIfSame(process, 'SIGSTOP'))
      throw new RingkeepError('NOT_READY', `${member.name} has already exited`);
    return { process, resume: () => void signalIfSame(process, 'SIGCONT') };
  }

  /** Sends a signal that ends a process. Returns the process. Throws RingkeepError NOT_READY if it is not there. */
  kill(member: ExternalMember, signal: 'SIGKILL' | 'SIGTERM'): LocalProcess {
    const { process } = member;
    if (process === null || !signalIfSame(process, signal))
      throw new RingkeepError('NOT_READY', `${member.name}: ${member.missing || 'ended'}`);
    member.isExitExpected = true;
    return process;
  }

  /** Resolves when a process that was ended runs again in another life than `former`, or is known as lost. */
  async waitForRestart(member: ExternalMember, formerStartId: string): Promise<void> {
    try {
      await eventually(
        `a restart of ${member.name}`,
        async (missing) => {
          await this.refresh().catch(() => null);
          await delay(POLL_MS);
          return member.startId !== formerStartId ? true : missing(`run ${member.startId}`);
        },
        RESTART_TIMEOUT_MS,
      );
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      member.lost = true;
    }
  }

  /** What is still stopped by this run is continued. */
  release(): void {
    this.#guard?.release();
    this.#guard = null;
  }
}

/** What was found where a cluster answers. */
interface Discovery {
  readonly connector: Connector;
  readonly topology: Topology;
  readonly router: ExternalMember;
  readonly nodes: readonly ExternalMember[];
  /** Every node answers at the address that clients are told. */
  readonly reached: boolean;
}

function updateNode(node: ExternalMember, record: NodeRecord): Promise<void> {
  node.address = record.clientAddress;
  return node.update(record.run, record.pid, [record.address, record.clientAddress]);
}

function fetchNodeStatus(
  connector: Connector,
  { id, clientAddress }: NodeRecord,
  clusterId: string,
): Promise<StatusReply> {
  const hello = makeHello({ role: 'client', clusterId, expectedNode: id });
  return connector.adminStatus(clientAddress, hello, STATUS_TIMEOUT_MS);
}

/** Returns what a router tells of itself; null: it is none. */
function parseRouterIdentity({ json }: StatusReply): RouterIdentity | null {
  const identity = json === '' ? {} : (JSON.parse(json) as Partial<RouterIdentity>);
  return identity.mode === undefined ? null : (identity as RouterIdentity);
}

/** Asks one router after the other for its status. Rejects with the last RingkeepError. */
async function fetchRouterStatus(
  connector: Connector,
  addresses: readonly string[],
  clusterId: string,
): Promise<{ readonly status: StatusReply; readonly address: string }> {
  let failure: unknown;
  for (const address of addresses) {
    try {
      const hello = makeHello({ role: 'client', clusterId });
      const status = await connector.adminStatus(address, hello, STATUS_TIMEOUT_MS);
      if (parseRouterIdentity(status) !== null) return { status, address };
      failure = new RingkeepError('INVALID_ARGUMENT', `${address} is a node; name the router`);
    } catch (error) {
      failure = error;
    }
  }
  throw failure;
}
