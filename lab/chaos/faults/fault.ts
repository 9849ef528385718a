/**
 * What a fault is to a chaos run: something that is done to a cluster, shows that it took effect, and can be undone. The drivers
 * are beside this file; the rounds (../rounds.ts) know nothing else of them.
 * INVARIANT: `undo` leaves nothing of the fault behind, may be called more than once, and works whatever state its processes are in.
 */

import { RingkeepError } from '#src/common/errors.ts';
import type { Random } from '#src/common/random.ts';
import {
  type ChaosCluster,
  type FaultFamily,
  type Links,
  type Member,
  type ProcessCluster,
  partitionsLedBy,
} from '../cluster/index.ts';

/** What a driver works with. `C`: the kind of cluster that its fault can be made in. */
export interface FaultContext<C extends ChaosCluster = ProcessCluster> {
  readonly cluster: C;
  /** Of this fault alone. */
  readonly random: Random;
  /** So long it will be left alone, ms. */
  readonly holdMs: number;
  readonly partitions: number;
  /** Where abusive clients write. */
  readonly keyspace: string;
  readonly tuning?: Tuning | undefined;
}

/** How a run departs from the times of faults that have bounds. */
export interface Tuning {
  /** How long etcd has no quorum, and the controller is paused, ms. */
  readonly outageMs?: number;
  /** Bounds on time are so many times as long. */
  readonly slack: number;
}

/** What a fault requires of the cluster; ../bounds.ts measures it. Moments are µs of the history's clock. */
export type Requirement = { readonly what: string } & (
  | /** Something has come about in time; `to` is null if it never has. */
  { readonly of: 'time'; readonly limitMs: number; readonly from: number; readonly to: number | null }
  /** There are no cases of something. */
  | { readonly of: 'cases'; readonly cases: readonly string[] }
  /** No operation fails, and none takes longer, while the fault is on; what comes after `until` does not count. */
  | { readonly of: 'failures'; readonly until?: number }
  | { readonly of: 'slowest'; readonly limitMs: number; readonly until?: number }
  /** No client waits longer until a write of its is acknowledged. */
  | { readonly of: 'writes'; readonly limitMs: number }
  /** No acknowledged write is lost. */
  | { readonly of: 'losses' }
);

/** What abusive clients were told. */
export interface AbuseStats {
  readonly sent: number;
  /** Refused with OVERLOADED, and of these with another outcome than `not_applied` or without a time to retry after. */
  readonly refused: number;
  readonly wrong: number;
  /** Keys of some writes that were refused, each of which was written once. */
  readonly refusedKeys: readonly string[];
}

/** A fault that is on. */
export interface ActiveFault {
  /** What it hits, for people: `n2 | n1 n3 router`. */
  readonly target: string;
  /** Nodes that run and reach no quorum of nodes as long as it is on: they may acknowledge nothing. */
  readonly cutOff: readonly string[];
  /** Resolves with what shows that it took effect, within a minute or so whatever is on beside it. Rejects with RingkeepError NOT_READY if nothing does. */
  readonly confirmed: Promise<string>;
  /** So much longer it takes to be confirmed, ms. */
  readonly lastsMs?: number;
  /** All are there once it is confirmed. */
  readonly requirements?: readonly Requirement[];
  /** Ends it. Idempotent. */
  undo(): Promise<void>;
  /** Of abusive clients: ends them, and resolves with what they were told; null: they have not said. */
  abuse?(): Promise<AbuseStats | null>;
}

/** How large a cluster is. */
export interface ClusterTraits {
  readonly nodes: readonly unknown[];
  /** Voters of a partition; none: at least three. */
  readonly replicationFactor?: number;
  /** It is in zones, with etcd. */
  readonly isZoned?: boolean;
}

/** What is said of damage until somebody has found it. */
export const UNDETECTED = 'the damage has not been detected yet';

/** A kind of fault. `C`: where it can be made; `S`: what has to be known to say whether it can be made there. */
export interface FaultDriver<C extends ChaosCluster = ProcessCluster, S = ClusterTraits> {
  readonly kind: string;
  readonly family: FaultFamily;
  /** What it does, in one sentence. */
  readonly text: string;
  /** It takes a node's data, or part of it: never beside another such fault, since a quorum must be left. */
  readonly destroys?: boolean;
  /** It damages bytes that a node has to find out: held against G8 where one has, or the scrub. */
  readonly damages?: boolean;
  /** Of faults with the same one only one is on at a time: they would undo each other. */
  readonly group?: string;
  /** No other fault is on beside it: it has bounds that hold for it alone. */
  readonly alone?: boolean;
  /** It cuts the links of clients, which have proxies only in a run with such a fault. */
  readonly cutsClients?: boolean;
  /** It is a planned change: nothing may be lost by it, at any level. */
  readonly planned?: boolean;
  /** Why it is not possible with this machine or cluster; null: it is. */
  missing(cluster: S): string | null;
  /** Waits for what it needs; that time is not the fault's. Rejects with RingkeepError. */
  prepare?(context: FaultContext<C>): Promise<void>;
  inject(context: FaultContext<C>): Promise<ActiveFault>;
}

/** A fault that is known to be possible. */
export type SupportedFault<C extends ChaosCluster> = Omit<FaultDriver<C>, 'missing'>;

/** No driver needs anything that is not there. */
export const ALWAYS_SUPPORTED = (): null => null;

/** What takes the data of one replica is promised to be survived by a quorum of others. */
export function missingVoters({ replicationFactor = 3 }: ClusterTraits): string | null {
  return replicationFactor < 3 ? 'it needs three voters of each partition' : null;
}

/** Returns one of several. */
export function pick<T>(random: Random, list: readonly T[]): T {
  return list[random.integer(list.length)]!;
}

/** Returns as many different ones, in any order. */
export function pickSome<T>(random: Random, list: readonly T[], count: number): T[] {
  const rest = [...list];
  const picked: T[] = [];
  while (picked.length < count && rest.length > 0)
    picked.push(...rest.splice(random.integer(rest.length), 1));
  return picked;
}

/** Returns the links between the processes of a cluster. */
export function linksOf({ links }: ProcessCluster): Links {
  if (links === null) throw new RingkeepError('NOT_READY', 'there are no proxies between the processes');
  return links;
}

/** A cluster of which one node is chosen. */
interface NodePickContext<M> {
  readonly cluster: Pick<ChaosCluster, 'topology'> & { readonly nodes: readonly M[] };
  readonly random: Random;
}

/** Returns a node that runs and has said that it is ready: mostly the one that leads most partitions, since more depends on it. */
export async function pickNode<M extends Member & { readonly running: boolean; readonly ready?: boolean }>({
  cluster,
  random,
}: NodePickContext<M>): Promise<M> {
  const running = cluster.nodes.filter(({ ready, running: isRunning }) => ready ?? isRunning);
  const candidates = running.length > 0 ? running : cluster.nodes;
  if (random.next() < 0.3) return pick(random, candidates);
  const topology = await cluster.topology().catch(() => null);
  if (topology === null) return pick(random, candidates);
  const count = (node: Member): number => partitionsLedBy(topology, node.name).length;
  return candidates.toSorted((a, b) => count(b) - count(a))[0]!;
}
