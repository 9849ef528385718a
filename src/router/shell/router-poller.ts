/**
 * Fetches, for the controller, the topology of each router that starts following it. A router ignores records
 * older than its own, so a router that knows of an epoch reservation that a restored store has lost would
 * otherwise wait forever for that epoch's leader.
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

/** The dependencies that `RouterPoller` gets from its router. */
export interface RouterPollerOptions {
  readonly connector: Pick<Connector, 'watchTopology'>;
  addressOf(router: RouterRecord): string;
  /**
   * Returns the hello message for a router. It omits the caller's router record, so that the poll does not
   * register as a follower.
   */
  helloTo(router: string): Hello;
  readonly log: Pick<Log, 'warn'>;
}

/** The controller instance that receives the topologies fetched from other routers. */
export interface TopologyObserver {
  observeRouterTopology(topology: Topology): void;
}

const BACKOFF = { minMs: 100, maxMs: 5_000 };
/**
 * The number of failed polls after which a warning is logged. By then several seconds have passed, so a
 * router that simply stopped is no longer being polled.
 */
const WARN_AT_FAILURE = 7;

/** Fetches the topology once from each router that follows this one. */
export class RouterPoller {
  readonly #options: RouterPollerOptions;
  #observer: TopologyObserver | null = null;
  /**
   * The polls by router record, including completed ones. Every topology watch has its own record object, so
   * a router that reconnects is polled again.
   */
  readonly #polls = new Map<RouterRecord, Reconnecting<Subscription>>();

  constructor(options: RouterPollerOptions) {
    this.#options = options;
  }

  /**
   * Polls each of `routers` until it has delivered one topology to `observer`. A null observer stops all
   * polls. Call it whenever either argument may have changed.
   */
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
