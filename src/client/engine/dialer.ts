/**
 * Opens a client's streams to servers, starting each with the client's handshake message (`Hello`), and
 * closes its request pipelines when the client is closed. routed.ts, node-connections.ts and topology-watch.ts
 * decide which address to connect to and when.
 */

import type { RingkeepError } from '../../common/errors.ts';
import { CONNECT_TIMEOUT_MS } from '../../common/limits.ts';
import {
  type Connector,
  makeHello,
  type RequestStreamHandlers,
  type Subscription,
  type WatchHandlers,
} from '../../wire/protocol/index.ts';
import { runDetached } from './async-context.ts';
import type { ClusterInfo } from './cluster-view.ts';
import { type PipelineOwner, type PipelineSink, RequestPipeline } from './request-pipeline.ts';

/** The methods of the wire layer's `Connector` with which a client opens its streams. */
export type Transport = Pick<Connector, 'openStream' | 'watchTopology'>;

/** The settings for opening streams. */
export interface DialOptions {
  readonly transport: Transport;
  readonly clientId: Uint8Array;
  readonly connectTimeoutMs: number;
}

/** Opens and tracks the request pipelines of one client. */
export class Dialer {
  readonly #options: DialOptions;
  readonly #cluster: ClusterInfo;
  readonly #sink: PipelineSink;
  readonly #pipelines = new Set<RequestPipeline>();
  readonly #closeWaiters: (() => void)[] = [];
  /** The addresses whose latest pipeline has ended before its handshake. */
  readonly #failedAddresses = new Set<string>();
  #isClosed = false;

  constructor(options: DialOptions, cluster: ClusterInfo, sink: PipelineSink) {
    this.#options = options;
    this.#cluster = cluster;
    this.#sink = sink;
  }

  /**
   * Opens a request pipeline to `address`. `expectedNode` is the id that the server must have; if it is
   * empty, any server is accepted.
   */
  openPipeline(address: string, expectedNode: string, owner: PipelineOwner): RequestPipeline {
    const { transport, clientId, connectTimeoutMs } = this.#options;
    const hello = makeHello({ role: 'client', clusterId: this.#cluster.clusterId, clientId, expectedNode });
    // A timeout that the application has chosen is never extended.
    const isRetry = this.#failedAddresses.delete(address) && connectTimeoutMs === CONNECT_TIMEOUT_MS;
    const onSplit = (partitions: number): void => this.#cluster.raiseCount(partitions);
    const open = (handlers: RequestStreamHandlers) =>
      transport.openStream(
        address,
        hello,
        { ...handlers, onSplit },
        { connectTimeoutMs, isRetry, isIdle: this.#isIdle },
      );
    const ended = (pipeline: RequestPipeline, error: RingkeepError): void => {
      this.#pipelines.delete(pipeline);
      if (!pipeline.wasOpened) this.#failedAddresses.add(address);
      owner.onEnd(pipeline, this.#cluster.explainRefusal(address, error));
      this.#finishClose();
    };
    const pipeline = runDetached(
      () => new RequestPipeline(address, clientId, open, { ...owner, onEnd: ended }, this.#sink),
    );
    this.#pipelines.add(pipeline);
    return pipeline;
  }

  /** Opens a topology watch, which the caller is responsible for closing. */
  watchTopology(address: string, handlers: WatchHandlers): Subscription {
    const { transport, clientId, connectTimeoutMs } = this.#options;
    const hello = makeHello({ role: 'client', clusterId: this.#cluster.clusterId, clientId });
    const onEnd = (error: RingkeepError): void =>
      handlers.onEnd(this.#cluster.explainRefusal(address, error));
    return runDetached(() =>
      transport.watchTopology(
        address,
        hello,
        { ...handlers, onEnd },
        { connectTimeoutMs, isIdle: this.#isIdle },
      ),
    );
  }

  /** Returns true if no stream is being opened or awaits a reply. */
  readonly #isIdle = (): boolean => {
    for (const { wasOpened, unanswered } of this.#pipelines) if (!wasOpened || unanswered > 0) return false;
    return true;
  };

  /** Updates, for every pipeline, whether data is moving on its stream. */
  pollTransfers(now: number): void {
    for (const { transfers } of this.#pipelines) transfers.poll(now);
  }

  /** Closes all pipelines. */
  close(): void {
    this.#isClosed = true;
    for (const pipeline of this.#pipelines) pipeline.close();
    this.#finishClose();
  }

  /** Resolves once `close` has been called and the last pipeline has ended. */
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
