/**
 * The seam between the runner, which moves operations along, and the two ways to reach a cluster: through
 * routers (routed.ts) or straight to the leaders (direct.ts).
 */

import type { RingkeepError } from '../../common/errors.ts';
import { isAuthError } from '../../wire/protocol/index.ts';
import type { ClusterInfo } from './cluster-view.ts';
import type { Dialer } from './dialer.ts';
import type { ClientReporter } from './events.ts';
import type { Operation } from './operation.ts';
import type { RequestPipeline } from './request-pipeline.ts';

/** A way to reach the cluster. All connections are opened on demand; none keeps a timer. */
export interface Routes {
  /** The open lane that takes every operation, so that none needs a `route`; null: there is no such one. */
  readonly defaultPipeline: RequestPipeline | null;
  /**
   * Returns an open lane for the operation, or null after having seen to it that one will come, if it can.
   */
  route(operation: Operation, now: number): RequestPipeline | null;
  /**
   * Takes what a refusal says of the leader; returns whether the operation now goes elsewhere than it just
   * went.
   */
  reroute(operation: Operation, error: RingkeepError): boolean;
  /** Whether operations can be sent; opens what is needed. */
  ready(now: number): boolean;
  /** What keeps the cluster from being reached, if anything. */
  lastError(): RingkeepError | null;
  /** What is known to keep this one operation from a leader at present, if anything. */
  routingError(operation: Operation): RingkeepError | null;
  /** A leader does not answer: what is known of leaders may be old. */
  suspectStaleTopology(now: number): void;
  /** Sends what was held back by a full stream. Called with every sweep. */
  pump(): void;
  /** Opens nothing any more and ends what is no lane; the dialer ends the lanes. */
  close(): void;
}

/** Where a client begins, and how it chooses among routers and replicas. */
export interface RoutesOptions {
  readonly endpoints: readonly string[];
  readonly clientId: Uint8Array;
  /** Absent or empty: none. */
  readonly zone?: string;
  /** Whether it uses the routers that it is told of; default: it does. */
  readonly discover?: boolean;
}

/** What routes work with, and the three things that they tell the runner. */
export interface RoutesHost {
  readonly dialer: Dialer;
  readonly reporter: ClientReporter;
  /** Which cluster this is; routes tell it what they are welcomed with. */
  readonly cluster: ClusterInfo;
  readonly random: () => number;
  readonly now: () => number;
  /** Routes the waiting operations of a partition, or all of them, again. */
  wake(partition?: number): void;
  /** These partitions are led at these addresses now: what other leaders have not answered is asked there, under the same ids. */
  leadersMoved(leaders: ReadonlyMap<number, string>): void;
  /** Ends the waiting operations: no retry can help. */
  failWaiting(error: RingkeepError): void;
}

/** Returns whether a connection's end speaks against the client and not against that one endpoint: no other try makes sense. */
export function isFatal(error: RingkeepError): boolean {
  return error.code === 'VERSION_MISMATCH' || error.code === 'WRONG_CLUSTER';
}

/** Tells when refusals end the waiting operations: at once if they are of the client, and if of a certificate once all endpoints have one such. */
export class FatalErrorDetector {
  readonly #endpoints: readonly string[];
  readonly #untrusted = new Set<string>();

  constructor(endpoints: readonly string[]) {
    this.#endpoints = endpoints;
  }

  /** Takes the end of a connection; returns whether no other try makes sense. */
  isFatalAt(address: string, error: RingkeepError): boolean {
    if (error.code !== 'TLS_FAILED') {
      this.#untrusted.delete(address);
      return isFatal(error) || isAuthError(error);
    }
    this.#untrusted.add(address);
    return (
      this.#endpoints.includes(address) && this.#endpoints.every((endpoint) => this.#untrusted.has(endpoint))
    );
  }
}
