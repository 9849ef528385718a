/**
 * A controller's call on nodes that have not attached to it: it says who it is, and hangs up. Nodes hear of routers from routers, so one
 * whose routers have all gone would never hear of their successor.
 */
import type { NodeRecord } from '../../common/topology.ts';
import type { Connector, Hello, RequestStream } from '../../wire/protocol/index.ts';

/** What it needs of its router. */
export interface ControllerAnnouncerOptions {
  readonly connector: Pick<Connector, 'openStream'>;
  addressOf(node: NodeRecord): string;
  /** With the router's record. */
  helloTo(node: string): Hello;
  absentNodes(): readonly NodeRecord[];
}

const ANNOUNCE_INTERVAL_MS = 1_000;

/** The calls of one router. */
export class ControllerAnnouncer {
  readonly #options: ControllerAnnouncerOptions;
  readonly #open = new Map<string, RequestStream>();
  #announcedAt = Number.NEGATIVE_INFINITY;

  constructor(options: ControllerAnnouncerOptions) {
    this.#options = options;
  }

  /** To be called now and then. */
  tick(): void {
    if (performance.now() - this.#announcedAt < ANNOUNCE_INTERVAL_MS) return;
    this.#announcedAt = performance.now();
    const { connector, addressOf, helloTo, absentNodes } = this.#options;
    for (const node of absentNodes().filter(({ id }) => !this.#open.has(id))) {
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
