/**
 * The calls of administration at a router. What only the controller knows or decides is passed on to it, once: so any router will do.
 */
import { RingkeepError } from '../common/errors.ts';
import type { RouterRecord, Topology } from '../common/topology.ts';
import {
  type AdminHandler,
  type Connector,
  type Hello,
  type HotReply,
  messageWithoutCode,
  type Peer,
  type Security,
  type StatusReply,
} from '../wire/protocol/index.ts';
import type { ControllerStatus } from './controller/index.ts';
import type { TopologySource } from './election/index.ts';
import type { ProxyStats } from './proxy/index.ts';
import type { AddressProblem, ClusterScrubs, ControllerShell, NodeProtocol } from './shell/index.ts';

/** `StatusReply.json` of a router. */
export interface RouterStats extends LocalRouterStats {
  readonly mode: ControllerStatus['mode'];
  /** What the controller waits for, or that there is none; empty when nothing is waited for. */
  readonly waitingFor: string;
  /** Partitions that are not served, and why. */
  readonly unavailable: readonly { partition: number; phase: string; reason: string }[];
  readonly nodes: ControllerStatus['nodes'];
  /** The highest protocol versions that nodes have said they speak. */
  readonly protocols: readonly NodeProtocol[];
  /** Nodes that are not where they say. */
  readonly addressTroubles: readonly AddressProblem[];
  /** All routers. None of them is the controller if none has answered this one. */
  readonly routers: readonly RouterRecord[];
}

/** What every router tells of itself. */
export interface LocalRouterStats {
  readonly id: string;
  readonly pid: number;
  /** Of the package. */
  readonly version: string;
  /** The highest protocol version that this process speaks. */
  readonly protocol: number;
  /** Where it has the topology from, as `--topology` says it, and what keeps it from there; empty: nothing. */
  readonly store: string;
  readonly storeTrouble: string;
  /** Absent: plain text on loopback. */
  readonly security?: Security | undefined;
  readonly proxy: ProxyStats;
  readonly watchers: number;
}

/** What the calls work with. */
export interface AdminSources {
  readonly connector: Connector;
  readonly topologySource: TopologySource;
  readonly scrubs: ClusterScrubs;
  /** The controller, if it is here. */
  shell(): ControllerShell | null;
  /** Else where it is asked; undefined: none is known. */
  controllerAddress(): string | undefined;
  hello(): Hello;
  topology(): Topology | null;
  /** The controller's, or what stands for it here. */
  controllerStatus(): ControllerStatus;
  routers(): readonly RouterRecord[];
  addressProblems(): readonly AddressProblem[];
  localStats(): LocalRouterStats;
  hot(limit: number): Promise<HotReply>;
}

/** A status is wanted most when something is wrong: the controller is not waited for long. */
const STATUS_TIMEOUT_MS = 1_000;
export const COMMAND_TIMEOUT_MS = 10_000;
const MOVE_TIMEOUT_MS = 60_000;
const NO_CONTROLLER_RETRY_MS = 500;

function localStatus(sources: AdminSources): StatusReply {
  const shell = sources.shell();
  const { mode, waitingFor, partitions, nodes } = sources.controllerStatus();
  const stats: RouterStats = {
    ...sources.localStats(),
    mode,
    waitingFor,
    unavailable: partitions
      .filter(({ unavailable }) => unavailable !== '')
      .map(({ partition, phase, unavailable }) => ({ partition, phase, reason: unavailable })),
    nodes,
    protocols: shell?.nodeProtocols() ?? [],
    addressTroubles: sources.addressProblems(),
    routers: sources.routers(),
  };
  const json = JSON.stringify(stats);
  return {
    topology: sources.topology(),
    nodes: shell?.nodeStatuses() ?? [],
    replicas: shell?.leaderReports() ?? [],
    json,
  };
}

/** A follower may follow a router that is not the controller, and that one may think the same of it. */
function forwardAddress(sources: AdminSources, peer: Peer | null): string | undefined {
  return peer?.hello.role === 'router' ? undefined : sources.controllerAddress();
}

/** Has something done by the controller, here or there; `peer` null: for this router itself. Rejects with RingkeepError NOT_READY without one. */
export async function runOnController<T>(
  sources: AdminSources,
  peer: Peer | null,
  local: (shell: ControllerShell) => T | Promise<T>,
  remote: (address: string) => Promise<T>,
): Promise<T> {
  const shell = sources.shell();
  if (shell !== null) return local(shell);
  const noController = (reason: string) =>
    new RingkeepError('NOT_READY', `there is no controller at present; ${reason}`, 'not_applied', {
      retryAfterMs: NO_CONTROLLER_RETRY_MS,
    });
  const address = forwardAddress(sources, peer);
  if (address === undefined) throw noController(`waiting for ${sources.controllerStatus().waitingFor}`);
  return remote(address).catch((error: RingkeepError) => {
    if (error.code !== 'UNAVAILABLE') throw error;
    const text = `the controller at ${address} does not answer: ${messageWithoutCode(error)}`;
    throw new RingkeepError('NOT_READY', text, error.outcome, { retryAfterMs: NO_CONTROLLER_RETRY_MS });
  });
}

/** Returns the handlers. */
export function createAdminHandlers(sources: AdminSources): AdminHandler {
  const { connector, topologySource, hello } = sources;
  return {
    status: async (peer) => {
      const address = sources.shell() === null ? forwardAddress(sources, peer) : undefined;
      const reply =
        address && (await connector.adminStatus(address, hello(), STATUS_TIMEOUT_MS).catch(() => null));
      if (!reply) return localStatus(sources);
      return {
        ...reply,
        json: JSON.stringify({ ...JSON.parse(reply.json || '{}'), ...sources.localStats() }),
      };
    },
    hashPartition: async () => {
      throw new RingkeepError('INVALID_ARGUMENT', 'a router holds no rows: ask the nodes');
    },
    setAck: (peer, change) =>
      runOnController(
        sources,
        peer,
        (shell) => shell.setAck(change),
        (at) => connector.setAck(at, hello(), change, COMMAND_TIMEOUT_MS),
      ),
    moves: (peer, request) =>
      runOnController(
        sources,
        peer,
        (shell) => shell.moves(request),
        (at) => connector.moves(at, hello(), request, COMMAND_TIMEOUT_MS),
      ),
    hot: (_peer, limit) => sources.hot(limit),
    scrub: (peer, request) =>
      runOnController(
        sources,
        peer,
        () => sources.scrubs.handle(request),
        (at) => connector.scrub(at, hello(), request, COMMAND_TIMEOUT_MS),
      ),
    moveTopology: (peer, move) =>
      topologySource.isMoving
        ? topologySource.move(move)
        : runOnController(
            sources,
            peer,
            () => topologySource.move(move),
            (at) => connector.moveTopology(at, hello(), move, MOVE_TIMEOUT_MS),
          ),
  };
}
