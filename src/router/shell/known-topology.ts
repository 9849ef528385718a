/**
 * What a router knows of the topology, from its own controller or from whom it follows, and which routers there are.
 * INVARIANT: it outlasts every controller run, and no record in it goes back: the router serves by it while there is no controller.
 */

import { type RouterRecord, type StoredAccess, type Topology, usesEtcd } from '../../common/topology.ts';
import { TopologyCache } from '../../common/topology-cache.ts';

/** See the head of this file. */
export class KnownTopology {
  readonly #cache = new TopologyCache();
  /** Empty before anything is known. */
  clusterId = '';

  get partitions(): number {
    return this.#cache.partitionCount;
  }

  /** As they were told last; empty: there has never been more than one. */
  get routers(): readonly RouterRecord[] {
    return this.#cache.routers;
  }

  get access(): StoredAccess | null {
    return this.#cache.access;
  }

  /** Returns all of it; null before anything is known. */
  snapshot(): Topology | null {
    return this.#cache.snapshot();
  }

  /** Takes a whole topology or a change. Returns it as it is to be passed on: with a revision that never falls. */
  apply(topology: Topology): Topology {
    this.clusterId = topology.clusterId;
    const gone = topology.full ? this.#removedNodes(topology) : [];
    this.#cache.merge({ ...topology, nodes: [...topology.nodes, ...gone] });
    return { ...topology, nodes: [...topology.nodes, ...gone], revision: this.#cache.revision };
  }

  /** Nodes that were forgotten while this router did not listen. A store that is being rebuilt lacks others too, which records name. */
  #removedNodes({ nodes }: Topology): Topology['nodes'] {
    const { nodes: known = [], records = [] } = this.snapshot() ?? {};
    const named = new Set([
      ...nodes.map(({ id }) => id),
      ...records.flatMap(({ voters }) => voters.map(({ node }) => node)),
    ]);
    return known.filter(({ id }) => !named.has(id)).map((node) => ({ ...node, membership: 'NODE_GONE' }));
  }

  /** Returns what the controller `self` is to tell of routers; of two with one id among the `others`, the later one counts. */
  roster(self: RouterRecord, others: readonly RouterRecord[]): RouterRecord[] {
    const byId = new Map(
      [...others, self].map((router) => [router.id, { ...router, controller: router === self }]),
    );
    if (byId.size === 1 && !usesEtcd(self) && this.routers.length === 0) return [];
    return [...byId.values()].sort((a, b) => a.id.localeCompare(b.id, 'en', { numeric: true }));
  }
}
