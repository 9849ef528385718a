/**
 * The I/O around the controller core: nodes' control streams, the topology store, time, logs, pushes. It translates and
 * takes no decision about partitions.
 * INVARIANT: effects are drained after every event, and a topology push is sent before the Seals and Prepares beside it.
 * INVARIANT: of one node id one stream counts: a newer run replaces an older one; another process under the same id is
 * refused while the present one is heard of.
 * INVARIANT: nothing is sent or written unless `mayAct` has said so in the same event.
 * Not here: watching the store for other controllers' writes; a lock or a term gives it one writer at a time.
 */
import { RingkeepError } from '../../common/errors.ts';
import type { Log, LogFields } from '../../common/log.ts';
import { Ticker } from '../../common/slow-tick.ts';
import {
  type AckDefaults,
  makeTopologyChange,
  type NodeRecord,
  type Replica,
  type RouterRecord,
  type StoredAccess,
  type Topology,
} from '../../common/topology.ts';
import type {
  AckChange,
  AttachOpening,
  AttachSink,
  ControlHandler,
  ControlPush,
  MovesReply,
  MovesRequest,
  NodeMessage,
  NodeStatus,
  Peer,
  Prepare,
  ReplicaReport,
  Seal,
} from '../../wire/protocol/index.ts';
import type {
  CasEffect,
  CasOutcome,
  Controller,
  ControllerEvent,
  ControllerStatus,
  Effects,
  PendingReply,
  PlanStatus,
  ReadEffect,
  TransferSizes,
} from '../controller/index.ts';
import type { StoreState, TopologyStore } from '../store/index.ts';
import type { AddressChecks } from './address-checks.ts';
import { NodeStream } from './node-stream.ts';

/** What it is made with. */
export interface ControllerShellOptions {
  readonly controller: Controller;
  readonly store: TopologyStore;
  /** Told every confirmed change; the first one is full. */
  readonly onTopology: (topology: Topology) => void;
  /** Told of every replica that its node says to be damaged, each time that it says so. */
  readonly onDamage: (partition: number, replica: Replica) => void;
  /** What is told of routers with the topology. */
  readonly routers: () => readonly RouterRecord[];
  /** What the router has been told of the topology so far. */
  readonly known?: () => Topology | null;
  readonly counts: ControllerCounts;
  /** Of the store. */
  readonly storeId: string;
  /** Whether this is still the controller; who says no stops it. Default: it is. */
  readonly mayAct?: () => boolean;
  /** Told of every node that comes and goes. */
  readonly addresses?: AddressChecks;
  /** Told when going on makes no sense; the process has to exit. */
  readonly onFatal: (error: RingkeepError) => void;
  readonly log: Log;
}

/** Counts for metrics, since the start. */
export class ControllerCounts {
  readonly cas: Record<CasOutcome, number> = { ok: 0, conflict: 0, unknown: 0 };
  /** Log events of the core by name. */
  readonly events = new Map<string, number>();
}

/** The highest protocol version of a node, as it has said itself. */
export interface NodeProtocol {
  readonly node: string;
  readonly protocol: number;
}

const TICK_MS = 30;
/** A node id is taken while its process was heard of within this. */
const NODE_ID_HELD_MS = 1_000;

/** Nodes that follow another router say so at least this often; after so long a time of it this one gives up. */
const RIVAL_GAP_MS = 2_500;
const RIVAL_MS = 8_000;

/** Runs one controller. */
export class ControllerShell implements ControlHandler {
  readonly #options: ControllerShellOptions;
  /** When a node was first, and last, heard to follow another router, without a longer pause between. */
  #rivalSince = Number.NEGATIVE_INFINITY;
  #rivalAt = Number.NEGATIVE_INFINITY;
  readonly #controller: Controller;
  readonly #streams = new Map<string, NodeStream>();
  #ticker: Ticker | undefined;
  /** Operators who wait until what they have set is stored. */
  readonly #waiters = new Set<PendingReply<void> & { reject(error: unknown): void }>();
  readonly #sizes: TransferSizes = {
    bytesOf: (partition, node) => this.#streams.get(node)?.replicaStats.get(partition)?.bytes ?? 0,
    copiedOf: (partition, node) => this.#streams.get(node)?.replicaStats.get(partition)?.copied ?? 0,
  };
  #hasSentFullTopology = false;
  #isDrainScheduled = false;
  #stopped = false;

  constructor(options: ControllerShellOptions) {
    this.#options = options;
    this.#controller = options.controller;
  }

  /** Loads all of the store into the core, and starts its clock. `waitedMs`: see `Controller.load`. */
  start({ entries }: StoreState, waitedMs?: (node: string) => number): void {
    this.#controller.load(performance.now(), [...entries.values()], waitedMs);
    this.#controller.observeRouterTopology(this.#options.known?.() ?? null);
    this.#ticker = new Ticker(TICK_MS, () => this.#tick());
    this.#drain();
  }

  /** Takes the topology that another router has. */
  observeRouterTopology(topology: Topology): void {
    this.#controller.observeRouterTopology(topology);
    this.#controller.wake();
    this.#schedule();
  }

  /** Stops the clock, and sends the nodes away. What the store still says is ignored. */
  stop(): void {
    this.#stopped = true;
    this.#ticker?.stop();
    this.#options.addresses?.stop();
    const streams = [...this.#streams.values()];
    this.#streams.clear();
    for (const stream of streams) stream.fail(new RingkeepError('UNAVAILABLE', 'the controller has stopped'));
    const text = 'the controller stopped before the topology store had answered';
    const error = new RingkeepError('SHUTTING_DOWN', text, 'unknown');
    for (const { reject } of this.#waiters) reject(error);
    this.#waiters.clear();
  }

  get formed(): boolean {
    return this.#controller.formed;
  }

  /** Returns the whole confirmed topology, or null before the cluster is formed. */
  topology(): Topology | null {
    return this.#controller.formed ? this.#fullTopology() : null;
  }

  readonly #fullTopology = (): Topology => ({
    ...this.#controller.topology(),
    routers: this.#options.routers(),
  });

  status(): ControllerStatus {
    return this.#controller.status();
  }

  /** Tells everybody which routers there are now. */
  broadcastRouters(): void {
    const topology = this.topology();
    if (topology !== null) this.#broadcast(makeTopologyChange(topology, { routers: topology.routers ?? [] }));
  }

  /**
   * Sets a default acknowledgement level; resolves with all of them once it is durable and on its way to the nodes.
   * Rejects with RingkeepError NOT_READY before the cluster is formed, INVALID_ARGUMENT, SHUTTING_DOWN.
   */
  async setAck({ keyspace, ack }: AckChange): Promise<AckDefaults> {
    this.#checkReady();
    this.#controller.setAck(keyspace, ack);
    return this.#replyWhenStored({
      isStored: () => this.#controller.acks !== null,
      reply: () => this.#controller.acks!,
    });
  }

  /** Takes an order about moves; resolves with how they stand once it is stored. Rejects as `setAck` does. */
  async moves(request: MovesRequest): Promise<MovesReply> {
    this.#checkReady();
    return this.#replyWhenStored(this.#controller.moves.handle(performance.now(), request, this.#sizes));
  }

  /** Stores a policy; resolves with null once it is durable, or with one later than `basedOn`. Rejects as `setAck` does. */
  async storeAccess(access: StoredAccess, basedOn: number): Promise<StoredAccess | null> {
    this.#checkReady();
    return this.#replyWhenStored(this.#controller.storeAccess(access, basedOn));
  }

  #checkReady(): void {
    if (this.#stopped) throw new RingkeepError('SHUTTING_DOWN', 'the router is stopping');
    if (!this.formed) throw new RingkeepError('NOT_READY', 'the cluster is not formed yet');
  }

  #replyWhenStored<Reply>({ isStored, reply }: PendingReply<Reply>): Reply | Promise<Reply> {
    if (isStored === undefined) return reply();
    this.#controller.wake();
    this.#schedule();
    return new Promise((resolve, reject) =>
      this.#waiters.add({ isStored, reply: () => resolve(reply()), reject }),
    );
  }

  /** Returns how the moves stand; null before the cluster is formed. */
  moveStatus(): PlanStatus | null {
    return this.#controller.formed ? this.#controller.moves.status(performance.now()) : null;
  }

  /** Returns the reasons of partitions that are not served. */
  unavailable(): Map<number, string> {
    const unserved = this.status().partitions.filter(({ unavailable }) => unavailable !== '');
    return new Map(unserved.map(({ partition, unavailable }) => [partition, unavailable]));
  }

  /** Returns the nodes of the topology that are not attached. */
  absentNodes(): NodeRecord[] {
    return this.topology()?.nodes.filter(({ id }) => !this.#streams.has(id)) ?? [];
  }

  /** Returns what attached nodes last said of themselves. */
  nodeStatuses(): NodeStatus[] {
    return [...this.#streams.values()].map(({ id, heartbeat }) => ({
      id,
      diskBytes: heartbeat?.diskBytes ?? 0,
      diskFull: heartbeat?.diskFull ?? false,
      draining: heartbeat?.draining ?? false,
      ...(heartbeat?.security && { security: heartbeat.security }),
    }));
  }

  /** Returns what attached nodes have said that they speak. */
  nodeProtocols(): NodeProtocol[] {
    return [...this.#streams.values()].map(({ id, hello }) => ({ node: id, protocol: hello.protocolMax }));
  }

  /** Returns the last reports of recorded leaders. */
  leaderReports(): ReplicaReport[] {
    const reports: ReplicaReport[] = [];
    for (const { partition, leader } of this.topology()?.records ?? []) {
      if (leader === null) continue;
      const report = this.#streams.get(leader.node)?.report(partition, leader.replica);
      if (report !== undefined) reports.push(report);
    }
    return reports;
  }

  // ------------------------------------------------------------ nodes

  /** @throws RingkeepError UNAVAILABLE while another process holds the node's id, SECOND_ROUTER, SHUTTING_DOWN */
  onAttach(peer: Peer, opening: AttachOpening, push: ControlPush): AttachSink {
    if (this.#stopped) throw new RingkeepError('SHUTTING_DOWN', 'the router is stopping');
    const now = performance.now();
    const { storeId } = peer.hello;
    if (storeId !== '' && storeId !== this.#options.storeId) throw this.#secondRouterError(peer, now);
    const stream = new NodeStream(peer, opening, push, now);
    const current = this.#streams.get(stream.id);
    if (current !== undefined) this.#replace(current, stream, now);
    this.#streams.set(stream.id, stream);
    this.#reportDamage(stream.id, opening.reports);
    this.#controller.nodeAttached(now, stream.id, stream.attachment());
    if (this.#controller.formed) stream.sync(this.#fullTopology);
    this.#options.addresses?.attached(peer, opening.register.address, (addressCheck) => {
      push.send({ addressCheck });
    });
    this.#schedule();
    return {
      onMessage: (message) => this.#onMessage(stream, message),
      onEnd: () => this.#onDetached(stream),
    };
  }

  #reportDamage(node: string, reports: readonly ReplicaReport[]): void {
    for (const { state, partition, replica } of reports)
      if (state === 'damaged') this.#options.onDamage(partition, { id: replica, node });
  }

  /** A node follows another router, which leads it at present. If that goes on and no node comes, there is no place here. */
  #secondRouterError(peer: Peer, now: number): RingkeepError {
    const { nodeId, storeId } = peer.hello;
    const text = `node ${nodeId} follows another router, with topology store ${storeId}`;
    const error = new RingkeepError('SECOND_ROUTER', text, 'not_applied', { retryAfterMs: RIVAL_GAP_MS });
    if (this.#streams.size > 0 || now - this.#rivalAt > RIVAL_GAP_MS) {
      this.#rivalSince = now;
      this.#options.log.error('second_router', { node: nodeId, storeId });
    }
    this.#rivalAt = now;
    if (now - this.#rivalSince >= RIVAL_MS) setImmediate(() => this.#options.onFatal(error));
    return error;
  }

  #replace(current: NodeStream, next: NodeStream, now: number): void {
    const { incarnation, boot } = next.hello;
    const isOtherProcess = current.hello.incarnation !== incarnation || current.hello.boot > boot;
    if (isOtherProcess && now - current.lastSeenAt < NODE_ID_HELD_MS) {
      this.#options.log.error('node_id_in_use', { node: next.id, incarnation });
      throw new RingkeepError('UNAVAILABLE', `another process is attached as node "${next.id}"`);
    }
    this.#streams.delete(current.id);
    current.fail(new RingkeepError('UNAVAILABLE', 'replaced by a newer stream of this node', 'unknown'));
    this.#controller.nodeDetached(now, current.id);
  }

  #onMessage(stream: NodeStream, message: NodeMessage): void {
    if (this.#stopped || this.#streams.get(stream.id) !== stream) return;
    const now = performance.now();
    stream.onMessage(message, now);
    this.#reportDamage(stream.id, message.reports);
    this.#controller.nodeMessage(now, stream.id, message);
    this.#schedule();
  }

  #onDetached(stream: NodeStream): void {
    if (this.#stopped || this.#streams.get(stream.id) !== stream) return;
    this.#streams.delete(stream.id);
    this.#options.log.info('node_detached', { node: stream.id });
    this.#options.addresses?.detached(stream.id);
    this.#controller.nodeDetached(performance.now(), stream.id);
    this.#schedule();
  }

  #tick(): void {
    this.#controller.tick(performance.now());
    this.#drain();
    if (!this.#controller.formed || this.#stopped) return;
    for (const stream of this.#streams.values()) stream.sync(this.#fullTopology);
  }

  // ------------------------------------------------------------ effects

  /** Drains once per event, however many inputs it brought (a group of store answers is one). */
  #schedule(): void {
    if (this.#isDrainScheduled) return;
    this.#isDrainScheduled = true;
    queueMicrotask(() => {
      this.#isDrainScheduled = false;
      if (!this.#stopped) this.#drain();
    });
  }

  #drain(): void {
    if (this.#options.mayAct?.() === false) return;
    const effects = this.#controller.takeEffects();
    for (const event of effects.events) this.#logEvent(event);
    for (const cas of effects.cas) this.#write(cas);
    for (const read of effects.reads) this.#read(read);
    for (const { node, code, message } of effects.rejections) {
      this.#streams.get(node)?.fail(new RingkeepError(code, message));
    }
    if (effects.push !== null) this.#broadcast(effects.push);
    this.#sendCommands(effects);
    this.#ticker?.setQuiescent(this.#controller.isQuiescent);
    if (this.formed) this.#controller.moves.sampleTransfers(performance.now(), this.#sizes);
    for (const waiter of this.#waiters) {
      if (!waiter.isStored?.()) continue;
      this.#waiters.delete(waiter);
      try {
        waiter.reply();
      } catch (error) {
        waiter.reject(error);
      }
    }
  }

  #broadcast(change: Topology): void {
    for (const stream of this.#streams.values()) stream.sendTopology(change, this.#fullTopology);
    this.#options.onTopology(this.#hasSentFullTopology ? change : this.#fullTopology());
    this.#hasSentFullTopology = true;
  }

  #sendCommands(effects: Effects): void {
    if (effects.seals.length + effects.prepares.length === 0) return;
    const commands = new Map<string, { seals: Seal[]; prepares: Prepare[] }>();
    const commandsFor = (node: string): { seals: Seal[]; prepares: Prepare[] } => {
      const known = commands.get(node) ?? { seals: [], prepares: [] };
      commands.set(node, known);
      return known;
    };
    for (const { node, seal } of effects.seals) commandsFor(node).seals.push(seal);
    for (const { node, prepare } of effects.prepares) commandsFor(node).prepares.push(prepare);
    for (const [node, { seals, prepares }] of commands)
      this.#streams.get(node)?.sendCommands(seals, prepares);
  }

  #write(cas: CasEffect): void {
    this.#options.store.compareAndSwap(cas.changes, (answer) => {
      this.#options.counts.cas[answer.status] += 1;
      if (this.#stopped) return;
      this.#controller.casResult(performance.now(), cas.tag, answer.status);
      this.#schedule();
    });
  }

  #read(read: ReadEffect): void {
    this.#options.store.read(read.keys, (error, entries) => {
      if (this.#stopped) return;
      this.#controller.readResult(performance.now(), read.tag, error === null ? (entries ?? null) : null);
      this.#schedule();
    });
  }

  #logEvent(event: ControllerEvent): void {
    const { event: name, level, ...fields } = event;
    const { events } = this.#options.counts;
    events.set(name, (events.get(name) ?? 0) + 1);
    this.#options.log[level](name, fields as LogFields);
    if (name === 'clusters_mixed') {
      const text = `the topology store is empty and the nodes disagree: ${String(event.reason)}`;
      this.#options.onFatal(new RingkeepError('WRONG_CLUSTER', text));
    }
  }
}
