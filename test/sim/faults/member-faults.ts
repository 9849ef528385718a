/** Nodes that join and leave, another replication factor, and plans of moves that are asked for and aborted. */
import { RingkeepError } from '../../../src/common/errors.ts';
import type { Controller } from '../../../src/router/controller/controller.ts';
import type { Injection } from './injection.ts';

/** Controllers forget their commands when they crash, so the commands are repeated. */
const ATTEMPTS_MAX = 20;
const RETRY_MS = 100;

/**
 * An operator's command may be refused, because a store that was rolled back may lack the node or have fewer
 * nodes.
 */
function ignoreRejections(
  command: (core: Controller, now: number) => void,
): (core: Controller, now: number) => void {
  return (core, now) => {
    try {
      command(core, now);
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
    }
  };
}

/** Asks the controllers until one has stored it. */
function sendCommand(
  injection: Injection,
  command: (core: Controller, now: number) => void,
  isDone: () => boolean,
): void {
  let attemptsLeft = ATTEMPTS_MAX;
  const attempt = (): void => {
    if (isDone()) return;
    for (const each of injection.cluster.controllers) each.command(ignoreRejections(command));
    attemptsLeft -= 1;
    if (attemptsLeft > 0) injection.unlessHealed(RETRY_MS, attempt);
  };
  attempt();
}

/** Starts a node that was not there yet. */
export function join(injection: Injection): boolean {
  const { nodes, shape, world } = injection.cluster;
  const spare = nodes.slice(shape.nodes).find(({ running, boot }) => !running && boot === 0);
  if (spare === undefined) return false;
  world.trace(`${spare.id}: joins`);
  spare.start();
  return true;
}

/** Takes a node out, or one that leaves back in. Enough members stay for every voter. */
export function leave(injection: Injection): boolean {
  const { nodeRecords } = injection.cluster;
  const known = [...nodeRecords.values()];
  if (known.length === 0) return false;
  const { id, membership } = injection.pick(known);
  const next = membership === 'NODE_LEAVING' ? 'NODE_MEMBER' : 'NODE_LEAVING';
  const factor = injection.cluster.controller?.topology()?.replicationFactor ?? 0;
  const members = known.filter((node) => node.membership !== 'NODE_LEAVING').length;
  if (next === 'NODE_LEAVING' && (factor === 0 || members <= factor)) return false;
  injection.trace(`${id} becomes ${next}`);
  sendCommand(
    injection,
    (core, now) => core.moves.setMembership(now, id, next),
    () => nodeRecords.get(id)?.membership === next,
  );
  return true;
}

/** Asks for more or fewer voters per partition, but never too few to survive the faults of the nemesis. */
export function factor(injection: Injection): boolean {
  const { nodeRecords, shape } = injection.cluster;
  const current = injection.cluster.controller?.topology()?.replicationFactor ?? 0;
  const members = [...nodeRecords.values()].filter((node) => node.membership !== 'NODE_LEAVING').length;
  const least = Math.min(3, shape.replicationFactor);
  const factors = [least, least + 1, least + 2].filter(
    (candidate) => candidate !== current && candidate <= Math.min(5, members),
  );
  if (current === 0 || factors.length === 0) return false;
  const wanted = injection.pick(factors);
  injection.trace(`replication factor ${current} to ${wanted}`);
  sendCommand(
    injection,
    (core) => core.moves.configure({ replicationFactor: wanted }),
    () => injection.cluster.controller?.topology()?.replicationFactor === wanted,
  );
  return true;
}

/** Asks for a plan, or for the end of the one that runs. */
export function rebalance(injection: Injection): boolean {
  const abort = injection.chance(0.5);
  injection.trace(abort ? 'aborts the moves' : 'asks for moves');
  const accepted = injection.cluster.controllers.map((each) =>
    each.command((core) => (abort ? core.moves.abort() : core.moves.run())),
  );
  return accepted.includes(true);
}
