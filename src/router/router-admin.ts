/**
 * The calls of administration at a router. What only the controller knows or decides is passed on to it, once: so any router will do.
 */
import { RingkeepError } from '../common/errors.ts';
import type { RouterRecord, Topology } from '../common/topology.ts';
import {
  type AdminHandler,
  type Connector,
  describe,
  type Hello,
  type HotReply,
  type Peer,
  type Security,
  type StatusReply,
} from '../wire/protocol/index.ts';
import type { ControllerStatus } from './controller/index.ts';
import type { ProxyStats } from './proxy/index.ts';
import type { Seat } from './seat/index.ts';
import type { AddressTrouble, ClusterScrubs, ControllerShell, NodeProtocol } from './shell/index.ts';

/** `StatusReply.json` of a router. */
export interface RouterFigures extends OwnFigures {
  readonly mode: ControllerStatus['mode'];
  /** What the controller waits for, or that there is none; empty when nothing is waited for. */
  readonly waitingFor: string;
  /** Partitions that are not served, and why. */
  readonly unavailable: readonly { partition: number; phase: string; reason: string }[];
  readonly nodes: ControllerStatus['nodes'];
  /** The highest protocol versions that nodes have said they speak. */
  readonly protocols: readonly NodeProtocol[];
  /** Nodes that are not where they say. */
  readonly addressTroubles: readonly AddressTrouble[];
  /** All routers. None of them is the controller if none has answered this one. */
  readonly routers: readonly RouterRecord[];
}

/** What every router tells of itself. */
export interface OwnFigures {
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
  readonly seat: Seat;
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
  addressTroubles(): readonly AddressTrouble[];
  own(): OwnFigures;
  hot(limit: number): Promise<HotReply>;
}

/** A status is wanted most when something is wrong: the controller is not waited for long. */
const STATUS_MS = 1_000;
export const ORDER_MS = 10_000;
const MOVE_MS = 60_000;
const NO_CONTROLLER_RETRY_MS = 500;

function ownStatus(sources: AdminSources): StatusReply {
  const shell = sources.shell();
  const { mode, waitingFor, partitions, nodes } = sources.controllerStatus();
  const figures: RouterFigures = {
    ...sources.own(),
    mode,
    waitingFor,
    unavailable: partitions
      .filter(({ unavailable }) => unavailable !== '')
      .map(({ partition, phase, unavailable }) => ({ partition, phase, reason: unavailable })),
    nodes,
    protocols: shell?.nodeProtocols() ?? [],
    addressTroubles: sources.addressTroubles(),
    routers: sources.routers(),
  };
  const json = JSON.stringify(figures);
  return {
    topology: sources.topology(),
    nodes: shell?.nodeStatuses() ?? [],
    replicas: shell?.leaderReports() ?? [],
    json,
  };
}

/** A follower may follow a router that is not the controller, and that one may think the same of it. */
function passesOn(sources: AdminSources, peer: Peer | null): string | undefined {
  return peer?.hello.role === 'router' ? undefined : sources.controllerAddress();
}

/** Has something done by the controller, here or there; `peer` null: for this router itself. Rejects with RingkeepError NOT_READY without one. */
export async function atController<T>(
  sources: AdminSources,
  peer: Peer | null,
  here: (shell: ControllerShell) => T | Promise<T>,
  there: (address: string) => Promise<T>,
): Promise<T> {
  const shell = sources.shell();
  if (shell !== null) return here(shell);
  const none = (why: string) =>
    new RingkeepError('NOT_READY', `there is no controller at present; ${why}`, 'not_applied', {
      retryAfterMs: NO_CONTROLLER_RETRY_MS,
    });
  const address = passesOn(sources, peer);
  if (address === undefined) throw none(`waiting for ${sources.controllerStatus().waitingFor}`);
  return there(address).catch((error: RingkeepError) => {
    if (error.code !== 'UNAVAILABLE') throw error;
    const text = `the controller at ${address} does not answer: ${describe(error)}`;
    throw new RingkeepError('NOT_READY', text, error.outcome, { retryAfterMs: NO_CONTROLLER_RETRY_MS });
  });
}

/** Returns the handlers. */
export function routerAdmin(sources: AdminSources): AdminHandler {
  const { connector, seat, hello } = sources;
  return {
    status: async (peer) => {
      const address = sources.shell() === null ? passesOn(sources, peer) : undefined;
      const told = address && (await connector.adminStatus(address, hello(), STATUS_MS).catch(() => null));
      if (!told) return ownStatus(sources);
      return { ...told, json: JSON.stringify({ ...JSON.parse(told.json || '{}'), ...sources.own() }) };
    },
    hashPartition: async () => {
      throw new RingkeepError('INVALID_ARGUMENT', 'a router holds no rows: ask the nodes');
    },
    setAck: (peer, change) =>
      atController(
        sources,
        peer,
        (shell) => shell.setAck(change),
        (at) => connector.setAck(at, hello(), change, ORDER_MS),
      ),
    moves: (peer, request) =>
      atController(
        sources,
        peer,
        (shell) => shell.moves(request),
        (at) => connector.moves(at, hello(), request, ORDER_MS),
      ),
    hot: (_peer, limit) => sources.hot(limit),
    scrub: (peer, order) =>
      atController(
        sources,
        peer,
        () => sources.scrubs.answer(order),
        (at) => connector.scrub(at, hello(), order, ORDER_MS),
      ),
    moveTopology: (peer, move) =>
      seat.isMoving
        ? seat.move(move)
        : atController(
            sources,
            peer,
            () => seat.move(move),
            (at) => connector.moveTopology(at, hello(), move, MOVE_MS),
          ),
  };
}
