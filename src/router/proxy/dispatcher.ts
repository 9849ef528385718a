/**
 * Forwards each admitted request to a node that can answer it, usually the leader of its partition. Decides
 * what happens to the request when there is no leader, the leader changes or dies, or the deadline passes.
 * Only the node interprets the request's contents.
 * INVARIANT: a write that was sent but not answered fails with the outcome `unknown`. Unsent requests and all
 * reads fail with the outcome `not_applied`.
 */

import type { PartitionMap } from '../../common/cluster/partition-map.ts';
import type { Topology } from '../../common/cluster/topology.ts';
import type { ErrorCode } from '../../common/errors.ts';
import { VALUE_BYTES_CEILING } from '../../common/limits.ts';
import { maxOf } from '../../common/structures/arrays.ts';
import {
  isSubscriptionPoll,
  makeHello,
  needsAnyOf,
  nodeOfView,
  type Reply,
  viewOfRequest,
} from '../../wire/protocol/index.ts';
import {
  decideReforward,
  type ForwardedRequest,
  failureReply,
  isForAnyVoter,
  isForLeader,
  isWaitingForTransfer,
  isWrite,
  overloadedReply,
  PROGRESS_NOTICE_MS,
  targetPartition,
  targetsKeyCopy,
  unsentReply,
} from './forwarded-request.ts';
import { HeldRequests } from './held-requests.ts';
import type { NodeObservation, NodeReach } from './node-reach.ts';
import type { ProxySettings, ProxyStats } from './options.ts';
import { PlainPath } from './plain-path.ts';
import type { RequestCounters } from './request-counters.ts';
import { type PipelineEvents, RequestPipeline } from './request-pipeline.ts';
import type { RouterLoad } from './router-load.ts';
import { type Route, Routing } from './routing.ts';
import { SaltedReads } from './salted-reads.ts';
import type { SingleFlight } from './single-flight.ts';
import { VoterReads } from './voter-reads.ts';

/**
 * Extra time in ms that the router waits for a sent request after its deadline, because the node's own error
 * is more informative than a timeout from the router.
 */
const DEADLINE_GRACE_MS = 100;

/** A node that leaves requests unanswered for this many ms can count as stuck. Watches wait by design, and do not count. */
export const STUCK_AFTER_MS = 500;

/** Callbacks through which the dispatcher lists and completes the requests that the proxy has admitted. */
export interface DispatchEvents {
  /** Returns all requests that have not been answered yet, except those on the byte path. */
  list(): Iterable<ForwardedRequest>[];
  /**
   * Completes a request that is not in flight to any node. Sends `reply` unless the client was already
   * answered.
   */
  finish(forward: ForwardedRequest, reply: Reply): void;
  /**
   * Sends the client its final reply while the request is still in flight to a node. The dispatcher calls
   * `finish` for the request later, when the node replies or the connection ends.
   */
  answer(forward: ForwardedRequest, reply: Reply): void;
  /**
   * Dispatches the gets of the same key that were waiting for the get `forward` to finish. Called when the
   * dispatcher stops waiting for the node's reply to `forward`.
   */
  endJoinedGet(forward: ForwardedRequest): void;
  /**
   * Makes `replacement` supply the client's reply instead of `forward`, which is still in flight to a node.
   */
  replace(forward: ForwardedRequest, replacement: ForwardedRequest): void;
  /** Sends the buffered replies to the clients. */
  flush(): void;
  /**
   * Reports that `connected` of the cluster's `nodes` accept requests from this router. Called whenever
   * either number may have changed.
   */
  onConnectivity(connected: number, nodes: number): void;
}

/** The state that the dispatcher shares with the proxy. */
export interface ProxyState {
  readonly counters: RequestCounters;
  readonly reach: NodeReach;
  readonly load: RouterLoad;
  readonly singleFlight: SingleFlight;
}

/**
 * Owns the request pipelines (a connection and its queue) to all nodes, and the requests that are waiting for
 * a route to a node.
 */
export class Dispatcher {
  /** The byte path, which uses the same routes and pipelines. */
  readonly plain: PlainPath;
  readonly #load: RouterLoad;
  readonly #options: ProxySettings;
  readonly #counters: RequestCounters;
  readonly #requests: DispatchEvents;
  readonly #routing = new Routing();
  /**
   * Caches the route to each partition's leader. Topology updates and the leader hints in NOT_LEADER replies
   * invalidate it.
   */
  readonly #leaders = new Map<number, Route>();
  readonly #pipelines = new Map<string, RequestPipeline>();
  /** Requests that wait because no leader is known for their partition. */
  readonly #held = new HeldRequests();
  /**
   * Requests that a new leader refused because it had not yet learned that it leads. The next periodic call
   * of `sweep` forwards them again.
   */
  #deferred: ForwardedRequest[] = [];
  readonly #voterReads: VoterReads;
  readonly #saltedReads: SaltedReads;
  #stopped = false;

  constructor(options: ProxySettings, shared: ProxyState, requests: DispatchEvents) {
    const { counters, reach, load, singleFlight } = shared;
    this.#load = load;
    this.#options = options;
    this.#counters = counters;
    this.#requests = requests;
    const availablePipeline = (node: string): RequestPipeline | null => this.#availablePipeline(node);
    const { zone, clock, limits } = options;
    this.#voterReads = new VoterReads({
      zone,
      clock,
      limits,
      reach,
      routing: this.#routing,
      pipelines: this.#pipelines,
    });
    this.#saltedReads = new SaltedReads({
      counters,
      routing: this.#routing,
      availablePipeline,
      isNear: this.#voterReads.isNear,
      clock,
    });
    this.plain = new PlainPath({
      settings: options,
      counters,
      load,
      routing: this.#routing,
      leaderRoute: (partition) => this.#leaderRoute(partition),
      pipelines: this.#pipelines,
      singleFlight,
      saltedReads: this.#saltedReads,
    });
  }

  /** The cluster's partitions. Their count is 0 before the cluster is formed. */
  get map(): PartitionMap {
    return this.#routing;
  }

  stats(): Pick<ProxyStats, 'held' | 'nodes'> {
    const pipelines = [...this.#pipelines.values()];
    const nodes = pipelines.map(({ node, ready, queued, sent }) => ({
      node,
      connected: ready,
      queued,
      sent,
    }));
    return { held: this.#held.count, nodes };
  }

  /**
   * The largest value size in bytes that any node accepts, or VALUE_BYTES_CEILING if no node has reported its
   * limit. A node with a lower limit rejects oversized values itself.
   */
  get valueBytesMax(): number {
    const advertised = [...this.#pipelines.values()]
      .map((pipeline) => pipeline.valueBytesMax)
      .filter((bytes) => bytes > 0);
    return advertised.length === 0 ? VALUE_BYTES_CEILING : maxOf(advertised);
  }

  /** Returns, for each node, whether it has shown a sign of life since the previous call. */
  observeNodes(): NodeObservation[] {
    return [...this.#pipelines.values()].map((pipeline) => pipeline.observe());
  }

  /** Returns whether the node leads any partition. */
  leadsAny(node: string): boolean {
    return this.#routing.leadsAny(node);
  }

  /** Closes all connections to nodes. */
  stop(): void {
    this.#stopped = true;
    for (const pipeline of this.#pipelines.values()) pipeline.stop();
  }

  // ------------------------------------------------------------ sending requests to nodes

  /**
   * Queues an unsent request for its target node (usually the leader), or keeps it in the router while no
   * leader is known. The next call of `flush` sends the queued requests.
   */
  dispatch(
    forward: ForwardedRequest,
    route = this.#readRoute(forward) ?? this.#leaderRoute(forward.partition),
  ): void {
    const pipeline = route === null ? undefined : this.#pipelines.get(route.node);
    forward.hasWaited ||= forward.attempts > 0 || !pipeline?.ready;
    if (isSubscriptionPoll(forward.request)) {
      this.#subscribe(forward, pipeline);
    } else if (route === null || pipeline === undefined) {
      this.#hold(forward);
    } else if (!this.#mayQueue(forward, pipeline.load, pipeline.isStuck)) {
      this.#requests.finish(
        forward,
        overloadedReply(this.#counters, 'node', `the queue for node ${pipeline.node}`),
      );
    } else {
      forward.epoch = route.epoch;
      pipeline.enqueue(forward);
    }
  }

  /** Queues a subscription. It does not wait for a node, because its other partitions may have one. */
  #subscribe(forward: ForwardedRequest, pipeline: RequestPipeline | undefined): void {
    if (!pipeline?.ready) {
      const text = `the leader of partition ${forward.partition} cannot be reached`;
      return this.#requests.finish(forward, failureReply('UNAVAILABLE', 'not_applied', text));
    }
    pipeline.enqueue(forward);
  }

  /**
   * Returns whether a request may enter a queue of `length` requests. A queue that is stuck takes none while the router
   * is half full, which keeps the other half for the nodes that answer. If no node answers, there is no such reserve.
   */
  #mayQueue({ user, bytes, owner }: ForwardedRequest, length: number, isStuck: boolean): boolean {
    if (!this.#load.mayQueue(user, length)) return false;
    if (!isStuck || !this.#load.isHalfFull(bytes, (owner?.openCount ?? 1) - 1)) return true;
    return [...this.#pipelines.values()].every((pipeline) => pipeline.isStuck);
  }

  /** Sends queued requests to the nodes and buffered replies to the clients. */
  flush(now: number): void {
    for (const pipeline of this.#pipelines.values()) if (pipeline.queued > 0) pipeline.pump(now);
    this.#requests.flush();
  }

  /**
   * Passes on a client's flow-control credit, which allows the node to send `replies` more replies to a
   * streaming request such as a scan or a watch.
   */
  credit(forward: ForwardedRequest, replies: number): void {
    forward.credits += replies;
    if (forward.state === 'sent') this.#pipelines.get(forward.node)?.credit(forward, replies);
  }

  #leaderRoute(partition: number): Route | null {
    const known = this.#leaders.get(partition);
    if (known !== undefined) return known;
    const route = this.#routing.leader(partition);
    if (route !== null) this.#leaders.set(partition, route);
    return route;
  }

  /**
   * Chooses a node for a read that need not go to the partition's leader: the node that holds the read view
   * that a scan uses, any voter, or a node with a copy of a salted key. Returns null if the request should go
   * to the leader.
   */
  #readRoute(forward: ForwardedRequest): Pick<Route, 'node' | 'epoch'> | null {
    const { get, gets, tracked } = forward.request;
    const viewOwner = nodeOfView(viewOfRequest(forward.request));
    if (viewOwner !== '') return { node: viewOwner, epoch: 0 };
    if (gets && !tracked) return this.#voterReads.choose(forward);
    return get && !tracked ? (this.#voterReads.choose(forward) ?? this.#saltedReads.choose(forward)) : null;
  }

  /**
   * Marks a node as slow, so that reads stop preferring it for a while. Called when a client sends a second
   * (hedged) attempt of a read that this node has not answered yet, or when the node refuses a read that any
   * voter may answer.
   */
  noteSlow(node: string): void {
    const pipeline = this.#pipelines.get(node);
    if (pipeline !== undefined) pipeline.slowAt = this.#options.clock.now();
  }

  /** Returns the pipeline to a node if it is well, connected and below its request limit, and null otherwise. */
  #availablePipeline(node: string): RequestPipeline | null {
    const pipeline = this.#pipelines.get(node);
    if (!pipeline?.ready || !this.#voterReads.isWell(node)) return null;
    return pipeline.load < this.#options.limits.nodeRequestsMax ? pipeline : null;
  }

  #hold(forward: ForwardedRequest): void {
    if (this.#mayQueue(forward, this.#held.count, true)) return this.#held.add(forward);
    const subject = 'the queue of partitions without a leader';
    this.#requests.finish(forward, overloadedReply(this.#counters, 'held', subject));
  }

  // ------------------------------------------------------------ handling replies from nodes

  #onReply(forward: ForwardedRequest, reply: Reply, pipeline: RequestPipeline): void {
    if (!reply.end) return forward.owner?.answer(forward, reply);
    if (forward.owner === null) return this.#requests.finish(forward, reply);
    if (forward.request.get && !this.#saltedReads.onReply(forward, reply))
      return this.#redirectToHome(forward);
    const refusal = reply.failure;
    if (refusal && isForAnyVoter(forward.request)) this.noteSlow(pipeline.node);
    const mayForwardAgain = refusal?.code === 'NOT_LEADER' && refusal.outcome === 'not_applied';
    if (!mayForwardAgain || !this.#forwardAgain(forward, refusal.leader, refusal.epoch, pipeline))
      this.#requests.finish(forward, reply);
  }

  /**
   * Resends a get of a salted key to the key's home partition, after the node with a copy of the key refused
   * the get or the connection to that node broke.
   */
  #redirectToHome(forward: ForwardedRequest): void {
    this.#saltedReads.onCopyMiss(forward);
    forward.state = 'held';
    this.dispatch(forward);
    this.#pipelines.get(forward.node)?.pump(this.#options.clock.now());
  }

  #forwardAgain(
    forward: ForwardedRequest,
    leader: string,
    epoch: number,
    pipeline: RequestPipeline,
  ): boolean {
    if (leader !== '' && leader !== pipeline.node) this.#routing.hint(forward.partition, leader, epoch);
    this.#leaders.delete(forward.partition);
    const now = this.#options.clock.now();
    const route = this.#routing.leader(forward.partition);
    const decision = decideReforward(forward, epoch, route, now);
    if (decision === 'fail') return false;
    this.#counters.forwardedAgain += 1;
    // The node refused the request without applying it, so the request counts as unsent again. It has the
    // state `held` until it is queued for a node.
    forward.state = 'held';
    forward.hasWaited = true;
    if (decision === 'deferred') this.#deferred.push(forward);
    else {
      this.dispatch(forward);
      this.#pipelines.get(forward.node)?.pump(now);
    }
    return true;
  }

  #onLost(forward: ForwardedRequest, pipeline: RequestPipeline): void {
    if (targetsKeyCopy(forward) && forward.owner !== null && !this.#stopped)
      return this.#redirectToHome(forward);
    const outcome = isWrite(forward.request) ? 'unknown' : 'not_applied';
    const text = `the connection to node ${pipeline.node} broke (${pipeline.lastError})`;
    const reply = failureReply('UNAVAILABLE', outcome, text, { partition: forward.partition });
    this.#requests.finish(forward, reply);
  }

  // ------------------------------------------------------------ handling leader changes

  /**
   * Applies a full or incremental topology update: connects to new nodes, disconnects from removed nodes, and
   * reroutes waiting requests whose leader has changed.
   */
  applyTopology(topology: Topology): void {
    if (this.#stopped || !this.#routing.apply(topology)) return;
    this.#leaders.clear();
    this.plain.handOverAll();
    const now = this.#options.clock.now();
    for (const node of topology.nodes) this.#syncPipeline(node.id, now);
    if (topology.nodes.length > 0) this.#reportConnectivity();
    const changed = new Set(topology.records.map((record) => record.partition));
    for (const pipeline of this.#pipelines.values()) {
      const shouldReroute = (forward: ForwardedRequest): boolean => {
        const target = targetPartition(forward);
        return changed.has(target) && this.#routing.leader(target)?.node !== pipeline.node;
      };
      if (pipeline.queued > 0)
        for (const forward of pipeline.takeQueued(shouldReroute)) this.dispatch(forward);
    }
    this.#abandonOldLeaders(changed);
    if (topology.nodes.some(({ avoided }) => avoided)) this.divertReads();
    const hasLeader = (at: number): boolean => this.#pipelines.has(this.#routing.leader(at)?.node ?? '');
    for (const forward of this.#held.release(hasLeader)) this.dispatch(forward);
    this.flush(now);
  }

  #reportConnectivity(): void {
    if (this.#stopped) return;
    const pipelines = [...this.#pipelines.values()];
    this.#requests.onConnectivity(pipelines.filter(({ ready }) => ready).length, pipelines.length);
  }

  #syncPipeline(id: string, now: number): void {
    const node = this.#routing.node(id);
    const old = this.#pipelines.get(id);
    if (node === undefined) {
      // The node was removed from the cluster, so close its pipeline and reroute its unsent requests.
      this.#pipelines.delete(id);
      for (const forward of old?.stop() ?? []) this.dispatch(forward);
      return;
    }
    const address = this.#options.addressOf(node);
    if (node.alive && old?.address === address) old.reconnectNow();
    if (address === '' || old?.address === address) return;
    const { connector, log, clock } = this.#options;
    const { clusterId } = this.#routing.topology();
    const hello = makeHello({ role: 'router', clusterId, expectedNode: id });
    const events: PipelineEvents = {
      onReply: (forward, reply) => this.#onReply(forward, reply, pipeline),
      onRepliesEnd: this.#requests.flush,
      onLost: (forward) => this.#onLost(forward, pipeline),
      onUnsent: this.#requests.finish,
      onConnectionChange: () => this.#reportConnectivity(),
    };
    const pipeline = new RequestPipeline({
      node: id,
      address,
      connector,
      hello,
      events,
      plain: this.plain,
      log,
      clock,
      record: () => this.#routing.node(id),
    });
    this.#pipelines.set(id, pipeline);
    for (const forward of old?.stop() ?? []) this.dispatch(forward);
    pipeline.pump(now);
  }

  /**
   * Stops waiting for requests that were sent to the former leader of one of the `changed` partitions. That
   * node may be cut off or paused and may never answer. The client gets NOT_LEADER and retries under the same
   * request id.
   */
  #abandonOldLeaders(changed: ReadonlySet<number>): void {
    for (const open of this.#requests.list()) {
      for (const forward of open) {
        const { state, node, request } = forward;
        if (state !== 'sent' || !isForLeader(request)) continue;
        let leader = node;
        const hasMoved = (partition: number): boolean => {
          if (changed.has(partition)) leader = this.#routing.leader(partition)?.node ?? node;
          return leader !== node;
        };
        if (!needsAnyOf(request, targetPartition(forward), hasMoved)) continue;
        if (targetsKeyCopy(forward)) this.#abandonCopy(forward);
        else
          this.abandon(
            forward,
            'NOT_LEADER',
            `node ${leader} is now the leader, and ${node} has not answered`,
          );
      }
    }
  }

  /** Cancels a get that is in flight to a key copy and sends a replacement to the key's home partition. */
  #abandonCopy(forward: ForwardedRequest): void {
    if (forward.owner === null) return;
    this.#saltedReads.onCopyMiss(forward);
    this.dispatch(this.#replace(forward));
  }

  /**
   * Moves the reads that any voter may answer from avoided and unreachable nodes to voters that are well, whether
   * the reads are queued or in flight.
   */
  divertReads(): void {
    const routeOf = (forward: ForwardedRequest) => this.#voterReads.chooseInstead(forward);
    for (const pipeline of this.#pipelines.values()) {
      if (pipeline.queued === 0 || this.#voterReads.isWell(pipeline.node)) continue;
      for (const forward of pipeline.takeQueued((queued) => routeOf(queued) !== null))
        this.dispatch(forward, routeOf(forward));
    }
    for (const open of this.#requests.list()) {
      for (const forward of open) {
        const route = forward.state === 'sent' && forward.owner !== null ? routeOf(forward) : null;
        if (route !== null) this.dispatch(this.#replace(forward), route);
      }
    }
  }

  /** Cancels a get that is in flight, and returns an unsent one that answers the client in its place. */
  #replace(forward: ForwardedRequest): ForwardedRequest {
    const replacement: ForwardedRequest = {
      ...forward,
      request: { ...forward.request, saltIn: 0 },
      state: 'held',
      node: '',
    };
    this.#requests.replace(forward, replacement);
    this.#pipelines.get(forward.node)?.cancel(forward);
    return replacement;
  }

  // ------------------------------------------------------------ timeouts and cancellation

  /**
   * Periodic maintenance: fails the requests whose deadline has passed, and forwards again the requests that
   * a new leader refused because it had not yet learned that it leads.
   */
  sweep(now: number): void {
    this.plain.sweep(now);
    const deferred = this.#deferred;
    this.#deferred = [];
    for (const forward of deferred) this.dispatch(forward);
    for (const pipeline of this.#pipelines.values()) {
      pipeline.pollTransfers(now);
      pipeline.clearLate();
    }
    let unavailable: ReadonlyMap<number, string> | undefined;
    for (const open of this.#requests.list()) {
      for (const forward of open) {
        if (forward.state === 'sent') {
          this.#extendWhileMoving(forward, now);
          // A healthy node holds watches and low-priority requests too.
          const mayBeHeld = forward.request.watch || forward.request.lowPriority;
          if (now - forward.sentAt >= STUCK_AFTER_MS && !mayBeHeld)
            this.#pipelines.get(forward.node)?.noteLate(forward);
          if (now >= forward.replyDeadline + DEADLINE_GRACE_MS)
            this.abandon(forward, 'DEADLINE_EXCEEDED', `node ${forward.node} did not answer in time`);
        } else if (now >= forward.sendDeadline && !isWaitingForTransfer(forward, now)) {
          unavailable ??= this.#options.unavailable();
          this.withdraw(forward, unsentReply(forward, this.#pipelines.get(forward.node), unavailable));
        }
      }
    }
    this.#held.compact();
    for (const pipeline of this.#pipelines.values()) {
      // Reroute gets that are queued for a key copy on a disconnected node, because the home partition can
      // answer them without waiting for a reconnect.
      const stranded = pipeline.ready ? [] : pipeline.takeQueued(targetsKeyCopy);
      for (const forward of stranded) this.dispatch(forward);
      pipeline.compact();
    }
    this.flush(now);
  }

  /**
   * Restarts the timeout of a sent request while data is moving on the link to its node, because a retry would
   * only queue behind that data. The node still answers within the request's timeout after its arrival.
   */
  #extendWhileMoving(forward: ForwardedRequest, now: number): void {
    const { request, deadline, node, owner } = forward;
    const sentAt = deadline - request.timeLeftMs;
    // A watch is late by design, and is not retried before the client's whole timeout has passed.
    if (now - sentAt < PROGRESS_NOTICE_MS || request.watch) return;
    if (this.#pipelines.get(node)?.movedAt !== now || !owner?.reportProgress(now)) return;
    forward.replyDeadline = now + request.timeLeftMs;
  }

  /**
   * Cancels a request. An unsent request fails at once with CANCELLED. A sent request stays open until the
   * node's final reply arrives.
   */
  cancel(forward: ForwardedRequest, text: string): void {
    if (forward.state === 'sent') this.#pipelines.get(forward.node)?.cancel(forward);
    else this.withdraw(forward, failureReply('CANCELLED', 'not_applied', text));
  }

  /** Removes an unsent request from the queue in which it waits and completes it with `reply`. */
  withdraw(forward: ForwardedRequest, reply: Reply): void {
    const index = this.#deferred.indexOf(forward);
    if (index >= 0) this.#deferred.splice(index, 1);
    else if (forward.state === 'held') this.#held.noteDropped();
    else if (forward.state === 'queued') this.#pipelines.get(forward.node)?.noteDropped();
    this.#requests.finish(forward, reply);
  }

  /** Fails a request that is still in flight to a node, and asks the node to cancel it. */
  abandon(forward: ForwardedRequest, code: ErrorCode, text: string): void {
    const outcome = isWrite(forward.request) ? 'unknown' : 'not_applied';
    const reply = failureReply(code, outcome, text, { partition: forward.partition });
    this.#requests.answer(forward, reply);
    this.#pipelines.get(forward.node)?.cancel(forward);
    this.#requests.endJoinedGet(forward);
  }
}
