/**
 * Runs a real cluster inside a test, with fault injection and a controllable clock. Start one with
 * {@link startCluster}. Recipes are in docs/develop/testing.md.
 *
 * @module ringkeep/testing
 */
/// <reference types="node" preserve="true" />
import type { ClusterOptions, TestCluster } from './api.ts';
import { LocalCluster } from './cluster.ts';
import { checkOptions } from './options.ts';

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

export { RingkeepError } from '../common/errors.ts';
export type { ClusterOptions, LossOptions, TestCluster, TestNode } from './api.ts';
