/**
 * Routed mode: one stream with one router, any of the endpoints; the next one when it ends or says goaway.
 * Which partition lives where is the routers' affair.
 */

import { RingkeepError } from '../../common/errors.ts';
import type { Welcome } from '../../wire/protocol/index.ts';
import type { Lane } from './lane.ts';
import { Rotation } from './rotation.ts';
import { isFatal, type Routes, type RoutesHost } from './routes.ts';

/** Streams with routers, one at a time. */
export class RoutedRoutes implements Routes {
  defaultLane: Lane | null = null;
  readonly #host: RoutesHost;
  readonly #rotation: Rotation;
  /** The lane that new operations use, or that is being opened. */
  #current: Lane | null = null;
  readonly #drainingLanes = new Set<Lane>();
  #refusal: RingkeepError | null = null;
  #trouble: RingkeepError | null = null;
  #closed = false;

  constructor(host: RoutesHost, endpoints: readonly string[]) {
    this.#host = host;
    this.#rotation = new Rotation(endpoints, Math.floor(host.random() * endpoints.length));
  }

  route(_operation: unknown, now: number): Lane | null {
    return this.ready(now) ? this.#current : null;
  }

  reroute(): boolean {
    return false;
  }

  ready(now: number): boolean {
    if (this.#current === null) this.#connect(now);
    return this.#current?.state === 'open';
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
    this.#current?.pump();
  }

  close(): void {
    this.#closed = true;
  }

  #opened(lane: Lane, welcome: Welcome): void {
    this.#refusal = this.#refuse(lane, welcome);
    if (this.#refusal !== null) {
      lane.close();
      return;
    }
    this.defaultLane = lane;
    this.#rotation.succeeded();
    this.#trouble = null;
    this.#host.reporter.connected(lane.address, welcome.role, welcome.nodeId);
    this.#host.wake();
  }

  #refuse(lane: Lane, welcome: Welcome): RingkeepError | null {
    if (welcome.role !== 'router') {
      const text = `${lane.address} is a node, not a router; use mode "direct" to talk to nodes`;
      return new RingkeepError('UNAVAILABLE', text);
    }
    return this.#host.cluster.meet(welcome.clusterId, welcome.partitions, welcome.valueBytesMax);
  }

  #draining(lane: Lane): void {
    this.#drainingLanes.add(lane);
    if (this.#current !== lane) return;
    this.#current = null;
    this.defaultLane = null;
    this.#rotation.advance();
    if (!this.#closed) this.#connect(this.#host.now());
  }

  #ended(lane: Lane, error: RingkeepError): void {
    if (this.#drainingLanes.delete(lane)) {
      this.#host.reporter.disconnected(lane.address, error);
      return;
    }
    this.#current = null;
    this.defaultLane = null;
    if (this.#closed) return;
    const cause = this.#refusal ?? error;
    const served = lane.opened && this.#refusal === null;
    this.#refusal = null;
    this.#trouble = cause;
    if (served) this.#host.reporter.disconnected(lane.address, error);
    else this.#host.reporter.trouble(lane.address, cause);
    // One that ends after its welcome has failed too: else a router that dies of every stream is hammered.
    this.#rotation.failed(this.#host.now(), this.#host.random());
    if (isFatal(cause)) this.#host.fatal(cause);
    else this.#connect(this.#host.now());
  }

  #connect(now: number): void {
    const address = this.#rotation.candidate(now);
    if (address === null || this.#closed) return;
    this.#current = this.#host.dialer.openLane(address, '', {
      opened: (lane, welcome) => this.#opened(lane, welcome),
      draining: (lane) => this.#draining(lane),
      ended: (lane, error) => this.#ended(lane, error),
    });
  }
}
