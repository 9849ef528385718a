/**
 * Runs a real cluster inside a test, with fault injection and a controllable clock. Start one with
 * {@link startCluster}. Recipes are in docs/develop/testing.md.
 *
 * @module ringkeep/testing
 */
/// <reference types="node" preserve="true" />
import type { ClusterOptions, TestCluster } from './api.ts';
import { LocalCluster } from './cluster.ts';
import type { TestRegionLinks, TestStandbyLink } from './link-api.ts';
import { checkCluster } from './link-services.ts';
import { checkOptions } from './options.ts';
import { RegionLinks } from './region-links.ts';
import { StandbyLink } from './standby-link.ts';

/**
 * Starts a router and its nodes in this process, on free loopback ports. Resolves when every partition
 * accepts writes. Rejects with RingkeepError INVALID_ARGUMENT if an option is invalid.
 *
 * @example
 * import { startCluster } from 'ringkeep/testing';
 *
 * const cluster = await startCluster({ nodes: 3 });
 * try {
 *   const db = cluster.connect();
 *   await cluster.leaderOf('a').kill();
 *   await db.put('a', 1);
 * } finally {
 *   await cluster.close();
 * }
 */
export async function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  const origin: { stack?: string } = {};
  Error.captureStackTrace(origin, startCluster);
  const cluster = new LocalCluster(checkOptions(options), origin);
  await cluster.start();
  return cluster;
}

/**
 * Makes an empty test cluster the standby of another one, and runs their service in this process. Resolves when the standby
 * has all data. Rejects with RingkeepError INVALID_ARGUMENT if it is not empty.
 *
 * @example
 * import { linkStandby, startCluster } from 'ringkeep/testing';
 *
 * const [eu, us] = [await startCluster(), await startCluster()];
 * try {
 *   const link = await linkStandby(eu, us);
 *   await link.cut();
 *   await eu.connect().put('a', 1);
 *   await link.promote();
 *   console.log(await link.rejoin()); // the put
 * } finally {
 *   await Promise.all([eu.close(), us.close()]);
 * }
 */
export async function linkStandby(primary: TestCluster, standby: TestCluster): Promise<TestStandbyLink> {
  return StandbyLink.start(checkCluster(primary), checkCluster(standby));
}

/**
 * Makes test clusters the regions of these names, and runs their services in this process, so that they share keyspaces. One
 * cluster is enough to use `db.shared`. Rejects with RingkeepError INVALID_ARGUMENT if a name is not valid.
 *
 * @example
 * import { linkRegions, startCluster } from 'ringkeep/testing';
 *
 * const [eu, us] = [await startCluster(), await startCluster()];
 * try {
 *   const links = await linkRegions({ eu, us });
 *   await links.cut();
 *   await eu.connect().shared('site').add('views');
 *   await links.heal();
 *   console.log(await us.connect().shared('site').total('views')); // 1
 * } finally {
 *   await Promise.all([eu.close(), us.close()]);
 * }
 */
export function linkRegions(regions: Readonly<Record<string, TestCluster>>): Promise<TestRegionLinks> {
  return RegionLinks.start(regions);
}

export { RingkeepError } from '../common/errors.ts';
export type { ClusterOptions, LossOptions, TestCluster, TestNode } from './api.ts';
export type { TestLostWrite, TestRegionLinks, TestStandbyLink } from './link-api.ts';
