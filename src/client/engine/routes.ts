/**
 * Defines the interface between the operation runner and the two ways of reaching a cluster: through routers
 * (routed.ts) or directly to the leaders (direct.ts).
 */

import type { RingkeepError } from '../../common/errors.ts';
import { isAuthError } from '../../wire/protocol/index.ts';
import type { ClusterInfo } from './cluster-view.ts';
import type { Dialer } from './dialer.ts';
import type { ClientReporter } from './events.ts';
import type { Attempt, Operation } from './operation.ts';
import type { RequestPipeline } from './request-pipeline.ts';

/** A strategy for reaching the cluster. Implementations open connections on demand and keep no timers. */
export interface Routes {
  /**
   * An open request pipeline that serves all partitions, as the one to a router does, so that the method
   * `route` need not be called. Null if there is none.
   */
  readonly defaultPipeline: RequestPipeline | null;
  /**
   * Returns an open pipeline for the operation. If there is none, starts connecting where possible and
   * returns null. With `hedged`, returns a pipeline for a hedge of that attempt.
   */
  route(operation: Operation, now: number, hedged?: Attempt): RequestPipeline | null;
  /**
   * Records the leader that a NOT_LEADER error names. Returns whether the operation now has a different
   * destination than `address`, where it has failed.
   */
  reroute(operation: Operation, error: RingkeepError, address: string | undefined): boolean;
  /**
   * Returns whether an attempt is waiting at a router in vain, and should be sent again on a direct path that
   * has become available.
   */
  shouldRecall(attempt: Attempt, now: number): boolean;
  /** Returns whether operations can be sent, and starts opening the required connections if not. */
  ready(now: number): boolean;
  /** Returns the error that currently prevents reaching the cluster, or null. */
  lastError(): RingkeepError | null;
  /** Returns the known reason why this operation cannot currently reach a leader, or null. */
  routingError(operation: Operation): RingkeepError | null;
  /** Signals that a leader is not responding, so the known topology may be outdated. */
  suspectStaleTopology(now: number): void;
  /**
   * Signals that an attempt has timed out. This is a weaker sign of an outdated topology, but the only one for
   * calls with short timeouts.
   */
  recordTimeout(now: number): void;
  /**
   * Sends the requests that were held back by a full stream. The runner calls this in each of its periodic
   * timeout checks.
   */
  pump(): void;
  /**
   * Stops opening connections and closes the topology watch, if there is one. The request pipelines are
   * closed by the `Dialer`.
   */
  close(): void;
}

/** The client's initial endpoints and its preferences among routers and replicas. */
export interface RoutesOptions {
  readonly endpoints: readonly string[];
  readonly clientId: Uint8Array;
  /** The client's zone. Absent or empty if it has none. */
  readonly zone?: string;
  /** Whether the client uses routers discovered from the cluster. Defaults to true. */
  readonly discover?: boolean;
}

/** The dependencies of a `Routes` implementation, and its three callbacks into the runner. */
export interface RoutesHost {
  readonly dialer: Dialer;
  readonly reporter: Pick<
    ClientReporter,
    'connected' | 'disconnected' | 'connectionFailed' | 'topologyUpdated'
  >;
  /**
   * The cluster's id and partition count. The `Routes` implementation updates them from the handshake replies
   * and topologies that it receives.
   */
  readonly cluster: ClusterInfo;
  readonly random: () => number;
  readonly now: () => number;
  /** Routes the waiting operations of one partition again, or those of all partitions if none is given. */
  wake(partition?: number): void;
  /**
   * Reports the new leader addresses of partitions. Requests still pending at a former leader are resent to
   * the new one, with the same sequence numbers so that writes are deduplicated.
   */
  leadersMoved(leaders: ReadonlyMap<number, string>): void;
  /** Fails the waiting operations with an error that no retry can fix. */
  failWaiting(error: RingkeepError): void;
}

/**
 * Returns whether a connection error applies to the whole cluster rather than to one endpoint, so that trying
 * another endpoint is pointless.
 */
function isFatal(error: RingkeepError): boolean {
  return error.code === 'VERSION_MISMATCH' || error.code === 'WRONG_CLUSTER';
}

/**
 * Decides when connection errors should fail the waiting operations. Version, cluster and authentication
 * errors are fatal immediately. A TLS error is fatal once it has occurred at every configured endpoint.
 */
export class FatalErrorDetector {
  readonly #endpoints: readonly string[];
  readonly #tlsFailedAddresses = new Set<string>();

  constructor(endpoints: readonly string[]) {
    this.#endpoints = endpoints;
  }

  /** Records the error that ended a connection, and returns whether further attempts are pointless. */
  isFatalAt(address: string, error: RingkeepError): boolean {
    if (error.code !== 'TLS_FAILED') {
      this.#tlsFailedAddresses.delete(address);
      return isFatal(error) || isAuthError(error);
    }
    this.#tlsFailedAddresses.add(address);
    return (
      this.#endpoints.includes(address) &&
      this.#endpoints.every((endpoint) => this.#tlsFailedAddresses.has(endpoint))
    );
  }
}
