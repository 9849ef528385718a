/**
 * A cluster of the run's own: it is started, its processes are ended and started again by the run alone, and nothing of it is left.
 */
import type { Grant } from '#src/common/access/index.ts';
import {
  CertificateRenewer,
  type ClusterSize,
  type Comparison,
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

/** Nodes that may join. */
const SPARES = 2;
/** All replicas have to be equal within this after the load has ended, ms. */
const CONVERGE_TIMEOUT_MS = 60_000;

const MIB = 1024 * 1024;
/**
 * A run writes little: what else comes with GiB of data comes in it all the time, checkpoints, tables, and snapshots for who has been
 * away for longer than the log reaches back.
 */
const NODE_FLAGS = [
  ...['--checkpoint-bytes', `${MIB}`, '--wal-segment-bytes', `${MIB}`, '--wal-retention-bytes', `${2 * MIB}`],
  ...['--scrub-bytes-per-second', `${64 * MIB}`],
];

/** All that the workloads need: the keys of one keyspace, and to salt some of them. */
const GRANTS: readonly Grant[] = [
  { rights: ['read', 'write', 'watch'], keyspace: '', prefix: '' },
  ...[HOT_PREFIX, SALTED_COUNTER_PREFIX].map(
    (name): Grant => ({ rights: ['administer'], keyspace: '', prefix: `${name}-` }),
  ),
];

/** What of a run's own cluster may be chosen. */
export interface ManagedTargetOptions extends ClusterSize {
  readonly seed: number;
  /** Keeps the data and the logs. */
  readonly keep: boolean;
  /** In three zones, with two routers and etcd. */
  readonly etcd?: boolean;
  /** There, a fault is to cut clients off. */
  readonly cutsClients?: boolean;
  /** With TLS, a user for the workloads, and certificates that are renewed. */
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
    const members = () => [...cluster.processes.filter(({ ready }) => ready), ...cluster.etcd];
    this.#renewer = new CertificateRenewer(cluster.ca, members);
  }

  async stopRenewals(): Promise<RenewalStats | null> {
    return this.#renewer?.stop() ?? null;
  }

  heal(): void {
    this.cluster.links?.heal();
  }

  async compare(keys: Iterable<string>): Promise<Comparison> {
    return {
      problems: await compareReplicas(this.cluster, this.size.partitions, CONVERGE_TIMEOUT_MS, keys),
      uncompared: 0,
    };
  }

  async tearDown(broken: boolean): Promise<string> {
    // They write into the directory that is about to go.
    await this.stopRenewals().catch(() => {});
    await this.cluster.stop({ keep: this.#keep || broken });
    if (this.#keep || !broken) return '';
    for (const process of [...this.cluster.processes, ...this.cluster.etcd]) await process.wipe();
    return `the logs of its processes are in ${this.directory}`;
  }
}

/** Prepares a cluster of the run's own, with a proxy in the place of every link. `end` of what it resolves with stops it. */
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
  for (const process of [...cluster.processes, ...cluster.spares])
    process.wrapLaunch(({ file, args, env }) => ({ file, args: ['--import', STALL_HOOK, ...args], env }));
  return new ManagedTarget(cluster, options);
}
