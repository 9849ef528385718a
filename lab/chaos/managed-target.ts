/**
 * The `Target` (cluster under test) for a cluster that the chaos run manages itself. The run starts the
 * cluster, is the only one to stop and restart its processes, and removes it at the end.
 */
import type { Grant } from '#src/access/policy/index.ts';
import {
  CertificateRenewer,
  type ClusterSize,
  type Comparison,
  eventually,
  ManagedRecovery,
  type ProcessCluster,
  prepareProcesses,
  prepareZonedCluster,
  type RenewalStats,
  type Target,
} from './cluster/index.ts';
import { compareReplicas } from './compare-replicas.ts';
import { STALL_HOOK } from './faults/index.ts';
import { HOT_PREFIX, SALTED_COUNTER_PREFIX } from './workload/index.ts';

/** The number of spare nodes that can join during membership faults. */
const SPARES = 2;
/** All replicas must converge within this time after the load has ended, in ms. */
const CONVERGE_TIMEOUT_MS = 60_000;

const MIB = 1024 * 1024;
/**
 * A chaos run writes little data. These small size limits make checkpoints, LevelDB table files and snapshots
 * for lagging replicas happen constantly, as they otherwise would only with GiB of data.
 */
const NODE_FLAGS = [
  ...['--checkpoint-bytes', `${MIB}`, '--wal-segment-bytes', `${MIB}`, '--wal-retention-bytes', `${2 * MIB}`],
  ...['--scrub-bytes-per-second', `${64 * MIB}`],
];

/**
 * The minimal grants of the workloads: access to the keys of one keyspace, and the right to salt some of
 * them.
 */
const GRANTS: readonly Grant[] = [
  { rights: ['read', 'write', 'watch'], keyspace: '', prefix: '' },
  ...[HOT_PREFIX, SALTED_COUNTER_PREFIX].map(
    (name): Grant => ({ rights: ['administer'], keyspace: '', prefix: `${name}-` }),
  ),
];

/** The minimal grants for snapshots. They belong to a second user, so that the first is no administrator. */
const SNAPSHOT_GRANTS: readonly Grant[] = [
  { rights: ['administer'], keyspace: null, prefix: '' },
  { rights: ['read'], keyspace: '', prefix: '' },
];

/** The options of a cluster that the chaos run starts itself. */
export interface ManagedTargetOptions extends ClusterSize {
  readonly seed: number;
  /** If true, the data directories and logs are kept after the run. */
  readonly keep: boolean;
  /** If true, the cluster has three zones, two routers and etcd. */
  readonly etcd?: boolean;
  /**
   * True if a fault will cut clients off, so that they must connect through proxies. Used only with `etcd`.
   */
  readonly cutsClients?: boolean;
  /** If true, the cluster uses TLS, a dedicated user for the workloads, and certificate renewal. */
  readonly secure?: boolean;
}

class ManagedTarget implements Target<ProcessCluster> {
  readonly cluster: ProcessCluster;
  readonly recovery: ManagedRecovery;
  readonly size: ClusterSize;
  readonly keyspace = '';
  readonly directory: string;
  readonly #keep: boolean;
  #renewer: CertificateRenewer | null = null;

  constructor(cluster: ProcessCluster, { nodes, partitions, replicationFactor, keep }: ManagedTargetOptions) {
    this.cluster = cluster;
    this.recovery = new ManagedRecovery(cluster);
    this.size = { nodes, partitions, replicationFactor };
    this.directory = cluster.directory;
    this.#keep = keep;
  }

  async start(): Promise<void> {
    const { cluster } = this;
    await cluster.start();
    await cluster.whenHealthy();
    if (cluster.ca === null) return;
    await cluster.ca.createWorkloadUser(cluster.router.address, GRANTS);
    await cluster.ca.createSnapshotUser(cluster.router.address, SNAPSHOT_GRANTS);
    const members = () => [...cluster.processes.filter(({ ready }) => ready), ...cluster.etcd];
    this.#renewer = new CertificateRenewer(cluster.ca, members);
  }

  async stopRenewals(): Promise<RenewalStats | null> {
    return this.#renewer?.stop() ?? null;
  }

  heal(): void {
    this.cluster.links?.heal();
    // The cluster must not be blamed for a fault whose own `undo` hangs.
    for (const process of this.cluster.processes) {
      process.isKeptDown = false;
      process.signal('SIGCONT');
      void process.detachTracer?.();
    }
  }

  async compare(keys: Iterable<string>): Promise<Comparison> {
    const { partitions } = await eventually('the topology', (notYet) =>
      this.cluster.topology().catch((error: unknown) => notYet(String(error))),
    );
    return {
      problems: await compareReplicas(
        this.cluster,
        partitions,
        CONVERGE_TIMEOUT_MS,
        keys,
        this.size.partitions,
      ),
      uncompared: 0,
    };
  }

  async tearDown(broken: boolean): Promise<string> {
    // Stop the certificate renewals first, because they write into the cluster directory that is about to be
    // removed.
    await this.stopRenewals().catch(() => {});
    await this.cluster.stop({ keep: this.#keep || broken });
    if (this.#keep || !broken) return '';
    for (const process of [...this.cluster.processes, ...this.cluster.etcd]) await process.wipe();
    return `the logs of its processes are in ${this.directory}`;
  }
}

/**
 * Prepares a temporary cluster with fault-injecting proxies between its servers, without starting it. Call
 * `tearDown` on the result to stop and remove it.
 */
export async function createManagedTarget(options: ManagedTargetOptions): Promise<Target<ProcessCluster>> {
  const { nodes, partitions, replicationFactor, seed } = options;
  const { keep, cutsClients = false, secure = false } = options;
  const clusterOptions = {
    nodes,
    spares: SPARES,
    partitions,
    replicationFactor,
    links: true,
    seed,
    keep,
    secure,
    nodeFlags: NODE_FLAGS,
  };
  const cluster = await (options.etcd === true
    ? prepareZonedCluster({ ...clusterOptions, cutsClients })
    : prepareProcesses(clusterOptions));
  for (const process of [...cluster.processes, ...cluster.spares]) {
    // A terminal sends Ctrl-C to a whole process group, and the final checks need the servers.
    process.isDetached = true;
    process.wrapLaunch(({ file, args, env }) => ({ file, args: ['--import', STALL_HOOK, ...args], env }));
  }
  return new ManagedTarget(cluster, options);
}
