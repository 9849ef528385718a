/**
 * Holds the state of one operation from submission to completion, including the results of its attempts.
 * runner.ts drives the state changes. This is the hot path, so operations have no timers or closures of their
 * own.
 * INVARIANT: `maybeApplied` never returns to false, unless an increment that a sub-counter has not counted
 * restarts at its home partition. A write ends with the outcome not_applied only while `maybeApplied` is
 * false (guarantee G5).
 */

import type { Outcome, RingkeepError } from '../../common/errors.ts';
import {
  type GetOperation,
  isDeduplicatedOperation,
  isWriteOperation,
  namedPartition,
  nodeOfView,
  type Reply,
  type Rows,
  type TransferMonitor,
  viewOfRequest,
} from '../../wire/protocol/index.ts';
import { type AnsweredOperation, detachBytes, type OperationSpec, type ScanRow } from '../calls/index.ts';
import type { CallTimer } from './call-timer.ts';
import type { OperationState, PartitionSequences, SequencedWrite } from './dedup.ts';
import type { RetryOptions } from './retry-policy.ts';
import type { RequestTrace } from './tracing.ts';

/** The state that only a coalesced request has (coalesced-requests.ts). */
export interface CoalescingState {
  /** The calls that the coalesced request carries. Empty once the request has ended. */
  members: readonly Operation[];
  /**
   * 0 for a normal coalesced request. Above 0, its attempts are probes, which write nothing and only ask
   * whether an earlier attempt took effect. A probe checks the key of the call `members[probeCount - 1]`.
   */
  probeCount: number;
}

/** The sub-counter to which all attempts of an increment must go. Its partition is `Operation.partition`. */
export interface SubCounterPin {
  /** The id of the set of sub-counters that this one belongs to, as sent in `Request.saltSet`. */
  readonly set: number;
  /** The home partition of the key. */
  readonly home: number;
  /** A log index of the counter's home partition at which this set of sub-counters was in use. */
  readonly homeIndex: number;
}

/**
 * The extra state of a get whose key has copies, or of an increment that goes to a sub-counter (hot-keys.ts).
 */
export interface SaltingState {
  /**
   * Where the attempt goes, as in `Request.saltIn`: 1 plus the number of the partition with the key copy or
   * sub-counter, or 0 for the key's home partition.
   */
  saltIn: number;
  /** The sub-counter to which an increment goes. Null for a get. */
  readonly subCounter: SubCounterPin | null;
}

/** What an operation uses of its `RequestPipeline`. */
interface OperationPipeline {
  readonly address: string;
  readonly isRouter: boolean;
  readonly transfers: TransferMonitor;
  roundTripMs: number;
  slowAt: number;
  abandon(operation: Operation): void;
}

/** An operation in progress. */
export class Operation implements SequencedWrite, AnsweredOperation {
  readonly spec: OperationSpec;
  readonly isWrite: boolean;
  /**
   * True if the operation needs a sequence number to take effect at most once. Operations that are safe to
   * repeat need none.
   */
  readonly isDeduplicated: boolean;
  /** True for a read that any voter may serve. */
  readonly isReplicaRead: boolean;
  /** True if a key copy or a sub-counter may serve the operation when its key is salted (hot-keys.ts). */
  readonly isSpreadable: boolean;
  /** The size of the keys and values that the operation holds while it is pending, in bytes. */
  readonly bytes: number;
  /** The partition of an operation that names one instead of a key, such as a scan. Otherwise undefined. */
  readonly namedPartition: number | undefined;
  /**
   * For a scan in a read view, the id of the node that holds the view. Empty if the operation uses no read
   * view.
   */
  readonly viewNode: string;
  /** The partition that the operation is addressed to. -1 until it has been computed. */
  partition = -1;
  /**
   * The deadline in monotonic ms. It starts as `spec.deadline`. For a call without an explicit `timeoutMs`,
   * it is extended while the call waits in the client's backlog queue.
   */
  deadline: number;
  /**
   * The name of the backlog queue in which the operation is waiting, or waited until `admittedAt`. Null if it
   * started immediately.
   */
  backlogQueue: string | null = null;
  /** The time at which the operation left its backlog queue, in monotonic ms. */
  admittedAt = 0;
  /**
   * True once the call has left the backlog, or bypassed it. From then on it counts towards the runner's
   * limits on calls in progress.
   */
  hasBegun = false;

  /** True for a write that may wait for every voter. Set when the write first requests a sequence number. */
  waitsForAll = false;
  sequence = 0;
  sessionTime = 0;
  sessionGeneration = 0;
  maybeApplied = false;
  /**
   * The latest error which reported that the write was applied but did not reach the requested
   * acknowledgement level. Null if there was none.
   */
  appliedError: RingkeepError | null = null;
  sequences: PartitionSequences | null = null;

  state: OperationState = 'parked';
  /** The time at which a parked operation is dispatched again, in monotonic ms. */
  wakeAt = 0;
  /** True if a new leader or connection may end the wait before `wakeAt`. */
  wakeable = true;
  /** The pipeline on which the operation is queued or was sent. Null if there is none. */
  pipeline: OperationPipeline | null = null;
  /** The id of the current attempt's request on its pipeline. */
  requestId = 0;
  /** How long the current attempt may go unanswered while no data moves on its stream, in ms. */
  attemptMs = 0;
  sentAt = 0;
  /**
   * The get request as it was last sent, with the session state that it carried. Null for other operations.
   */
  sentGet: GetOperation | null = null;
  /**
   * Where an operation on a salted key goes. Null unless it is a get that may go to a copy of its key, or an
   * increment that goes to a sub-counter.
   */
  salting: SaltingState | null = null;
  /**
   * The hedged attempt running in parallel with this one, or null. The hedge points back through `hedgeOf`.
   */
  hedge: Operation | null = null;
  /** True if the current attempt has already been hedged. */
  isHedged = false;
  /** For a hedge, the original operation. Null otherwise. */
  hedgeOf: Operation | null = null;
  /** Null unless this is a coalesced request. */
  coalescing: CoalescingState | null = null;
  /** The coalesced request that carries this call. Null if the call is sent individually. */
  coalescedInto: Operation | null = null;
  /** The number of attempts sent under the current sequence number. */
  attempt = 0;
  /** The number of failed attempts that count towards the backoff. */
  failures = 0;
  /** The number of times that the write took a new deduplication sequence number after SESSION_EXPIRED. */
  sequenceRenewals = 0;
  /**
   * True if the last attempt was sent without a delay to the leader that a NOT_LEADER error named. The next
   * failure must then back off.
   */
  redirected = false;
  /** The error of an earlier attempt that best explains a timeout. Null if no attempt has failed. */
  lastError: RingkeepError | null = null;
  /** The time of the first DISK_FULL error that announced a new leader, in monotonic ms. Null if there was none. */
  diskFullAt: number | null = null;
  rows: ScanRow[] | null = null;

  /** The timer that measures the call's stages. Null unless a benchmark asked for them. */
  timer: CallTimer | null = null;

  resolve: (result: unknown) => void = throwNotSubmitted;
  reject: (error: RingkeepError) => void = throwNotSubmitted;
  /**
   * The time of the call, in microseconds on the system's monotonic clock. Set only when a history is
   * recorded.
   */
  calledAt = 0;
  /** The operation's trace. Null if it has no span and no tracing channel has a subscriber. */
  trace: RequestTrace | null = null;
  /** The `traceparent` that requests carry if there is no `trace`. It tells servers not to sample them. */
  traceParent = '';

  constructor(spec: OperationSpec) {
    this.spec = spec;
    this.deadline = spec.deadline;
    this.isWrite = isWriteOperation(spec.kind);
    const { scan, watch, transactional } = spec;
    const fields = scan === null && watch === null ? transactional : { scan, watch };
    this.namedPartition = fields === null ? undefined : namedPartition(fields);
    this.viewNode = fields === null ? '' : nodeOfView(viewOfRequest(fields));
    this.isDeduplicated = isDeduplicatedOperation(spec.kind);
    this.isReplicaRead = spec.level !== 'READ_LINEARIZABLE';
    this.isSpreadable =
      spec.kind === 'get'
        ? !this.isReplicaRead && transactional === null
        : spec.unread && spec.ttlMs === 0 && spec.idempotencyKey.length === 0;
    this.bytes = spec.key.length + (spec.put === null ? 0 : spec.put.value.length);
    if (spec.batch === null) return;
    for (const { key, put } of spec.batch) this.bytes += key.length + (put?.value.length ?? 0);
  }

  /**
   * The number of calls that this operation adds to a server's load: 1, or the number of calls in a coalesced
   * request. A watch counts as 0, because it only waits.
   */
  get load(): number {
    return this.coalescing?.members.length ?? (this.spec.kind === 'watch' ? 0 : 1);
  }

  /** True if the operation's requests ask the servers for their timing, because a call has a timer. */
  get isTimed(): boolean {
    return this.timer !== null || (this.coalescing?.members.some(hasTimer) ?? false);
  }

  /** Tells the timers of the operation's calls that a request was sent. */
  timeRequest(): void {
    for (const { timer } of this.coalescing?.members ?? [this]) timer?.sent(this.sentAt);
  }

  /** Tells the timers of the operation's calls that the current attempt has succeeded. */
  timeReply({ timing = null }: Reply, now: number): void {
    for (const { timer } of this.coalescing?.members ?? [this]) timer?.replied(this.sentAt, now, timing);
  }

  get isProbe(): boolean {
    return this.coalescing !== null && this.coalescing.probeCount > 0;
  }

  /** Whether this is a get of a hot key that was known to have copies when the get was sent. */
  get hasKeyCopies(): boolean {
    return this.salting !== null && this.salting.subCounter === null;
  }

  /**
   * For an increment that goes to a sub-counter, the id of the counter's set of sub-counters. 0 for all other
   * operations.
   */
  get saltSet(): number {
    return this.salting?.subCounter?.set ?? 0;
  }

  /** True if a slow attempt may be hedged by sending the read to a second node. */
  get isHedgeable(): boolean {
    return this.isReplicaRead || this.hasKeyCopies;
  }

  /**
   * The partition whose leader receives the attempt: the operation's own, or one that holds a copy of its
   * key.
   */
  get targetPartition(): number {
    const saltIn = this.salting?.saltIn ?? 0;
    return saltIn > 0 ? saltIn - 1 : this.partition;
  }

  /** True if the operation has no sequence number and no attempt can have taken effect. */
  get isUntried(): boolean {
    return this.attempt === 0 && this.sequence === 0 && !this.maybeApplied;
  }

  /** Returns whether an attempt was sent and has timed out. Its timeout restarts while data is moving. */
  hasAttemptTimedOut(now: number): boolean {
    if (this.state !== 'sent') return false;
    return now >= Math.max(this.sentAt, this.pipeline!.transfers.movedAt) + this.attemptMs;
  }

  /** Creates a hedge: a second attempt that runs in parallel with this one. */
  createHedge(): Operation {
    const hedge = new Operation(this.spec);
    hedge.partition = this.partition;
    hedge.deadline = this.deadline;
    hedge.hedgeOf = this;
    hedge.timer = this.timer;
    if (this.hasKeyCopies) hedge.salting = { saltIn: 0, subCounter: null };
    hedge.trace = this.trace;
    hedge.traceParent = this.traceParent;
    return hedge;
  }

  /**
   * Ends this operation, which must be a hedged read, after it got a reply or failed. Its request pipeline
   * must no longer refer to it.
   */
  endHedge(): void {
    this.hedgeOf!.hedge = null;
    this.state = 'ended';
    this.pipeline = null;
  }

  /**
   * Records in the caller's session that the write was committed at the log index `version`, in the partition
   * that it was sent to.
   */
  recordCommit(version: number): void {
    const { session } = this.spec;
    const subCounter = this.salting?.subCounter;
    // For an increment of a sub-counter, record instead a log index of the counter's home partition at which
    // the sub-counters were in use. Any read of the counter from that index onward sums them, and so includes
    // the increment.
    if (subCounter) session?.recordCommit(subCounter.home, subCounter.homeIndex);
    else session?.recordCommit(this.partition, version);
  }

  /**
   * Resets a sub-counter increment so that it restarts at its home partition with a new sequence number. Call
   * this only if it is certain that the increment has not taken effect at the sub-counter and never will.
   */
  restartAtHome(): void {
    this.partition = this.salting!.subCounter!.home;
    this.salting = null;
    this.sequences = null;
    this.sequence = 0;
    this.sessionTime = 0;
    this.sessionGeneration = 0;
    this.maybeApplied = false;
    this.attempt = 0;
    this.redirected = false;
    this.lastError = null;
    this.pipeline = null;
  }

  /**
   * Removes the operation from its pipeline. A write that was already sent is marked as possibly applied,
   * because its reply will be ignored.
   */
  withdraw(): void {
    if (this.state === 'sent' && this.isWrite) this.maybeApplied = true;
    this.pipeline?.abandon(this);
  }

  /** Cancels the operation's hedge, if it has one. */
  dropHedge(): void {
    const { hedge } = this;
    hedge?.withdraw();
    hedge?.endHedge();
  }

  /**
   * Appends the rows of one scan reply. Keys and values are copied, because they are views into the message.
   */
  collectRows({ rows }: Rows): void {
    this.rows ??= [];
    for (const row of rows) {
      const { expiresAt = 0, key, value } = row;
      this.rows.push({ ...row, expiresAt, key: detachBytes(key), value: detachBytes(value) });
    }
  }

  /** The outcome to report if the operation ends now, assuming that no attempt is in flight. */
  get outcome(): Outcome {
    if (this.appliedError !== null) return 'applied';
    return this.maybeApplied ? 'unknown' : 'not_applied';
  }
}

function hasTimer({ timer }: Operation): boolean {
  return timer !== null;
}

function throwNotSubmitted(): never {
  throw new Error('the operation was not submitted');
}

/**
 * Returns the timeout of one attempt, in ms: a quarter of the remaining time, but at least `attemptMsMin` and
 * never more than the remaining time. With `usesAllTime`, which is set for scans, watches and writes that
 * wait for all voters, the attempt gets all of the remaining time.
 */
export function attemptTimeMs(options: RetryOptions, remainingMs: number, usesAllTime: boolean): number {
  if (usesAllTime) return remainingMs;
  return Math.min(remainingMs, Math.max(options.attemptMsMin, remainingMs / 4));
}
