/**
 * Where a router that is not the controller has the topology from: it watches the controller, and while that does not answer, a node.
 * So it needs no store to serve, and a router that is started while etcd is away serves too.
 */
import type { RingkeepError } from '../../common/errors.ts';
import type { Topology } from '../../common/topology.ts';
import { keepConnected, type Reconnecting } from '../../wire/dial/index.ts';
import type { Connector, Hello, Subscription } from '../../wire/protocol/index.ts';

/** What it needs of its router. */
export interface TopologyFeedOptions {
  readonly connector: Pick<Connector, 'watchTopology'>;
  hello(): Hello;
  /** Addresses of the nodes that may be asked. */
  nodes(): readonly string[];
  onTopology(topology: Topology, isFromRouter: boolean): void;
}

/** A router that is back is found again soon: clients hear of it only then. */
const BACKOFF = { minMs: 50, maxMs: 500 };

/** Watches one router out of some, or else one node. */
export class TopologyFeed {
  /** Why no router is watched; null while one is. */
  lastError: RingkeepError | null = null;
  readonly #options: TopologyFeedOptions;
  #addresses: readonly string[] | null = null;
  #routerWatch: Reconnecting<Subscription> | null = null;
  #nodeWatch: Reconnecting<Subscription> | null = null;
  #attempts = { router: 0, node: 0 };

  constructor(options: TopologyFeedOptions) {
    this.#options = options;
  }

  /** The router that is watched, or tried. */
  get address(): string | undefined {
    return this.#addresses?.[this.#attempts.router % this.#addresses.length];
  }

  /** Watches these routers from now on, the first that answers; null: nobody. To be called now and then: nodes may have come. */
  follow(addresses: readonly string[] | null): void {
    if (addresses?.join() !== this.#addresses?.join()) {
      this.restart();
      this.#addresses = addresses;
    }
    if (addresses === null) return;
    if (addresses.length > 0) this.#routerWatch ??= this.#watch('router', () => this.address!);
    if (addresses.length === 0 || this.lastError !== null) this.#watchNode();
  }

  /** Ends all watches; the next `follow` says hello anew. */
  restart(): void {
    this.#routerWatch?.stop();
    this.#routerWatch = null;
    this.#stopNodeWatch();
    this.#attempts.router = 0;
    this.lastError = null;
  }

  #stopNodeWatch(): void {
    this.#nodeWatch?.stop();
    this.#nodeWatch = null;
  }

  #watchNode(): void {
    let nodes = this.#options.nodes();
    if (nodes.length === 0) return;
    this.#nodeWatch ??= this.#watch('node', () => {
      const present = this.#options.nodes();
      if (present.length > 0) nodes = present;
      return nodes[this.#attempts.node % nodes.length]!;
    });
  }

  #watch(kind: 'router' | 'node', address: () => string): Reconnecting<Subscription> {
    const { connector, hello, onTopology } = this.#options;
    const watch: Reconnecting<Subscription> = keepConnected(
      (signals) =>
        connector.watchTopology(address(), hello(), {
          onTopology: (topology) => {
            signals.up();
            if (kind === 'router') {
              this.lastError = null;
              this.#stopNodeWatch();
            }
            onTopology(topology, kind === 'router');
          },
          onEnd: (error) => {
            if (watch !== this.#routerWatch && watch !== this.#nodeWatch) return;
            this.#attempts[kind] += 1;
            if (kind === 'router') this.lastError = error;
            signals.down();
          },
        }),
      BACKOFF,
    );
    return watch;
  }
}
