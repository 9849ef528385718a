/**
 * Starts clusters with the settings of production and without the seed's features: that of a directed test, and further ones
 * in a running world, such as a standby or the target of a restore. Each has its own network, ghost logs and checks.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { Cluster, type ClusterOverrides, type ClusterShape, drawShape } from './cluster.ts';
import type { World } from './world.ts';

const FORMATION_MS = 10_000;
const POLL_MS = 20;

const SHAPE: Partial<ClusterShape> = {
  nodes: 3,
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
export interface HealthyOptions {
  readonly shape?: Partial<ClusterShape>;
  readonly overrides?: ClusterOverrides;
}

/** A cluster beside the first one of its world. */
export interface FurtherCluster extends Cluster {
  /** Kills its clients, and drops all its events from now on. */
  stop(): void;
}

/** Starts a cluster, and resolves when every partition has a leader. It works only within `runVirtually`. */
export async function startHealthyCluster(
  world: World,
  { shape, overrides }: HealthyOptions = {},
): Promise<Cluster> {
  const core = { ...LIKE_PRODUCTION.core, ...overrides?.core };
  const replicationFactor = Math.min(3, shape?.nodes ?? 3);
  const drawn = drawShape(world, { ...SHAPE, replicationFactor, ...shape });
  const cluster = new Cluster(world, drawn, { ...LIKE_PRODUCTION, ...overrides, core });
  const { nodes, controllers } = cluster;
  cluster.network.profile = { ...cluster.baseProfile, delayMsMax: 0.5 };
  for (const node of nodes) node.wallOffsetMs = 0;
  for (const server of [...nodes, ...controllers]) server.start();
  const deadline = world.now + FORMATION_MS;
  while (!cluster.isEstablished) {
    world.check(world.now < deadline, () => `the cluster is not formed within ${FORMATION_MS} ms`);
    await delay(POLL_MS);
  }
  return cluster;
}

/** Starts a further cluster, whose trace lines and failures begin with `name`. `{ shape: { nodes: 1 } }` is the cheapest. */
export async function startFurtherCluster(
  world: World,
  name: string,
  options?: HealthyOptions,
): Promise<FurtherCluster> {
  const { part, end } = world.openPart(name);
  const cluster = await startHealthyCluster(part, options);
  const stop = (): void => {
    for (const host of cluster.sdk.hosts) cluster.sdk.kill(host);
    end();
  };
  return Object.assign(cluster, { stop });
}
