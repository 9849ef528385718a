/**
 * The controller core: takes what nodes, the store and the clock say, and steps what is due. Pure and synchronous: every
 * input takes the monotonic time in ms and may add effects; the shell drains them with `take` after each input.
 * It may be one of several that believe themselves to be the controller: the store's compare-and-swap settles every
 * question, and what this one remembers can be lost at any time.
 * INVARIANT: only confirmed records are pushed; one request per record is outstanding; an epoch's leader never changes.
 */
import { assert } from '../../common/errors.ts';
import type { Random } from '../../common/random.ts';
import {
  type AckDefaults,
  type NodeRecord,
  type PartitionRecord,
  type StoredAccess,
  stripAccess,
  type Topology,
} from '../../common/topology.ts';
import type { AckName, Heartbeat, ReplicaReport, SealReply } from '../../wire/protocol/index.ts';
import { offerAccess, stepAccess } from './access.ts';
import { requestAck, stepAcks } from './ack-defaults.ts';
import { adoptRecord, observeNode, observeTopology } from './adoption.ts';
import { type Formation, stepFormation } from './formation/index.ts';
import { balanceLeaders, drainLeaders, onSealReply } from './leaders/index.ts';
import { stepPartition } from './partition-steps.ts';
import {
  adoptMovePlan,
  MoveCommands,
  type PendingReply,
  stepConfiguration,
  stepMovePlan,
} from './replicas/index.ts';
import {
  type BootstrapOptions,
  type CasOutcome,
  CONTROLLER_DEFAULTS,
  type ConfirmedKeys,
  Context,
  type ControllerOptions,
  type Effects,
  emit,
  isGone,
  type NodeAttachment,
  Outbox,
  PartitionState,
  protocolGate,
  recordPromise,
  refuseBelowGate,
  rejectStaleStart,
  type StoreEntry,
  type StoreKey,
  stepProtocolGate,
  writeNodes,
} from './state/index.ts';
import { type ControllerStatus, statusOf } from './status.ts';

/** What a controller is made with. `clusterId` names the cluster if a new one is formed; default: random. */
export interface ControllerInput {
  readonly random: Random;
  readonly bootstrap: BootstrapOptions;
  readonly clusterId?: string;
  readonly options?: Partial<Omit<ControllerOptions, 'bootstrap'>>;
}

/** What a node says after its first message. */
export interface NodeUpdate {
  readonly heartbeat?: Heartbeat | null;
  readonly sealReplies?: readonly SealReply[];
  readonly reports?: readonly ReplicaReport[];
}

/** At rest, all partitions are looked at so often, ms; each also when a node tells of it. */
const QUIESCENT_STEP_MS = 900;

/** One controller run. `load` comes first. */
export class Controller {
  /** For operators. */
  readonly moves: MoveCommands;
  /**
   * A tick every PULSE_MS is enough for now: nothing was done for longer than the short time limits, and no node can be found
   * dead before the next one. Any input may end that.
   */
  isQuiescent = false;
  readonly #context: Context;
  readonly #newClusterId: string;
  #formation: Formation = { mode: 'starting', waitingFor: 'the topology store' };
  /** Kept while a store without a cluster is rebuilt. */
  #localRouterTopology: Topology | null = null;
  /** Time of the last tick, and of the last one before which there was anything to do or to tell. */
  #tickedAt = 0;
  #lastActiveAt = 0;
  #steppedAt = 0;

  constructor(input: ControllerInput) {
    const options = { ...CONTROLLER_DEFAULTS, ...input.options, bootstrap: input.bootstrap };
    this.#newClusterId = input.clusterId ?? input.random.id();
    this.#context = new Context(options, input.random);
    this.moves = new MoveCommands(this.#context);
  }

  /**
   * Takes the whole store, read linearizably. Once, before anything else. `waitedMs`: how much of the time that a node is given for its
   * first word has passed already, since the router has stood by.
   */
  load(now: number, entries: readonly StoreEntry[], waitedMs: (node: string) => number = () => 0): void {
    assert(this.#formation.mode === 'starting', 'the controller is loaded once');
    this.#context.store.load(entries);
    this.#context.stableSince = now;
    this.#tickedAt = now;
    this.#lastActiveAt = now;
    this.#formation = { mode: 'waiting', waitingFor: 'nodes' };
    if (this.#context.store.cluster() === null) return;
    for (const node of this.#context.store.nodes())
      if (!isGone(node)) this.#context.nodes.watch(now - waitedMs(node.id), node.id);
    this.#activate(now);
    for (const state of this.#context.partitions.values()) {
      state.needsQuorumCheck = true;
      state.loadedLeaderless = state.record?.leader === null && state.record.epoch > 0;
    }
  }

  /**
   * Takes what a router has been told before: its own right after `load`, others once it is `formed`. A reservation that no node has
   * heard of, and a restored store has lost, would else keep that router waiting for its leader for ever.
   */
  observeRouterTopology(topology: Topology | null): void {
    if (this.formed) observeTopology(this.#context, topology);
    else this.#localRouterTopology = topology;
  }

  /** A node's control stream is up and its first message has been read. Its reports are all that it holds. */
  nodeAttached(now: number, id: string, attachment: NodeAttachment): void {
    assert(this.#formation.mode !== 'starting', 'the controller is loaded before nodes attach');
    const cluster = this.#context.store.cluster();
    if (cluster !== null && !this.#checkClusterId(id, attachment, cluster.clusterId)) return;
    if (refuseBelowGate(this.#context, id, attachment.protocol)) return;
    this.#context.nodes.attach(now, id, attachment, this.#context.store.node(id)?.run ?? '');
    this.#context.stableSince = now;
    const { incarnation, boot } = attachment;
    const replicas = attachment.reports.length;
    emit(this.#context, 'info', 'node_attached', { node: id, incarnation, boot, replicas });
    if (this.formed) observeNode(this.#context, this.#context.nodes.get(id)!);
    this.#step(now);
  }

  /** A node's control stream is closed. */
  nodeDetached(now: number, id: string): void {
    this.#context.nodes.detach(now, id);
    this.wake();
    this.#step(now);
  }

  /** Takes what an attached node says. */
  nodeMessage(now: number, id: string, update: NodeUpdate): void {
    if (this.#context.nodes.get(id)?.attached !== true) return;
    const touched = new Set<number>();
    if (update.heartbeat) {
      const wasDraining = this.#context.nodes.isDraining(id);
      this.#context.nodes.heartbeat(now, id, update.heartbeat);
      if (wasDraining !== update.heartbeat.draining) {
        emit(this.#context, 'info', 'node_draining', { node: id, draining: update.heartbeat.draining });
        this.#stepHandovers(now);
      }
    }
    for (const report of update.reports ?? []) {
      this.#context.nodes.report(id, report);
      const state = this.#context.partitions.get(report.partition);
      if (state !== undefined) recordPromise(state, report.promiseEpoch);
      touched.add(report.partition);
    }
    for (const reply of update.sealReplies ?? []) {
      const state = this.#context.partitions.get(reply.partition);
      if (state !== undefined) onSealReply(this.#context, state, id, reply);
      touched.add(reply.partition);
    }
    if (this.formed) this.#stepPartitions(now, touched);
  }

  /** Takes the answer to a compare-and-swap. */
  casResult(now: number, tag: number, outcome: CasOutcome): void {
    this.#applyConfirmed(now, this.#context.store.casResult(tag, outcome), false);
  }

  /** Takes the answer to a read: all of its keys that exist, or null when it failed. */
  readResult(now: number, tag: number, entries: readonly StoreEntry[] | null): void {
    const retryAt = now + this.#context.options.storeRetryMs;
    this.#applyConfirmed(now, this.#context.store.readResult(tag, entries, retryAt), true);
  }

  /** Takes a change by somebody else, where the store tells of them. */
  storeChanged(now: number, entry: StoreEntry): void {
    this.#applyConfirmed(now, this.#context.store.applyWatchEvent(entry), false);
  }

  /** Asks for a voter to be moved to a node without one. Replaces an earlier request; false if it is not possible now. */
  moveVoter(partition: number, replica: string, toNode: string): boolean {
    const state = this.#context.partitions.get(partition);
    const record = state?.record;
    if (state === undefined || record === null || record === undefined) return false;
    const from = record.voters.find((voter) => voter.id === replica)?.node;
    if (from === undefined || record.voters.some((voter) => voter.node === toNode)) return false;
    state.move = { partition, from, to: toNode };
    return true;
  }

  /**
   * Asks for a default acknowledgement level of a keyspace, or with the empty name of the cluster; `acks` tells when it is
   * stored. Only once the cluster is formed.
   * @throws RingkeepError INVALID_ARGUMENT
   */
  setAck(keyspace: string, ack: AckName): void {
    requestAck(this.#context, keyspace, ack);
    stepAcks(this.#context);
  }

  /** The confirmed default levels, or null while a change of them is on its way to the store. */
  get acks(): AckDefaults | null {
    return this.#context.pending.acks.size > 0 ? null : this.#context.store.acks();
  }

  /** Asks for a policy to be stored, as `offerAccess` of access.ts. Only once the cluster is formed. */
  storeAccess(access: StoredAccess, basedOn: number): PendingReply<StoredAccess | null> {
    return offerAccess(this.#context, access, basedOn);
  }

  /** To be called every few tens of ms, unless it is at rest: liveness, deadlines, resends, planned changes. */
  tick(now: number): void {
    if (this.#formation.mode === 'starting') return;
    this.#tickedAt = now;
    this.#context.store.tick(now);
    const verdicts = this.#context.nodes.tick(now);
    for (const { node, verdict } of verdicts) {
      this.#context.stableSince = now;
      const { alive, reason } = verdict;
      emit(this.#context, alive ? 'info' : 'warn', alive ? 'node_alive' : 'node_dead', { node, reason });
    }
    if (!this.isQuiescent || verdicts.length > 0 || now - this.#steppedAt >= QUIESCENT_STEP_MS) {
      this.#steppedAt = now;
      this.#step(now);
    }
    const { nodes, options } = this.#context;
    this.isQuiescent =
      this.formed && now - this.#lastActiveAt >= options.quiesceAfterMs && nodes.isStable(now);
    nodes.expectSlowTicks(this.isQuiescent);
  }

  /** Returns the whole confirmed topology, for a node or router that has just come. */
  topology(): Topology {
    const nodes = this.#context.store.nodes().filter((node) => !isGone(node));
    return this.#topologyOf(true, nodes, this.#context.store.partitions());
  }

  /** Whether the cluster exists, so that `topology` means something. */
  get formed(): boolean {
    return this.#formation.mode === 'active';
  }

  status(): ControllerStatus {
    return statusOf(this.#context, this.#formation);
  }

  /** Drains the effects. A push must reach a node's stream before the Seals and Prepares beside it. */
  takeEffects(): Effects {
    const { store, outbox } = this.#context;
    this.#context.outbox = new Outbox();
    const effects = { ...store.takeEffects(), ...outbox, push: this.#takePush() };
    const { cas, reads, seals, prepares, events } = effects;
    if (cas.length + reads.length + seals.length + prepares.length + events.length > 0) this.wake();
    return effects;
  }

  /** Ends the rest: there is something to do. */
  wake(): void {
    this.#lastActiveAt = this.#tickedAt;
    this.isQuiescent = false;
  }

  #checkClusterId(id: string, node: { clusterId: string }, clusterId: string): boolean {
    if (node.clusterId === '' || node.clusterId === clusterId) return true;
    const message = `this cluster is ${clusterId}, the node belongs to ${node.clusterId}`;
    this.#context.outbox.rejections.push({ node: id, code: 'WRONG_CLUSTER', message });
    emit(this.#context, 'error', 'node_of_another_cluster', { node: id, clusterId: node.clusterId });
    return false;
  }

  #takePush(): Topology | null {
    const { store, dirtyRecords, dirtyNodes, dirtyCluster } = this.#context;
    const isDirty = dirtyCluster || dirtyRecords.size + dirtyNodes.size > 0;
    if (!this.formed || !isDirty) return null;
    const records = [...dirtyRecords].map((partition) => store.partition(partition));
    const nodes = [...dirtyNodes].map((id) => store.node(id));
    dirtyRecords.clear();
    dirtyNodes.clear();
    this.#context.dirtyCluster = false;
    const isPresent = <T>(value: T | null): value is T => value !== null;
    const change = this.#topologyOf(false, nodes.filter(isPresent), records.filter(isPresent));
    return dirtyCluster ? change : { ...stripAccess(change), acks: null, moves: null };
  }

  #topologyOf(full: boolean, nodes: readonly NodeRecord[], records: readonly PartitionRecord[]): Topology {
    const cluster = this.#context.store.cluster();
    return {
      clusterId: cluster?.clusterId ?? '',
      revision: this.#context.store.revision(),
      partitions: cluster?.partitions ?? 0,
      replicationFactor: cluster?.replicationFactor ?? 0,
      full,
      nodes,
      records: cluster === null ? [] : records,
      acks: this.#context.store.acks(),
      moves: this.#context.store.moveSettings(),
      protocolGate: protocolGate(this.#context),
      ...(cluster?.access && { access: cluster.access }),
    };
  }

  /** The cluster record is known: take every partition up. */
  #activate(now: number): void {
    const { store, nodes, partitions } = this.#context;
    const cluster = store.cluster()!;
    this.#formation = { mode: 'active', waitingFor: '' };
    for (const node of nodes.attached()) {
      if (!this.#checkClusterId(node.id, node, cluster.clusterId)) nodes.detach(now, node.id);
    }
    for (const node of store.nodes()) {
      if (isGone(node)) continue;
      nodes.watch(now, node.id);
      this.#context.dirtyNodes.add(node.id);
    }
    for (let partition = 0; partition < cluster.partitions; partition += 1) {
      const state = new PartitionState(partition);
      partitions.set(partition, state);
      // A record that is missing beside the cluster record was lost, and is rebuilt.
      adoptRecord(this.#context, state, store.partition(partition), now);
    }
    adoptMovePlan(this.#context);
    for (const node of nodes.attached()) observeNode(this.#context, node);
    observeTopology(this.#context, this.#localRouterTopology);
    this.#localRouterTopology = null;
  }

  #applyConfirmed(now: number, confirmed: ConfirmedKeys | null, wasRead: boolean): void {
    if (confirmed === null) return;
    const touched = confirmed.keys.flatMap((key) => this.#applyConfirmedKey(now, key, wasRead) ?? []);
    if (this.formed) return this.#stepPartitions(now, touched);
    if (this.#context.store.cluster() !== null) this.#activate(now);
    this.#step(now);
  }

  /** Takes a confirmed key over; returns the partition it belongs to, if any. */
  #applyConfirmedKey(now: number, key: StoreKey, wasRead: boolean): number | null {
    if (key.startsWith('node/')) {
      const id = key.slice('node/'.length);
      this.#context.dirtyNodes.add(id);
      rejectStaleStart(this.#context, now, id);
    }
    if (key === 'cluster') {
      this.#context.dirtyCluster = true;
      stepAccess(this.#context);
      stepAcks(this.#context);
      stepConfiguration(this.#context);
      if (this.formed) adoptMovePlan(this.#context);
    }
    if (!key.startsWith('partition/')) return null;
    const state = this.#context.partitions.get(Number(key.slice('partition/'.length)));
    if (state === undefined) return null;
    const record = this.#context.store.partition(state.partition);
    adoptRecord(this.#context, state, record, now);
    if (wasRead) state.verifiedRevision = record?.revision ?? 0;
    return state.partition;
  }

  /** Everything that may be due. */
  #step(now: number): void {
    if (!this.formed) {
      const before = this.#formation;
      this.#formation = stepFormation(this.#context, this.#newClusterId);
      if (this.#formation.mode === 'fatal' && before.mode !== 'fatal') {
        emit(this.#context, 'error', 'clusters_mixed', { reason: this.#formation.waitingFor });
      }
      return;
    }
    writeNodes(this.#context, now);
    stepProtocolGate(this.#context);
    stepAccess(this.#context);
    stepAcks(this.#context);
    stepConfiguration(this.#context);
    stepMovePlan(this.#context, now);
    this.#stepPartitions(now, this.#context.partitions.keys());
    this.#stepHandovers(now);
  }

  #stepHandovers(now: number): void {
    if (!this.formed) return;
    drainLeaders(this.#context, now);
    balanceLeaders(this.#context, now);
  }

  #stepPartitions(now: number, partitions: Iterable<number>): void {
    for (const partition of partitions) {
      const state = this.#context.partitions.get(partition);
      if (state !== undefined && !this.#context.store.isBusy(`partition/${partition}`))
        stepPartition(this.#context, state, now);
    }
  }
}
