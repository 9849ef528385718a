/**
 * Direct mode: a watched topology and one stream per node, so that an operation takes one hop to its leader.
 * The watch may hang on any router or node; nodes and routers learnt from it are watched too, so the client goes on when
 * all routers are gone (G10), or all the nodes that it knew.
 */

import { RingkeepError } from '../../common/errors.ts';
import { goesToLeader, nearest, SLOW_FOR_MS } from '../../common/replica-choice.ts';
import type { Topology } from '../../common/topology.ts';
import { type Subscription, saltedWay, type Welcome } from '../../wire/protocol/index.ts';
import { type Target, TopologyView } from './cluster-view.ts';
import type { HotKeys } from './hot-keys.ts';
import type { Lane } from './lane.ts';
import type { Operation } from './operation.ts';
import { Rotation } from './rotation.ts';
import { isFatal, Refusals, type Routes, type RoutesHost, type RoutesOptions } from './routes.ts';

/** One node's stream, or the pause until the next try. */
interface NodeLane {
  readonly target: Target;
  readonly rotation: Rotation;
  lane: Lane | null;
  refusal: RingkeepError | null;
}

/** Another process is watched at most this often because leaders do not answer, ms. */
const DOUBT_EVERY_MS = 1_000;

/** The topology watch and the streams with nodes. */
export class DirectRoutes implements Routes {
  readonly defaultLane = null;
  readonly #hotKeys: HotKeys;
  readonly #host: RoutesHost;
  readonly #endpoints: readonly string[];
  readonly #zone: string;
  /** Addresses of the nodes there. */
  #near: ReadonlySet<string> = new Set();
  readonly #discovers: boolean;
  /** Routers that were told of and have not answered: from here, their addresses may lead nowhere. */
  readonly #unreached = new Set<string>();
  readonly #view = new TopologyView();
  readonly #nodes = new Map<string, NodeLane>();
  readonly #rotation: Rotation;
  readonly #refusals: Refusals;
  #watch: Subscription | null = null;
  #watchAddress = '';
  #watchedAt = 0;
  /** Watches in a row that have told nothing yet, the present one included. */
  #unanswered = 0;
  /** The watch was ended by the own side, for another one. */
  #doubted = false;
  #watchRefusal: RingkeepError | null = null;
  #known = false;
  #trouble: RingkeepError | null = null;
  #closed = false;

  constructor(host: RoutesHost, { endpoints, zone = '', discover = true }: RoutesOptions, hotKeys: HotKeys) {
    this.#zone = zone;
    this.#discovers = discover;
    this.#hotKeys = hotKeys;
    this.#host = host;
    this.#endpoints = endpoints;
    this.#refusals = new Refusals(endpoints);
    this.#rotation = new Rotation(endpoints, Math.floor(host.random() * endpoints.length));
  }

  route(operation: Operation, now: number): Lane | null {
    if (!this.ready(now) || operation.partition < 0) return null;
    if (operation.isReplicaRead && !goesToLeader(operation.attempt + 1)) {
      const lane = this.#voterLane(operation, now);
      if (lane !== null || operation.hedgeOf !== null) return lane;
    } else if (operation.isSalted) {
      const lane = this.#saltedLane(operation, now);
      if (lane !== null || operation.hedgeOf !== null) return lane;
    }
    const { viewNode, partition } = operation;
    const target = viewNode === '' ? this.#view.leaderOf(partition) : this.#view.targetOf(viewNode);
    if (target === null) return null;
    const lane = this.#openLane(target, now);
    // The node will be upgraded, or another one leads; until then nobody there would understand it.
    return operation.range === null || lane?.knows(operation) ? lane : null;
  }

  /** The stream with a node while it takes operations; it is being connected otherwise. */
  #openLane(target: Target, now: number): Lane | null {
    const node = this.#nodeLane(target);
    if (node.lane === null) this.#connect(node, now);
    return node.lane !== null && node.lane.state === 'open' ? node.lane : null;
  }

  /** The home of a salted key or one of its copies, whoever takes it now. A hedge goes elsewhere than the attempt beside it. */
  #saltedLane(operation: Operation, now: number): Lane | null {
    operation.saltIn = 0;
    const copies = this.#hotKeys.copiesFor(operation, now);
    const laneOf = (partition: number): Lane | null => {
      const target = this.#view.leaderOf(partition);
      const lane = target === null ? null : this.#openLane(target, now);
      return lane === null || lane.isFull || lane === operation.hedgeOf?.lane ? null : lane;
    };
    const load = ({ unanswered }: Lane): number => unanswered;
    const isNear = (lane: Lane): boolean => this.#isNear(lane, now);
    const way = saltedWay(operation.partition, copies, laneOf, load, this.#host.random, isNear);
    if (way === undefined) return null;
    operation.saltIn = way.saltIn;
    return way.link;
  }

  /** A connected voter; the others are being connected. A hedge goes elsewhere than the attempt beside it. */
  #voterLane(operation: Operation, now: number): Lane | null {
    const lanes: Lane[] = [];
    for (const target of this.#view.votersOf(operation.partition)) {
      const lane = this.#openLane(target, now);
      if (lane !== null && lane !== operation.hedgeOf?.lane) lanes.push(lane);
    }
    // What has failed once may have failed at the nearest.
    const isNear = (lane: Lane): boolean => operation.attempt === 0 && this.#isNear(lane, now);
    return nearest(lanes, isNear, (lane) => lane.unanswered, this.#host.random) ?? null;
  }

  /** Whether a node is in the zone of this client, and keeps up. */
  #isNear(lane: Lane, now: number): boolean {
    return this.#near.has(lane.address) && !lane.isFull && now - lane.slowAt >= SLOW_FOR_MS;
  }

  reroute(operation: Operation, error: RingkeepError): boolean {
    if (error.leader !== undefined) this.#view.hint(operation.partition, error.leader, error.epoch ?? 0);
    const target = this.#view.leaderOf(operation.partition);
    return target !== null && target.address !== operation.lane?.address;
  }

  ready(now: number): boolean {
    if (this.#watch === null) this.#openWatch(now);
    else if (this.#known && this.#isMute(now)) this.doubt(now);
    return this.#known;
  }

  trouble(): RingkeepError | null {
    return this.#trouble;
  }

  obstacle(operation: Operation): RingkeepError | null {
    if (operation.partition < 0) return null;
    const lane = this.#nodes.get(this.#view.leaderOf(operation.partition)?.node ?? '')?.lane;
    if (lane?.state === 'open' && !lane.knows(operation))
      return new RingkeepError('UNAVAILABLE', `${lane.address} speaks an earlier protocol`);
    const missing = this.#view.missingQuorum(operation.partition);
    return missing === '' ? null : new RingkeepError('NO_QUORUM', missing);
  }

  /**
   * Who is watched may be cut off from the routers, and then hears of no change: another one is watched. Not often, since that
   * one sends its whole topology.
   */
  doubt(now: number): void {
    if (this.#watch === null || now - this.#watchedAt < DOUBT_EVERY_MS) return;
    this.#doubted = true;
    this.#watch.close();
  }

  pump(): void {
    for (const node of this.#nodes.values()) node.lane?.pump();
  }

  close(): void {
    this.#closed = true;
    this.#watch?.close();
  }

  /**
   * Whether the watch has been dialing for too long: it may have gone to the very leader that is cut off, and calls without a stream
   * raise no doubt. Each one in a row gets more time, so that a slow link is not given up for ever.
   */
  #isMute(now: number): boolean {
    return this.#unanswered > 0 && now - this.#watchedAt >= DOUBT_EVERY_MS * this.#unanswered;
  }

  #openWatch(now: number): void {
    const address = this.#rotation.candidate(now);
    if (address === null || this.#closed) return;
    this.#watchAddress = address;
    this.#watchedAt = now;
    this.#unanswered += 1;
    if (this.#isOnlyTold(address)) this.#unreached.add(address);
    this.#watch = this.#host.dialer.watchTopology(address, {
      onTopology: (topology) => this.#taken(topology),
      onEnd: (error) => this.#watchEnded(error),
    });
  }

  #taken(topology: Topology): void {
    this.#watchRefusal = this.#host.cluster.meet(topology.clusterId, topology.partitions, 0);
    if (this.#watchRefusal !== null) {
      this.#watch?.close();
      return;
    }
    this.#rotation.succeeded();
    this.#unanswered = 0;
    this.#unreached.delete(this.#watchAddress);
    this.#trouble = null;
    const changed = this.#view.apply(topology);
    if (this.#zone !== '') this.#near = new Set(this.#view.addressesIn(this.#zone));
    this.#rotation.replace([...new Set([...this.#endpoints, ...this.#view.addresses(), ...this.#routers()])]);
    this.#host.reporter.topologyTaken(topology.revision);
    if (!this.#known || topology.nodes.length > 0) {
      this.#known = true;
      this.#host.wake();
    } else {
      for (const partition of changed) this.#host.wake(partition);
    }
    this.#host.moved(this.#leadersOf(changed));
  }

  /** The routers that are worth a try. One that was not reached is so again once it is listed anew. */
  #routers(): string[] {
    const { routers } = this.#view;
    for (const address of this.#unreached) if (!routers.includes(address)) this.#unreached.delete(address);
    return this.#discovers ? routers.filter((address) => !this.#unreached.has(address)) : [];
  }

  /** Addresses of the leaders that are known. */
  #leadersOf(partitions: readonly number[]): Map<number, string> {
    const leaders = new Map<number, string>();
    for (const partition of partitions) {
      const target = this.#view.leaderOf(partition);
      if (target !== null) leaders.set(partition, target.address);
    }
    return leaders;
  }

  /** Whether it is a router's address that was not given: what is met there speaks against nothing. */
  #isOnlyTold(address: string): boolean {
    return this.#view.routers.includes(address) && !this.#endpoints.includes(address);
  }

  #watchEnded(error: RingkeepError): void {
    this.#watch = null;
    if (this.#closed) return;
    if (this.#doubted) {
      this.#doubted = false;
      this.#rotation.advance();
      this.#openWatch(this.#host.now());
      return;
    }
    // It has ended by itself: that was no silence.
    this.#unanswered = 0;
    const cause = this.#watchRefusal ?? error;
    this.#watchRefusal = null;
    this.#rotation.failed(this.#host.now(), this.#host.random());
    if (this.#isOnlyTold(this.#watchAddress)) return this.#openWatch(this.#host.now());
    this.#trouble = cause;
    this.#host.reporter.trouble(this.#watchAddress, cause);
    if (this.#refusals.areFatal(this.#watchAddress, cause)) this.#host.fatal(cause);
    else this.#openWatch(this.#host.now());
  }

  /**
   * The stream for a node at its present address: a node that has moved gets a new one, the old one drains.
   */
  #nodeLane(target: Target): NodeLane {
    const known = this.#nodes.get(target.node);
    if (known !== undefined && known.target.address === target.address) return known;
    known?.lane?.close();
    const rotation = new Rotation([target.address]);
    const node: NodeLane = { target, rotation, lane: null, refusal: null };
    this.#nodes.set(target.node, node);
    return node;
  }

  #connect(node: NodeLane, now: number): void {
    const address = node.rotation.candidate(now);
    if (address === null || this.#closed) return;
    node.refusal = null;
    node.lane = this.#host.dialer.openLane(address, node.target.node, {
      opened: (lane, welcome) => this.#opened(node, lane, welcome),
      draining: (lane) => {
        if (node.lane === lane) node.lane = null;
        // It comes back under the same address, or somebody else leads: until then, no hammering.
        node.rotation.failed(this.#host.now(), this.#host.random());
        this.#host.wake();
      },
      ended: (lane, error) => this.#ended(node, lane, error),
    });
  }

  #opened(node: NodeLane, lane: Lane, welcome: Welcome): void {
    node.refusal = this.#host.cluster.meet(welcome.clusterId, welcome.partitions, welcome.valueBytesMax);
    if (node.refusal !== null) {
      lane.close();
      return;
    }
    node.rotation.succeeded();
    this.#trouble = null;
    this.#host.reporter.connected(lane.address, welcome.role, welcome.nodeId);
    this.#host.wake();
  }

  #ended(node: NodeLane, lane: Lane, error: RingkeepError): void {
    if (node.lane === lane) node.lane = null;
    if (this.#closed) return;
    const cause = node.refusal ?? error;
    node.rotation.failed(this.#host.now(), this.#host.random());
    if (lane.opened && node.refusal === null) {
      this.#host.reporter.disconnected(lane.address, error);
    } else {
      this.#host.reporter.trouble(lane.address, cause);
      this.#trouble = cause;
    }
    if (isFatal(cause)) this.#host.fatal(cause);
    else this.#host.wake();
  }
}
