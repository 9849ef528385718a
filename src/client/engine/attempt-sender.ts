/**
 * Starts the attempts of operations. It gives an operation its partition, its route and its sequence number, and hands
 * the attempt to a pipeline. An operation that cannot be sent yet is *parked* here. The retry loop (runner.ts) decides
 * when an operation needs another attempt, and ends operations.
 */

import { modulusOf } from '../../common/cluster/partition-map.ts';
import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import type { Clock } from '../../common/time/clock.ts';
import { isSubscriptionPoll, LINEARIZABLE_GET } from '../../wire/protocol/index.ts';
import { detachSpec } from '../calls/index.ts';
import type { ClusterInfo } from './cluster-view.ts';
import { hasMoved, type SequenceWindows, type WindowUser } from './dedup.ts';
import type { Hedging } from './hedging.ts';
import type { HotKeys } from './hot-keys.ts';
import type { Operation } from './operation.ts';
import type { RequestPipeline } from './request-pipeline.ts';
import { dedupLostError, isSeparable, operationError } from './retry-decision.ts';
import type { Routes } from './routes.ts';

/**
 * An operation that has no open connection to its destination tries again after this many ms, unless a new
 * connection or leader is reported earlier.
 */
const ROUTE_POLL_MS = 200;

/** The parts of the client that the sender uses, and its callbacks into the retry loop. */
export interface SenderHost {
  readonly clock: Clock;
  readonly cluster: ClusterInfo;
  readonly routes: Routes;
  readonly windows: SequenceWindows<Operation>;
  readonly hotKeys: HotKeys;
  readonly hedging: Hedging;
  /** Handles an error like that of a failed attempt. */
  onFailure(operation: Operation, error: RingkeepError): void;
  fail(operation: Operation, error: RingkeepError): void;
}

/** Sends the attempts of one client. */
export class AttemptSender {
  /** The operations that are waiting for a connection to their destination, or for the time of their retry. */
  readonly parked = new Set<Operation>();
  readonly #host: SenderHost;

  constructor(host: SenderHost) {
    this.#host = host;
  }

  /**
   * Sends the operation's next attempt, or makes it wait if there is no open connection to its destination or
   * no sequence number is free yet.
   */
  dispatch(operation: Operation, now: number): void {
    const { cluster, hotKeys, windows } = this.#host;
    if (operation.mappedCount !== cluster.partitions && !this.#assignPartition(operation)) return;
    if (hasMoved(operation) && operation.sessionTime === 0) return this.#dispatchAsNew(operation, now);
    if (operation.isSpreadable) hotKeys.markIfSalted(operation, now);
    if (operation.spec.level === 'READ_SESSION') this.#planSessionGet(operation);
    const pipeline = this.#route(operation, now);
    if (pipeline === null) {
      if (isSubscriptionPoll(operation.spec))
        return this.#failWith(operation, 'UNAVAILABLE', 'there is no connection for this subscription');
      if (!isSeparable(operation)) return this.park(operation, now + ROUTE_POLL_MS, true);
      return this.#failWith(operation, 'UNAVAILABLE', 'there is no connection for this coalesced commit');
    }
    if (this.parked.size > 0) this.parked.delete(operation);
    if (operation.partition < 0) return this.dispatch(operation, now);
    const { level, session } = operation.spec;
    if (
      level === 'READ_SESSION' &&
      session?.hasUntrackedWrites(operation.partition, cluster.basePartitions)
    ) {
      const text =
        'this session cannot verify its writes with ack: leader after so many failovers; some may be lost';
      // No node has reported this loss, so it must not be attributed to an earlier attempt.
      operation.attempt = null;
      return this.#failWith(operation, 'WRITE_LOST', text);
    }
    if (operation.isDeduplicated) {
      if (!windows.admit(operation)) return;
      operation.sequences!.recordUse(now);
      if (!operation.sequences!.assignSessionTime(operation))
        return this.#host.fail(operation, dedupLostError(operation));
    }
    pipeline.enqueue(operation.beginAttempt(pipeline));
  }

  /**
   * Sets the log position that a session read requires. If the session implies a split that the client does not know, the
   * read goes to the leader, whose refusal confirms the split. A token alone never raises the count, because it may be
   * another cluster's.
   */
  #planSessionGet(get: Operation): void {
    const { cluster } = this.#host;
    const {
      partition,
      spec: { session },
    } = get;
    if (session === null || partition < 0) return;
    get.sessionGet = session.isAheadOf(cluster, partition)
      ? LINEARIZABLE_GET
      : session.buildGet(partition, cluster.basePartitions);
  }

  /** Dispatches a write that has moved to a child and needs a session time, like a new write to that child. */
  #dispatchAsNew(write: Operation, now: number): void {
    const { partition, sequences, waitsForAll } = write;
    const hasFreedSequence = write.sequence !== 0 && this.#host.windows.release(write);
    write.sequences = null;
    write.sequence = 0;
    // Leaders admit no write without a session time, so even its unanswered attempts have had no effect.
    write.maybeApplied = false;
    this.dispatch(write, now);
    if (hasFreedSequence) this.dispatchWaitingFor({ partition, sequences, waitsForAll });
  }

  /** Sends a slow read to a second replica as well. The first of the two replies is used. */
  hedge(operation: Operation, now: number): void {
    const slow = operation.attempt!;
    slow.pipeline.slowAt = now;
    const pipeline = this.#host.routes.route(operation, now, slow);
    if (pipeline !== null && this.#host.hedging.tryWithdraw(operation.load))
      pipeline.enqueue(operation.beginHedge(pipeline));
  }

  /**
   * Returns the request pipeline that a call would take, if the call may go through the coalescer. Returns null
   * for scans, watches and gets of salted keys, and if no pipeline is open.
   */
  pipelineForCoalescing(call: Operation, now: number): RequestPipeline | null {
    const { cluster, hotKeys } = this.#host;
    if (call.namedPartition !== undefined || cluster.partitions === 0) return null;
    this.#assignPartition(call);
    if (call.isSpreadable) hotKeys.markIfSalted(call, now);
    return call.hasKeyCopies ? null : this.#route(call, now);
  }

  /** Makes an operation wait until `wakeAt` or, if it is `wakeable`, until there is a new leader or connection. */
  park(operation: Operation, wakeAt: number, wakeable: boolean): void {
    if (!this.parked.has(operation)) detachSpec(operation.spec);
    operation.state = 'parked';
    operation.retries.wakeAt = wakeAt;
    operation.retries.wakeable = wakeable;
    this.parked.add(operation);
  }

  /** Dispatches the wakeable operations of one partition, or those of all partitions if none is given. */
  wake(now: number, partition?: number): void {
    for (const operation of [...this.parked]) {
      if (!operation.retries.wakeable || operation.state !== 'parked') continue;
      if (partition !== undefined && operation.partition !== partition) continue;
      this.dispatch(operation, now);
    }
  }

  /** Dispatches the writes that have waited for the sequence number that `ended` has released. */
  dispatchWaitingFor(ended: WindowUser): void {
    const { clock, windows } = this.#host;
    const now = clock.now();
    for (let write = windows.next(ended); write !== null; write = windows.next(ended))
      this.dispatch(write, now);
  }

  #route(operation: Operation, now: number): RequestPipeline | null {
    const { routes, hotKeys } = this.#host;
    const pipeline = routes.defaultPipeline ?? routes.route(operation, now);
    return operation.salting === null ? pipeline : hotKeys.confirmRoute(operation, pipeline, now);
  }

  /**
   * Sets the operation's partition and modulus, at first and again after a split. Returns false if it has instead failed
   * an operation that names a partition which does not exist, or a coalesced request whose keys a split has separated.
   */
  #assignPartition(operation: Operation): boolean {
    const { cluster, hotKeys, clock } = this.#host;
    const isFirst = operation.partition < 0;
    const home = operation.homePartition(cluster);
    const modulus = operation.spec.modulus || modulusOf(home, cluster);
    operation.modulus = modulus === cluster.basePartitions ? 0 : modulus;
    // A sub-counter stays in its partition when its key moves.
    const subCounter = operation.salting?.subCounter;
    if (subCounter) subCounter.home = home;
    else operation.partition = home;
    if (home >= (operation.spec.modulus || cluster.partitions)) {
      const text = `partition ${home} does not exist: the cluster has ${cluster.partitions} partitions`;
      this.#failWith(operation, 'INVALID_ARGUMENT', text);
      return false;
    }
    if (operation.coalescing !== null && this.#isDivided(operation)) {
      this.#host.onFailure(operation, new RingkeepError('CROSS_PARTITION', 'a split has separated the keys'));
      return false;
    }
    operation.mappedCount = cluster.partitions;
    if (isFirst && operation.isSpreadable && operation.isWrite)
      hotKeys.chooseSubCounter(operation, clock.now());
    return true;
  }

  #isDivided({ isProbe, coalescing, partition }: Operation): boolean {
    return (
      !isProbe && coalescing!.members.some((call) => call.homePartition(this.#host.cluster) !== partition)
    );
  }

  #failWith(operation: Operation, code: ErrorCode, text: string): void {
    this.#host.fail(operation, operationError(operation, code, text, null));
  }
}
