/**
 * Routed mode: one stream with one router; another one when it ends or says goaway, or when a router is told of that this client likes better
 * (router-book.ts). Which partition lives where is the routers' affair.
 * INVARIANT: a router that serves is left only for one that has welcomed the client and lists itself; a try that fails is told to nobody.
 * INVARIANT: what is met at an address that was only told ends no operation: from here it may lead anywhere.
 */

import { RingkeepError } from '../../common/errors.ts';
import type { RouterRecord } from '../../common/topology.ts';
import type { Welcome } from '../../wire/protocol/index.ts';
import type { Lane } from './lane.ts';
import { type Dial, RouterBook, type Stay } from './router-book.ts';
import { Refusals, type Routes, type RoutesHost, type RoutesOptions } from './routes.ts';

/** A client looks for a better router only so long after its first welcome, ms: a short-lived one opens one stream. */
export const SETTLE_MS = 1_000;
/** A better router that has welcomed the client lists itself within this, ms, or is given up. */
const LISTED_MS = 5_000;

/** One stream with a router. */
interface Link extends Dial, Stay {
  readonly lane: Lane;
  /** Empty before the welcome. */
  router: string;
  /** Why it was closed after its welcome. */
  refusal: RingkeepError | null;
}

/** Streams with routers, one at a time for new operations. */
export class RoutedRoutes implements Routes {
  defaultLane: Lane | null = null;
  readonly #host: RoutesHost;
  readonly #book: RouterBook;
  readonly #refusals: Refusals;
  readonly #discovers: boolean;
  /** What new operations use. */
  #current: Link | null = null;
  /** Those that may become it. */
  #dials: Link[] = [];
  /** Those that were it, and have not ended. */
  readonly #left = new Set<Link>();
  #settledAt = Number.POSITIVE_INFINITY;
  #trouble: RingkeepError | null = null;
  #closed = false;

  constructor(host: RoutesHost, { endpoints, clientId, zone = '', discover = true }: RoutesOptions) {
    this.#host = host;
    this.#discovers = discover;
    this.#refusals = new Refusals(endpoints);
    this.#book = new RouterBook(endpoints, Math.floor(host.random() * endpoints.length), clientId, zone);
  }

  route(_operation: unknown, now: number): Lane | null {
    return this.ready(now) ? this.defaultLane : null;
  }

  reroute(): boolean {
    return false;
  }

  ready(now: number): boolean {
    if (this.#current === null) this.#dial(now);
    return this.#current !== null;
  }

  trouble(): RingkeepError | null {
    return this.#trouble;
  }

  /** Routers answer that themselves. */
  obstacle(): null {
    return null;
  }

  /** Routers know who leads, and say so. */
  doubt(): void {}

  pump(): void {
    this.defaultLane?.pump();
    const now = this.#host.now();
    for (const { lane, since } of this.#dials) if (lane.opened && now - since > LISTED_MS) lane.close();
    this.#dial(now);
  }

  close(): void {
    this.#closed = true;
  }

  /** Opens the stream that is due, if one is; to the address of `shunned` only if no other is. */
  #dial(now: number, shunned?: Dial): void {
    if (this.#closed) return;
    const other = shunned && this.#book.next(now, [{ ...shunned, since: Number.NEGATIVE_INFINITY }]);
    const address = other ?? this.#due(now);
    if (address === null) return;
    const lane = this.#host.dialer.openLane(address, '', {
      opened: (_, welcome) => this.#opened(link, welcome),
      told: (routers) => this.#told(link, routers),
      draining: () => this.#draining(link),
      ended: (_, error) => this.#ended(link, error),
    });
    const link: Link = { lane, address, since: now, router: '', refusal: null };
    this.#dials.push(link);
  }

  #due(now: number): string | null {
    const current = this.#current;
    if (current === null) return this.#book.next(now, this.#dials);
    const mayMove = now >= this.#settledAt || this.#book.isUnlisted(current.router);
    return mayMove ? this.#book.better(now, this.#dials, current) : null;
  }

  #opened(link: Link, welcome: Welcome): void {
    link.refusal = this.#refuse(link, welcome);
    if (link.refusal !== null) return link.lane.close();
    link.router = welcome.nodeId;
    this.#book.welcomed(link.address);
    if (this.#current === null) this.#use(link);
  }

  #refuse({ address }: Link, welcome: Welcome): RingkeepError | null {
    if (welcome.role !== 'router') {
      const text = `${address} is a node, not a router; use mode "direct" to talk to nodes`;
      return new RingkeepError('UNAVAILABLE', text);
    }
    return this.#host.cluster.meet(welcome.clusterId, welcome.partitions, welcome.valueBytesMax);
  }

  #told(link: Link, routers: readonly RouterRecord[]): void {
    const current = this.#current;
    if (!this.#discovers || current === null) return;
    if (link !== current) {
      if (!this.#dials.includes(link)) return;
      // Behind a load balancer it may be another one than was dialed.
      const isBetter = this.#book.rankOf(link.router) < this.#book.rankOf(current.router);
      if (!isBetter || !routers.some(({ id }) => id === link.router)) return link.lane.close();
      this.#move(current, link);
    }
    this.#book.learn(routers, link.address);
    if (this.#book.isUnlisted(link.router)) this.#dial(this.#host.now());
  }

  #move(from: Link, to: Link): void {
    this.#left.add(from);
    this.#use(to);
    // One that does not list itself is cut off from the nodes: what it holds is better asked again at once.
    if (this.#book.isUnlisted(from.router)) from.lane.close();
    else from.lane.drain();
  }

  #use(link: Link): void {
    this.#dials = this.#dials.filter((other) => other !== link);
    this.#setCurrent(link);
    this.#trouble = null;
    this.#settledAt = Math.min(this.#settledAt, this.#host.now() + SETTLE_MS);
    this.#host.reporter.connected(link.address, 'router', link.router);
    this.#host.wake();
  }

  /** What was being dialed was meant for the state before. */
  #setCurrent(link: Link | null): void {
    this.#current = link;
    this.defaultLane = link?.lane ?? null;
    for (const { lane } of this.#dials.splice(0)) lane.close();
  }

  #draining(link: Link): void {
    if (link !== this.#current) return;
    this.#left.add(link);
    const now = this.#host.now();
    this.#setCurrent(null);
    this.#book.left(link, now, this.#host.random());
    this.#dial(now, link);
  }

  #ended(link: Link, error: RingkeepError): void {
    const { address } = link;
    if (this.#left.delete(link)) return this.#host.reporter.disconnected(address, error);
    const hasServed = link === this.#current;
    if (hasServed) this.#setCurrent(null);
    else if (this.#dials.includes(link)) this.#dials = this.#dials.filter((other) => other !== link);
    else return;
    if (this.#closed) return;
    this.#book.failed(link, this.#host.now(), this.#host.random());
    if (this.#current !== null) return;
    const cause = link.refusal ?? error;
    if (hasServed || this.#book.isTrusted(address)) {
      this.#trouble = cause;
      if (hasServed) this.#host.reporter.disconnected(address, error);
      else this.#host.reporter.trouble(address, cause);
    }
    if (this.#refusals.areFatal(address, cause) && this.#book.isGiven(address)) this.#host.fatal(cause);
    else this.#dial(this.#host.now());
  }
}
