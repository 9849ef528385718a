/**
 * Decides which routers this router follows while it is not the controller, and which status it reports in
 * the meantime. Pure: `router.ts` supplies the state and opens the connections.
 */
import type { RouterRecord } from '../common/topology.ts';
import type { ControllerStatus } from './controller/index.ts';
import type { TopologyLocation } from './election/index.ts';

/** The state of a router's topology source. */
export interface SourceState {
  readonly location: TopologyLocation;
  /** The routers that etcd listed last; empty without etcd. */
  readonly registeredRouters: readonly RouterRecord[];
  /** The error that keeps the router from reading etcd, or null. */
  readonly lastError: Error | null;
}

/** Returns the routers that etcd lists, or those of the topology if that list is empty or may be stale. */
export function knownRouters(
  { registeredRouters, lastError }: SourceState,
  topologyRouters: readonly RouterRecord[],
): readonly RouterRecord[] {
  return registeredRouters.length > 0 && lastError === null ? registeredRouters : topologyRouters;
}

/**
 * Returns the addresses from which router `selfId` receives the topology while it is not the controller: the
 * configured routers, or with etcd the controller. `addressOf` gives the address to dial for a known router.
 */
export function addressesToFollow(
  selfId: string,
  source: SourceState,
  topologyRouters: readonly RouterRecord[],
  addressOf: (router: RouterRecord) => string,
): string[] {
  const { location } = source;
  if (location.kind === 'embedded') return [];
  if (location.kind === 'router') return [...location.addresses];
  const others = knownRouters(source, topologyRouters).filter(
    ({ id, controller }) => controller && id !== selfId,
  );
  return others.map((router) => addressOf(router));
}

/** Returns the status of a router that runs no controller. It names what the router is waiting for. */
export function statusWithoutController(state: {
  /** Empty until the router has received a topology. */
  readonly clusterId: string;
  /** Whether this router is migrating the topology. */
  readonly isMoving: boolean;
  /** Why the topology store or the followed router is unreachable; empty if it is reachable. */
  readonly problem: string;
}): ControllerStatus {
  const { clusterId, isMoving, problem } = state;
  const awaited = isMoving ? 'the end of the move of the topology' : 'a controller';
  const mode = clusterId === '' ? 'waiting' : 'active';
  return {
    mode,
    waitingFor: problem === '' ? awaited : `${awaited} (${problem})`,
    partitions: [],
    nodes: [],
  };
}
