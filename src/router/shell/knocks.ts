/**
 * A controller's call on nodes that have not attached to it: it says who it is, and hangs up. Nodes hear of routers from routers, so one
 * whose routers have all gone would never hear of their successor.
 */
import type { NodeRecord } from '../../common/topology.ts';
import type { Connector, Hello, RequestStream } from '../../wire/protocol/index.ts';

/** What it needs of its router. */
export interface KnockOptions {
  readonly connector: Pick<Connector, 'openStream'>;
  addressOf(node: NodeRecord): string;
  /** With the router's record. */
  helloTo(node: string): Hello;
  absent(): readonly NodeRecord[];
}

const EVERY_MS = 1_000;

/** The calls of one router. */
export class Knocks {
  readonly #options: KnockOptions;
  readonly #open = new Map<string, RequestStream>();
  #at = Number.NEGATIVE_INFINITY;

  constructor(options: KnockOptions) {
    this.#options = options;
  }

  /** To be called now and then. */
  tick(): void {
    if (performance.now() - this.#at < EVERY_MS) return;
    this.#at = performance.now();
    const { connector, addressOf, helloTo, absent } = this.#options;
    for (const node of absent().filter(({ id }) => !this.#open.has(id))) {
      const stream = connector.openStream(addressOf(node), helloTo(node.id), {
        onWelcome: () => stream.close(),
        onReplies: () => {},
        onGoaway: () => {},
        onEnd: () => this.#open.delete(node.id),
      });
      this.#open.set(node.id, stream);
    }
  }

  stop(): void {
    for (const stream of this.#open.values()) stream.close();
  }
}
