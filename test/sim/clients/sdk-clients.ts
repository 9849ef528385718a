/**
 * Connects the published SDK to a simulated cluster. It works only within `runVirtually`. A *host* is the place of an
 * application's process in the network, and may have several clients.
 * INVARIANT: nothing that a host sends after it was killed reaches the cluster.
 */
import { createClient } from '../../../src/client/api/client.ts';
import type { ConnectOptions, RingkeepClient } from '../../../src/client/index.ts';
import type { Cluster } from '../cluster.ts';
import { adminCaller } from '../servers/admin-servers.ts';
import type { SessionConnector } from '../sim-streams.ts';
import { directTransport } from './direct-transport.ts';

/** The clients of one cluster. */
export class SdkClients {
  readonly #cluster: Cluster;
  readonly #clients = new Map<string, RingkeepClient[]>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** The hosts that have connected and have not been killed. */
  get hosts(): string[] {
    return [...this.#clients.keys()];
  }

  /** Creates a client on a host. `observe` may wrap its transport, to check its requests and replies. */
  connect(
    host: string,
    options: Partial<ConnectOptions> = {},
    observe = (transport: SessionConnector): SessionConnector => transport,
  ): RingkeepClient {
    const { nodes, routers, world } = this.#cluster;
    const servers = options.mode === 'direct' ? nodes : routers;
    const trace = (_fields: object, text: string): void => world.trace(`${host}: ${text}`);
    const db: RingkeepClient = createClient(
      observe(directTransport(host, this.#cluster)),
      `ringkeep://${servers.map(({ id }) => `${id}:1`)}`,
      { discover: false, logger: { debug() {}, info() {}, warn: trace }, ...options },
      adminCaller(this.#cluster, host, () => this.#clients.get(host)?.includes(db) === true),
    );
    this.#clients.set(host, [...(this.#clients.get(host) ?? []), db]);
    return db;
  }

  /** Ends a host's process without a last message. The pending calls of its clients fail with CLOSED. */
  kill(host: string): void {
    const { sessions, world } = this.#cluster;
    world.trace(`${host}: is killed`);
    sessions.stopped(host);
    for (const db of this.#clients.get(host) ?? []) db.destroy();
    this.#clients.delete(host);
  }

  /** Drops the requests of a host, its replies, or both. Returns a function that ends this. */
  cutOff(host: string, lost: 'requests' | 'replies' | 'both' = 'both'): () => void {
    const { network, nodes, routers } = this.#cluster;
    const directions = [...nodes, ...routers].flatMap(({ id }) => [
      ...(lost === 'replies' ? [] : [{ from: host, to: id }]),
      ...(lost === 'requests' ? [] : [{ from: id, to: host }]),
    ]);
    for (const { from, to } of directions) network.cut(from, to);
    return () => {
      for (const { from, to } of directions) network.repair(from, to);
    };
  }
}
