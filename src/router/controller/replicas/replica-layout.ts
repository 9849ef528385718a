/**
 * The working state of replica placement: the voters of each partition, the load and capacity of each node,
 * and the best node to add to a partition or remove from it. `placement-rule.ts` builds its plans on it.
 */
import { assert } from '../../../common/errors.ts';
import { countHosts, type HostedNode, hostOf } from './hosts.ts';
import { partitionToken, type Ring, type RingNode, ringOf } from './ring.ts';

/** The default maximum number of voters on a node, as a multiple of its fair share. */
export const LOAD_BOUND_DEFAULT = 1.25;

/**
 * The input of replica placement. `loadBound` is the maximum number of voters on a node as a multiple of its
 * fair share, and must be above 1. `replicationFactor` is capped at the number of hosts.
 */
export interface PlacementInput {
  readonly partitions: number;
  readonly replicationFactor: number;
  readonly nodes: readonly (RingNode & HostedNode)[];
  /** Gives the hosts of nodes that hold voters but are not in `nodes`. */
  readonly knownNodes?: readonly HostedNode[];
  readonly loadBound?: number;
  readonly vnodes?: number;
  /** The ids of the nodes that are avoided as sick. A move to one of them has to wait. */
  readonly avoided?: ReadonlySet<string>;
}

/**
 * A mutable assignment of voters to nodes, with each node's load (its number of voters). Nodes are identified
 * by their index in the input's node list.
 */
export class ReplicaLayout {
  readonly nodes: readonly RingNode[];
  readonly voters: number[][];
  /** The number of voters per partition: the replication factor, capped at the number of hosts. */
  readonly votersPerPartition: number;
  readonly load: Uint32Array;
  readonly capacity: readonly number[];
  /** For each node, the number of voters below which it is underloaded. */
  readonly loadMin: readonly number[];
  /** For each node, the partitions of which it holds a voter. */
  readonly #held: readonly Set<number>[];
  readonly #isAvoided: readonly boolean[];
  readonly #hosts: readonly string[];
  readonly #ring: Ring;
  readonly #orders: (Uint16Array | undefined)[];
  readonly #ranks: (Uint16Array | undefined)[];

  /**
   * Builds the layout from `current`, the voters' node ids by partition. Voters on nodes that are not in
   * `input` are omitted.
   */
  constructor(input: PlacementInput, current: readonly (readonly string[])[]) {
    const { nodes, partitions, replicationFactor, loadBound = LOAD_BOUND_DEFAULT } = input;
    assert(loadBound > 1, 'the load bound is above 1');
    assert(
      nodes.length > 0 && partitions >= 1 && replicationFactor >= 1,
      'placement needs a node, a partition and a replica',
    );
    this.nodes = nodes;
    this.#hosts = nodes.map(hostOf);
    this.#isAvoided = nodes.map(({ id }) => input.avoided?.has(id) === true);
    const indexById = new Map(nodes.map(({ id }, index) => [id, index]));
    this.voters = current.map((ids) => ids.map((id) => indexById.get(id)).filter((at) => at !== undefined));
    this.votersPerPartition = Math.min(replicationFactor, countHosts(nodes));
    this.#ring = ringOf(nodes, input.vnodes);
    this.#orders = new Array<Uint16Array | undefined>(partitions);
    this.#ranks = new Array<Uint16Array | undefined>(partitions);
    const slots = partitions * this.votersPerPartition;
    const weights = nodes.reduce((sum, { weight = 1 }) => sum + weight, 0);
    const shares = nodes.map(({ weight = 1 }) => (slots * weight) / weights);
    this.capacity = shares.map((share) => Math.ceil(loadBound * share));
    this.loadMin = shares.map((share) => Math.floor(share / loadBound));
    this.load = new Uint32Array(nodes.length);
    this.#held = nodes.map(() => new Set());
    for (const [partition, set] of this.voters.entries())
      for (const node of set) this.#addLoad(partition, node);
  }

  /**
   * Returns all nodes in a partition's order of preference, which is clockwise from the partition's position
   * on the consistent-hashing ring.
   */
  order(partition: number): Uint16Array {
    this.#orders[partition] ??= this.#ring.walk(partitionToken(partition));
    return this.#orders[partition];
  }

  /** Returns a node's index in a partition's order of preference (see `order`). 0 is the most preferred. */
  rank(partition: number, node: number): number {
    let ranks = this.#ranks[partition];
    if (ranks === undefined) {
      ranks = new Uint16Array(this.nodes.length);
      for (const [index, id] of this.order(partition).entries()) ranks[id] = index;
      this.#ranks[partition] = ranks;
    }
    return ranks[node]!;
  }

  /**
   * Returns whether replacing the voter on `from` with one on `to` would leave the partition in fewer zones.
   */
  losesZone(partition: number, from: number, to: number): boolean {
    let hasFromZone = false;
    let hasToZone = false;
    for (const node of this.voters[partition]!) {
      if (node === from) continue;
      if (this.zone(node) === this.zone(from)) hasFromZone = true;
      if (this.zone(node) === this.zone(to)) hasToZone = true;
    }
    return hasToZone && !hasFromZone;
  }

  partitionsOf(node: number): ReadonlySet<number> {
    return this.#held[node]!;
  }

  id(node: number): string {
    return this.nodes[node]!.id;
  }

  zone(node: number): string {
    return this.nodes[node]!.zone;
  }

  zoneCount(nodes: readonly number[]): number {
    return new Set(nodes.map((node) => this.zone(node))).size;
  }

  /** Returns the one of `others`, apart from `except`, that is on the host of `node`. It may be `node` itself. */
  onHostOf(node: number, others: readonly number[], except = -1): number | undefined {
    return others.find((other) => other !== except && this.#hosts[other] === this.#hosts[node]);
  }

  /** Returns whether a partition has another voter on the host of its voter on `node`. */
  sharesHost(partition: number, node: number): boolean {
    return this.onHostOf(node, this.voters[partition]!, node) !== undefined;
  }

  hasCapacity(node: number): boolean {
    return this.load[node]! < this.capacity[node]!;
  }

  utilization(node: number): number {
    return this.load[node]! / this.capacity[node]!;
  }

  add(partition: number, node: number): void {
    this.voters[partition]!.push(node);
    this.#addLoad(partition, node);
  }

  remove(partition: number, node: number): void {
    const voters = this.voters[partition]!;
    voters.splice(voters.indexOf(node), 1);
    this.#removeLoad(partition, node);
  }

  replace(partition: number, from: number, to: number): void {
    const voters = this.voters[partition]!;
    voters[voters.indexOf(from)] = to;
    this.#removeLoad(partition, from);
    this.#addLoad(partition, to);
  }

  #addLoad(partition: number, node: number): void {
    this.load[node]! += 1;
    this.#held[node]!.add(partition);
  }

  #removeLoad(partition: number, node: number): void {
    this.load[node]! -= 1;
    this.#held[node]!.delete(partition);
  }

  /**
   * Returns the best node for a partition's next voter, given the nodes already `chosen`, or -1 if no host is
   * left. Prefers the zone with the fewest chosen nodes, then nodes that are not avoided, then those with spare
   * capacity, then the order of the consistent-hashing ring.
   */
  nextVoter(partition: number, chosen: readonly number[]): number {
    const use = new Map<string, number>();
    for (const node of chosen) use.set(this.zone(node), (use.get(this.zone(node)) ?? 0) + 1);
    let best = -1;
    let bestUse = Number.POSITIVE_INFINITY;
    // Iterate in ring order, so that ties go to the earlier node.
    for (const node of this.order(partition)) {
      if (this.onHostOf(node, chosen) !== undefined) continue;
      const used = use.get(this.zone(node)) ?? 0;
      if (used > bestUse || (used === bestUse && !this.#isBetter(node, best))) continue;
      best = node;
      bestUse = used;
    }
    return best;
  }

  /**
   * Returns whether `node` is a better place for a new voter than `other`, which comes earlier on the ring
   * and whose zone has equally many of the partition's voters. A node that is avoided loses. Otherwise the
   * first node on the ring with spare capacity wins. If neither has any, the less utilized one wins.
   */
  #isBetter(node: number, other: number): boolean {
    if (this.#isAvoided[node] !== this.#isAvoided[other]) return this.#isAvoided[other]!;
    if (this.hasCapacity(other)) return false;
    return this.hasCapacity(node) || this.utilization(node) < this.utilization(other);
  }

  /**
   * Returns the voter that is best to remove from a partition: preferably one whose host, or else whose zone,
   * has another voter, then one on a fuller node, then the last in ring order.
   */
  leastNeeded(partition: number): number {
    const voters = this.voters[partition]!;
    const order = this.order(partition);
    const zonesLeft = (node: number): number => this.zoneCount(voters.filter((other) => other !== node));
    return voters.reduce((best, node) => {
      const by =
        Number(this.sharesHost(partition, node)) - Number(this.sharesHost(partition, best)) ||
        zonesLeft(node) - zonesLeft(best) ||
        this.utilization(node) - this.utilization(best);
      return by > 0 || (by === 0 && order.indexOf(node) > order.indexOf(best)) ? node : best;
    });
  }
}
