/** What a node does before it stops in good order: its leaderships go to others, who waits is answered, and a checkpoint is made. */
import { setTimeout as delay } from 'node:timers/promises';
import type { NodeCore } from '../core/index.ts';
import type { ControllerLinks } from './controller-links.ts';
import type { CoreRunner } from './core-runner.ts';

const POLL_MS = 20;
/** Longest wait for commits, answers and the checkpoint at the end, also when the grace was used up by waiting for a successor. */
const SETTLE_MS = 500;

/**
 * Whether a partition that was `led` here, since this was first asked, has no leader elsewhere yet. Not leading any more
 * is not enough: the controller still needs the answer to its Seal, or the hand-over becomes a failover.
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

/** Hands over until the wall time `until` at most. */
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
  // What nobody has taken over (no controller, no other voter): let it commit, and answer those who wait.
  runner.run(() => core.pauseLeaderships());
  const settleDeadline = Date.now() + SETTLE_MS;
  while (!core.isSettled && Date.now() < settleDeadline) await delay(POLL_MS);
  runner.run(() => core.checkpointBeforeStop());
  while (core.isCheckpointing && Date.now() < settleDeadline) await delay(POLL_MS);
}
