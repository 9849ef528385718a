/**
 * Gives a direct client a stream to a router for as long as it cannot reach a node that it needs. The stream is
 * opened on first use and closed after a period without use. routed.ts chooses the router.
 * INVARIANT: an error of a connection attempt to a router is not reported and fails no operation, because a
 * direct client does not depend on routers (guarantee G10).
 */

import type { RequestPipeline } from './request-pipeline.ts';
import { RoutedRoutes } from './routed.ts';
import type { RoutesHost, RoutesOptions } from './routes.ts';

/** The stream to the router is closed once no operation has needed it for this many ms. */
export const FALLBACK_IDLE_MS = 5_000;

/** A direct client's connection to a router. */
export class RouterFallback {
  readonly #host: RoutesHost;
  readonly #options: RoutesOptions;
  /** The addresses at which a router may answer. */
  #addresses: readonly string[] = [];
  /** Null while no router is needed. */
  #routes: RoutedRoutes | null = null;
  #usedAt = 0;

  constructor(host: RoutesHost, options: RoutesOptions) {
    const { reporter } = host;
    this.#options = options;
    this.#host = {
      ...host,
      failWaiting: () => {},
      reporter: {
        connected: (...event) => reporter.connected(...event),
        disconnected: (...event) => reporter.disconnected(...event),
        connectionFailed: () => {},
        topologyUpdated: () => {},
      },
    };
  }

  /** Replaces the addresses at which a router may answer. An open stream stays open. */
  setAddresses(addresses: readonly string[]): void {
    const hasNewAddress = addresses.some((address) => !this.#addresses.includes(address));
    this.#addresses = addresses;
    if (hasNewAddress && this.#routes?.defaultPipeline === null) this.#release();
  }

  /** Returns the open pipeline to a router. If there is none, starts connecting and returns null. */
  pipeline(now: number): RequestPipeline | null {
    if (this.#routes === null && this.#addresses.length === 0) return null;
    this.#usedAt = now;
    this.#routes ??= new RoutedRoutes(this.#host, { ...this.#options, endpoints: this.#addresses });
    return this.#routes.route(null, now);
  }

  /** Sends requests that were held back by a full stream, and closes a stream that is no longer needed. */
  pump(now: number): void {
    if (now - this.#usedAt >= FALLBACK_IDLE_MS) this.#release();
    this.#routes?.pump();
  }

  /** Stops opening connections. */
  close(): void {
    this.#addresses = [];
    this.#routes?.close();
  }

  #release(): void {
    const routes = this.#routes;
    this.#routes = null;
    routes?.leave();
  }
}
