/**
 * Takes an admitted request to a node that can answer it, as a rule the leader of its partition, and decides what becomes
 * of it when there is no leader, the leader changes or dies, or time runs out. What a request means is the node's.
 * INVARIANT: a sent write that was not answered is told `unknown`; everything unsent, and every read, `not_applied`.
 */
import type { ErrorCode } from '../../common/errors.ts';
import { PROTOCOL_MAX, VALUE_BYTES_CEILING } from '../../common/limits.ts';
import { goesToLeader, nearest, SLOW_FOR_MS } from '../../common/replica-choice.ts';
import type { Topology } from '../../common/topology.ts';
import { makeHello, nodeOfView, type Reply } from '../../wire/protocol/index.ts';
import {
  copyBuffers,
  decideReforward,
  type ForwardedRequest,
  failureReply,
  isForAnyVoter,
  isForLeader,
  isWrite,
  overloadedReply,
  targetPartition,
  targetsKeyCopy,
  unsentReply,
} from './forwarded-request.ts';
import { HeldRequests } from './held-requests.ts';
import type { ProxySettings, ProxyStats } from './options.ts';
import type { RequestCounters } from './request-counters.ts';
import { type PipelineEvents, RequestPipeline } from './request-pipeline.ts';
import { type Route, Routing } from './routing.ts';
import { SaltedReads } from './salted-reads.ts';

/** A sent request is given this long beyond its deadline: the node's own answer says more than ours. */
const DEADLINE_GRACE_MS = 100;

/** The requests that were admitted, and the ways in which they end. */
export interface DispatchEvents {
  /** All that have no answer yet. */
  list(): Iterable<ForwardedRequest>[];
  /** Ends one that no node has, with this answer unless it has had one. */
  finish(forward: ForwardedRequest, reply: Reply): void;
  /** Answers one that a node still has; `finish` follows. */
  answer(forward: ForwardedRequest, reply: Reply): void;
  /** Lets the gets go that wait for one that was answered so. */
  endSharedGet(forward: ForwardedRequest): void;
  /** `again` is answered in the place of one that a node still has. */
  replace(forward: ForwardedRequest, replacement: ForwardedRequest): void;
  /** Sends the answers so far. */
  flush(): void;
  /** So many of the cluster's nodes take requests from here; told whenever that may have changed. */
  onConnectivity(connected: number, nodes: number): void;
}

/** The lanes to all nodes, and the requests that wait for one. */
export class Dispatcher {
  readonly #options: ProxySettings;
  readonly #counters: RequestCounters;
  readonly #requests: DispatchEvents;
  readonly #routing = new Routing();
  /** What `#routing` has answered, by partition, until it learns more. */
  readonly #leaders = new Map<number, Route>();
  readonly #pipelines = new Map<string, RequestPipeline>();
  /** Requests without a known leader. */
  readonly #held = new HeldRequests();
  /** Refused by a leader that is not ready; the next sweep forwards them. */
  #deferred: ForwardedRequest[] = [];
  readonly #saltedReads: SaltedReads;
  #stopped = false;

  constructor(options: ProxySettings, counters: RequestCounters, requests: DispatchEvents) {
    this.#options = options;
    this.#counters = counters;
    this.#requests = requests;
    const availablePipeline = (node: string): RequestPipeline | null => this.#availablePipeline(node);
    const { clock } = options;
    this.#saltedReads = new SaltedReads({
      counters,
      routing: this.#routing,
      availablePipeline,
      isNear: this.#isNear,
      clock,
    });
  }

  /** Of the cluster; 0 before it is formed. */
  get partitions(): number {
    return this.#routing.partitions;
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

  /** Longest value that any node takes; the ceiling while none is known. What is too long for its node, that refuses. */
  get valueBytesMax(): number {
    const advertised = [...this.#pipelines.values()]
      .map((pipeline) => pipeline.valueBytesMax)
      .filter((bytes) => bytes > 0);
    return advertised.length === 0 ? VALUE_BYTES_CEILING : Math.max(...advertised);
  }

  /** Ends every connection to nodes. */
  stop(): void {
    this.#stopped = true;
    for (const pipeline of this.#pipelines.values()) pipeline.stop();
  }

  // ------------------------------------------------------------ to a node

  /** Queues an unsent request for its leader's node, or holds it while there is none. `flush` sends it. */
  dispatch(forward: ForwardedRequest): void {
    const route = this.#readRoute(forward) ?? this.#leaderRoute(forward.partition);
    const pipeline = route === null ? undefined : this.#pipelines.get(route.node);
    if (route === null || pipeline === undefined) {
      this.#hold(forward);
    } else if (pipeline.load >= this.#options.limits.nodeRequestsMax) {
      this.#requests.finish(
        forward,
        overloadedReply(this.#counters, 'node', `the queue for node ${pipeline.node}`),
      );
    } else {
      if (!pipeline.ready) copyBuffers(forward);
      forward.epoch = route.epoch;
      pipeline.enqueue(forward);
    }
  }

  /** Sends what is queued, for nodes and for clients. */
  flush(now: number): void {
    for (const pipeline of this.#pipelines.values()) if (pipeline.queued > 0) pipeline.pump(now);
    this.#requests.flush();
  }

  /** Allows more replies to a request. */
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

  /** Who answers a read in the leader's place: the keeper of its view, any voter, a copy of its key; null: nobody. */
  #readRoute(forward: ForwardedRequest): Pick<Route, 'node' | 'epoch'> | null {
    const { scan, get } = forward.request;
    const viewOwner = scan?.view ? nodeOfView(scan.view) : '';
    if (viewOwner !== '') return { node: viewOwner, epoch: 0 };
    return get ? (this.#voterRoute(forward) ?? this.#saltedReads.choose(forward)) : null;
  }

  /** Of a read that any voter may answer, one that is connected; else null. */
  #voterRoute({
    request,
    partition,
    attempts,
    avoidedNode,
  }: ForwardedRequest): Pick<Route, 'node' | 'epoch'> | null {
    if (!isForAnyVoter(request) || attempts > 0 || goesToLeader(request.attempt)) return null;
    const record = this.#routing.record(partition);
    const pipelines = (record?.voters ?? []).flatMap(({ node }) => this.#pipelines.get(node) ?? []);
    const ready = pipelines.filter((pipeline) => pipeline.ready && pipeline.node !== avoidedNode);
    const random = (): number => this.#options.clock.random();
    // What has failed once may have failed at the nearest.
    const isNear = (pipeline: RequestPipeline): boolean => request.attempt <= 1 && this.#isNear(pipeline);
    const pipeline = nearest(ready, isNear, ({ load }) => load, random);
    return pipeline === undefined ? null : { node: pipeline.node, epoch: record!.epoch };
  }

  /** Whether a node is in the zone of this router, and keeps up. */
  readonly #isNear = (pipeline: RequestPipeline): boolean => {
    const { zone, clock, limits } = this.#options;
    if (!zone || this.#routing.node(pipeline.node)?.zone !== zone) return false;
    return (
      !pipeline.isFull &&
      pipeline.load < limits.nodeRequestsMax &&
      clock.now() - pipeline.slowAt >= SLOW_FOR_MS
    );
  };

  /** Takes note that a client does not wait for a node any longer, and asks a second one. */
  noteSlow(node: string): void {
    const pipeline = this.#pipelines.get(node);
    if (pipeline !== undefined) pipeline.slowAt = this.#options.clock.now();
  }

  /** The way to a node, while it takes requests and is not full of them. */
  #availablePipeline(node: string): RequestPipeline | null {
    const pipeline = this.#pipelines.get(node);
    return pipeline?.ready && pipeline.load < this.#options.limits.nodeRequestsMax ? pipeline : null;
  }

  #hold(forward: ForwardedRequest): void {
    if (this.#held.count < this.#options.limits.nodeRequestsMax) return this.#held.add(forward);
    const subject = 'the queue of partitions without a leader';
    this.#requests.finish(forward, overloadedReply(this.#counters, 'held', subject));
  }

  // ------------------------------------------------------------ from a node

  #onReply(forward: ForwardedRequest, reply: Reply, pipeline: RequestPipeline): void {
    if (!reply.end) return forward.owner?.answer(forward, reply);
    if (forward.owner === null) return this.#requests.finish(forward, reply);
    if (forward.request.get && !this.#saltedReads.onReply(forward, reply))
      return this.#redirectToHome(forward);
    const refusal = reply.failure;
    if (refusal && isForAnyVoter(forward.request)) this.noteSlow(pipeline.node);
    const mayMove = refusal?.code === 'NOT_LEADER' && refusal.outcome === 'not_applied';
    if (!mayMove || !this.#forwardAgain(forward, refusal.leader, refusal.epoch, pipeline))
      this.#requests.finish(forward, reply);
  }

  /** No copy answers a get, and no node has it any more. */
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
    // Unsent again, from here on; it is counted as held until it has a queue.
    forward.state = 'held';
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

  // ------------------------------------------------------------ when leaders change

  /** Takes a topology or a change: connects to new nodes, leaves forgotten ones, and moves what waits for a leader that has changed. */
  applyTopology(topology: Topology): void {
    if (this.#stopped || !this.#routing.apply(topology)) return;
    this.#leaders.clear();
    const now = this.#options.clock.now();
    for (const node of topology.nodes) this.#syncPipeline(node.id, now);
    if (topology.nodes.length > 0) this.#reportConnectivity();
    const changed = new Set(topology.records.map((record) => record.partition));
    for (const pipeline of this.#pipelines.values()) {
      const shouldMove = (forward: ForwardedRequest): boolean => {
        const target = targetPartition(forward);
        return changed.has(target) && this.#routing.leader(target)?.node !== pipeline.node;
      };
      if (pipeline.queued > 0) for (const forward of pipeline.takeQueued(shouldMove)) this.dispatch(forward);
    }
    this.#abandonOldLeaders(changed);
    const isLed = (at: number): boolean => this.#pipelines.has(this.#routing.leader(at)?.node ?? '');
    for (const forward of this.#held.release(isLed)) this.dispatch(forward);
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
      // It was forgotten.
      this.#pipelines.delete(id);
      for (const forward of old?.stop() ?? []) this.dispatch(forward);
      return;
    }
    const address = this.#options.addressOf(node);
    if (node.alive && old?.address === address) old.reconnectNow();
    if (address === '' || old?.address === address) return;
    const { connector, log, clock, protocolMax = PROTOCOL_MAX } = this.#options;
    const { clusterId } = this.#routing.topology();
    const hello = makeHello({ role: 'router', clusterId, expectedNode: id, protocolMax });
    const events: PipelineEvents = {
      onReply: (forward, reply) => this.#onReply(forward, reply, pipeline),
      onRepliesEnd: this.#requests.flush,
      onLost: (forward) => this.#onLost(forward, pipeline),
      onUnsent: this.#requests.finish,
      onConnectionChange: () => this.#reportConnectivity(),
    };
    const pipeline = new RequestPipeline({ node: id, address, connector, hello, events, log, clock });
    this.#pipelines.set(id, pipeline);
    for (const forward of old?.stop() ?? []) this.dispatch(forward);
    pipeline.pump(now);
  }

  /**
   * What was sent to a leader that is none any more may never be answered there: it may be cut off, or paused. Its client asks
   * again, under the same id.
   */
  #abandonOldLeaders(changed: ReadonlySet<number>): void {
    for (const open of this.#requests.list()) {
      for (const forward of open) {
        const { state, node, request } = forward;
        const target = targetPartition(forward);
        if (state !== 'sent' || !changed.has(target) || !isForLeader(request)) continue;
        const route = this.#routing.leader(target);
        if (route === null || route.node === node) continue;
        if (targetsKeyCopy(forward)) this.#abandonCopy(forward);
        else
          this.abandon(forward, 'NOT_LEADER', `node ${route.node} leads now, and ${node} has not answered`);
      }
    }
  }

  /** Asks a key's home for what a copy has not answered. */
  #abandonCopy(forward: ForwardedRequest): void {
    if (forward.owner === null) return;
    this.#saltedReads.onCopyMiss(forward);
    const replacement: ForwardedRequest = {
      ...forward,
      request: { ...forward.request, saltIn: 0 },
      state: 'held',
      node: '',
    };
    this.#requests.replace(forward, replacement);
    this.#pipelines.get(forward.node)?.cancel(forward);
    this.dispatch(replacement);
  }

  // ------------------------------------------------------------ ends without a node's answer

  /** Forwards what was put off, and answers what is past its deadline. */
  sweep(now: number): void {
    const deferred = this.#deferred;
    this.#deferred = [];
    for (const forward of deferred) this.dispatch(forward);
    let unavailable: ReadonlyMap<number, string> | undefined;
    for (const open of this.#requests.list()) {
      for (const forward of open) {
        if (forward.state === 'sent') {
          if (now >= forward.deadline + DEADLINE_GRACE_MS)
            this.abandon(forward, 'DEADLINE_EXCEEDED', `node ${forward.node} did not answer in time`);
        } else if (now >= forward.heldUntil) {
          unavailable ??= this.#options.unavailable();
          this.withdraw(forward, unsentReply(forward, this.#pipelines.get(forward.node), unavailable));
        }
      }
    }
    this.#held.compact();
    for (const pipeline of this.#pipelines.values()) {
      // What waits for a copy whose node is gone need not wait for its return.
      const stranded = pipeline.ready ? [] : pipeline.takeQueued(targetsKeyCopy);
      for (const forward of stranded) this.dispatch(forward);
      pipeline.compact();
    }
    this.flush(now);
  }

  /** Nobody wants the answer any more. What was sent still ends with the word of its node. */
  cancel(forward: ForwardedRequest, text: string): void {
    if (forward.state === 'sent') this.#pipelines.get(forward.node)?.cancel(forward);
    else this.withdraw(forward, failureReply('CANCELLED', 'not_applied', text));
  }

  /** Ends a request that no node has: it is taken out of where it waits. */
  withdraw(forward: ForwardedRequest, reply: Reply): void {
    const index = this.#deferred.indexOf(forward);
    if (index >= 0) this.#deferred.splice(index, 1);
    else if (forward.state === 'held') this.#held.noteDropped();
    else if (forward.state === 'queued') this.#pipelines.get(forward.node)?.noteDropped();
    this.#requests.finish(forward, reply);
  }

  /** Answers a request that a node still has. */
  abandon(forward: ForwardedRequest, code: ErrorCode, text: string): void {
    const outcome = isWrite(forward.request) ? 'unknown' : 'not_applied';
    const reply = failureReply(code, outcome, text, { partition: forward.partition });
    this.#requests.answer(forward, reply);
    this.#pipelines.get(forward.node)?.cancel(forward);
    this.#requests.endSharedGet(forward);
  }
}
