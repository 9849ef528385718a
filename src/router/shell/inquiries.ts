/**
 * A controller's question to each router that comes to follow it: what topology it has. A router takes no record that is older than its
 * own, so one that knows of a reservation which a restored store has lost would wait for that leader for ever.
 */
import type { Log } from '../../common/log.ts';
import type { RouterRecord, Topology } from '../../common/topology.ts';
import { type Reconnecting, reconnecting } from '../../wire/dial/index.ts';
import { type Connector, describe, type Hello, type Subscription } from '../../wire/protocol/index.ts';

/** What it needs of its router. */
export interface InquiryOptions {
  readonly connector: Pick<Connector, 'watchTopology'>;
  addressOf(router: RouterRecord): string;
  /** Without the asker's record: it does not follow. */
  helloTo(router: string): Hello;
  readonly log: Pick<Log, 'warn'>;
}

/** One run of a controller. */
export interface Asker {
  routerKnows(topology: Topology): void;
}

const BACKOFF = { minMs: 100, maxMs: 5_000 };
/** Seconds have passed by then: a router that has merely gone is no longer asked. */
const WARN_AT_FAILURE = 7;

/** The questions of one router. */
export class Inquiries {
  readonly #options: InquiryOptions;
  #asker: Asker | null = null;
  /** Those that were answered too. Every watch has a record of its own, so a router that comes again is asked again. */
  readonly #asked = new Map<RouterRecord, Reconnecting<Subscription>>();

  constructor(options: InquiryOptions) {
    this.#options = options;
  }

  /** Asks each of `routers` until it has answered `asker` once; null: nobody asks. To be called when either may have changed. */
  follow(asker: Asker | null, routers: readonly RouterRecord[]): void {
    for (const [router, inquiry] of this.#asked) {
      if (asker === this.#asker && routers.includes(router)) continue;
      inquiry.stop();
      this.#asked.delete(router);
    }
    this.#asker = asker;
    if (asker === null) return;
    for (const router of routers)
      if (!this.#asked.has(router)) this.#asked.set(router, this.#ask(asker, router));
  }

  #ask(asker: Asker, router: RouterRecord): Reconnecting<Subscription> {
    const { connector, addressOf, helloTo, log } = this.#options;
    const address = addressOf(router);
    let failures = 0;
    const inquiry: Reconnecting<Subscription> = reconnecting(
      ({ down }) =>
        connector.watchTopology(address, helloTo(router.id), {
          onTopology: (topology) => {
            inquiry.stop();
            asker.routerKnows(topology);
          },
          onEnd: (error) => {
            if (error.code !== 'CLOSED' && ++failures === WARN_AT_FAILURE)
              log.warn('router_address_unreachable', { router: router.id, address, reason: describe(error) });
            down();
          },
        }),
      BACKOFF,
    );
    return inquiry;
  }
}
