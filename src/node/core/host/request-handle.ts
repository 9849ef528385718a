/** Defines the state that a node keeps for a client request until it has answered it. */
import { REQUEST_TIMEOUT_MS, REQUEST_TIMEOUT_MS_MAX } from '../../../common/limits.ts';
import type { BufferLoan, Request } from '../../../wire/protocol/index.ts';

/**
 * The progress of a request, which the core marks so that the shell can report where its time went. The marks
 * influence only what counts as load. Times are in ms on the core's monotonic clock, and 0 until they are reached.
 */
export interface RequestMarks {
  /** The partition that handles the request, or -1 if the request was refused before that was known. */
  partition: number;
  /**
   * When a write was appended to the log, and when it became durable on the leader. A read sets both when it
   * starts to wait for other replicas.
   */
  appendedAt: number;
  durableAt: number;
  /** When enough replicas had replied. `follower` is the node whose reply was the last one needed. */
  replicatedAt: number;
  follower: string;
}

/** An open client request on this node. Handles are compared by object identity. */
export interface RequestHandle extends RequestMarks {
  readonly connection: number;
  readonly id: number;
  /** The id of the user whose share of the node's limits the request counts against (`Request.userId`). */
  readonly user: number;
  /** The memory in bytes that the request can occupy on this node until it is answered. */
  readonly bytes: number;
  /** The time at which the request times out, in ms on the core's monotonic clock. */
  readonly deadline: number;
  /**
   * The arrival time in ms on the core's monotonic clock. Null for a watch, because the time that a watch
   * stays open is not latency.
   */
  readonly receivedAt: number | null;
  /** The time in ms for which the request had waited for admission before `receivedAt`. */
  readonly queuedMs: number;
  /**
   * The number of SDK calls that the request represents. It is more than one for a coalesced request, which
   * carries several calls.
   */
  readonly calls: number;
  /** The operation of the calls. For coalesced writes it is `put`, although `deletes` of them are deletes. */
  readonly operation: Exclude<Request['operation'], 'gets'>;
  readonly deletes: number;
  /** The caller's W3C `traceparent`, or an empty string. */
  readonly traceParent: string;
  /** True if the caller has asked for `Reply.timing`. */
  readonly isTimed: boolean;
  /** True if the request has arrived as a plain record, so that its caller prefers a plain reply. */
  isPlain: boolean;
  /** For a read: how far its partition's log was ahead of the cluster's time on arrival (reads/wall-times.ts). */
  logAheadMs: number;
  /** When the request began to wait for a lock, for all voters or for other partitions. It is 0 again once it is appended. */
  waitingSince: number;
  /** The buffer that the request's keys and values lie in, or null if the request owns them. */
  loan: BufferLoan | null;
}

/** Returns how long a node works on a request with this `timeLeftMs`, in ms. */
export function timeoutOf(timeLeftMs: number): number {
  return Math.min(timeLeftMs > 0 ? timeLeftMs : REQUEST_TIMEOUT_MS, REQUEST_TIMEOUT_MS_MAX);
}

function isWaiting({ waitingSince }: RequestHandle): boolean {
  return waitingSince > 0;
}

/**
 * Returns the part of a successful request's latency that load can prolong. It leaves out the waits before the request was
 * appended, such as for a lock or for votes, and those after its commit.
 */
export function serviceMsOf(handle: RequestHandle, now: number): number {
  return (isWaiting(handle) ? handle.waitingSince : now) - (handle.appendedAt || (handle.receivedAt ?? now));
}

/** Shorter waits are not reported, because that takes a reply off the byte path. */
const WAITED_MS_MIN = 2;

/** Returns `Reply.waitedMs` for a request that is answered now. */
export function waitedMsOf(handle: RequestHandle, now: number): number {
  const waitedMs = now - (handle.receivedAt ?? now) - serviceMsOf(handle, now);
  return waitedMs >= WAITED_MS_MIN ? Math.round(waitedMs) : 0;
}

/** Returns whether an open request needs only this node's disk to proceed, and not another replica or a lock. */
export function awaitsOwnDisk(handle: RequestHandle): boolean {
  return handle.appendedAt > 0 && (handle.durableAt === 0 || handle.replicatedAt > 0) && !isWaiting(handle);
}

/** Returns whether an open request needs a disk or a quorum to proceed, which a transfer can delay. */
export function awaitsReplication(handle: RequestHandle): boolean {
  return handle.appendedAt > 0 && !isWaiting(handle);
}

/** Marks that a request's entry is in the log, which ends any wait before that. */
export function markAppended(handle: RequestHandle, now: number): void {
  handle.appendedAt = now;
  handle.waitingSince = 0;
}

/** Marks that a read starts to wait for the replies of other replicas. */
export function markAwaitingQuorum(handle: RequestHandle, now: number): void {
  markAppended(handle, now);
  handle.durableAt = now;
}

/** Marks that enough replicas have replied. `follower` is the node whose reply was the last one needed. */
export function markReplicated(marks: RequestMarks, now: number, follower: string): void {
  marks.replicatedAt = now;
  marks.follower = follower;
}
