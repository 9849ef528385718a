/** Runs a directed test of the published SDK against a simulated cluster, on virtual time. */
import { Cluster, type ClusterOverrides, type ClusterShape, drawShape } from './cluster.ts';
import { isEstablished, runUntil } from './run.ts';
import { runTask, runVirtually } from './virtual-process.ts';
import { World } from './world.ts';

const SHAPE: Partial<ClusterShape> = {
  nodes: 3,
  replicationFactor: 3,
  partitions: 3,
  zones: 1,
  spares: 0,
  controllers: 1,
  transactions: true,
  datagrams: false,
  sessionWindowMs: 600_000,
  idempotencyMs: 600_000,
};

const LIKE_PRODUCTION: ClusterOverrides = {
  hasProductionWindows: true,
  hasProductionTimeouts: true,
  clockRate: 1,
  storeReadMs: 0.2,
  segmentBytes: 1_000_000,
  core: {
    walRetentionBytes: 100_000_000,
    checkpointBytes: 1_000_000,
    logCacheBytes: 1_000_000,
    appendEntriesMax: 2_048,
    appendBytesTarget: 1_000_000,
    scrubIntervalMs: 86_400_000,
  },
};

/** The differences from a healthy cluster of three nodes with the settings of production. */
export interface SdkTestOptions {
  readonly shape?: Partial<ClusterShape>;
  readonly overrides?: ClusterOverrides;
  /** The virtual time after which the test counts as hung. The default is 200 s. */
  readonly limitMs?: number;
}

/** Forms a cluster, and runs `body` in its world. `body` connects through `cluster.sdk`, and waits with ordinary timers. */
export function simulateSdk<R>(
  body: (cluster: Cluster) => Promise<R>,
  { shape, overrides, limitMs = 200_000 }: SdkTestOptions = {},
): Promise<R> {
  const world = new World(1);
  return runVirtually(world, () => {
    const core = { ...LIKE_PRODUCTION.core, ...overrides?.core };
    const settings = { ...LIKE_PRODUCTION, ...overrides, core };
    const cluster = new Cluster(world, drawShape(world, { ...SHAPE, ...shape }), settings);
    cluster.network.profile = { ...cluster.baseProfile, delayMsMax: 0.5 };
    for (const node of cluster.nodes) node.wallOffsetMs = 0;
    for (const server of [...cluster.nodes, ...cluster.controllers]) server.start();
    runUntil(cluster, 10_000, 'the cluster is formed', () => isEstablished(cluster));
    try {
      return runTask(world, limitMs, () => 'the test', body(cluster));
    } finally {
      for (const host of cluster.sdk.hosts) cluster.sdk.kill(host);
    }
  });
}
