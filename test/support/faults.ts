/**
 * Injects faults of lab/chaos/faults/ into real clusters under load, one at a time. Each must show its effect
 * and is then undone, and the cluster must recover. At the end the whole history is checked.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { ProcessCluster } from '../../lab/chaos/cluster/process-cluster.ts';
import type { ActiveFault, FaultDriver } from '../../lab/chaos/faults/fault.ts';
import { createRandom } from '../../src/common/random.ts';
import { Load, type LoadOptions } from './generators/load.ts';
import { requireFault } from './programs.ts';

/** Declares a test of a fault. It fails at once if `missing` says why the fault cannot be injected here. */
export function faultTest(
  missing: string | null,
  name: string,
  run: () => Promise<void>,
  timeout = 120_000,
): void {
  it(name, { timeout }, () => {
    requireFault(missing);
    return run();
  });
}

/** The faults to inject into a cluster. */
export interface FaultOptions {
  readonly seed?: number;
  /** How long the fault stays in effect after it is confirmed, ms. */
  readonly holdMs?: number;
  /** Done while it is on. */
  readonly during?: (fault: ActiveFault) => Promise<void>;
}

/** Injects a fault, waits for its proof, undoes it and waits until every replica is whole. Returns the proof. */
export async function injectAndRecover(
  cluster: ProcessCluster,
  driver: FaultDriver,
  options: FaultOptions = {},
): Promise<string> {
  const { seed = 1, holdMs = 1_500, during } = options;
  const map = { basePartitions: 6, partitions: 6 };
  const context = { cluster, random: createRandom(seed), holdMs, map, kinds: [driver.kind], keyspace: '' };
  requireFault(driver.unsupportedReason(cluster));
  const fault = await driver.inject(context);
  let proof: string;
  try {
    proof = await fault.confirmed;
    await during?.(fault);
    await delay(holdMs);
  } finally {
    await fault.undo();
  }
  // Undoing is idempotent, because an interrupted run does it again.
  await fault.undo();
  const begun = performance.now();
  await cluster.start();
  await cluster.whenHealthy();
  const recoveryMs = Math.round(performance.now() - begun);
  console.log(`${driver.kind} on ${fault.target}: ${proof}; whole after ${recoveryMs} ms`);
  return proof;
}

/** Runs `act` under load, judges everything, and returns the load. */
export async function underLoad(
  cluster: ProcessCluster,
  partitions: number,
  act: (load: Load) => Promise<void>,
  options: Partial<LoadOptions> = {},
): Promise<Load> {
  const { url, nodeAddresses: direct } = cluster;
  const load = new Load({ url, direct, partitions, writers: 6, readers: 2, ...options });
  await load.start();
  try {
    await act(load);
  } finally {
    await load.stop();
  }
  await load.verify();
  console.log(load.summary());
  expect(load.violations).toEqual([]);
  expect(load.writes).toBeGreaterThan(0);
  return load;
}
