/**
 * Drains a node before a clean shutdown: hands its leaderships over to other nodes, answers pending requests
 * and takes a checkpoint.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { NodeCore } from '../core/index.ts';
import type { ControllerLinks } from './controller-links.ts';
import type { CoreRunner } from './core-runner.ts';

const POLL_MS = 20;
/**
 * The maximum time for the last step of a drain: pending commits, replies and the final checkpoint. It
 * applies even if the handovers have used up the grace period.
 */
const SETTLE_MS = 500;

/**
 * Checks whether any partition that this node has led during the drain still lacks a leader on another node.
 * `ledPartitions` tracks those partitions between calls. It is not enough that this node has stopped leading:
 * the controller still needs the reply to its Seal, or the handover becomes a failover.
 */
function isHandoverPending(core: NodeCore, ledPartitions: Set<number>): boolean {
  const { nodeId, boot } = core.options;
  for (const { partition, leader, voters } of core.topology()?.records ?? []) {
    const isLedHere = leader?.node === nodeId && leader.boot === boot;
    if (isLedHere && voters.some(({ node }) => node !== nodeId)) ledPartitions.add(partition);
    else if (leader !== null && !isLedHere) ledPartitions.delete(partition);
  }
  return ledPartitions.size > 0 || core.pendingHandoverCount() > 0;
}

/**
 * Drains the node. It waits for leadership handovers until `deadline` (wall-clock ms) at the latest, and then
 * up to SETTLE_MS for pending requests and a checkpoint.
 */
export async function drain(
  runner: CoreRunner,
  controllers: ControllerLinks,
  deadline: number,
): Promise<void> {
  const { core } = runner;
  runner.run(() => core.drain());
  controllers.heartbeat();
  const ledPartitions = new Set<number>();
  while (isHandoverPending(core, ledPartitions) && controllers.attached && Date.now() < deadline)
    await delay(POLL_MS);
  // Some partitions may still be led here, because there is no controller or no other voter. Let their
  // pending writes commit and answer the waiting clients.
  runner.run(() => core.pauseLeaderships());
  const settleDeadline = Date.now() + SETTLE_MS;
  while (!core.isSettled && Date.now() < settleDeadline) await delay(POLL_MS);
  runner.run(() => core.checkpointBeforeStop());
  while (core.isCheckpointing && Date.now() < settleDeadline) await delay(POLL_MS);
}
