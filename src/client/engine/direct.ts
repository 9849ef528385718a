/**
 * Implements direct mode, in which the client watches the topology and keeps one stream per node, so that an
 * operation reaches its leader in one hop. Any router or node can serve the topology watch, including those
 * discovered from the topology. The client therefore keeps working when all routers are gone (guarantee G10),
 * or all the nodes that it first knew.
 */

import { RingkeepError } from '../../common/errors.ts';
import { goesToLeader, nearest, SLOW_FOR_MS } from '../../common/replica-choice.ts';
import type { Topology } from '../../common/topology.ts';
import { chooseSaltedTarget, type Subscription, type Welcome } from '../../wire/protocol/index.ts';
import { type Target, TopologyView } from './cluster-view.ts';
import type { HotKeys } from './hot-keys.ts';
import type { Operation } from './operation.ts';
import type { RequestPipeline } from './request-pipeline.ts';
import { Rotation } from './rotation.ts';
import { FatalErrorDetector, isFatal, type Routes, type RoutesHost, type RoutesOptions } from './routes.ts';

/** The connection to one node: its stream, or the backoff until the next connection attempt. */
interface NodeConnection {
  readonly target: Target;
  readonly rotation: Rotation;
  pipeline: RequestPipeline | null;
  refusal: RingkeepError | null;
}

/**
 * The minimum interval between moves of the topology watch to another server because of unresponsive leaders,
 * in ms.
 */
const WATCH_SWITCH_INTERVAL_MS = 1_000;

/** Routes operations straight to the nodes. Owns the client's topology watch and one stream per node. */
export class DirectRoutes implements Routes {
  readonly defaultPipeline = null;
  readonly #hotKeys: HotKeys;
  readonly #host: RoutesHost;
  readonly #endpoints: readonly string[];
  readonly #zone: string;
  /** The addresses of the nodes in the client's zone. */
  #sameZoneAddresses: ReadonlySet<string> = new Set();
  readonly #usesDiscovery: boolean;
  /**
   * The addresses of routers that the client learned from the topology and has dialed, but that have not
   * responded. They may be unreachable from this client's network.
   */
  readonly #unreachableRouters = new Set<string>();
  readonly #view = new TopologyView();
  readonly #nodes = new Map<string, NodeConnection>();
  readonly #rotation: Rotation;
  readonly #fatalErrors: FatalErrorDetector;
  #watch: Subscription | null = null;
  #watchAddress = '';
  #watchOpenedAt = 0;
  /**
   * The number of consecutive topology watches, including the current one, that have not delivered a
   * topology.
   */
  #silentWatches = 0;
  /** True if the client closed the topology watch itself in order to move it to another server. */
  #isSwitchingWatch = false;
  #watchRefusal: RingkeepError | null = null;
  #hasTopology = false;
  #lastError: RingkeepError | null = null;
  #closed = false;

  constructor(host: RoutesHost, { endpoints, zone = '', discover = true }: RoutesOptions, hotKeys: HotKeys) {
    this.#zone = zone;
    this.#usesDiscovery = discover;
    this.#hotKeys = hotKeys;
    this.#host = host;
    this.#endpoints = endpoints;
    this.#fatalErrors = new FatalErrorDetector(endpoints);
    this.#rotation = new Rotation(endpoints, Math.floor(host.random() * endpoints.length));
  }

  route(operation: Operation, now: number): RequestPipeline | null {
    if (!this.ready(now) || operation.partition < 0) return null;
    if (operation.isReplicaRead && !goesToLeader(operation.attempt + 1)) {
      const pipeline = this.#voterPipeline(operation, now);
      if (pipeline !== null || operation.hedgeOf !== null) return pipeline;
    } else if (operation.hasKeyCopies) {
      const pipeline = this.#saltedPipeline(operation, now);
      if (pipeline !== null || operation.hedgeOf !== null) return pipeline;
    }
    const { viewNode, partition } = operation;
    const target = viewNode === '' ? this.#view.leaderOf(partition) : this.#view.targetOf(viewNode);
    if (target === null) return null;
    const pipeline = this.#pipelineTo(target, now);
    // If the node's wire protocol version is too old for this scan or watch, wait until the node is upgraded
    // or another node becomes the leader. A transaction or a snapshot needs every node, so it fails instead.
    const mayWait = operation.namedPartition !== undefined && operation.spec.transactional === null;
    return !mayWait || pipeline?.supports(operation) ? pipeline : null;
  }

  /** Returns the open pipeline to a node. If there is none, starts connecting and returns null. */
  #pipelineTo(target: Target, now: number): RequestPipeline | null {
    const node = this.#connectionTo(target);
    if (node.pipeline === null) this.#connect(node, now);
    return node.pipeline !== null && node.pipeline.state === 'open' ? node.pipeline : null;
  }

  /**
   * For a get of a salted key, chooses a request pipeline that is not full, to the leader of the key's home
   * partition or of a partition with a copy of the key. A hedged get never uses the same pipeline as the
   * original attempt.
   */
  #saltedPipeline(operation: Operation, now: number): RequestPipeline | null {
    const salting = operation.salting!;
    salting.saltIn = 0;
    const copies = this.#hotKeys.copiesFor(operation, now);
    const pipelineOf = (partition: number): RequestPipeline | null => {
      const target = this.#view.leaderOf(partition);
      const pipeline = target === null ? null : this.#pipelineTo(target, now);
      return pipeline === null || pipeline.isFull || pipeline === operation.hedgeOf?.pipeline
        ? null
        : pipeline;
    };
    const load = ({ unanswered }: RequestPipeline): number => unanswered;
    const isNear = (pipeline: RequestPipeline): boolean => this.#isNear(pipeline, now);
    const choice = chooseSaltedTarget(
      operation.partition,
      copies,
      pipelineOf,
      load,
      this.#host.random,
      isNear,
    );
    if (choice === undefined) return null;
    salting.saltIn = choice.saltIn;
    return choice.link;
  }

  /**
   * For a read that any voter may serve, chooses a request pipeline to a connected voter, and starts
   * connecting to the other voters. A hedged read never uses the same pipeline as the original attempt.
   */
  #voterPipeline(operation: Operation, now: number): RequestPipeline | null {
    const pipelines: RequestPipeline[] = [];
    for (const target of this.#view.votersOf(operation.partition)) {
      const pipeline = this.#pipelineTo(target, now);
      if (pipeline !== null && pipeline !== operation.hedgeOf?.pipeline) pipelines.push(pipeline);
    }
    // Prefer the local zone only on the first attempt, because the nearby voter may be the one that failed.
    const isNear = (pipeline: RequestPipeline): boolean =>
      operation.attempt === 0 && this.#isNear(pipeline, now);
    return nearest(pipelines, isNear, (pipeline) => pipeline.unanswered, this.#host.random) ?? null;
  }

  /**
   * Returns whether a node is in the client's zone, is below its limit of requests in flight, and has not
   * recently been slow to answer a read.
   */
  #isNear(pipeline: RequestPipeline, now: number): boolean {
    return (
      this.#sameZoneAddresses.has(pipeline.address) &&
      !pipeline.isFull &&
      now - pipeline.slowAt >= SLOW_FOR_MS
    );
  }

  reroute(operation: Operation, error: RingkeepError): boolean {
    if (error.leader !== undefined) this.#view.addHint(operation.partition, error.leader, error.epoch ?? 0);
    const target = this.#view.leaderOf(operation.partition);
    return target !== null && target.address !== operation.pipeline?.address;
  }

  ready(now: number): boolean {
    if (this.#watch === null) this.#openWatch(now);
    else if (this.#hasTopology && this.#isWatchSilent(now)) this.suspectStaleTopology(now);
    return this.#hasTopology;
  }

  lastError(): RingkeepError | null {
    return this.#lastError;
  }

  routingError(operation: Operation): RingkeepError | null {
    if (operation.partition < 0) return null;
    const pipeline = this.#nodes.get(this.#view.leaderOf(operation.partition)?.node ?? '')?.pipeline;
    if (pipeline?.state === 'open' && !pipeline.supports(operation))
      return new RingkeepError('UNAVAILABLE', `${pipeline.address} uses an older protocol version`);
    const missing = this.#view.describeMissingQuorum(operation.partition);
    return missing === '' ? null : new RingkeepError('NO_QUORUM', missing);
  }

  /**
   * Moves the topology watch to another server, because the current one may be cut off from the routers and
   * miss topology changes. Moves are rate-limited, because each new watch transfers the full topology.
   */
  suspectStaleTopology(now: number): void {
    if (this.#watch === null || now - this.#watchOpenedAt < WATCH_SWITCH_INTERVAL_MS) return;
    this.#isSwitchingWatch = true;
    this.#watch.close();
  }

  pump(): void {
    for (const node of this.#nodes.values()) node.pipeline?.pump();
  }

  close(): void {
    this.#closed = true;
    this.#watch?.close();
  }

  /**
   * Returns whether the current topology watch has delivered nothing for too long since it was opened. The
   * watch may be connecting to a node that is cut off, such as the former leader. Nothing else would detect
   * this, because only calls that were sent are checked for late replies. Each consecutive watch that
   * delivers nothing gets more time, so that a slow link eventually succeeds.
   */
  #isWatchSilent(now: number): boolean {
    return (
      this.#silentWatches > 0 && now - this.#watchOpenedAt >= WATCH_SWITCH_INTERVAL_MS * this.#silentWatches
    );
  }

  #openWatch(now: number): void {
    const address = this.#rotation.candidate(now);
    if (address === null || this.#closed) return;
    this.#watchAddress = address;
    this.#watchOpenedAt = now;
    this.#silentWatches += 1;
    if (this.#isDiscovered(address)) this.#unreachableRouters.add(address);
    this.#watch = this.#host.dialer.watchTopology(address, {
      onTopology: (topology) => this.#onTopology(topology),
      onEnd: (error) => this.#onWatchEnd(error),
    });
  }

  #onTopology(topology: Topology): void {
    this.#watchRefusal = this.#host.cluster.observe(topology.clusterId, topology.partitions, 0);
    if (this.#watchRefusal !== null) {
      this.#watch?.close();
      return;
    }
    this.#rotation.succeeded();
    this.#silentWatches = 0;
    this.#unreachableRouters.delete(this.#watchAddress);
    this.#lastError = null;
    const changed = this.#view.apply(topology);
    if (this.#zone !== '') this.#sameZoneAddresses = new Set(this.#view.addressesIn(this.#zone));
    this.#rotation.replace([
      ...new Set([...this.#endpoints, ...this.#view.addresses(), ...this.#usableRouters()]),
    ]);
    this.#host.reporter.topologyUpdated(topology.revision);
    if (!this.#hasTopology || topology.nodes.length > 0) {
      this.#hasTopology = true;
      this.#host.wake();
    } else {
      for (const partition of changed) this.#host.wake(partition);
    }
    this.#host.leadersMoved(this.#leadersOf(changed));
  }

  /**
   * Returns the addresses of the routers in the topology, except those that were dialed and never responded.
   * Such a router becomes eligible again after it has left the topology's router list and rejoined it.
   */
  #usableRouters(): string[] {
    const { routers } = this.#view;
    for (const address of this.#unreachableRouters)
      if (!routers.includes(address)) this.#unreachableRouters.delete(address);
    return this.#usesDiscovery ? routers.filter((address) => !this.#unreachableRouters.has(address)) : [];
  }

  /** Returns the leader address of each given partition whose leader is known. */
  #leadersOf(partitions: readonly number[]): Map<number, string> {
    const leaders = new Map<number, string>();
    for (const partition of partitions) {
      const target = this.#view.leaderOf(partition);
      if (target !== null) leaders.set(partition, target.address);
    }
    return leaders;
  }

  /**
   * Returns whether an address belongs to a discovered router rather than a configured endpoint. Errors at
   * such an address are not reported and never fail operations.
   */
  #isDiscovered(address: string): boolean {
    return this.#view.routers.includes(address) && !this.#endpoints.includes(address);
  }

  #onWatchEnd(error: RingkeepError): void {
    this.#watch = null;
    if (this.#closed) return;
    if (this.#isSwitchingWatch) {
      this.#isSwitchingWatch = false;
      this.#rotation.advance();
      this.#openWatch(this.#host.now());
      return;
    }
    // The topology watch ended by itself; the client did not close it for delivering nothing. Reset the count
    // of consecutive watches that delivered nothing.
    this.#silentWatches = 0;
    const cause = this.#watchRefusal ?? error;
    this.#watchRefusal = null;
    this.#rotation.failed(this.#host.now(), this.#host.random());
    if (this.#isDiscovered(this.#watchAddress)) return this.#openWatch(this.#host.now());
    this.#lastError = cause;
    this.#host.reporter.connectionFailed(this.#watchAddress, cause);
    if (this.#fatalErrors.isFatalAt(this.#watchAddress, cause)) this.#host.failWaiting(cause);
    else this.#openWatch(this.#host.now());
  }

  /**
   * Returns the connection state for a node at its current address. If the address has changed, closes the
   * old stream and creates a new state.
   */
  #connectionTo(target: Target): NodeConnection {
    const known = this.#nodes.get(target.node);
    if (known !== undefined && known.target.address === target.address) return known;
    known?.pipeline?.close();
    const rotation = new Rotation([target.address]);
    const node: NodeConnection = { target, rotation, pipeline: null, refusal: null };
    this.#nodes.set(target.node, node);
    return node;
  }

  #connect(node: NodeConnection, now: number): void {
    const address = node.rotation.candidate(now);
    if (address === null || this.#closed) return;
    node.refusal = null;
    node.pipeline = this.#host.dialer.openPipeline(address, node.target.node, {
      onOpen: (pipeline, welcome) => this.#onOpen(node, pipeline, welcome),
      onDraining: (pipeline) => {
        if (node.pipeline === pipeline) node.pipeline = null;
        // Back off before reconnecting, until the draining node has restarted or another node has become the
        // leader.
        node.rotation.failed(this.#host.now(), this.#host.random());
        this.#host.wake();
      },
      onEnd: (pipeline, error) => this.#onEnd(node, pipeline, error),
    });
  }

  #onOpen(node: NodeConnection, pipeline: RequestPipeline, welcome: Welcome): void {
    node.refusal = this.#host.cluster.observe(welcome.clusterId, welcome.partitions, welcome.valueBytesMax);
    if (node.refusal !== null) {
      pipeline.close();
      return;
    }
    node.rotation.succeeded();
    this.#lastError = null;
    this.#host.reporter.connected(pipeline.address, welcome.role, welcome.nodeId);
    this.#host.wake();
  }

  #onEnd(node: NodeConnection, pipeline: RequestPipeline, error: RingkeepError): void {
    if (node.pipeline === pipeline) node.pipeline = null;
    if (this.#closed) return;
    const cause = node.refusal ?? error;
    if (pipeline.hasAnswered) node.rotation.answered();
    node.rotation.failed(this.#host.now(), this.#host.random());
    if (pipeline.wasOpened && node.refusal === null) {
      this.#host.reporter.disconnected(pipeline.address, error);
    } else {
      this.#host.reporter.connectionFailed(pipeline.address, cause);
      this.#lastError = cause;
    }
    if (isFatal(cause)) this.#host.failWaiting(cause);
    else this.#host.wake();
  }
}
