/**
 * The common shapes of network splits. This file only chooses which processes cannot reach each other. The
 * cut itself is made in splits.ts (with proxies) or kernel-links.ts (with packet filters).
 */

import { quorumSize } from '#src/common/topology.ts';
import { allDirections, type Direction } from '../cluster/index.ts';
import {
  ALWAYS_SUPPORTED,
  type FaultContext,
  type FaultDriver,
  missingPeers,
  pickNode,
  pickSome,
} from './fault.ts';

/** A concrete network split, chosen for one fault. */
export interface Split {
  /** A human-readable description of the split. */
  readonly target: string;
  /** The nodes that can neither reach nor be reached by a quorum of nodes. */
  readonly cutOff: readonly string[];
  /** The directions in which traffic is blocked. */
  readonly directions: readonly Direction[];
}

type SplitContext = Pick<FaultContext, 'cluster' | 'random'>;

/** A type of network split, with a function that chooses a concrete split of that type. */
export interface SplitShape extends Pick<FaultDriver, 'kind' | 'text' | 'unsupportedReason'> {
  choose(context: SplitContext): Promise<Split>;
}

/** Returns every direction between two processes of a cluster. */
export function clusterDirections({ cluster }: Pick<FaultContext, 'cluster'>): Direction[] {
  return allDirections(cluster.processes);
}

/** Returns the directions between a process and all others. */
export function directionsAround(context: Pick<FaultContext, 'cluster'>, name: string): Direction[] {
  return clusterDirections(context).filter(({ from, to }) => from === name || to === name);
}

/**
 * Returns the directions of traffic between processes on different sides of a network split. A process that
 * is on no side stays connected to all others.
 */
function directionsBetween(context: SplitContext, sides: readonly (readonly string[])[]): Direction[] {
  const sideOf = (name: string): number => sides.findIndex((side) => side.includes(name));
  return clusterDirections(context).filter(({ from, to }) => {
    const [one, other] = [sideOf(from), sideOf(to)];
    return one >= 0 && other >= 0 && one !== other;
  });
}

function routersOf({ cluster }: SplitContext): string[] {
  return cluster.routers.map(({ name }) => name);
}

function splitIntoSides(context: SplitContext, sides: readonly (readonly string[])[]): Split {
  const { cluster } = context;
  // A side with fewer nodes than the quorum size cannot have a quorum of any partition.
  const quorum = quorumSize(cluster.replicationFactor);
  const nodesOf = (side: readonly string[]): string[] =>
    side.filter((name) => !routersOf(context).includes(name));
  const cutOff = sides.filter((side) => nodesOf(side).length < quorum).flatMap(nodesOf);
  return {
    target: sides.map((side) => side.join(' ')).join(' | '),
    cutOff,
    directions: directionsBetween(context, sides),
  };
}

/**
 * Picks a minority of the nodes. The first is usually the node that leads the most partitions, and the rest
 * are random.
 */
async function pickMinority(context: SplitContext): Promise<string[]> {
  const { cluster, random } = context;
  const first = (await pickNode(context)).name;
  const others = cluster.nodes.map(({ name }) => name).filter((name) => name !== first);
  const most = Math.max(1, Math.floor((cluster.nodes.length - 1) / 2));
  return [first, ...pickSome(random, others, random.integer(most))];
}

function nodesExcept({ cluster }: SplitContext, names: readonly string[]): string[] {
  return cluster.nodes.map(({ name }) => name).filter((name) => !names.includes(name));
}

const one: SplitShape = {
  kind: 'split-one',
  text: 'one node is isolated from all other processes',
  unsupportedReason: ALWAYS_SUPPORTED,
  choose: async (context) => {
    const { name } = await pickNode(context);
    return splitIntoSides(context, [[name], [...nodesExcept(context, [name]), ...routersOf(context)]]);
  },
};

const majority: SplitShape = {
  kind: 'split-majority',
  text: 'two sides; the router is with the majority of the nodes',
  unsupportedReason: ALWAYS_SUPPORTED,
  choose: async (context) => {
    const minorityNodes = await pickMinority(context);
    return splitIntoSides(context, [
      minorityNodes,
      [...nodesExcept(context, minorityNodes), ...routersOf(context)],
    ]);
  },
};

const minority: SplitShape = {
  kind: 'split-minority',
  text: 'two sides; the router is with the minority of the nodes',
  unsupportedReason: ALWAYS_SUPPORTED,
  choose: async (context) => {
    const minorityNodes = await pickMinority(context);
    return splitIntoSides(context, [
      [...minorityNodes, ...routersOf(context)],
      nodesExcept(context, minorityNodes),
    ]);
  },
};

/** Returns the names of all processes, including routers, in random order. */
function shuffleProcesses({ cluster, random }: SplitContext): string[] {
  const names = cluster.processes.map(({ name }) => name);
  return pickSome(random, names, names.length);
}

const ring: SplitShape = {
  kind: 'split-ring',
  text: 'every process can reach only its two neighbours in a ring',
  unsupportedReason: (cluster) => (cluster.nodes.length < 3 ? 'a ring needs three nodes' : null),
  choose: async (context) => {
    const order = shuffleProcesses(context);
    const areNotNeighbours = ({ from, to }: Direction): boolean => {
      const steps = Math.abs(order.indexOf(from) - order.indexOf(to));
      return steps > 1 && steps < order.length - 1;
    };
    return {
      target: `ring ${order.join(' ')}`,
      cutOff: [],
      directions: clusterDirections(context).filter(areNotNeighbours),
    };
  },
};

const bridge: SplitShape = {
  kind: 'split-bridge',
  text: 'two sides; only one process can reach both',
  unsupportedReason: (cluster) => (cluster.nodes.length < 2 ? 'a bridge needs two nodes' : null),
  choose: async (context) => {
    const [middle, ...rest] = shuffleProcesses(context) as [string, ...string[]];
    const half = Math.ceil(rest.length / 2);
    const sides = [rest.slice(0, half), rest.slice(half)];
    const target = `${sides[0]!.join(' ')} | ${sides[1]!.join(' ')}, ${middle} reaches both`;
    return { target, cutOff: [], directions: directionsBetween(context, sides) };
  },
};

const oneWay: SplitShape = {
  kind: 'split-one-way',
  text: 'one process cannot send, or cannot receive; the other direction works',
  unsupportedReason: ALWAYS_SUPPORTED,
  choose: async (context) => {
    const { name } = await pickNode(context);
    const isOutbound = context.random.next() < 0.5;
    const directions = directionsAround(context, name).filter(({ from, to }) =>
      isOutbound ? from === name : to === name,
    );
    return { target: `${name} cannot ${isOutbound ? 'send' : 'receive'}`, cutOff: [], directions };
  },
};

const peers: SplitShape = {
  kind: 'split-peers',
  text: 'one node is cut off from the other nodes, but not from the router',
  unsupportedReason: missingPeers,
  choose: async (context) => {
    const { name } = await pickNode(context);
    return splitIntoSides(context, [[name], nodesExcept(context, [name])]);
  },
};

const peersOneWay: SplitShape = {
  kind: 'split-peers-one-way',
  text: 'one node cannot send to the other nodes, or cannot receive from them; it still reaches the router',
  unsupportedReason: missingPeers,
  choose: async (context) => {
    const { name } = await pickNode(context);
    const isOutbound = context.random.next() < 0.5;
    const others = nodesExcept(context, [name]);
    return {
      target: `${name} cannot ${isOutbound ? 'send to' : 'receive from'} ${others.join(' ')}`,
      cutOff: [],
      directions: others.map((other) => (isOutbound ? { from: name, to: other } : { from: other, to: name })),
    };
  },
};

/** All types of network split that stay constant while the fault is active, as opposed to flapping. */
export const SPLIT_SHAPES: readonly SplitShape[] = [
  one,
  majority,
  minority,
  ring,
  bridge,
  oneWay,
  peers,
  peersOneWay,
];
