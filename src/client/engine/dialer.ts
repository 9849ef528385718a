/** Opens the streams of one client, with its hello, and ends its lanes when it is closed. Where to and when is for its routes to say. */

import type { RingkeepError } from '../../common/errors.ts';
import {
  type Connector,
  makeHello,
  type RequestStreamHandlers,
  type Subscription,
  type WatchHandlers,
} from '../../wire/protocol/index.ts';
import type { ClusterInfo } from './cluster-view.ts';
import { type PipelineOwner, type PipelineSink, RequestPipeline } from './request-pipeline.ts';

/** The part of the wire that a client needs. */
export type Transport = Pick<Connector, 'openStream' | 'watchTopology'>;

/** What streams are opened with. */
export interface DialOptions {
  readonly transport: Transport;
  readonly clientId: Uint8Array;
  readonly connectTimeoutMs: number;
}

/** The lanes of one client. */
export class Dialer {
  readonly #options: DialOptions;
  readonly #cluster: ClusterInfo;
  readonly #sink: PipelineSink;
  readonly #pipelines = new Set<RequestPipeline>();
  readonly #closeWaiters: (() => void)[] = [];
  #isClosed = false;

  constructor(options: DialOptions, cluster: ClusterInfo, sink: PipelineSink) {
    this.#options = options;
    this.#cluster = cluster;
    this.#sink = sink;
  }

  /** Opens a lane; `expectedNode` is empty for any. */
  openPipeline(address: string, expectedNode: string, owner: PipelineOwner): RequestPipeline {
    const { transport, clientId, connectTimeoutMs } = this.#options;
    const hello = makeHello({ role: 'client', clusterId: this.#cluster.clusterId, clientId, expectedNode });
    const open = (handlers: RequestStreamHandlers) =>
      transport.openStream(address, hello, handlers, { connectTimeoutMs });
    const ended = (pipeline: RequestPipeline, error: RingkeepError): void => {
      this.#pipelines.delete(pipeline);
      owner.onEnd(pipeline, error);
      this.#finishClose();
    };
    const pipeline = new RequestPipeline(address, open, { ...owner, onEnd: ended }, this.#sink);
    this.#pipelines.add(pipeline);
    return pipeline;
  }

  /** Watches the topology, until its caller ends that. */
  watchTopology(address: string, handlers: WatchHandlers): Subscription {
    const { transport, clientId, connectTimeoutMs } = this.#options;
    const hello = makeHello({ role: 'client', clusterId: this.#cluster.clusterId, clientId });
    return transport.watchTopology(address, hello, handlers, { connectTimeoutMs });
  }

  /** Ends all lanes. */
  close(): void {
    this.#isClosed = true;
    for (const pipeline of this.#pipelines) pipeline.close();
    this.#finishClose();
  }

  /** Resolves once it was closed and the last lane has ended. */
  whenClosed(): Promise<void> {
    return new Promise((resolve) => {
      this.#closeWaiters.push(resolve);
      this.#finishClose();
    });
  }

  #finishClose(): void {
    if (this.#isClosed && this.#pipelines.size === 0)
      for (const resolve of this.#closeWaiters.splice(0)) resolve();
  }
}
