/**
 * Represents the cluster under test: either an existing cluster, or a temporary one that the benchmark starts
 * like `ringkeep up --ephemeral` and stops afterwards. It locates the server processes, and gives access
 * to the faults of a local cluster.
 * INVARIANT: signals are sent only to processes that were started here.
 */

import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { buildModel, parseStatus } from '#src/admin/model/index.ts';
import { type StatusSummary, summarizeStatus } from '#src/cli/admin/status-summary.ts';
import { anonymousEndpoint, type ClusterEndpoint, callCluster, statusAt } from '#src/cli/base/index.ts';
import type { AccessOptions } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import type { FaultControl } from '#src/common/faults/local-faults.ts';
import { Cluster } from '#src/local-cluster/cluster.ts';
import { findFaultControl } from '#src/local-cluster/faults/index.ts';
import { type Layout, openLayout } from '#src/local-cluster/layout.ts';
import type { RequestedShape } from '#src/local-cluster/settings.ts';
import { formatAddress, isLoopback, parseAddress, parseClusterUrl } from '#src/wire/dial/index.ts';
import { type Connector, makeHello, type StatusReply } from '#src/wire/protocol/index.ts';
import { monotonicMs } from '../load/monotonic.ts';
import type { Workload } from '../workload/workload.ts';
import type { Server } from './sampler.ts';
import { adminEndpoint, createUser } from './user.ts';

/** Additional command-line flags for the servers of a spawned cluster. */
export interface ServerArgs {
  readonly nodeArgs?: readonly string[];
  readonly routerArgs?: readonly string[];
}

/** The exit or restart of a process in a spawned cluster. */
export interface ProcessEvent {
  readonly node: string;
  readonly event: 'ended' | 'restarted';
  /** The time of the event, in monotonic ms. */
  readonly at: number;
  readonly reason: string;
}

export type NodeSignal = 'SIGSTOP' | 'SIGCONT';

/** The interface through which the benchmark inspects and controls a cluster. */
export interface ClusterUnderTest {
  /** The cluster's URL, without credentials. */
  readonly url: string;
  /** The endpoint and credentials for status and administrative requests. */
  readonly endpoint: ClusterEndpoint;
  /**
   * Resolves with the credentials for a workload's clients. A secure cluster that the benchmark started
   * creates a user on the first call and reuses it afterwards.
   */
  accessFor(workload: Workload): Promise<AccessOptions>;
  /** Whether the benchmark started this cluster and will stop it. */
  readonly spawned: boolean;
  /** The data directory of a spawned cluster. Null for an existing cluster. */
  readonly dataDirectory: string | null;
  servers(): readonly Server[];
  status(): Promise<StatusSummary>;
  /** The exits and restarts of the cluster's processes, oldest first. */
  readonly events: readonly ProcessEvent[];
  /** Resolves with the control of the cluster's faults. Rejects with INVALID_ARGUMENT unless the cluster is local. */
  faults(): Promise<FaultControl>;
  /**
   * Pauses or resumes a node, and returns the time of the signal in monotonic ms.
   * @throws RingkeepError INVALID_ARGUMENT unless the node belongs to a spawned cluster
   */
  signal(node: string, signal: NodeSignal): number;
  /**
   * Ends a node or router with a signal, and resolves when its next process listens.
   * Rejects with INVALID_ARGUMENT unless it belongs to a spawned cluster, and with NOT_READY on timeout.
   */
  restart(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<void>;
  /**
   * Resolves when every node is alive and every partition has a leader. Rejects with NOT_READY on timeout.
   */
  waitUntilHealthy(): Promise<void>;
  stop(): Promise<void>;
}

const START_TIMEOUT_MS = 120_000;
const POLL_MS = 100;
const STATUS_TIMEOUT_MS = 3_000;

/** Resolves with a cluster status that contains only the topology, which every user is allowed to read. */
function topologyAt(address: string, connector: Connector): Promise<StatusReply> {
  return new Promise((resolve, reject) => {
    const watch = connector.watchTopology(address, makeHello({ role: 'client' }), {
      onTopology: (topology) => {
        resolve({ topology, nodes: [], replicas: [], json: '' });
        watch.close();
      },
      onEnd: reject,
    });
  });
}

/** Fetches the cluster's status. Falls back to the topology if the user lacks administrator rights. */
function fetchStatus(endpoint: ClusterEndpoint, connectTimeout?: number): Promise<StatusReply> {
  const options = {
    url: endpoint.url,
    endpoint,
    timeout: STATUS_TIMEOUT_MS,
    json: false,
    ...(connectTimeout !== undefined && { connectTimeout }),
  };
  return callCluster(options, (address, timeoutMs, connector) =>
    statusAt(address, timeoutMs, connector).catch((error: RingkeepError) =>
      error.code === 'PERMISSION_DENIED' ? topologyAt(address, connector) : Promise.reject(error),
    ),
  );
}

async function fetchSummary(endpoint: ClusterEndpoint): Promise<StatusSummary> {
  return summarizeStatus(buildModel(await fetchStatus(endpoint), {}, Date.now()));
}

async function pollUntilHealthy(endpoint: ClusterEndpoint): Promise<void> {
  const until = monotonicMs() + START_TIMEOUT_MS;
  for (;;) {
    const { nodes, partitions } = await fetchSummary(endpoint);
    const allAlive = nodes.length > 0 && nodes.every(({ alive }) => alive) && partitions.length > 0;
    if (allAlive && partitions.every(({ established, reason }) => established && reason === '')) return;
    if (monotonicMs() > until) throw new RingkeepError('NOT_READY', 'the cluster did not recover in time');
    await delay(POLL_MS);
  }
}

function isLocalAddress(address: string): boolean {
  const { host } = parseAddress(address);
  const own = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  return isLoopback(host) || own.some((candidate) => candidate.address === host);
}

/**
 * Returns whether a local pid is a Ringkeep process. A pid reported from another machine or container may
 * belong to an unrelated process here.
 */
function isRingkeep(pid: number): boolean {
  try {
    return /ringkeep/.test(readFileSync(`/proc/${pid}/cmdline`, 'utf8'));
  } catch {
    return false;
  }
}

/** Returns the servers in the cluster's status that run on this machine. */
export function localServers(status: StatusReply, url: string): Server[] {
  const nodes = (status.topology?.nodes ?? []).filter(
    ({ address, pid, alive }) => alive && isLocalAddress(address) && isRingkeep(pid),
  );
  const servers: Server[] = nodes.map(({ id, pid }) => ({ name: id, pid, metricsUrl: null }));
  const { pid } = parseStatus(status);
  const address = formatAddress(parseClusterUrl(url)[0]!);
  if (pid !== undefined && isLocalAddress(address) && isRingkeep(pid)) {
    servers.push({ name: 'router', pid, metricsUrl: null });
  }
  return servers;
}

/**
 * Attaches to an existing cluster. The workload's clients will connect with `access`. Rejects with
 * RingkeepError UNAVAILABLE if the cluster cannot be reached.
 */
export async function attachCluster(
  endpoint: ClusterEndpoint,
  access = endpoint.access,
  connectTimeoutMs?: number,
): Promise<ClusterUnderTest> {
  const { url } = endpoint;
  const status = await fetchStatus(endpoint, connectTimeoutMs);
  const servers = localServers(status, url);
  return {
    url,
    endpoint,
    accessFor: async () => access,
    spawned: false,
    dataDirectory: null,
    events: [],
    servers: () => servers,
    status: () => fetchSummary(endpoint),
    waitUntilHealthy: () => pollUntilHealthy(endpoint),
    faults: async () => {
      const control = await findFaultControl(status);
      if (control !== null) return control;
      throw new RingkeepError(
        'INVALID_ARGUMENT',
        `a fault needs a cluster that \`ringkeep up\` runs on this machine, and ${url} is none; use --spawn`,
      );
    },
    signal: (node) => {
      throw new RingkeepError('INVALID_ARGUMENT', `${node} is not part of a spawned cluster`);
    },
    restart: async (name) => {
      throw new RingkeepError('INVALID_ARGUMENT', `${name} is not part of a spawned cluster`);
    },
    stop: async () => {},
  };
}

class SpawnedCluster implements ClusterUnderTest {
  readonly spawned = true;
  readonly events: ProcessEvent[] = [];
  readonly #layout: Layout;
  readonly #cluster: Cluster;
  readonly #servers = new Map<string, Server>();
  #stopping: Promise<void> | null = null;
  #access: Promise<AccessOptions> | null = null;
  endpoint = anonymousEndpoint('');

  constructor(layout: Layout, args: ServerArgs) {
    const recordEvent = (node: string, event: ProcessEvent['event'], reason: string) =>
      this.events.push({ node, event, at: monotonicMs(), reason });
    this.#layout = layout;
    this.#cluster = new Cluster(
      layout,
      { port: 0, logLevel: undefined, startMs: START_TIMEOUT_MS, ack: undefined, ...args },
      {
        ended: (name, _pid, { reason }) => void recordEvent(name, 'ended', reason),
        restarted: (name, ready, reason) => {
          this.#addServer({ ...ready, id: name });
          recordEvent(name, 'restarted', reason);
        },
        joined: (name, ready) => this.#addServer({ ...ready, id: name }),
        // Only a malformed scale request causes a warning, and a benchmark writes none.
        warn: () => {},
        left: (name) => void this.#servers.delete(name),
        failed: (name, reason) => void recordEvent(name, 'ended', reason),
      },
    );
  }

  get url(): string {
    return this.endpoint.url;
  }

  async accessFor(workload: Workload): Promise<AccessOptions> {
    if (!this.#layout.secure) return {};
    this.#access ??= createUser(this.endpoint, workload);
    return this.#access;
  }

  get dataDirectory(): string {
    return this.#layout.directory;
  }

  async start(): Promise<void> {
    const { url, nodes, routers } = await this.#cluster.start();
    this.endpoint = this.#layout.secure ? adminEndpoint(this.#layout.directory, url) : anonymousEndpoint(url);
    for (const process of [...nodes, ...routers]) this.#addServer(process);
  }

  servers(): readonly Server[] {
    return [...this.#servers.values()];
  }

  async status(): Promise<StatusSummary> {
    return fetchSummary(this.endpoint);
  }

  waitUntilHealthy(): Promise<void> {
    return pollUntilHealthy(this.endpoint);
  }

  async faults(): Promise<FaultControl> {
    return this.#cluster.faults;
  }

  signal(node: string, signal: NodeJS.Signals): number {
    const pid = this.#servers.get(node)?.pid ?? null;
    if (pid === null) throw new RingkeepError('INVALID_ARGUMENT', `the spawned cluster has no node ${node}`);
    const at = monotonicMs();
    process.kill(pid, signal);
    return at;
  }

  async restart(name: string, signal: NodeJS.Signals): Promise<void> {
    const before = this.#servers.get(name);
    const until = this.signal(name, signal) + START_TIMEOUT_MS;
    while (this.#servers.get(name) === before) {
      if (this.#stopping !== null || monotonicMs() > until)
        throw new RingkeepError('NOT_READY', `${name} did not start again`);
      await delay(POLL_MS);
    }
  }

  stop(): Promise<void> {
    this.#stopping ??= this.#cluster.stop().then(() => this.#layout.close());
    return this.#stopping;
  }

  #addServer({
    id,
    pid,
    http,
  }: {
    readonly id: string;
    readonly pid: number;
    readonly http: string | null;
  }): void {
    const metricsUrl = http === null ? null : `http${this.#layout.secure ? 's' : ''}://${http}/metrics`;
    this.#servers.set(id, { name: id, pid, metricsUrl, access: this.endpoint.access });
  }
}

/**
 * Starts a temporary cluster and resolves when it accepts writes. If the start fails or `stopped` is aborted,
 * it cleans up and rejects. A given `directory` must be empty, and the caller must remove it.
 */
export async function spawnCluster(
  shape: RequestedShape,
  stopped: AbortSignal,
  directory: string | null = null,
  args: ServerArgs = {},
): Promise<ClusterUnderTest> {
  const cluster = new SpawnedCluster(await openLayout(directory, shape), args);
  stopped.addEventListener('abort', () => void cluster.stop(), { once: true });
  try {
    stopped.throwIfAborted();
    await cluster.start();
    return cluster;
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}
