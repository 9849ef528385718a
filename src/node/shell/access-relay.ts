/**
 * Where a node of a secure cluster hears of the policy while no controller tells it: it watches the topology at some other nodes. So a right that is
 * revoked also ends at a node that is cut off from the routers alone.
 */
import type { NodeRecord, StoredAccess } from '../../common/topology.ts';
import { keepConnected, type Reconnecting } from '../../wire/dial/index.ts';
import type { Connector, Hello, Subscription } from '../../wire/protocol/index.ts';

export interface AccessRelayOptions {
  readonly connector: Pick<Connector, 'watchTopology'>;
  readonly overrides: ReadonlyMap<string, string> | undefined;
  hello(expectedNode: string): Hello;
  /** All other nodes. */
  otherNodes(): readonly NodeRecord[];
  onAccess(access: StoredAccess): void;
}

/** Without a controller all nodes do this at once, so each asks only a few, and other ones whenever a watch ends. */
const WATCHES_MAX = 4;

/** See the head of this file. */
export class AccessRelay {
  readonly #options: AccessRelayOptions;
  #watches: Reconnecting<Subscription>[] = [];

  constructor(options: AccessRelayOptions) {
    this.#options = options;
  }

  /** To be called now and then. */
  setActive(isNeeded: boolean): void {
    if (!isNeeded) for (const watch of this.#watches.splice(0)) watch.stop();
    if (!isNeeded || this.#watches.length > 0) return;
    const otherNodes = this.#options.otherNodes();
    const first = Math.floor(Math.random() * otherNodes.length);
    const count = Math.min(WATCHES_MAX, otherNodes.length);
    this.#watches = Array.from({ length: count }, (_, n) => this.#watch(otherNodes, first + n, count));
  }

  #watch(nodes: readonly NodeRecord[], first: number, step: number): Reconnecting<Subscription> {
    const { connector, overrides, hello, onAccess } = this.#options;
    let at = first;
    return keepConnected((signals) => {
      const { id, address } = nodes[at % nodes.length]!;
      at += step;
      return connector.watchTopology(overrides?.get(id) ?? address, hello(id), {
        onTopology: ({ access }) => {
          signals.up();
          if (access) onAccess(access);
        },
        onEnd: () => signals.down(),
      });
    });
  }
}
