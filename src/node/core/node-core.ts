/**
 * The top level of a node's logic, without I/O. `NodeCore` passes each event to the responsible components
 * (node-host.ts), and returns the effects (host/effects.ts) that the shell (src/node/shell) or the simulator executes.
 * INVARIANT: every output of the node is decided by the core; the shell makes no decisions.
 */

import { isLaterRole } from '../../common/cluster/cluster-role.ts';
import type { Topology } from '../../common/cluster/topology.ts';
import { mergeChanges } from '../../common/cluster/topology-cache.ts';
import { assert } from '../../common/errors.ts';
import { pushAll } from '../../common/structures/arrays.ts';
import type { PeerMessage, Ping, Prepare, Seal, TurnRecords } from '../../wire/protocol/index.ts';
import { payloadBytes } from './condition/index.ts';
import { GracefulStop } from './graceful-stop.ts';
import { EffectLists, type Effects, type NodeCoreOptions, type RestoreInput } from './host/index.ts';
import { SaltPolicy } from './hot-keys/index.ts';
import { NodeHost } from './node-host.ts';
import { ReplicaTicks } from './replica-ticks.ts';
import { relayTargetOfReply, type WalExtent } from './replication/index.ts';

/**
 * Makes all decisions of a node. The caller sets the current time with `advanceClock` before each event, and
 * every event may queue effects.
 */
export class NodeCore {
  readonly host: NodeHost;
  readonly stop: GracefulStop;
  readonly #replicaTicks: ReplicaTicks;
  readonly #saltPolicy: SaltPolicy;
  /** The effects that `takeEffects` has last returned. */
  #takenEffects = new EffectLists();

  constructor(options: NodeCoreOptions) {
    const host = new NodeHost(options);
    this.host = host;
    this.stop = new GracefulStop(host);
    this.#replicaTicks = new ReplicaTicks(host);
    this.#saltPolicy = new SaltPolicy({
      options,
      hotKeys: host.hotKeys,
      partitionMap: () => host.partitionMap,
      recordOf: (partition) => host.recordOf(partition),
      homeCopiesOf: (partition) => host.leadershipOf(partition)?.salting.keyCopies,
      allHomeCopies: () => host.leaderships().map(({ salting }) => salting.keyCopies),
    });
  }

  // ---------------------------------------------------------------- events

  /**
   * Sets the monotonic time and the time of the node's own wall clock, in ms. Wall-clock time is used only for
   * log timestamps.
   */
  advanceClock(now: number, wallMs: number): void {
    const { host } = this;
    host.now = Math.max(host.now, now);
    host.clock.setOwnTime(wallMs);
  }

  restore(input: RestoreInput): void {
    const { host } = this;
    host.appendedLsn = input.lastLsn;
    host.durableLsn = input.lastLsn;
    for (const recovered of input.replicas) host.replicas.restore(recovered, input);
    if (input.topology !== null) host.topologyCache.merge(input.topology);
    this.#updatePeers();
    host.replicas.clearLeftovers(host.topologyCache.partitionCount);
    for (const partition of host.replicas.byPartition.keys()) host.markDirty(partition);
  }

  /** Runs the node's periodic work. `lateMs` is how much later than scheduled the tick fired. */
  tick(lateMs = 0): void {
    const { host } = this;
    host.transfers.refill(host.now, host.topologyCache.moves.bytesPerSecond, lateMs);
    host.snapshotQueue.tick();
    host.hotKeys.tick(host.now);
    this.#saltPolicy.tick(host.now);
    host.scrubs.tick(host.now);
    host.views.tick();
    host.subscriptions.tick();
    host.clusterSnapshots.tick();
    this.#replicaTicks.tick();
    host.checkpoints.tick();
    host.condition.tick();
  }

  #updatePeers(): void {
    const { host } = this;
    const members =
      host.topologyCache.toTopology()?.nodes.filter(({ membership }) => membership !== 'NODE_GONE') ?? [];
    host.condition.setMembers(members);
    host.clock.setPeers(members.map(({ id }) => id).filter((id) => id !== host.options.nodeId));
  }

  /** Handles a new connection to the peer `node`. Messages sent to it earlier may have been lost. */
  onPeerConnected(node: string): void {
    const { host } = this;
    host.activityOf(node).markHeard(host.now);
    for (const { leader } of host.leaderships()) leader.onReconnected(node);
    host.clock.probe(node);
  }

  #onPong(node: string, pong: Ping): void {
    const { host } = this;
    const roundTripMs = host.condition.onPong(node, pong);
    if (roundTripMs === null) return;
    const activity = host.activityOf(node);
    if (activity.markHeard(host.now))
      for (const { leader } of host.leaderships()) leader.onNodeReturned(node);
    activity.answeredAt = Math.max(activity.answeredAt, host.now - roundTripMs);
  }

  /** Handles a new stream from the peer `node`, on which that node can now answer. */
  onPeerSubscribed(node: string): void {
    this.host.clock.probe(node);
  }

  onPeerMessages(node: string, messages: readonly PeerMessage[]): void {
    const { host } = this;
    host.condition.onReceived(node, payloadBytes(messages));
    for (const message of messages) {
      if (message.body === 'ping') host.condition.onPing(node, message.ping!);
      else if (message.body === 'pong') this.#onPong(node, message.pong!);
      else if (message.body === 'clockProbe') host.clock.onProbe(node, message.clockProbe!);
      else if (message.body === 'clockReply') host.clock.onReply(node, message.clockReply!);
      else if (host.isAdmitted) this.#onReplicaMessage(node, message);
    }
  }

  /** Like `onPeerMessages`, for the records behind a cursor. */
  onPeerRecords(node: string, records: TurnRecords): void {
    const { host } = this;
    let entryBytes = 0;
    while (records.next()) {
      const { message } = records;
      entryBytes += message.append?.packedEntries?.length ?? 0;
      if (host.isAdmitted) host.replicas.drivers.get(message.partition)?.onMessage(node, message);
    }
    host.condition.onReceived(node, entryBytes);
  }

  #onReplicaMessage(node: string, message: PeerMessage): void {
    const { host } = this;
    const driver = host.replicas.drivers.get(message.partition);
    const relayNode =
      driver?.replica.meta.replica === message.to
        ? null
        : relayTargetOfReply(message, host.recordOf(message.partition));
    if (relayNode === null) driver?.onMessage(node, message);
    else host.relay(relayNode, { ...message, relayed: true });
  }

  /**
   * Merges a full topology or changed partition records that a router has pushed. The controller admits the
   * node by listing the id of its current process start in the topology. Until then the node ignores `Seal`
   * requests and messages from other nodes, because its data directory could be a stale copy that lacks epoch
   * promises that the node has made.
   */
  onTopology(topology: Topology): void {
    const { host } = this;
    const cached = host.topologyCache.toTopology();
    assert(
      cached === null || topology.clusterId === cached.clusterId || topology.clusterId === '',
      'the shell refuses the topology of another cluster',
    );
    const gateBefore = host.protocolGate;
    const changedRecords = host.topologyCache.merge(topology);
    const { protocolGate } = host;
    const { nodes, routers = [], acks, moves, access, archives } = topology;
    if (
      changedRecords.length + nodes.length + routers.length > 0 ||
      acks ||
      moves ||
      access ||
      archives ||
      isLaterRole(host.role, cached?.role) ||
      protocolGate !== gateBefore ||
      host.partitionCount > (cached?.partitions ?? host.partitionCount)
    ) {
      const change = { ...topology, full: false, records: changedRecords, protocolGate };
      host.effects.topologyChanged = mergeChanges(host.effects.topologyChanged, change);
    }
    if (archives || isLaterRole(host.role, cached?.role)) host.ticks.sweepAll();
    if (nodes.length > 0) this.#updatePeers();
    if (host.isAdmitted) for (const record of changedRecords) host.replicas.onRecord(record);
    else if (this.isAdmittedBy(topology)) this.#admit();
  }

  /**
   * Returns true if the topology lists this node with the current ids of its data directory (`incarnation`)
   * and of its process start (`run`).
   */
  isAdmittedBy(topology: Topology): boolean {
    const { nodeId, incarnation, run } = this.host.options;
    return topology.nodes.some(
      (node) => node.id === nodeId && node.incarnation === incarnation && node.run === run,
    );
  }

  #admit(): void {
    const { host } = this;
    host.isAdmitted = true;
    host.event({ level: 'info', event: 'node_admitted', boot: host.options.boot });
    for (const record of host.topologyCache.allRecords()) host.replicas.onRecord(record);
  }

  seal(seal: Seal): void {
    const { host } = this;
    if (host.isAdmitted) host.replicas.drivers.get(seal.partition)?.follower.onSeal(seal);
  }

  prepare(prepare: Prepare): void {
    const leadership = this.host.leadershipOf(prepare.partition);
    if (!prepare.split) leadership?.leader.prepare(prepare);
    else if (leadership?.leader.epoch === prepare.epoch) leadership.splitter.begin();
  }

  /** Handles the notification that the WAL has fsynced all records up to `lsn`. */
  onDurable(lsn: number): void {
    const { host } = this;
    if (lsn > host.durableLsn) host.condition.onDurable(lsn < host.appendedLsn);
    host.durableLsn = lsn;
    if (host.replicas.pendingDrops.length > 0) pushAll(host.effects.reports, host.replicas.onDurable());
    for (const partition of host.awaitingDurable.take()) {
      const driver = host.replicas.drivers.get(partition);
      driver?.onDurable();
      if (driver?.replica.awaitsDurable) host.awaitingDurable.add(partition);
    }
  }

  /**
   * Handles the periodic report of the WAL's size, which drives checkpoints. `writtenBytes` is the total
   * written to the WAL since process start. `firstIndex` returns the index of a partition's first entry in
   * the WAL, and may be called at any later time.
   */
  onWalSize(bytes: number, writtenBytes: number, firstIndex: (partition: number) => number): void {
    const { host } = this;
    host.walHolds.setWrittenBytes(writtenBytes);
    host.checkpoints.onWalSize(bytes, firstIndex);
    host.walRelease.onWalSize(bytes);
  }

  /** Checks whether WAL that was kept for backups or for voters can be dropped. The shell calls it after `onWalSize`. */
  checkRetention(wal: WalExtent): void {
    const { host } = this;
    host.archiveRetention.check((floors) => wal.tailBytes(floors));
    host.voterRetention.check(wal);
  }

  // ---------------------------------------------------------------- effects

  /** False if `takeEffects` need not be called, because it would do nothing. */
  get mayHaveEffects(): boolean {
    const { host } = this;
    if (host.dirty.size > 0 || host.localMessages.length > 0 || host.condition.hasTicked) return true;
    return !host.effects.isEmpty || !host.clusterSnapshots.isIdle;
  }

  /**
   * Does the pending work of all replicas that have some, and returns the effects that have accumulated since
   * the last call. They are valid until the next call.
   */
  takeEffects(): Effects {
    const { host } = this;
    this.#flushReplicas();
    if (!host.clusterSnapshots.isIdle) {
      host.clusterSnapshots.flush();
      this.#flushReplicas();
    }
    host.condition.endTurn(this);
    host.confirmRounds.endTurn();
    host.watchLimiter.endTurn();
    const effects = host.effects;
    host.effects = this.#takenEffects;
    host.effects.clear();
    this.#takenEffects = effects;
    return effects;
  }

  #flushReplicas(): void {
    const { host } = this;
    this.#deliverLocalMessages();
    const turnsBefore = host.valueBudget.grantedTurns;
    for (let round = 0; host.dirty.size > 0; round++) {
      // Replicas that take turns can need a round for each entry of their backlogs.
      const turns = host.valueBudget.grantedTurns - turnsBefore;
      assert(round < 1_000 + turns, 'flushing the dirty replicas terminates');
      for (const partition of host.dirty.take()) {
        const driver = host.replicas.drivers.get(partition);
        if (driver === undefined) continue;
        driver.flush();
        if (!host.ticks.isAwake(partition) && !driver.isQuiescent) this.#replicaTicks.keepAwake(driver);
        const report = driver.mayHaveReport ? driver.takeReport(host.now, host.replicas.drivers.size) : null;
        if (report !== null) host.effects.reports.push(report);
      }
      this.#deliverLocalMessages();
    }
  }

  /**
   * Delivers the messages between replicas that are both on this node. The leaders of different partitions
   * exchange such messages about hot keys and transactions, and a parent's leader feeds a copy of its child.
   */
  #deliverLocalMessages(): void {
    const { host } = this;
    while (host.localMessages.length > 0)
      this.onPeerMessages(host.options.nodeId, host.localMessages.splice(0));
  }

  /**
   * True if the node is idle, so that one tick every `SLOW_TICK_MS` is enough. Any event can end this state.
   */
  get isQuiescent(): boolean {
    const { host } = this;
    if (host.requests.size > 0 || host.isDraining || host.checkpoints.isInProgress) return false;
    return host.ticks.isIdle && host.clusterSnapshots.isIdle && !host.clock.isAwaited;
  }
}
