/**
 * Connects the circuits (circuits.ts) to the retry loop: it observes which partitions leave calls unanswered,
 * probes them, and refuses the calls for a partition whose circuit is not closed. A *probe* is a linearizable
 * read that returns no data and needs no right, so it succeeds if the partition has a leader with a quorum.
 * INVARIANT: only a call that has never been sent is refused, so its outcome `not_applied` is true.
 * INVARIANT: the timer does not keep the process alive, and no probe starts after `stop`.
 */

import { NO_BYTES } from '../../common/bytes/bytes.ts';
import { ownerOf } from '../../common/cluster/partition-map.ts';
import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { partitionOfRead } from '../../wire/protocol/index.ts';
import { createSpec, type WithDefaults } from '../calls/index.ts';
import { runDetached } from './async-context.ts';
import { type CircuitBreakerOptions, type CircuitChange, Circuits, type ProbeResult } from './circuits.ts';
import type { ClusterInfo } from './cluster-view.ts';
import type { ClientReporter } from './events.ts';
import type { LinkedList } from './linked-list.ts';
import { Operation } from './operation.ts';

/** The interval at which waiting calls and due probes are checked, in ms. */
const TICK_MS = 50;
/** A scan cursor beyond the last possible keyspace, from which a listing of keyspaces finds nothing. */
const CURSOR_AT_END = Uint8Array.of(0xff);
/**
 * The errors of a probe which say that its partition is unavailable. Any other error, such as a rate limit,
 * counts as a success: calls then get that error themselves, which explains more than CIRCUIT_OPEN.
 */
const OUTAGE_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'UNAVAILABLE',
  'NO_QUORUM',
  'DEADLINE_EXCEEDED',
  'SHUTTING_DOWN',
  'NOT_READY',
]);

/** The parts of the retry loop (runner.ts) that the circuit breaker needs. */
export interface CircuitBreakerHost {
  readonly cluster: ClusterInfo;
  readonly reporter: ClientReporter;
  /** The operations that have been dispatched and have not ended. */
  readonly inFlight: LinkedList<Operation>;
  /** Returns all operations that have not ended, including those that are queued in the client. */
  pending(): Operation[];
  /** Returns whether the key of a get that has not been sent is known to have copies (hot-keys.ts). */
  hasKeyCopies(get: Operation): boolean;
  /** Dispatches a probe. It bypasses the client's queues, and does not count towards its limits. */
  sendProbe(probe: Operation): void;
  /** Fails an operation that has never been sent. */
  refuse(operation: Operation, error: RingkeepError): void;
}

/** Returns whether the circuits apply to an operation, because it needs a prompt answer from a leader. */
function isGuarded({ isReplicaRead, viewNode, spec }: Operation): boolean {
  // A long poll is late by design, and a snapshot must be able to release what it holds.
  const isPoll = spec.watch?.waitMs || (spec.watch?.subscription && !spec.watch.now);
  return !isReplicaRead && viewNode === '' && !isPoll && spec.kind !== 'snapshot';
}

/** A caller that retries a refused call without a pause would otherwise block the event loop, and thus the probes. */
function delayRejection(call: Operation): void {
  const { reject } = call;
  call.reject = (error) => void setImmediate(reject, error);
}

/** The circuit breaker of one client. */
export class CircuitBreaker {
  readonly #host: CircuitBreakerHost;
  readonly #probeTimeoutMs: number;
  readonly #circuits: Circuits;
  /** The probes in flight. Each maps to whether the link to its server was holding it up at the last tick. */
  readonly #probes = new Map<Operation, boolean>();
  /** The error of the latest failed probe of each partition whose circuit is not closed. */
  readonly #causes = new Map<number, RingkeepError>();
  readonly #onTimer = (): void => this.#tick();
  #timer: NodeJS.Timeout | null = null;
  #isStopped = false;

  constructor(options: WithDefaults<CircuitBreakerOptions>, host: CircuitBreakerHost) {
    this.#host = host;
    this.#probeTimeoutMs = options.probeTimeoutMs;
    this.#circuits = new Circuits(options);
  }

  /** Returns the error with which a new call must be refused. Otherwise observes the call and returns null. */
  admit(call: Operation): RingkeepError | null {
    if (!isGuarded(call)) return null;
    const refusal = this.#circuits.areAllClosed ? null : this.#refusalOf(call);
    if (refusal !== null) {
      delayRejection(call);
      return refusal;
    }
    this.#scheduleTick();
    return null;
  }

  /** Records that an operation has succeeded. */
  recordAnswer(operation: Operation): void {
    // The answer of a key copy says nothing about the key's home partition.
    if (this.#circuits.isIdle || !isGuarded(operation) || operation.hasKeyCopies) return;
    if (this.#probes.has(operation)) return;
    if (operation.spec.transactional === null) this.#circuits.recordAnswer(operation.partition);
    else for (const partition of this.#partitionsOf(operation)) this.#circuits.recordAnswer(partition);
  }

  /** Returns whether calls for a partition are refused. */
  refuses(partition: number): boolean {
    return this.#circuits.stateOf(partition) !== 'closed';
  }

  /** Stops probing and reporting, because the client is closing. */
  stop(): void {
    this.#isStopped = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  /** Returns the partitions that an operation needs. Only the commit of a transaction has more than one. */
  #partitionsOf(operation: Operation): number[] {
    const { partition, spec } = operation;
    const { cluster } = this.#host;
    if (cluster.partitions === 0) return [];
    const commit = spec.transactional?.transact;
    if (!commit) return [partition >= 0 ? partition : operation.homePartition(cluster)];
    return [
      ...commit.items.map(({ key }) => ownerOf(key, cluster)),
      ...commit.reads.map((read) => partitionOfRead(read, cluster)),
    ];
  }

  #refusalOf(operation: Operation): RingkeepError | null {
    const partition = this.#partitionsOf(operation).find((each) => this.refuses(each));
    if (partition === undefined) return null;
    if (operation.isSpreadable && !operation.isWrite && this.#host.hasKeyCopies(operation)) return null;
    const retryAfterMs = this.#circuits.retryAfterMs(partition, performance.now());
    const cause = this.#causes.get(partition);
    const text = `partition ${partition} is unavailable, so the call was not sent; retry in ${retryAfterMs} ms`;
    return new RingkeepError('CIRCUIT_OPEN', text, 'not_applied', { partition, retryAfterMs, cause });
  }

  #scheduleTick(): void {
    if (this.#timer === null && !this.#isStopped)
      this.#timer = runDetached(() => setTimeout(this.#onTimer, TICK_MS).unref());
  }

  #tick(): void {
    const now = performance.now();
    const { inFlight } = this.#host;
    this.#timer = null;
    if (inFlight.size > 0 || !this.#circuits.isIdle) this.#scheduleTick();
    // Calls in the client's queues need no check, because they wait behind calls of their partition in flight.
    for (const operation of inFlight.toArray()) {
      const { attempt, pipeline } = operation;
      if (this.#probes.has(operation))
        this.#probes.set(
          operation,
          attempt?.state === 'queued' || (pipeline?.transfers.isCongested(now) ?? false),
        );
      else if (isGuarded(operation))
        for (const partition of this.#partitionsOf(operation)) this.#circuits.recordWaiting(partition, now);
    }
    for (const partition of this.#circuits.dueProbes(now)) this.#probe(partition, now);
  }

  #probe(partition: number, now: number): void {
    // A listener of an earlier event may have closed the client.
    if (this.#isStopped) return;
    // The result has the form of a page, because a history recorder receives it too.
    const spec = createSpec('scan', () => ({ rows: [] }), '', NO_BYTES, now + this.#probeTimeoutMs);
    spec.scan = { partition, cursor: CURSOR_AT_END, bytesMax: 1, allKeyspaces: true, keyspacesOnly: true };
    const probe = new Operation(spec);
    probe.resolve = () => this.#endProbe(partition, probe, null);
    probe.reject = (error) => this.#endProbe(partition, probe, OUTAGE_CODES.has(error.code) ? error : null);
    this.#probes.set(probe, false);
    const change = this.#circuits.beginProbe(partition);
    if (change !== null) this.#report(change);
    if (!this.#isStopped) this.#host.sendProbe(probe);
  }

  #endProbe(partition: number, probe: Operation, error: RingkeepError | null): void {
    const failure: ProbeResult = this.#probes.get(probe) ? 'inconclusive' : 'failed';
    this.#probes.delete(probe);
    if (this.#isStopped) return;
    const change = this.#circuits.endProbe(
      partition,
      error === null ? 'succeeded' : failure,
      performance.now(),
    );
    if (change === null) return;
    if (error === null) this.#causes.delete(partition);
    else this.#causes.set(partition, error);
    if (change.previous === 'closed') this.#refuseUnsent();
    this.#report(change);
  }

  /** Refuses the calls that still wait in the client, so that they leave its queues to other partitions. */
  #refuseUnsent(): void {
    for (const operation of this.#host.pending()) {
      const isUnsent = operation.state !== 'ended' && operation.attempts === 0 && !operation.maybeApplied;
      if (!isUnsent || !isGuarded(operation) || this.#probes.has(operation)) continue;
      const refusal = this.#refusalOf(operation);
      if (refusal !== null) this.#host.refuse(operation, refusal);
    }
  }

  #report(change: CircuitChange): void {
    this.#host.reporter.circuitChanged({ ...change, error: this.#causes.get(change.partition) ?? null });
  }
}
