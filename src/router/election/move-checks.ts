/** What speaks against a move of the topology, as far as the router knows without asking etcd. */
import { RingkeepError } from '../../common/errors.ts';
import type { RouterRecord } from '../../common/topology.ts';
import type { ControllerShell } from '../shell/index.ts';
import type { TopologyLocation } from './topology-location.ts';

/** Whether two places are one: an etcd may be named by some of its members. */
export function sameLocation(one: TopologyLocation, other: TopologyLocation): boolean {
  if (one.kind !== 'etcd' || other.kind !== 'etcd') return one.kind === other.kind;
  return (
    one.url.prefix === other.url.prefix &&
    one.url.members.some((member) => other.url.members.includes(member))
  );
}

/** @throws RingkeepError INVALID_ARGUMENT where this router cannot make this move at all */
export function checkMove(
  from: TopologyLocation,
  to: TopologyLocation,
  self: RouterRecord,
  directory: string | null,
): void {
  const refuse = (text: string): never => {
    throw new RingkeepError('INVALID_ARGUMENT', text);
  };
  if (to.kind === 'router') refuse('the topology moves to `embedded` or to etcd://HOST:PORT');
  if (from.kind === to.kind) refuse('the topology is in another etcd: move it to `embedded` first');
  if (directory === null) refuse(`the controller, ${self.id}, has no directory for it: start it with --data`);
  if (self.address === '')
    refuse(`other routers cannot be told where ${self.id} is: start it with --advertise HOST:PORT`);
}

/** Returns why the controller must not stop now, and whether that passes within seconds as a rule; null: it may. */
export function obstacleToMove(shell: ControllerShell | null): { text: string; isTransient: boolean } | null {
  if (shell === null) return { text: 'this router is not the controller any more', isTransient: false };
  const plan = shell.moveStatus()?.state;
  if (plan === 'running' || plan === 'aborting')
    return {
      text: 'replicas are being moved: wait for that, or run `ringkeep rebalance --abort`',
      isTransient: false,
    };
  const busy = shell.status().partitions.find(({ phase }) => phase !== 'established');
  if (busy === undefined) return null;
  return {
    text: `partition ${busy.partition} is ${busy.phase}${busy.unavailable && `: ${busy.unavailable}`}`,
    isTransient: true,
  };
}
