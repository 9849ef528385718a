/**
 * The cluster under test: one that runs already, or a throw-away one that the command starts as `ringkeep up --ephemeral` does
 * and ends again. Tells where its processes are, and kills or pauses a node of its own.
 * INVARIANT: only processes that were started here get signals.
 */
import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { type StatusSummary, summarizeStatus } from '#src/cli/admin/status-summary.ts';
import { type ClusterEndpoint, callCluster, plainEndpoint, statusAt } from '#src/cli/shared/index.ts';
import { Cluster } from '#src/cli/up/cluster.ts';
import { type Layout, openLayout, type RequestedShape } from '#src/cli/up/layout.ts';
import type { AccessOptions } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { formatAddress, isLoopback, parseAddress, parseClusterUrl } from '#src/wire/dial/index.ts';
import { type Connector, makeHello, type StatusReply } from '#src/wire/protocol/index.ts';
import { monotonicMs } from '../load/monotonic.ts';
import type { Workload } from '../workload/workload.ts';
import type { Server } from './sampler.ts';
import { adminReach, createUser } from './user.ts';

/** Something that a process of a spawned cluster did. */
export interface ProcessEvent {
  readonly node: string;
  readonly event: 'ended' | 'restarted';
  /** Monotonic, in ms. */
  readonly at: number;
  readonly reason: string;
}

export type NodeSignal = 'SIGKILL' | 'SIGSTOP' | 'SIGCONT';

/** A cluster as the benchmark sees it. */
export interface ClusterUnderTest {
  /** Without credentials. */
  readonly url: string;
  /** How it is asked about itself. */
  readonly reach: ClusterEndpoint;
  /** Resolves with what the clients of a workload connect with. A spawned cluster makes a user for the first one. */
  accessFor(workload: Workload): Promise<AccessOptions>;
  /** Whether it ends with the command. */
  readonly spawned: boolean;
  /** Where a spawned cluster keeps its data; null for others. */
  readonly dataDirectory: string | null;
  servers(): readonly Server[];
  status(): Promise<StatusSummary>;
  /** What its processes did, oldest first. */
  readonly events: readonly ProcessEvent[];
  /** Kills, pauses or continues a node; returns the time. @throws RingkeepError INVALID_ARGUMENT if it is not of this cluster */
  signal(node: string, signal: NodeSignal): number;
  /** Resolves when every node runs and every partition has a leader. Rejects with NOT_READY. */
  waitUntilHealthy(): Promise<void>;
  stop(): Promise<void>;
}

const START_MS = 120_000;
const POLL_MS = 100;
const STATUS_MS = 3_000;

/** Resolves with as much of a status as every user is told. */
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

/** Who measures need not be an administrator. */
function fetchStatus(reach: ClusterEndpoint): Promise<StatusReply> {
  const options = { url: reach.url, reach, timeout: STATUS_MS, json: false };
  return callCluster(options, (address, timeoutMs, connector) =>
    statusAt(address, timeoutMs, connector).catch((error: RingkeepError) =>
      error.code === 'PERMISSION_DENIED' ? topologyAt(address, connector) : Promise.reject(error),
    ),
  );
}

async function pollUntilHealthy(reach: ClusterEndpoint): Promise<void> {
  const until = monotonicMs() + START_MS;
  for (;;) {
    const { nodes, partitions } = summarizeStatus(await fetchStatus(reach));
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

/** A pid that another machine, or another container, has told is that of something else here. */
function isRingkeep(pid: number): boolean {
  try {
    return /ringkeep/.test(readFileSync(`/proc/${pid}/cmdline`, 'utf8'));
  } catch {
    return false;
  }
}

/** Returns the server processes of this machine, by what the cluster says of itself. */
export function localServers(status: StatusReply, url: string): Server[] {
  const nodes = (status.topology?.nodes ?? []).filter(
    ({ address, pid, alive }) => alive && isLocalAddress(address) && isRingkeep(pid),
  );
  const servers: Server[] = nodes.map(({ id, pid }) => ({ name: id, pid, metricsUrl: null }));
  const { pid } = (status.json === '' ? {} : JSON.parse(status.json)) as { pid?: number };
  const address = formatAddress(parseClusterUrl(url)[0]!);
  if (pid !== undefined && isLocalAddress(address) && isRingkeep(pid)) {
    servers.push({ name: 'router', pid, metricsUrl: null });
  }
  return servers;
}

/** Returns a cluster that runs already, whose clients connect with `access`. Rejects with RingkeepError UNAVAILABLE. */
export async function attachCluster(
  reach: ClusterEndpoint,
  named: readonly Server[],
  access = reach.access,
): Promise<ClusterUnderTest> {
  const { url } = reach;
  const scraped = named.map((server) => ({ ...server, access: reach.access }));
  const servers = [...localServers(await fetchStatus(reach), url), ...scraped];
  return {
    url,
    reach,
    accessFor: async () => access,
    spawned: false,
    dataDirectory: null,
    events: [],
    servers: () => servers,
    status: async () => summarizeStatus(await fetchStatus(reach)),
    waitUntilHealthy: () => pollUntilHealthy(reach),
    signal: (node) => {
      throw new RingkeepError('INVALID_ARGUMENT', `${node} is not part of a spawned cluster`);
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
  reach = plainEndpoint('');

  constructor(layout: Layout, nodeArgs: readonly string[]) {
    const recordEvent = (node: string, event: ProcessEvent['event'], reason: string) =>
      this.events.push({ node, event, at: monotonicMs(), reason });
    this.#layout = layout;
    this.#cluster = new Cluster(
      layout,
      { port: 0, logLevel: undefined, startMs: START_MS, ack: undefined, nodeArgs },
      {
        ended: (name, _pid, reason) => void recordEvent(name, 'ended', reason),
        restarted: (name, ready, reason) => {
          this.#addServer({ ...ready, id: name });
          recordEvent(name, 'restarted', reason);
        },
        joined: (name, ready) => this.#addServer({ ...ready, id: name }),
        left: (name) => void this.#servers.delete(name),
        failed: (name, reason) => void recordEvent(name, 'ended', reason),
      },
    );
  }

  get url(): string {
    return this.reach.url;
  }

  async accessFor(workload: Workload): Promise<AccessOptions> {
    if (!this.#layout.secure) return {};
    this.#access ??= createUser(this.reach, workload);
    return this.#access;
  }

  get dataDirectory(): string {
    return this.#layout.directory;
  }

  async start(): Promise<void> {
    const { url, nodes, routers } = await this.#cluster.start();
    this.reach = this.#layout.secure ? adminReach(this.#layout.directory, url) : plainEndpoint(url);
    for (const process of [...nodes, ...routers]) this.#addServer(process);
  }

  servers(): readonly Server[] {
    return [...this.#servers.values()];
  }

  async status(): Promise<StatusSummary> {
    return summarizeStatus(await fetchStatus(this.reach));
  }

  waitUntilHealthy(): Promise<void> {
    return pollUntilHealthy(this.reach);
  }

  signal(node: string, signal: NodeSignal): number {
    const pid = this.#servers.get(node)?.pid ?? null;
    if (pid === null) throw new RingkeepError('INVALID_ARGUMENT', `there is no node ${node} here`);
    const at = monotonicMs();
    process.kill(pid, signal);
    return at;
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
    this.#servers.set(id, { name: id, pid, metricsUrl, access: this.reach.access });
  }
}

/**
 * Starts a throw-away cluster; resolves when it takes writes. Rejects with what prevents it, `stopped` included, and leaves
 * nothing then, but for a `directory` that is given: it is empty before, and its owner removes it.
 */
export async function spawnCluster(
  shape: RequestedShape,
  stopped: AbortSignal,
  directory: string | null = null,
  nodeArgs: readonly string[] = [],
): Promise<ClusterUnderTest> {
  const cluster = new SpawnedCluster(await openLayout(directory, shape), nodeArgs);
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
