/**
 * Takes a node's client requests from their arrival to their reply: admits them within the node's limits
 * (open-requests.ts), validates them (validation.ts), passes them to the replica of their partition, and sends the replies.
 * A plain write that needs nothing unusual is appended from its bytes, and waits in a slot (host/write-slots.ts).
 * INVARIANT: a request counts against the limits from its admission until its reply, in a slot or as a handle.
 */

import { NO_BYTES } from '../../common/bytes/bytes.ts';
import { isModulus } from '../../common/cluster/partition-map.ts';
import type { TopologyCache } from '../../common/cluster/topology-cache.ts';
import { RingkeepError } from '../../common/errors.ts';
import { OVERLOADED_RETRY_AFTER_MS, PARTITIONS_MAX, SUBSCRIPTION_BYTES_MAX } from '../../common/limits.ts';
import {
  isSubscriptionPoll,
  type PlainRequests,
  partitionOfRequest,
  type Reply,
  type Request,
  replicaGetOf,
  toFailure,
} from '../../wire/protocol/index.ts';
import { announceHandover } from './full-leaders.ts';
import {
  type Host,
  type ReplyEffect,
  type RequestHandle,
  type SlotRequests,
  serviceMsOf,
  WriteSlots,
  waitedMsOf,
} from './host/index.ts';
import type { HotKeyFinder } from './hot-keys/index.ts';
import { createHandle, OpenRequests, plainRequestBytes } from './open-requests.ts';
import { findReadRefusal, type ReadViews, type Subscriptions, scanView, toWallTimes } from './reads/index.ts';
import type { ReplicaDriver } from './replica-driver.ts';
import type { ReplicaSet } from './replica-set.ts';
import { readClientId } from './state/index.ts';
import type { ClusterSnapshots } from './transactions/index.ts';
import { checkClient, checkPartitions, checkRequest } from './validation.ts';
import { NO_PARTITION, partitionOfPlainWrite } from './validation-plain.ts';

/** Ticks only enforce the deadlines of these operations, so their replicas may take turns (tick-schedule.ts). */
const PATIENT_OPERATIONS = new Set<Request['operation']>([
  'get',
  'gets',
  'put',
  'delete',
  'increment',
  'batch',
]);

/** The parts of the node that its client requests use. */
export interface RequestsNode extends Host {
  readonly replicas: ReplicaSet;
  readonly views: ReadViews;
  readonly subscriptions: Subscriptions;
  readonly hotKeys: HotKeyFinder;
  readonly isDraining: boolean;
  wakeSoon(partition: number): void;
  sendReply(reply: ReplyEffect): void;
  sendReceipt(slot: number): void;
}

/** The client requests of one node. */
export class ClientRequests implements SlotRequests {
  readonly slots = new WriteSlots();
  readonly #node: RequestsNode;
  readonly #topology: TopologyCache;
  readonly #clusterSnapshots: ClusterSnapshots;
  readonly #open: OpenRequests;
  /** The reads and polls of subscriptions, which have a limit of their own. */
  readonly #subscribed = new OpenRequests(Number.POSITIVE_INFINITY, SUBSCRIPTION_BYTES_MAX / 2);

  constructor(node: RequestsNode, topology: TopologyCache, clusterSnapshots: ClusterSnapshots) {
    this.#node = node;
    this.#topology = topology;
    this.#clusterSnapshots = clusterSnapshots;
    this.#open = new OpenRequests(node.options.requestsMax, node.options.requestBytesMax);
  }

  /** The number of open requests. */
  get size(): number {
    return this.#open.size + this.#subscribed.size;
  }

  /** Returns the longest time for which a request has awaited this node's disk, or null if none does. */
  oldestAgeMs(now: number): number | null {
    const ageMs = Math.max(this.#open.oldestAgeMs(now) ?? -1, now - this.slots.oldestReceivedAt());
    return ageMs < 0 ? null : ageMs;
  }

  /** Returns whether any request awaits a disk or a quorum. */
  isReplicating(): boolean {
    return this.slots.size > 0 || this.#open.isReplicating();
  }

  /** Returns true if the request is still waiting for its reply. */
  isOpen(handle: RequestHandle): boolean {
    const { connection, id } = handle;
    return this.#open.find(connection, id) === handle || this.#subscribed.find(connection, id) === handle;
  }

  /**
   * Handles a client request from a stream whose handshake is complete. The reply carries the same connection
   * and request id. `queuedMs` is the time for which the request has waited for admission.
   */
  receive(connection: number, request: Request, clientId: Uint8Array, queuedMs = 0): void {
    const { now, options } = this.#node;
    this.#admit(createHandle(connection, request, now, options.valueBytesMax, queuedMs), request, clientId);
  }

  /**
   * Like `receive`, for the current record of `request`. Its id must differ from those of the connection's open
   * requests, as streams guarantee.
   */
  receivePlain(connection: number, request: PlainRequests): void {
    if (request.isWrite && this.#appendInPlace(connection, request)) return;
    const converted = request.toRequest();
    const handle = createHandle(connection, converted, this.#node.now, this.#node.options.valueBytesMax);
    handle.isPlain = true;
    this.#admit(handle, converted, NO_BYTES);
  }

  /** Appends a plain write from its bytes. Returns false, and does nothing, if it might be refused or delayed. */
  #appendInPlace(connection: number, request: PlainRequests): boolean {
    const node = this.#node;
    const { slots } = this;
    const { basePartitions } = this.#topology.map;
    const modulus = request.modulus || basePartitions;
    if (basePartitions === 0 || modulus > PARTITIONS_MAX || slots.isFull) return false;
    const partition = partitionOfPlainWrite(request, node.options.valueBytesMax, modulus);
    const leadership = partition === NO_PARTITION ? null : node.replicas.drivers.get(partition)?.leadership;
    if (!leadership?.writes.acceptsPlain(request)) return false;
    if (leadership.leader.replica.modulus !== modulus || leadership.leader.hasUndecidedSplit) return false;
    const bytes = plainRequestBytes(request);
    if (!this.#open.reserve(request.userId, bytes)) return false;
    const slot = leadership.writes.appendPlain(request);
    slots.connection[slot] = connection;
    slots.bytes[slot] = bytes;
    leadership.leader.requests += request.items.count;
    node.hotKeys.recordPlainWrites(partition, request.items);
    node.wakeSoon(partition);
    return true;
  }

  acknowledge(slot: number): void {
    const { slots } = this;
    this.#open.release(slots.user[slot]!, slots.bytes[slot]!);
    this.#node.transfers.recordLatency(this.#node.now - slots.receivedAt[slot]!);
    this.#node.sendReceipt(slot);
  }

  convert(slot: number): RequestHandle {
    const handle = this.slots.takeHandle(slot);
    this.#open.register(handle);
    return handle;
  }

  /** Gives every waiting plain write a handle, so that it can be found by its connection and id. */
  #convertAll(): void {
    if (this.slots.size === 0) return;
    for (const { leadership } of this.#node.replicas.drivers.values()) leadership?.writes.convertPlain();
  }

  #admit(handle: RequestHandle, request: Request, clientId: Uint8Array): void {
    const { connection } = handle;
    const { valueBytesMax } = this.#node.options;
    const requests = request.watch?.subscription ? this.#subscribed : this.#open;
    if (!requests.open(handle)) {
      const details = { retryAfterMs: OVERLOADED_RETRY_AFTER_MS };
      const error = new RingkeepError(
        'OVERLOADED',
        'the node has reached its limit of open requests; retry later',
        'not_applied',
        details,
      );
      const reply: Reply = { id: request.id, end: true, result: 'failure', failure: toFailure(error) };
      this.#node.sendReply({ connection, reply, calls: handle.calls, handle });
      return;
    }
    requests.borrowBuffer(handle, request);
    const client = request.clientId.length > 0 ? request.clientId : clientId;
    const problem =
      checkRequest(request, valueBytesMax) ??
      checkClient(request, client) ??
      findReadRefusal(this.#node.role, request);
    if (problem !== null) return this.fail(handle, problem);
    if (isSubscriptionPoll(request)) return this.#node.subscriptions.poll(handle, request.watch!);
    const ranged = request.scan ?? request.snapshot;
    if (ranged) handle.logAheadMs = this.#logAheadMs(ranged.partition);
    if (request.scan?.view) return scanView(this.#node.views, this.#node, handle, request);
    if (request.snapshot && request.snapshot.step !== 'SNAPSHOT_HOLD' && this.#topology.partitionCount > 0)
      return this.#clusterSnapshots.request(handle, request.snapshot);
    this.#route(handle, request, readClientId(client));
  }

  #route(handle: RequestHandle, request: Request, client: string): void {
    const topology = this.#topology;
    if (topology.partitionCount === 0) {
      const details = { retryAfterMs: 100 };
      return this.fail(
        handle,
        new RingkeepError('NOT_READY', 'the node has not received a topology yet', 'not_applied', details),
      );
    }
    const { basePartitions } = topology.map;
    const modulus = request.modulus || basePartitions;
    if (!isModulus(modulus, basePartitions)) {
      const message = `${modulus} is not a modulus of a cluster that began with ${basePartitions} partitions`;
      return this.fail(handle, new RingkeepError('INVALID_ARGUMENT', message));
    }
    const home = partitionOfRequest(request, basePartitions);
    const partition = request.saltIn ? request.saltIn - 1 : home;
    const end = request.saltIn || request.snapshot ? Math.max(topology.partitionCount, modulus) : modulus;
    if (partition >= end || (request.saltSet && partition === home)) {
      const message = `partition ${partition} is not valid for a copy or sub-counter of this key`;
      return this.fail(handle, new RingkeepError('INVALID_ARGUMENT', message));
    }
    const misplaced = checkPartitions(request, home, modulus, topology.map);
    if (misplaced !== null) return this.fail(handle, misplaced);
    const driver = this.#node.replicas.drivers.get(partition);
    const get = replicaGetOf(request);
    handle.partition = partition;
    if (request.get || request.gets || request.watch) handle.logAheadMs = this.#logAheadMs(home);
    if (PATIENT_OPERATIONS.has(request.operation)) this.#node.wakeSoon(partition);
    else this.#node.wake(partition);
    if (get && driver?.servesReads === true && partition === home) {
      if (this.#refuseModulus(handle, driver, modulus)) return;
      this.#node.hotKeys.record(partition, request);
      return driver.read(handle, request, get);
    }
    if ((get?.level === 'READ_STALE' || get?.level === 'READ_SESSION') && driver?.replica.record === null)
      return driver.replica.redirect(handle, 'UNAVAILABLE', 'this replica has no partition record yet');
    if (!driver?.leadership) return this.fail(handle, this.#notLeaderError(partition));
    const own = driver.replica.modulus;
    // A watch is served up to the split that has ended its modulus.
    const isExempt = partition !== home || request.snapshot || (request.watch && modulus < own);
    if (this.#refuseModulus(handle, driver, isExempt ? own : modulus)) return;
    if (request.snapshot) return this.#clusterSnapshots.request(handle, request.snapshot);
    this.#node.hotKeys.record(partition, request);
    driver.dispatch(handle, request, client, home);
  }

  /** Fails a request, and returns true, unless its sender and the replica agree on the partition's keys. */
  #refuseModulus(handle: RequestHandle, { replica, leadership }: ReplicaDriver, modulus: number): boolean {
    if (modulus < replica.modulus) replica.refuseAsSplit(handle);
    else if (leadership?.leader.hasUndecidedSplit)
      replica.refuse(handle, 'NOT_LEADER', 'the partition is being split', 5);
    else if (modulus > replica.modulus)
      replica.redirect(handle, 'NOT_LEADER', 'this replica has not reached the split yet', {
        retryAfterMs: 20,
      });
    else return false;
    return true;
  }

  #logAheadMs(partition: number): number {
    return this.#node.replicas.byPartition.get(partition)?.logTime.aheadMs() ?? 0;
  }

  /** Builds a `NOT_LEADER` error that names the partition's leader, if this node knows it. */
  #notLeaderError(partition: number): RingkeepError {
    const record = this.#topology.record(partition);
    const message = `this node ${this.#node.isDraining ? 'is stopping and ' : ''}does not lead partition ${partition}`;
    const details = { partition, retryAfterMs: 20, epoch: record?.epoch, leader: record?.leader?.node };
    return new RingkeepError('NOT_LEADER', message, 'not_applied', details);
  }

  /** Fails a request at its client's wish. A write may still take effect, and the poll of a subscription gets its reply. */
  cancel(connection: number, id: number): void {
    const subscribed = this.#subscribed.find(connection, id);
    if (subscribed !== undefined && this.#node.subscriptions.answer(subscribed)) return;
    if ((subscribed ?? this.#open.find(connection, id)) === undefined) this.#convertAll();
    const handle = subscribed ?? this.#open.find(connection, id);
    if (handle === undefined) return;
    this.fail(handle, new RingkeepError('CANCELLED', 'cancelled by the client', 'unknown'));
  }

  /** Forgets the requests of a connection without answering them. */
  onConnectionClosed(connection: number): void {
    this.#convertAll();
    this.#open.closeConnection(connection);
    this.#subscribed.closeConnection(connection);
  }

  /** Sends the final reply to a request, unless it is no longer open. */
  reply(handle: RequestHandle, result: Omit<Reply, 'id' | 'end'>): void {
    if (!this.#open.close(handle) && !this.#subscribed.close(handle)) return;
    const { logAheadMs } = handle;
    const { now } = this.#node;
    if (handle.receivedAt !== null && !result.failure)
      this.#node.transfers.recordLatency(serviceMsOf(handle, now));
    const waitedMs = waitedMsOf(handle, now);
    this.#node.sendReply({
      connection: handle.connection,
      reply: {
        id: handle.id,
        end: true,
        ...(logAheadMs === 0 ? result : toWallTimes(result, logAheadMs, this.#node.role.kind)),
        ...(waitedMs > 0 && { waitedMs }),
      },
      calls: result.values?.values.length ?? handle.calls,
      handle,
    });
  }

  fail(handle: RequestHandle, error: RingkeepError): void {
    let failure = toFailure(error);
    if (error.code === 'DISK_FULL')
      failure = announceHandover(failure, this.#topology, {
        fullForMs: this.#node.disk.fullForMs,
        followers: this.#node.replicas.drivers.get(failure.partition)?.leadership?.leader.progress,
      });
    this.reply(handle, { result: 'failure', failure });
  }
}
