/**
 * Computes a node's answer to `GET /readyz`: whether, as far as this node is concerned, another node may be stopped. It
 * uses only what the node already knows, so a probe causes no request to another process.
 */
import { partitionsText } from '../../admin/health/index.ts';
import { READY_LAG_MS } from '../../common/limits.ts';
import type { NodeCore } from '../core/index.ts';

/**
 * Returns why a node that is connected to the controller is not ready, or null if it is. It is ready if the controller
 * counts it as alive, and each of its voters leads or has caught up with its leader. `now` is on the core's clock.
 */
export function whyNotCaughtUp(core: NodeCore, now: number): string | null {
  const { nodeId } = core.options;
  const topology = core.topology();
  const isAlive = topology?.nodes.some(({ id, alive }) => id === nodeId && alive);
  if (topology === null || !isAlive || !core.isAdmittedBy(topology))
    return 'the node is not a live member yet';
  const behind = topology.records.filter(({ partition, voters, established }) => {
    const voter = voters.find(({ node }) => node === nodeId);
    if (voter === undefined) return false;
    const driver = core.replicas.drivers.get(partition);
    if (!established || driver?.replica.meta.replica !== voter.id || !driver.replica.usable) return true;
    if (driver.leadership) return !driver.leadership.leader.serving;
    return now - driver.follower.caughtUpAt > READY_LAG_MS;
  });
  if (behind.length === 0) return null;
  return `the node is behind, or there is no leader, in ${partitionsText(behind.map(({ partition }) => partition))}`;
}
