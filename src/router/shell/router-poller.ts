/**
 * A controller's question to each router that comes to follow it: what topology it has. A router takes no record that is older than its
 * own, so one that knows of a reservation which a restored store has lost would wait for that leader for ever.
 */
import type { Log } from '../../common/log.ts';
import type { RouterRecord, Topology } from '../../common/topology.ts';
import { keepConnected, type Reconnecting } from '../../wire/dial/index.ts';
import {
  type Connector,
  type Hello,
  messageWithoutCode,
  type Subscription,
} from '../../wire/protocol/index.ts';

/** What it needs of its router. */
export interface RouterPollerOptions {
  readonly connector: Pick<Connector, 'watchTopology'>;
  addressOf(router: RouterRecord): string;
  /** Without the asker's record: it does not follow. */
  helloTo(router: string): Hello;
  readonly log: Pick<Log, 'warn'>;
}

/** One run of a controller. */
export interface TopologyObserver {
  observeRouterTopology(topology: Topology): void;
}

const BACKOFF = { minMs: 100, maxMs: 5_000 };
/** Seconds have passed by then: a router that has merely gone is no longer asked. */
const WARN_AT_FAILURE = 7;

/** The questions of one router. */
export class RouterPoller {
  readonly #options: RouterPollerOptions;
  #observer: TopologyObserver | null = null;
  /** Those that were answered too. Every watch has a record of its own, so a router that comes again is asked again. */
  readonly #polls = new Map<RouterRecord, Reconnecting<Subscription>>();

  constructor(options: RouterPollerOptions) {
    this.#options = options;
  }

  /** Asks each of `routers` until it has answered `asker` once; null: nobody asks. To be called when either may have changed. */
  follow(observer: TopologyObserver | null, routers: readonly RouterRecord[]): void {
    for (const [router, poll] of this.#polls) {
      if (observer === this.#observer && routers.includes(router)) continue;
      poll.stop();
      this.#polls.delete(router);
    }
    this.#observer = observer;
    if (observer === null) return;
    for (const router of routers)
      if (!this.#polls.has(router)) this.#polls.set(router, this.#startPoll(observer, router));
  }

  #startPoll(observer: TopologyObserver, router: RouterRecord): Reconnecting<Subscription> {
    const { connector, addressOf, helloTo, log } = this.#options;
    const address = addressOf(router);
    let failures = 0;
    const poll: Reconnecting<Subscription> = keepConnected(
      ({ down }) =>
        connector.watchTopology(address, helloTo(router.id), {
          onTopology: (topology) => {
            poll.stop();
            observer.observeRouterTopology(topology);
          },
          onEnd: (error) => {
            if (error.code !== 'CLOSED' && ++failures === WARN_AT_FAILURE)
              log.warn('router_address_unreachable', {
                router: router.id,
                address,
                reason: messageWithoutCode(error),
              });
            down();
          },
        }),
      BACKOFF,
    );
    return poll;
  }
}
