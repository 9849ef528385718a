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
  askedPartition,
  detach,
  type Forward,
  failureReply,
  forwardAgain,
  isForAnyVoter,
  isForLeader,
  isOfCopy,
  isWrite,
  overloadedReply,
  unsentReply,
} from './forward.ts';
import { HeldRequests } from './held-requests.ts';
import { Lane, type LaneEvents } from './lane.ts';
import type { ProxySettings, ProxyStats } from './options.ts';
import type { RequestCounters } from './request-counters.ts';
import { type Route, Routing } from './routing.ts';
import { SaltedReads } from './salted-reads.ts';

/** A sent request is given this long beyond its deadline: the node's own answer says more than ours. */
const DEADLINE_GRACE_MS = 100;

/** The requests that were admitted, and the ways in which they end. */
export interface DispatchEvents {
  /** All that have no answer yet. */
  list(): Iterable<Forward>[];
  /** Ends one that no node has, with this answer unless it has had one. */
  finish(forward: Forward, reply: Reply): void;
  /** Answers one that a node still has; `finish` follows. */
  answer(forward: Forward, reply: Reply): void;
  /** Lets the gets go that wait for one that was answered so. */
  endFlight(forward: Forward): void;
  /** `again` is answered in the place of one that a node still has. */
  replace(forward: Forward, again: Forward): void;
  /** Sends the answers so far. */
  flush(): void;
  /** So many of the cluster's nodes take requests from here; told whenever that may have changed. */
  reaches(connected: number, nodes: number): void;
}

/** The lanes to all nodes, and the requests that wait for one. */
export class Dispatcher {
  readonly #options: ProxySettings;
  readonly #counters: RequestCounters;
  readonly #requests: DispatchEvents;
  readonly #routing = new Routing();
  /** What `#routing` has answered, by partition, until it learns more. */
  readonly #leaders = new Map<number, Route>();
  readonly #lanes = new Map<string, Lane>();
  /** Requests without a known leader. */
  readonly #held = new HeldRequests();
  /** Refused by a leader that is not ready; the next sweep forwards them. */
  #later: Forward[] = [];
  readonly #salted: SaltedReads;
  #stopped = false;

  constructor(options: ProxySettings, counters: RequestCounters, requests: DispatchEvents) {
    this.#options = options;
    this.#counters = counters;
    this.#requests = requests;
    const openLane = (node: string): Lane | null => this.#openLane(node);
    const { clock } = options;
    this.#salted = new SaltedReads({
      counters,
      routing: this.#routing,
      openLane,
      isNear: this.#isNear,
      clock,
    });
  }

  /** Of the cluster; 0 before it is formed. */
  get partitions(): number {
    return this.#routing.partitions;
  }

  stats(): Pick<ProxyStats, 'held' | 'nodes'> {
    const lanes = [...this.#lanes.values()];
    const nodes = lanes.map(({ node, ready, queued, sent }) => ({ node, connected: ready, queued, sent }));
    return { held: this.#held.count, nodes };
  }

  /** Longest value that any node takes; the ceiling while none is known. What is too long for its node, that refuses. */
  get valueBytesMax(): number {
    const told = [...this.#lanes.values()].map((lane) => lane.valueBytesMax).filter((bytes) => bytes > 0);
    return told.length === 0 ? VALUE_BYTES_CEILING : Math.max(...told);
  }

  /** Ends every connection to nodes. */
  stop(): void {
    this.#stopped = true;
    for (const lane of this.#lanes.values()) lane.stop();
  }

  // ------------------------------------------------------------ to a node

  /** Queues an unsent request for its leader's node, or holds it while there is none. `flush` sends it. */
  dispatch(forward: Forward): void {
    const route = this.#reader(forward) ?? this.#leader(forward.partition);
    const lane = route === null ? undefined : this.#lanes.get(route.node);
    if (route === null || lane === undefined) {
      this.#hold(forward);
    } else if (lane.load >= this.#options.limits.nodeRequestsMax) {
      this.#requests.finish(forward, overloadedReply(this.#counters, 'node', `the way to node ${lane.node}`));
    } else {
      if (!lane.ready) detach(forward);
      forward.epoch = route.epoch;
      lane.enqueue(forward);
    }
  }

  /** Sends what is queued, for nodes and for clients. */
  flush(now: number): void {
    for (const lane of this.#lanes.values()) if (lane.queued > 0) lane.pump(now);
    this.#requests.flush();
  }

  /** Allows more replies to a request. */
  credit(forward: Forward, replies: number): void {
    forward.credits += replies;
    if (forward.state === 'sent') this.#lanes.get(forward.node)?.credit(forward, replies);
  }

  #leader(partition: number): Route | null {
    const known = this.#leaders.get(partition);
    if (known !== undefined) return known;
    const route = this.#routing.leader(partition);
    if (route !== null) this.#leaders.set(partition, route);
    return route;
  }

  /** Who answers a read in the leader's place: the keeper of its view, any voter, a copy of its key; null: nobody. */
  #reader(forward: Forward): Pick<Route, 'node' | 'epoch'> | null {
    const { scan, get } = forward.request;
    const keeper = scan?.view ? nodeOfView(scan.view) : '';
    if (keeper !== '') return { node: keeper, epoch: 0 };
    return get ? (this.#voter(forward) ?? this.#salted.choose(forward)) : null;
  }

  /** Of a read that any voter may answer, one that is connected; else null. */
  #voter({ request, partition, attempts, avoids }: Forward): Pick<Route, 'node' | 'epoch'> | null {
    if (!isForAnyVoter(request) || attempts > 0 || goesToLeader(request.attempt)) return null;
    const record = this.#routing.record(partition);
    const lanes = (record?.voters ?? []).flatMap(({ node }) => this.#lanes.get(node) ?? []);
    const ready = lanes.filter((lane) => lane.ready && lane.node !== avoids);
    const random = (): number => this.#options.clock.random();
    // What has failed once may have failed at the nearest.
    const isNear = (lane: Lane): boolean => request.attempt <= 1 && this.#isNear(lane);
    const lane = nearest(ready, isNear, ({ load }) => load, random);
    return lane === undefined ? null : { node: lane.node, epoch: record!.epoch };
  }

  /** Whether a node is in the zone of this router, and keeps up. */
  readonly #isNear = (lane: Lane): boolean => {
    const { zone, clock, limits } = this.#options;
    if (!zone || this.#routing.node(lane.node)?.zone !== zone) return false;
    return !lane.isFull && lane.load < limits.nodeRequestsMax && clock.now() - lane.slowAt >= SLOW_FOR_MS;
  };

  /** Takes note that a client does not wait for a node any longer, and asks a second one. */
  noteSlow(node: string): void {
    const lane = this.#lanes.get(node);
    if (lane !== undefined) lane.slowAt = this.#options.clock.now();
  }

  /** The way to a node, while it takes requests and is not full of them. */
  #openLane(node: string): Lane | null {
    const lane = this.#lanes.get(node);
    return lane?.ready && lane.load < this.#options.limits.nodeRequestsMax ? lane : null;
  }

  #hold(forward: Forward): void {
    if (this.#held.count < this.#options.limits.nodeRequestsMax) return this.#held.add(forward);
    const who = 'the queue of partitions without a leader';
    this.#requests.finish(forward, overloadedReply(this.#counters, 'held', who));
  }

  // ------------------------------------------------------------ from a node

  #replied(forward: Forward, reply: Reply, lane: Lane): void {
    if (!reply.end) return forward.owner?.answer(forward, reply);
    if (forward.owner === null) return this.#requests.finish(forward, reply);
    if (forward.request.get && !this.#salted.replied(forward, reply)) return this.#goHome(forward);
    const refusal = reply.failure;
    if (refusal && isForAnyVoter(forward.request)) this.noteSlow(lane.node);
    const mayMove = refusal?.code === 'NOT_LEADER' && refusal.outcome === 'not_applied';
    if (!mayMove || !this.#forwardAgain(forward, refusal.leader, refusal.epoch, lane))
      this.#requests.finish(forward, reply);
  }

  /** No copy answers a get, and no node has it any more. */
  #goHome(forward: Forward): void {
    this.#salted.missed(forward);
    forward.state = 'held';
    this.dispatch(forward);
    this.#lanes.get(forward.node)?.pump(this.#options.clock.now());
  }

  #forwardAgain(forward: Forward, leader: string, epoch: number, lane: Lane): boolean {
    if (leader !== '' && leader !== lane.node) this.#routing.hint(forward.partition, leader, epoch);
    this.#leaders.delete(forward.partition);
    const now = this.#options.clock.now();
    const route = this.#routing.leader(forward.partition);
    const again = forwardAgain(forward, epoch, route, now);
    if (again === 'no') return false;
    this.#counters.forwardedAgain += 1;
    // Unsent again, from here on; it is counted as held until it has a queue.
    forward.state = 'held';
    if (again === 'later') this.#later.push(forward);
    else {
      this.dispatch(forward);
      this.#lanes.get(forward.node)?.pump(now);
    }
    return true;
  }

  #lost(forward: Forward, lane: Lane): void {
    if (isOfCopy(forward) && forward.owner !== null && !this.#stopped) return this.#goHome(forward);
    const outcome = isWrite(forward.request) ? 'unknown' : 'not_applied';
    const text = `the connection to node ${lane.node} broke (${lane.trouble})`;
    const reply = failureReply('UNAVAILABLE', outcome, text, { partition: forward.partition });
    this.#requests.finish(forward, reply);
  }

  // ------------------------------------------------------------ when leaders change

  /** Takes a topology or a change: connects to new nodes, leaves forgotten ones, and moves what waits for a leader that has changed. */
  applyTopology(topology: Topology): void {
    if (this.#stopped || !this.#routing.apply(topology)) return;
    this.#leaders.clear();
    const now = this.#options.clock.now();
    for (const node of topology.nodes) this.#syncLane(node.id, now);
    if (topology.nodes.length > 0) this.#tellReach();
    const changed = new Set(topology.records.map((record) => record.partition));
    for (const lane of this.#lanes.values()) {
      const moves = (forward: Forward): boolean => {
        const asked = askedPartition(forward);
        return changed.has(asked) && this.#routing.leader(asked)?.node !== lane.node;
      };
      if (lane.queued > 0) for (const forward of lane.takeQueued(moves)) this.dispatch(forward);
    }
    this.#leaveOldLeaders(changed);
    const isLed = (at: number): boolean => this.#lanes.has(this.#routing.leader(at)?.node ?? '');
    for (const forward of this.#held.release(isLed)) this.dispatch(forward);
    this.flush(now);
  }

  #tellReach(): void {
    if (this.#stopped) return;
    const lanes = [...this.#lanes.values()];
    this.#requests.reaches(lanes.filter(({ ready }) => ready).length, lanes.length);
  }

  #syncLane(id: string, now: number): void {
    const node = this.#routing.node(id);
    const old = this.#lanes.get(id);
    if (node === undefined) {
      // It was forgotten.
      this.#lanes.delete(id);
      for (const forward of old?.stop() ?? []) this.dispatch(forward);
      return;
    }
    const address = this.#options.addressOf(node);
    if (node.alive && old?.address === address) old.hurry();
    if (address === '' || old?.address === address) return;
    const { connector, log, clock, protocolMax = PROTOCOL_MAX } = this.#options;
    const { clusterId } = this.#routing.topology();
    const hello = makeHello({ role: 'router', clusterId, expectedNode: id, protocolMax });
    const events: LaneEvents = {
      replied: (forward, reply) => this.#replied(forward, reply, lane),
      repliesEnded: this.#requests.flush,
      lost: (forward) => this.#lost(forward, lane),
      unsent: this.#requests.finish,
      changed: () => this.#tellReach(),
    };
    const lane = new Lane({ node: id, address, connector, hello, events, log, clock });
    this.#lanes.set(id, lane);
    for (const forward of old?.stop() ?? []) this.dispatch(forward);
    lane.pump(now);
  }

  /**
   * What was sent to a leader that is none any more may never be answered there: it may be cut off, or paused. Its client asks
   * again, under the same id.
   */
  #leaveOldLeaders(changed: ReadonlySet<number>): void {
    for (const open of this.#requests.list()) {
      for (const forward of open) {
        const { state, node, request } = forward;
        const asked = askedPartition(forward);
        if (state !== 'sent' || !changed.has(asked) || !isForLeader(request)) continue;
        const route = this.#routing.leader(asked);
        if (route === null || route.node === node) continue;
        if (isOfCopy(forward)) this.#leaveCopy(forward);
        else this.giveUp(forward, 'NOT_LEADER', `node ${route.node} leads now, and ${node} has not answered`);
      }
    }
  }

  /** Asks a key's home for what a copy has not answered. */
  #leaveCopy(forward: Forward): void {
    if (forward.owner === null) return;
    this.#salted.missed(forward);
    const again: Forward = {
      ...forward,
      request: { ...forward.request, saltIn: 0 },
      state: 'held',
      node: '',
    };
    this.#requests.replace(forward, again);
    this.#lanes.get(forward.node)?.cancel(forward);
    this.dispatch(again);
  }

  // ------------------------------------------------------------ ends without a node's answer

  /** Forwards what was put off, and answers what is past its deadline. */
  sweep(now: number): void {
    const later = this.#later;
    this.#later = [];
    for (const forward of later) this.dispatch(forward);
    let unavailable: ReadonlyMap<number, string> | undefined;
    for (const open of this.#requests.list()) {
      for (const forward of open) {
        if (forward.state === 'sent') {
          if (now >= forward.deadline + DEADLINE_GRACE_MS)
            this.giveUp(forward, 'DEADLINE_EXCEEDED', `node ${forward.node} did not answer in time`);
        } else if (now >= forward.heldUntil) {
          unavailable ??= this.#options.unavailable();
          this.withdraw(forward, unsentReply(forward, this.#lanes.get(forward.node), unavailable));
        }
      }
    }
    this.#held.compact();
    for (const lane of this.#lanes.values()) {
      // What waits for a copy whose node is gone need not wait for its return.
      const away = lane.ready ? [] : lane.takeQueued(isOfCopy);
      for (const forward of away) this.dispatch(forward);
      lane.compact();
    }
    this.flush(now);
  }

  /** Nobody wants the answer any more. What was sent still ends with the word of its node. */
  cancel(forward: Forward, text: string): void {
    if (forward.state === 'sent') this.#lanes.get(forward.node)?.cancel(forward);
    else this.withdraw(forward, failureReply('CANCELLED', 'not_applied', text));
  }

  /** Ends a request that no node has: it is taken out of where it waits. */
  withdraw(forward: Forward, reply: Reply): void {
    const later = this.#later.indexOf(forward);
    if (later >= 0) this.#later.splice(later, 1);
    else if (forward.state === 'held') this.#held.dropped();
    else if (forward.state === 'queued') this.#lanes.get(forward.node)?.dropped();
    this.#requests.finish(forward, reply);
  }

  /** Answers a request that a node still has. */
  giveUp(forward: Forward, code: ErrorCode, text: string): void {
    const outcome = isWrite(forward.request) ? 'unknown' : 'not_applied';
    const reply = failureReply(code, outcome, text, { partition: forward.partition });
    this.#requests.answer(forward, reply);
    this.#lanes.get(forward.node)?.cancel(forward);
    this.#requests.endFlight(forward);
  }
}
