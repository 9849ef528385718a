/**
 * The state of one operation from its call to its end: where it is, and what its attempts have come to. Who moves it along is runner.ts.
 * Kept free of per-operation timers and closures: this is the hot path.
 * INVARIANT: `maybeApplied` never goes back to false, unless the write starts over elsewhere; a write ends as not_applied only while it is
 * false (G5).
 */

import type { Outcome, RingkeepError } from '../../common/errors.ts';
import {
  type GetOperation,
  isDeduplicatedOperation,
  isWriteOperation,
  nodeOfView,
  type Rows,
  type ScanOperation,
  type WatchOperation,
} from '../../wire/protocol/index.ts';
import { type AnsweredOperation, detachBytes, type OperationSpec, type ScanRow } from '../calls/index.ts';
import type { OperationState, PartitionSequences, SequencedWrite } from './dedup.ts';
import type { RetryOptions } from './retry-policy.ts';
import type { Trace } from './tracing.ts';

/** The state that only a coalesced request has (coalesced-requests.ts). */
export interface CoalescingState {
  /** The calls that the request carries; empty once it has ended. */
  members: readonly Operation[];
  /**
   * Above 0, attempts are probes: they only ask whether an earlier attempt took effect, by checking the key
   * of the member at this position, counted from 1.
   */
  probeCount: number;
}

/** The sub-counter that an increment is pinned to. Its partition is `Operation.partition`. */
export interface SubCounterPin {
  /** The set of sub-counters, as in `Request.saltSet`. */
  readonly set: number;
  /** The home partition of the key. */
  readonly home: number;
  /** The log index of the home partition at which the set was in effect. */
  readonly homeIndex: number;
}

/** The state that only a get of a key with copies, or an increment of a sub-counter, has (hot-keys.ts). */
export interface SaltingState {
  /** Where the attempt goes, as in `Request.saltIn`: the partition plus 1, or 0 for the home partition. */
  saltIn: number;
  /** Null for a get. */
  readonly subCounter: SubCounterPin | null;
}

/** An operation in progress. */
export class Operation implements SequencedWrite, AnsweredOperation {
  readonly spec: OperationSpec;
  readonly isWrite: boolean;
  /** Takes effect at most once, under a sequence; what can be repeated needs none. */
  readonly isDeduplicated: boolean;
  /** Any voter may answer it. */
  readonly isReplicaRead: boolean;
  /** If its key is hot, a copy or a sub-counter may answer it (hot-keys.ts). */
  readonly isSpreadable: boolean;
  /** Bytes that it holds while it is open. */
  readonly bytes: number;
  /** Of a scan or a watch, what names its partition. */
  readonly range: ScanOperation | WatchOperation | null;
  /** The node that keeps the read view which is read; empty: none is. */
  readonly viewNode: string;
  partition = -1;
  /** That of its spec, or later after a wait for its turn. */
  deadline: number;
  /** Name of the backlog's queue where it waits for its turn, or did until `turnAt`; null: it began at once. */
  backlogQueue: string | null = null;
  admittedAt = 0;
  /** Of a call: it counts among those under way. */
  hasBegun = false;

  /** Of writes: may wait for every voter; set once a sequence is first asked for. */
  waitsForAll = false;
  sequence = 0;
  sessionTime = 0;
  sessionGeneration = 0;
  maybeApplied = false;
  /** The last answer that has said: in effect, but not acknowledged at the level asked for; null: none has. */
  appliedError: RingkeepError | null = null;
  sequences: PartitionSequences | null = null;

  state: OperationState = 'parked';
  wakeAt = 0;
  /** A new leader or connection ends the wait before `wakeAt`. */
  wakeable = true;
  /** Where it is queued or was sent. */
  pipeline: { readonly address: string; slowAt: number; abandon(operation: Operation): void } | null = null;
  requestId = 0;
  attemptDeadline = 0;
  sentAt = 0;
  /** The get as it was sent. */
  get: GetOperation | null = null;
  /** Null unless the operation may go to a copy of its key, or is pinned to a sub-counter. */
  salting: SaltingState | null = null;
  /** The second attempt beside this one; and of such an attempt, the first one. */
  hedge: Operation | null = null;
  /** This attempt has had its second one. */
  isHedged = false;
  hedgeOf: Operation | null = null;
  /** Null unless this is a coalesced request. */
  coalescing: CoalescingState | null = null;
  /** Of a call that is carried. */
  coalescedInto: Operation | null = null;
  /** Attempts sent under the current sequence. */
  attempt = 0;
  /** Failed attempts that count for the backoff. */
  failures = 0;
  /** Times a fresh sequence was taken after SESSION_EXPIRED. */
  renewals = 0;
  /** The last attempt was already sent on to a named leader without a pause. */
  redirected = false;
  lastError: RingkeepError | null = null;
  rows: ScanRow[] | null = null;

  resolve: (result: unknown) => void = throwNotSubmitted;
  reject: (error: RingkeepError) => void = throwNotSubmitted;
  /** Microseconds of the system's monotonic clock, when a history is recorded. */
  calledAt = 0;
  /** Null: nobody wants to know of it. */
  trace: Trace | null = null;

  constructor(spec: OperationSpec) {
    this.spec = spec;
    this.deadline = spec.deadline;
    this.isWrite = isWriteOperation(spec.kind);
    this.range = spec.scan ?? spec.watch;
    this.viewNode = spec.scan === null ? '' : nodeOfView(spec.scan.view ?? '');
    this.isDeduplicated = isDeduplicatedOperation(spec.kind);
    this.isReplicaRead = spec.level !== 'READ_LINEARIZABLE';
    this.isSpreadable =
      spec.kind === 'get'
        ? !this.isReplicaRead
        : spec.unread && spec.ttlMs === 0 && spec.idempotencyKey.length === 0;
    this.bytes = spec.key.length + (spec.put === null ? 0 : spec.put.value.length);
    if (spec.batch === null) return;
    for (const { key, put } of spec.batch) this.bytes += key.length + (put?.value.length ?? 0);
  }

  /** The calls that it keeps a server busy with; a watch only waits. */
  get load(): number {
    return this.coalescing?.members.length ?? (this.spec.kind === 'watch' ? 0 : 1);
  }

  get isProbe(): boolean {
    return this.coalescing !== null && this.coalescing.probeCount > 0;
  }

  /** Whether this is a get of a hot key that was known to have copies when the get was sent. */
  get isSalted(): boolean {
    return this.salting !== null && this.salting.subCounter === null;
  }

  /** The set of the sub-counter that this increment is pinned to; 0 if it is not pinned. */
  get saltSet(): number {
    return this.salting?.subCounter?.set ?? 0;
  }

  /** A second one may be asked when the first one takes long. */
  get isHedgeable(): boolean {
    return this.isReplicaRead || this.isSalted;
  }

  /** The partition whose leader is asked: its own, or the one with a copy of its key. */
  get targetPartition(): number {
    const saltIn = this.salting?.saltIn ?? 0;
    return saltIn > 0 ? saltIn - 1 : this.partition;
  }

  /** It holds no sequence, and no attempt can have had an effect. */
  get isUntried(): boolean {
    return this.attempt === 0 && this.sequence === 0 && !this.maybeApplied;
  }

  /** Returns a second attempt beside this one. */
  createHedge(): Operation {
    const hedge = new Operation(this.spec);
    hedge.partition = this.partition;
    hedge.deadline = this.deadline;
    hedge.hedgeOf = this;
    if (this.isSalted) hedge.salting = { saltIn: 0, subCounter: null };
    hedge.trace = this.trace;
    return hedge;
  }

  /** Of a second attempt: it was answered, or is lost. Its lane knows it no more. */
  endHedge(): void {
    this.hedgeOf!.hedge = null;
    this.state = 'ended';
    this.pipeline = null;
  }

  /** Notes in the session that a write is committed, at `version` where it went. */
  recordCommit(version: number): void {
    const { session } = this.spec;
    const subCounter = this.salting?.subCounter;
    // What a sub-counter has taken is seen by whoever sees the home since it has that.
    if (subCounter) session?.applied(subCounter.home, subCounter.homeIndex);
    else session?.applied(this.partition, version);
  }

  /** Starts over at home, with a sequence of that: where it went, it certainly has no effect and never will have. */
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

  /** Takes it back from its lane. What was sent may have reached a server, and will not be heard of. */
  withdraw(): void {
    if (this.state === 'sent' && this.isWrite) this.maybeApplied = true;
    this.pipeline?.abandon(this);
  }

  /** Withdraws the second attempt, if there is one: its answer is not wanted any more. */
  dropHedge(): void {
    const { hedge } = this;
    hedge?.withdraw();
    hedge?.endHedge();
  }

  /** Keeps the rows of one reply; their bytes are views of the message and are copied. */
  collectRows({ rows }: Rows): void {
    this.rows ??= [];
    for (const row of rows) {
      const { expiresAt = 0, key, value } = row;
      this.rows.push({ ...row, expiresAt, key: detachBytes(key), value: detachBytes(value) });
    }
  }

  /** What is known of the effect if it ends now, with nothing in flight. */
  get outcome(): Outcome {
    if (this.appliedError !== null) return 'applied';
    return this.maybeApplied ? 'unknown' : 'not_applied';
  }
}

function throwNotSubmitted(): never {
  throw new Error('the operation was not submitted');
}

/**
 * Returns how long one attempt may wait for its answer, in ms: a quarter of what is left, at least
 * `attemptMsMin`, never more than what is left. An attempt that waits for `all` voters, or reads a page, gets
 * all of it.
 */
export function attemptTimeMs(options: RetryOptions, remainingMs: number, usesAllTime: boolean): number {
  if (usesAllTime) return remainingMs;
  return Math.min(remainingMs, Math.max(options.attemptMsMin, remainingMs / 4));
}
