/**
 * A node's streams to the routers, one of which is the controller: registers, sends heartbeats and reports, hands on
 * what the controller says. The node dials, so that a router needs no address of a node to reach it for control.
 * INVARIANT: every stream begins with all reports; later ones carry changes only.
 * INVARIANT: one topology store is obeyed at a time, and of its controllers the latest that is here (followed-store.ts).
 */

import { RingkeepError } from '../../common/errors.ts';
import { HEARTBEAT_MS, TICK_MS } from '../../common/limits.ts';
import type { Log } from '../../common/log.ts';
import { type RouterRecord, usesEtcd } from '../../common/topology.ts';
import {
  type ConnectionSignals,
  grpcConnector,
  keepConnected,
  type Reconnecting,
} from '../../wire/dial/index.ts';
import {
  type AddressCheck,
  type Attachment,
  type AttachOpening,
  type Connector,
  type ControllerMessage,
  type Heartbeat,
  type Hello,
  isAuthError,
  type NodePart,
  type Welcome,
} from '../../wire/protocol/index.ts';
import { FollowedStore, isSuperseded } from './followed-store.ts';
import type { NodeOptions } from './options.ts';

export interface ControllerEvents {
  hello(): Hello;
  opening(): AttachOpening;
  heartbeat(sequence: number): Heartbeat;
  /** Returns false to refuse: the router belongs to another cluster. */
  acceptWelcome(welcome: Welcome): boolean;
  onMessage(onMessage: ControllerMessage): void;
  /** A router refused this node for good. */
  onRefused(error: RingkeepError): void;
}

/** Refusals that need an operator: dialing again does not help. */
const REFUSALS: ReadonlySet<string> = new Set([
  'WRONG_CLUSTER',
  'WRONG_NODE',
  'ROLLED_BACK',
  'VERSION_MISMATCH',
]);

/** The way to one router. */
interface Link {
  readonly address: string;
  /** The id of the router that it was made for, if the topology has told of it; null: the node was started with it. */
  readonly routerId: string | null;
  stream?: Reconnecting<Attachment>;
  /** The last one; it counts as long as `isUp`, but for the id of the router. */
  welcome?: Welcome;
  isUp: boolean;
  /** Where the router of that welcome was first told to be. */
  firstAdvertisedAddress?: string | undefined;
}

/** Whether a link serves for a router. One that is down does so only until the router is told to be elsewhere. */
function isLinkTo(link: Link, id: string, address: string): boolean {
  if (link.welcome?.nodeId !== id) return link.address === address;
  link.firstAdvertisedAddress ??= address;
  return link.isUp || [link.firstAdvertisedAddress, link.address].includes(address);
}

/** Keeps a stream to every router open: to those that the node was started with, and to all others that may become the controller. */
export class ControllerLinks {
  readonly #links = new Set<Link>();
  readonly #overrides: ReadonlyMap<string, string> | undefined;
  readonly #events: ControllerEvents;
  readonly #connector: Connector;
  readonly #log: Log;
  readonly #followed = new FollowedStore();
  #knownRouters: readonly RouterRecord[] = [];
  #sequence = 0;
  #sentAt = Number.NEGATIVE_INFINITY;
  #isStopped = false;

  constructor(
    { routers, peers }: Pick<NodeOptions, 'routers' | 'peers'>,
    log: Log,
    events: ControllerEvents,
    connector: Connector = grpcConnector,
  ) {
    this.#connector = connector;
    this.#overrides = peers;
    this.#events = events;
    this.#log = log;
    for (const address of routers) this.#open(address, null);
  }

  /** Takes all routers that there are. */
  setRouters(routers: readonly RouterRecord[]): void {
    if (this.#isStopped) return;
    this.#knownRouters = routers;
    const wanted = new Map(
      routers
        .filter((router) => router.address !== '' && (router.controller || usesEtcd(router)))
        .map(({ id, address }) => [id, this.#overrides?.get(id) ?? address]),
    );
    // Two streams to one router would replace each other without end.
    for (const link of this.#links)
      for (const [id, at] of wanted) if (link.routerId === null && isLinkTo(link, id, at)) wanted.delete(id);
    for (const link of this.#links) {
      if (link.routerId === null) continue;
      if (wanted.get(link.routerId) === link.address) wanted.delete(link.routerId);
      else this.#close(link);
    }
    for (const [id, address] of wanted) this.#open(address, id);
  }

  /** Takes some routers, from one that stands by or calls. That one may know less than this node: nobody is forgotten on its word. */
  mergeRouters(routers: readonly RouterRecord[]): void {
    if (this.attached) return;
    this.setRouters([
      ...new Map([...this.#knownRouters, ...routers].map((router) => [router.id, router])).values(),
    ]);
  }

  #open(address: string, routerId: string | null): void {
    const link: Link = { address, routerId, isUp: false };
    this.#links.add(link);
    link.stream = keepConnected((signals) => this.#attach(link, signals));
  }

  #close(link: Link): void {
    this.#links.delete(link);
    link.stream?.stop();
  }

  #attach(link: Link, signals: ConnectionSignals): Attachment {
    const { address } = link;
    const storeId = this.#followed.current(performance.now());
    const hello = { ...this.#events.hello(), expectedNode: link.routerId ?? '', storeId };
    let isFollowing = false;
    const attachment = this.#connector.attachController(address, hello, this.#events.opening(), {
      onWelcome: (welcome) => {
        if (!this.#events.acceptWelcome(welcome)) {
          const text = `the router at ${address} belongs to cluster ${welcome.clusterId}`;
          this.#events.onRefused(new RingkeepError('WRONG_CLUSTER', text));
          return attachment.close();
        }
        link.welcome = welcome;
        link.isUp = true;
        link.firstAdvertisedAddress = undefined;
        signals.up();
        this.#log.info(welcome.standby ? 'router_attached' : 'controller_attached', { router: address });
        this.setRouters(this.#knownRouters);
      },
      onMessage: (message) => {
        if (message.addressCheck !== null) return this.#logAddressCheck(address, message.addressCheck);
        if (message.routers?.length) return this.mergeRouters(message.routers);
        if (!this.#acceptsController(link)) return attachment.close();
        if (message.topology !== null && !isFollowing) {
          isFollowing = true;
          this.#followed.joined(link.welcome!.storeId);
        }
        this.#events.onMessage(message);
      },
      onEnd: (error) => {
        link.isUp = false;
        if (isFollowing) this.#followed.left(link.welcome!.storeId, performance.now());
        this.#log.debug('controller_detached', { router: address, code: error.code });
        if (REFUSALS.has(error.code) || isAuthError(error)) this.#events.onRefused(error);
        signals.down();
        this.setRouters(this.#knownRouters);
      },
    });
    return attachment;
  }

  #acceptsController({ address, welcome }: Link): boolean {
    const { storeId, term = 0 } = welcome!;
    if (!this.#followed.allows(storeId, performance.now())) {
      this.#log.error('second_router', { router: address, storeId });
      return false;
    }
    const connected = [...this.#links].flatMap((link) => (link.isUp ? link.welcome! : []));
    if (!isSuperseded(welcome!, connected)) return true;
    this.#log.warn('stale_controller_refused', { router: address, term });
    return false;
  }

  /** Such a message carries nothing else. */
  #logAddressCheck(router: string, { address, trouble }: AddressCheck): void {
    if (trouble === '') this.#log.info('advertised_address_reached', { address, router });
    else this.#log.error('advertised_address_unreachable', { address, router, trouble });
  }

  /** Sends the regular heartbeats, with the node's ticks: with each of a node at rest. */
  tick(isQuiescent: boolean): void {
    if (isQuiescent || performance.now() - this.#sentAt >= HEARTBEAT_MS - TICK_MS / 2) this.heartbeat();
  }

  /** Sends a heartbeat now. */
  heartbeat(): void {
    this.#sentAt = performance.now();
    this.#sequence++;
    this.send({ heartbeat: this.#events.heartbeat(this.#sequence) });
  }

  /** Sends to the controller. Routers that stand by get the heartbeats alone: one that takes over has the node begin anew. */
  send(part: NodePart): void {
    for (const { stream, welcome } of this.#links) {
      if (stream?.current?.ready !== true) continue;
      if (welcome?.standby !== true || part.heartbeat) stream.current.send(part);
    }
  }

  /** Whether there is a stream to a controller. */
  get attached(): boolean {
    return [...this.#links].some(
      ({ stream, welcome }) => stream?.current?.ready === true && !welcome?.standby,
    );
  }

  stop(): void {
    this.#isStopped = true;
    for (const link of this.#links) link.stream?.stop();
  }
}
