/** Defines the linked clusters of a simulation, which are called *sites*, and the faults within them. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Scope } from '../../../src/link/stream/index.ts';
import { codeOf } from '../../model/world.ts';
import { isOutage } from '../../regions/workload.ts';
import { LinkChecks } from '../checks/link-checks.ts';
import type { Cluster, ClusterOverrides, ClusterShape } from '../cluster.ts';
import { FAULT_WEIGHTS, type FaultKind, Nemesis } from '../faults/nemesis.ts';
import { startFurtherCluster } from '../healthy-cluster.ts';
import type { World } from '../world.ts';

const POLL_MS = 20;
/** Anything that the links are waited for happens within this time. */
const PATIENCE_MS = 60_000;
const FAULT_PAUSE_MS_MAX = 2_000;
const CLOCK_AHEAD_MS_MAX = 2_000;

/** None of these destroys a replica, because a standby's partitions have only one while their versions are raised. */
const FAULTS: readonly FaultKind[] = [
  'crash',
  'pause',
  'drain',
  'diskFull',
  'slowDisk',
  'slowStore',
  'split',
  'isolate',
  'flap',
  'loss',
  'controller',
  'router',
  'store',
];

/** A cluster, and the name by which the operator knows it. */
export interface Site {
  readonly name: string;
  readonly cluster: Cluster;
}

/** Starts a further site. The clocks of its nodes differ by up to 2 s. */
export async function startSite(
  world: World,
  name: string,
  fixed: Partial<ClusterShape> = {},
  { core, ...others }: ClusterOverrides = {},
): Promise<Site> {
  const shape = { nodes: world.pick([1, 3]), partitions: world.pick([1, 2, 3]), ...fixed };
  const overrides = {
    segmentBytes: 32_768,
    moves: { bytesPerSecond: 2_000_000, lostAfterSeconds: 0 },
    core: { snapshotChunkBytes: 30_000, snapshotBytesPerSecond: 2_000_000, ...core },
    ...others,
  };
  const cluster = await startFurtherCluster(world, name, { shape, overrides });
  for (const node of cluster.nodes) node.wallOffsetMs = world.random.integer(CLOCK_AHEAD_MS_MAX);
  return { name, cluster };
}

/** Starts to check the steps that a site takes from any of `sites`. */
export function checkSteps({ cluster }: Site, scope: Scope, sites: readonly Site[]): LinkChecks {
  const clusters = new Map(sites.map((site) => [site.cluster.storedRecord!.clusterId, site.cluster]));
  return new LinkChecks(cluster, scope, (id) => clusters.get(id)!);
}

/** Returns whether a simulated fault or a change of roles explains an error. */
export function isCausedByFault(error: unknown): boolean {
  return isOutage(error) || /^(DISK_FULL|SHUTTING_DOWN|SESSION_EXPIRED)$/.test(codeOf(error) ?? '');
}

/** Fails the simulation at once, although a caller may catch the error. */
export function failNow(world: World, reason: string): never {
  const failure = world.failure(reason);
  void Promise.reject(failure);
  throw failure;
}

/** Resolves when `holds` returns true. Fails the simulation if that takes too long. */
export async function waitFor(
  world: World,
  goal: string,
  holds: () => boolean | Promise<boolean>,
): Promise<void> {
  for (const deadline = world.now + PATIENCE_MS; !(await holds()); await delay(POLL_MS))
    if (world.now >= deadline) failNow(world, `not within ${PATIENCE_MS} ms: ${goal}`);
}

/** Calls `inject` at random times until `end` has resolved. */
export async function repeatUntil(world: World, end: Promise<unknown>, inject: () => void): Promise<void> {
  const isDue = (): Promise<boolean> => delay(world.between(0, FAULT_PAUSE_MS_MAX), true);
  while (await Promise.race([end.then(() => false), isDue()])) inject();
}

/** Runs a nemesis in a site until `end` has resolved, and heals. */
export async function disturbSite({ cluster }: Site, end: Promise<unknown>): Promise<void> {
  const { world } = cluster;
  const nemesis = new Nemesis(cluster, FAULT_WEIGHTS);
  await repeatUntil(world, end, () =>
    nemesis.start([{ index: -1, atMs: 0, kind: world.pick(FAULTS), seed: world.random.integer(2 ** 32) }]),
  );
  nemesis.heal();
}

/** Delays the controllers' messages to one node for a while, so that it learns of a new role late. */
export function delayTopology({ cluster: { world, network, nodes, controllers } }: Site): void {
  const [node, delayMs] = [world.pick(nodes), world.between(300, 2_000)];
  const slowDown = (extraMs: number): void => {
    for (const { id } of controllers) network.slowDown(id, node.id, extraMs);
  };
  world.trace(`nemesis: ${node.id} learns the topology ${Math.round(delayMs)} ms late`);
  slowDown(delayMs);
  world.schedule(delayMs, () => slowDown(0));
}
