/**
 * Tells the clients of a router which routers there are: each at its start, and all when that changes. A router that is cut off from most nodes
 * leaves itself out, so that its clients go to another one if they reach any; those that do not are served as far as that goes.
 * INVARIANT: an empty list is never told.
 */
import { isDeepStrictEqual } from 'node:util';
import type { RouterRecord, Topology } from '../../common/topology.ts';
import type { ReplyStream } from '../../wire/protocol/index.ts';

/** What one router tells. */
export class RouterListPublisher {
  readonly #self: string;
  readonly #clients = new Set<ReplyStream>();
  #all: readonly RouterRecord[] = [];
  #published: readonly RouterRecord[] = [];
  #isIsolated = false;

  /** `self` is the id of this router. */
  constructor(self: string) {
    this.#self = self;
  }

  add(client: ReplyStream): void {
    this.#clients.add(client);
    if (this.#published.length > 0) client.sendRouters?.(this.#published);
  }

  remove(client: ReplyStream): void {
    this.#clients.delete(client);
  }

  /** Takes a whole topology or a change. */
  applyTopology({ full, routers = [] }: Topology): void {
    if (!full && routers.length === 0) return;
    this.#all = routers;
    this.#publish();
  }

  /** Takes note of how many nodes this router is connected with. */
  setConnectivity(connected: number, nodes: number): void {
    this.#isIsolated = 2 * connected < nodes;
    this.#publish();
  }

  #publish(): void {
    const others = this.#all.filter(({ id }) => id !== this.#self);
    const routers = this.#isIsolated && others.length > 0 ? others : this.#all;
    if (isDeepStrictEqual(routers, this.#published)) return;
    this.#published = routers;
    if (routers.length > 0) for (const client of this.#clients) client.sendRouters?.(routers);
  }
}
