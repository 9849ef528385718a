/**
 * Tracks client requests in a router: admits each request within the limits on count and bytes (guarantee G9)
 * and makes sure that it gets one final reply. `dispatcher.ts` forwards admitted requests to the nodes.
 * Plain requests take the byte path (plain-path.ts) for as long as nothing unusual happens to them.
 * INVARIANT: every request gets exactly one reply with `end` set, unless its client stream has ended.
 * INVARIANT: a request and its bytes count against the limits until no node can still answer it.
 */

import { isModulus, type PartitionMap, partitionsMaxOf } from '../../common/cluster/partition-map.ts';
import type { Topology } from '../../common/cluster/topology.ts';
import { RingkeepError } from '../../common/errors.ts';
import { CLIENT_ID_BYTES, SUBSCRIPTION_BYTES_MAX } from '../../common/limits.ts';
import type { SpanIdentity } from '../../common/monitoring/tracer.ts';
import { every, systemClock } from '../../common/time/clock.ts';
import { TICK_MS } from '../../common/time/ticks.ts';
import {
  calledOperation,
  countCoalescedDeletes,
  type KeyValueHandler,
  namedPartition,
  type Peer,
  type PlainRequests,
  partitionOfRequest,
  type Reply,
  type ReplyStream,
  type Request,
  RequestBuffers,
  type RequestSink,
} from '../../wire/protocol/index.ts';
import { ClientStream } from './client-stream.ts';
import { Dispatcher } from './dispatcher.ts';
import {
  createForward,
  type ForwardedRequest,
  failureReply,
  isWrite,
  overloadedReply,
  stoppingReply,
  withRouterWait,
} from './forwarded-request.ts';
import { NodeReach } from './node-reach.ts';
import { PROXY_LIMITS, type ProxyOptions, type ProxySettings, type ProxyStats } from './options.ts';
import { ProxySpans } from './proxy-spans.ts';
import { type CallKind, RequestCounters } from './request-counters.ts';
import { RouterListPublisher } from './router-list-publisher.ts';
import { RouterLoad } from './router-load.ts';
import { JoinedGet, joinedRequest, SingleFlight, sharedKey } from './single-flight.ts';

/**
 * Interval in ms between calls of `Dispatcher.sweep`, which fails overdue requests and resends those that a
 * new leader was not ready for. Requests have no timers of their own.
 */
const SWEEP_MS = TICK_MS;
const NOT_READY_RETRY_MS = 200;

/** The key-value service of a router. It refuses streams with NOT_READY until it has a topology. */
export class RequestProxy implements KeyValueHandler {
  readonly counters = new RequestCounters();
  readonly #options: ProxySettings;
  readonly #dispatcher: Dispatcher;
  readonly #reach = new NodeReach();
  readonly #routerList: RouterListPublisher;
  readonly #spans: ProxySpans | null;
  readonly #streams = new Set<ClientStream>();
  #unflushed: ClientStream[] = [];
  readonly #singleFlight = new SingleFlight();
  /** The shared gets in progress. Each is one forwarded request that answers several client gets of a key. */
  readonly #joinedGets = new Set<ForwardedRequest>();
  readonly #buffers = new RequestBuffers();
  readonly #load: RouterLoad;
  /** The reads and polls of subscriptions, which have a limit of their own. */
  readonly #subscribed = new RouterLoad({
    ...PROXY_LIMITS,
    requestsMax: Number.POSITIVE_INFINITY,
    requestBytesMax: SUBSCRIPTION_BYTES_MAX,
  });
  #stopSweep: (() => void) | null = null;
  #stopped = false;
  #acceptsWatches = true;

  constructor(options: ProxyOptions) {
    const { clock = systemClock } = options;
    this.#options = { ...options, clock, limits: { ...PROXY_LIMITS, ...options.limits } };
    this.#spans = options.tracer ? new ProxySpans(options.tracer, clock) : null;
    this.#routerList = new RouterListPublisher(options.id ?? '');
    this.#load = new RouterLoad(this.#options.limits);
    const shared = {
      counters: this.counters,
      reach: this.#reach,
      load: this.#load,
      singleFlight: this.#singleFlight,
    };
    this.#dispatcher = new Dispatcher(this.#options, shared, {
      list: () => this.#listOpen(),
      finish: (forward, reply) => this.#finish(forward, reply),
      answer: (forward, reply) => this.#answer(forward, withRouterWait(forward, reply, this.#options.clock)),
      endJoinedGet: (forward) => this.#endJoinedGet(forward),
      replace: (forward, replacement) => this.#replace(forward, replacement),
      flush: () => this.#flush(),
      onConnectivity: (connected, nodes) => this.#routerList.setConnectivity(connected, nodes),
    });
  }

  #listOpen(): Iterable<ForwardedRequest>[] {
    const lists: Iterable<ForwardedRequest>[] = [[...this.#joinedGets]];
    for (const { open } of this.#streams) if (open.size > 0) lists.push(open.values());
    return lists;
  }

  /**
   * Starts the timer that periodically fails overdue requests, unless it is running. The timer stops itself
   * when no request is open.
   */
  #startSweep(): void {
    if (this.#stopped || this.#stopSweep !== null) return;
    const { clock, latency } = this.#options;
    latency?.stalls.onTick(clock.now(), true);
    this.#stopSweep = every(clock, SWEEP_MS, this.#sweep);
  }

  readonly #sweep = (): void => {
    const { clock, latency } = this.#options;
    this.#dispatcher.sweep(clock.now());
    const isNeeded = this.#load.requests + this.#subscribed.requests > 0 || this.#joinedGets.size > 0;
    latency?.stalls.onTick(clock.now(), isNeeded);
    if (isNeeded) return;
    this.#stopSweep?.();
    this.#stopSweep = null;
  };

  stats(): ProxyStats {
    const used = { requests: this.#load.requests, requestBytes: this.#load.bytes };
    return { sessions: this.#streams.size, ...used, ...this.#dispatcher.stats() };
  }

  /** The cluster's partitions, as far as this router knows them. */
  get map(): PartitionMap {
    return this.#dispatcher.map;
  }

  get valueBytesMax(): number {
    return this.#dispatcher.valueBytesMax;
  }

  applyTopology(topology: Topology): void {
    this.#options.latency?.applyTopology(topology, this.#options.clock.now());
    this.#dispatcher.applyTopology(topology);
    this.#routerList.applyTopology(topology);
  }

  /**
   * Measures which nodes this router cannot reach. Call it on every slow tick. It calls `report` with their ids while
   * there are any, and once with an empty list when the last of them is reachable again.
   */
  checkReach(report: (unreachableNodes: readonly string[]) => void): void {
    if (this.#stopped) return;
    const previous = this.#reach.report;
    this.#reach.tick(this.#dispatcher.observeNodes());
    const { unreachable, longUnreachable } = this.#reach;
    this.#routerList.setMissesLeader(longUnreachable.some((node) => this.#dispatcher.leadsAny(node)));
    if (unreachable.length > 0) {
      this.#dispatcher.divertReads();
      this.#dispatcher.flush(this.#options.clock.now());
    }
    if (previous.length + this.#reach.report.length > 0) report(this.#reach.report);
  }

  /**
   * Returns why a load balancer should prefer the other routers, or null. One unreachable leader is no reason: all
   * routers might miss one, and would then get no traffic for the other partitions either.
   */
  whyNotReady(): string | null {
    if (!this.#reach.missesMostNodes || !this.#routerList.hasOthers) return null;
    return `the router cannot reach most nodes: ${this.#reach.unreachable.join(', ')}`;
  }

  /** Ends all open watches with SHUTTING_DOWN and refuses new ones, because the router is about to stop. */
  endWatches(): void {
    this.#acceptsWatches = false;
    for (const forward of [...this.#streams].flatMap(({ open }) => [...open.values()])) {
      if (forward.request.operation !== 'watch') continue;
      if (forward.state === 'sent')
        this.#dispatcher.abandon(forward, 'SHUTTING_DOWN', 'the router is stopping');
      else this.#dispatcher.withdraw(forward, stoppingReply());
    }
    this.#flush();
  }

  /** Closes all connections to nodes and fails every open request. */
  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#stopSweep?.();
    this.#dispatcher.stop();
    for (const stream of this.#streams) {
      for (const forward of [...stream.open.values()]) this.#finish(forward, stoppingReply());
    }
    for (const forward of [...this.#joinedGets]) this.#finish(forward, stoppingReply());
    this.#flush();
  }

  /**
   * Accepts a client stream and returns the handlers for its messages.
   * @throws RingkeepError NOT_READY before the cluster is formed, when there are no partitions to route by
   */
  onStream(peer: Peer, connection: ReplyStream): RequestSink {
    if (this.#dispatcher.map.partitions === 0) {
      const text = `the cluster is not formed yet; waiting for ${this.#options.waitingFor()}`;
      throw new RingkeepError('NOT_READY', text, 'not_applied', { retryAfterMs: NOT_READY_RETRY_MS });
    }
    const { clock } = this.#options;
    const stream: ClientStream = new ClientStream(connection, () => this.#unflushed.push(stream));
    this.#streams.add(stream);
    if (connection.sendRouters !== undefined) this.#routerList.add(connection);
    return {
      onRequests: (requests, queuedMs) => {
        const now = clock.now();
        this.#options.latency?.stalls.poll(now);
        for (const request of requests) {
          if (request.clientId.length === 0) request.clientId = peer.hello.clientId;
          this.#admit(stream, request, this.#spans?.sample(request) ?? null, now, queuedMs?.get(request));
        }
        this.#dispatcher.flush(now);
      },
      onPlainRequests: (requests) => this.#onPlainRequests(stream, requests),
      onCancels: (ids) => {
        for (const id of ids) {
          if (!stream.open.has(id)) this.#dispatcher.plain.handOverFrom(stream);
          const forward = stream.open.get(id);
          if (forward !== undefined) this.#dispatcher.cancel(forward, 'cancelled by the caller');
        }
        this.#dispatcher.flush(clock.now());
      },
      onCredits: (credits) => {
        for (const { id, replies } of credits) {
          const forward = stream.open.get(id);
          if (forward !== undefined) this.#dispatcher.credit(forward, replies);
        }
      },
      onEnd: () => {
        this.#streams.delete(stream);
        this.#routerList.remove(connection);
        this.#dispatcher.plain.handOverFrom(stream);
        for (const forward of stream.open.values()) {
          forward.owner = null;
          this.#dispatcher.cancel(forward, 'the caller has disconnected');
        }
        stream.open.clear();
      },
    };
  }

  #onPlainRequests(stream: ClientStream, requests: PlainRequests): void {
    const now = this.#options.clock.now();
    this.#options.latency?.stalls.poll(now);
    this.#startSweep();
    while (requests.next()) {
      const span = this.#spans?.samplePlain() ?? null;
      if (span === null && this.#dispatcher.plain.forward(stream, requests, now)) continue;
      this.#admit(stream, requests.toRequest(), span, now);
    }
    this.#dispatcher.flush(now);
  }

  /** Admits or refuses a request. `span` is null unless the request is sampled. */
  #admit(stream: ClientStream, request: Request, span: SpanIdentity | null, now: number, queuedMs = 0): void {
    // Only routers may set `sharedReads` and `saltIn`, so the client's values are discarded. The exception is
    // an increment of a sub-counter, for which the client chooses the partition through `saltIn`.
    request.sharedReads = 0;
    if (!isSubCounterIncrement(request)) request.saltIn = 0;
    const { map } = this.#dispatcher;
    const problem = checkForwarded(request, map);
    if (problem !== '')
      return this.#refuse(stream, request, failureReply('INVALID_ARGUMENT', 'not_applied', problem));
    if (request.watch && !this.#acceptsWatches) return this.#refuse(stream, request, stoppingReply());
    const forward = createForward(stream, request, partitionFor(request, map), now, queuedMs);
    if (span !== null) this.#spans?.begin(forward, span);
    const bound = this.#loadOf(request).exceededBound(forward.user, forward.bytes);
    if (bound !== null) {
      const refusal = overloadedReply(this.counters, bound, 'the router');
      this.#spans?.end(forward, refusal);
      return this.#refuse(stream, request, refusal);
    }
    stream.open.set(forward.clientRequestId, forward);
    this.#charge(forward);
    const { beside: hedgedId = 0 } = request;
    request.beside = 0;
    if (request.get) this.#dispatcher.plain.handOverGetsOf(request.key);
    const hedged = hedgedId === 0 ? undefined : stream.open.get(hedgedId);
    if (request.get && this.#joinGet(forward, hedged)) return;
    if (request.gets && hedged?.request.gets) this.#avoidNodeOf(hedged, forward);
    this.#dispatcher.dispatch(forward);
  }

  /** Counts a request against the limits, and asks the node to time it. */
  #charge(forward: ForwardedRequest): void {
    const { user, bytes, request } = forward;
    forward.loan = this.#buffers.borrow(request);
    this.#startSweep();
    if (this.#options.latency !== undefined) request.timed = true;
    this.#loadOf(request).charge(user, bytes);
  }

  #loadOf(request: Request): RouterLoad {
    return request.watch?.subscription ? this.#subscribed : this.#load;
  }

  #refuse(stream: ClientStream, request: Request, reply: Reply): void {
    reply.id = request.id;
    this.#count(request, reply);
    stream.queue(reply);
  }

  #finish(forward: ForwardedRequest, reply: Reply): void {
    const stated = withRouterWait(forward, reply, this.#options.clock);
    this.#answer(forward, stated);
    forward.state = 'done';
    this.#loadOf(forward.request).release(forward.user, forward.bytes);
    this.#buffers.release(forward.loan);
    if (forward.sharedKey !== null) this.#endJoinedGet(forward, stated.waitedMs ?? 0);
  }

  #answer(forward: ForwardedRequest, reply: Reply): void {
    this.#spans?.end(forward, reply);
    const { owner } = forward;
    if (owner === null) return;
    forward.owner = null;
    if (!this.#joinedGets.has(forward)) {
      this.#count(forward.request, reply);
      this.counters.redirectedReads += redirectedReads(forward, reply);
      this.#options.latency?.onReply(forward, reply, this.#options.clock.now());
    }
    owner.answer(forward, reply);
  }

  /**
   * Counts a finished request in the metrics. A coalesced request counts once for each call that it contains.
   */
  #count(request: Request, reply: Reply): void {
    const { operation, batch, gets } = request;
    if (operation === 'gets') this.#countCalls('get', (reply.values?.values ?? gets!.keys).length, reply);
    else if (batch?.run) {
      const deletes = countCoalescedDeletes(request);
      if (deletes < batch.items.length)
        this.#countCalls(calledOperation(request), batch.items.length - deletes, reply);
      if (deletes > 0) this.#countCalls('delete', deletes, reply);
    } else this.#countCalls(operation, 1, reply);
  }

  #countCalls(operation: CallKind, calls: number, { failure }: Reply): void {
    if (failure) this.counters.failed(operation, failure.code, calls);
    else this.counters.succeeded[operation] += calls;
  }

  #flush(): void {
    if (this.#unflushed.length === 0) return;
    const streams = this.#unflushed;
    this.#unflushed = [];
    for (const stream of streams) stream.flush();
  }

  // ------------------------------------------------------------ shared gets, see single-flight.ts

  /**
   * Registers a get so that it can be combined with concurrent gets of the same key. Returns true if the get
   * must wait for in-flight gets of that key, and false if the caller should dispatch it now. If the get is a
   * hedged second attempt, `hedged` is the first attempt.
   */
  #joinGet(forward: ForwardedRequest, hedged: ForwardedRequest | undefined): boolean {
    forward.sharedKey = sharedKey(forward.request);
    if (hedged?.sharedKey !== forward.sharedKey)
      return forward.sharedKey !== null && this.#singleFlight.join(forward);
    // A hedged get is sent on its own and avoids the node of the slow first attempt. Gets that were waiting
    // for the slow attempt to finish are sent now.
    const slow = hedged.joinedGet?.forward ?? hedged;
    this.#avoidNodeOf(slow, forward);
    this.#sendWaiters(slow);
    return false;
  }

  #avoidNodeOf(slow: ForwardedRequest, hedge: ForwardedRequest): void {
    hedge.slowNode = slow.node;
    this.#dispatcher.noteSlow(slow.node);
  }

  /**
   * Dispatches the gets of the same key that were waiting for the get `forward`, which has finished or was
   * abandoned. They are only queued for their node here. The caller, or the next periodic call of
   * `Dispatcher.sweep`, sends them.
   */
  #endJoinedGet(forward: ForwardedRequest, waitedMs = 0): void {
    this.#joinedGets.delete(forward);
    this.#sendWaiters(forward, waitedMs);
  }

  /**
   * Dispatches the gets of the same key that were waiting for the get `forward`. If there are several, one
   * request is sent for all of them. They have shared the `waitedMs` that its reply states.
   */
  #sendWaiters(forward: ForwardedRequest, waitedMs = 0): void {
    const waiters = this.#stopped ? [] : this.#singleFlight.complete(forward);
    const [first] = waiters;
    if (first === undefined) return;
    const now = this.#options.clock.now();
    for (const waiter of waiters) waiter.joinedWaitMs = Math.min(waitedMs, now - waiter.admittedAt);
    if (waiters.length === 1) {
      first.isInFlight = true;
      return this.#dispatcher.dispatch(first);
    }
    const shared = createForward(null, joinedRequest(waiters, now), first.partition, now);
    shared.owner = new JoinedGet(shared, waiters, (waiter, reply) => this.#finish(waiter, reply));
    this.counters.sharedReads += waiters.length - 1;
    this.#charge(shared);
    this.#joinedGets.add(shared);
    this.#dispatcher.dispatch(shared);
  }

  #replace(forward: ForwardedRequest, replacement: ForwardedRequest): void {
    this.#charge(replacement);
    forward.owner?.onReplaced(replacement);
    if (this.#joinedGets.delete(forward)) this.#joinedGets.add(replacement);
    forward.owner = null;
    forward.span = null;
    forward.isInFlight = false;
  }
}

/**
 * Checks that a request has the fields needed to forward it. Returns an error message, or an empty string if
 * the request is valid.
 */
export function checkForwarded(request: Request, map: PartitionMap): string {
  if ((request.operation as string | undefined) === undefined) return 'a request without an operation';
  const { basePartitions } = map;
  const modulus = request.modulus || basePartitions;
  if (!isModulus(modulus, basePartitions))
    return `the modulus must be ${basePartitions} times a power of two, up to ${partitionsMaxOf(basePartitions)}`;
  // The sender may have heard of a split before this router. Its request then waits for the child's leader.
  const partitions = Math.max(map.partitions, modulus);
  const named = namedPartition(request);
  if (named !== undefined || request.operation === 'scan' || request.operation === 'watch') {
    return named !== undefined && named < partitions
      ? ''
      : `a ${request.operation} must specify a partition below ${partitions}`;
  }
  if (
    isSubCounterIncrement(request) &&
    request.saltIn! > (partitions > basePartitions ? partitionsMaxOf(basePartitions) : partitions)
  )
    return `there is no partition ${request.saltIn! - 1}`;
  const anonymous = request.clientId.length !== CLIENT_ID_BYTES && isWrite(request);
  return anonymous ? `a write needs a client id of ${CLIENT_ID_BYTES} bytes` : '';
}

/**
 * Returns whether the request increments a sub-counter of a salted key in a partition that the client chose.
 */
function isSubCounterIncrement({ operation, saltSet, saltIn }: Request): boolean {
  return operation === 'increment' && Boolean(saltSet) && Boolean(saltIn);
}

/**
 * Returns how many gets or scans of a request a follower has referred to its leader. Clients retry those
 * there, so they are routine. A replica that knows no leader, or is the leader, has really failed the read.
 */
function redirectedReads(forward: ForwardedRequest, { failure }: Reply): number {
  if (failure?.code !== 'UNAVAILABLE' || !failure.leader) return 0;
  if (failure.leader === (forward.joinedGet?.forward ?? forward).node) return 0;
  const { operation, gets } = forward.request;
  if (operation === 'gets') return gets!.keys.length;
  return operation === 'get' || operation === 'scan' ? 1 : 0;
}

/** Returns the partition that a request is addressed to. */
function partitionFor(request: Request, { basePartitions }: PartitionMap): number {
  return isSubCounterIncrement(request) ? request.saltIn! - 1 : partitionOfRequest(request, basePartitions);
}
