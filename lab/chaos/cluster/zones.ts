/**
 * What a cluster in zones has besides its routers and nodes: etcd, the links to it and within it, and the links of clients, who are in
 * no zone. It is put together in zoned-cluster.ts.
 */
import type { Server } from 'node:net';
import { assert } from '#src/common/errors.ts';
import type { EtcdMember } from './etcd.ts';
import type { Flow } from './link-proxy.ts';
import type { Links } from './links.ts';

/** The name of all clients, as one end of links. */
export const CLIENTS = 'clients';

/** What it is made of. */
export interface ZoneParts {
  readonly etcd: readonly EtcdMember[];
  /** The zone of every router, node and member of etcd, by its name. */
  readonly zoneOf: ReadonlyMap<string, string>;
  /** Between routers and nodes; from clients to those and from routers to etcd; between the members of etcd. */
  readonly inner: Links;
  readonly outer: Links;
  readonly peers: Links;
  readonly peerListeners: readonly Server[];
  /** Whether `outer` has the links of clients. */
  readonly cutsClients: boolean;
}

/** See the head of this file. */
export class Zones {
  readonly etcd: readonly EtcdMember[];
  readonly #parts: ZoneParts;

  constructor(parts: ZoneParts) {
    this.etcd = parts.etcd;
    this.#parts = parts;
  }

  /** The zone of a process. */
  zoneOf({ name }: { readonly name: string }): string {
    return this.#parts.zoneOf.get(name)!;
  }

  /** Where clients dial to reach a router or a node; undefined: at its own address. */
  clientAddress(name: string): string | undefined {
    const { outer, cutsClients } = this.#parts;
    return cutsClients ? outer.address(CLIENTS, name) : undefined;
  }

  /** All flows into a zone and out of it, those of clients too. */
  borderFlows(zone: string): Flow[] {
    const { zoneOf, inner, outer, peers, cutsClients } = this.#parts;
    assert(cutsClients, 'a fault that cuts a zone off says that it cuts clients');
    const isIn = (name: string): boolean => zoneOf.get(name) === zone;
    return [inner, outer, peers].flatMap(({ all }) => all).filter(({ from, to }) => isIn(from) !== isIn(to));
  }

  /** Kills etcd, and ends the links that are not the cluster's own. */
  async stop(): Promise<void> {
    const { outer, peers, peerListeners } = this.#parts;
    await Promise.all(this.etcd.map((member) => member.kill()));
    for (const part of [...peerListeners, outer, peers]) part.close();
  }
}
