/**
 * Tracks the client requests that a node has accepted and not yet answered, and limits their number and size.
 * INVARIANT: a request is identified by its `RequestHandle` object, not by its id. If a client reuses an id
 * after a cancel, the new request never receives the reply to the old one.
 */

import { NO_USER, UserUsage } from '../../common/load/user-shares.ts';
import {
  calledOperation,
  countCalls,
  countCoalescedDeletes,
  type PlainRequests,
  plainMemoryBytes,
  type Request,
  RequestBuffers,
  requestMemoryBytes,
} from '../../wire/protocol/index.ts';
import { awaitsOwnDisk, awaitsReplication, type RequestHandle, timeoutOf } from './host/index.ts';
import { pageBytes } from './reads/index.ts';

/** The memory that every request counts with, besides its keys and values. */
const REQUEST_BYTES = 64;

/** Creates the handle for a request that arrived at `now` (monotonic time in ms). */
export function createHandle(
  connection: number,
  request: Request,
  now: number,
  valueBytesMax: number,
  queuedMs = 0,
): RequestHandle {
  return {
    connection,
    id: request.id,
    user: request.userId ?? NO_USER,
    bytes: requestBytes(request, valueBytesMax),
    deadline: now + timeoutOf(request.timeLeftMs),
    receivedAt: request.watch ? null : now,
    queuedMs,
    calls: countCalls(request),
    operation: calledOperation(request),
    deletes: countCoalescedDeletes(request),
    traceParent: request.traceParent,
    isTimed: request.timed === true,
    isPlain: false,
    logAheadMs: 0,
    // Until it is appended, such a request waits for other partitions, which may wait for locks in turn.
    waitingSince: request.transact || request.validate || request.snapshot || request.salt ? now : 0,
    loan: null,
    partition: request.scan?.partition ?? -1,
    appendedAt: 0,
    durableAt: 0,
    replicatedAt: 0,
    follower: '',
  };
}

/**
 * Estimates the memory in bytes that a request can occupy on this node: the request itself, plus the result
 * page for a scan, or the existing value for a touch, which rewrites that value with a new expiry time.
 */
export function requestBytes(request: Request, valueBytesMax: number): number {
  const { scan, touch } = request;
  const readBytes = (scan ? pageBytes(scan.bytesMax) : 0) + (touch ? valueBytesMax : 0);
  return REQUEST_BYTES + requestMemoryBytes(request) + readBytes;
}

/** Returns the result of `requestBytes` for the current record of `request`. */
export function plainRequestBytes(request: PlainRequests): number {
  return REQUEST_BYTES + plainMemoryBytes(request);
}

/**
 * Tracks the open client requests of all connections and limits their number and total size (guarantee G9).
 * Each request is answered once. A request gets no further reply after it is cancelled or its connection
 * closes.
 */
export class OpenRequests {
  readonly #connections = new Map<number, Map<number, RequestHandle>>();
  readonly #countMax: number;
  readonly #bytesMax: number;
  readonly #count = new UserUsage();
  readonly #bytes = new UserUsage();
  readonly #buffers = new RequestBuffers();

  constructor(countMax: number, bytesMax: number) {
    this.#countMax = countMax;
    this.#bytesMax = bytesMax;
  }

  get size(): number {
    return this.#count.total;
  }

  /**
   * Registers a request. Returns false if that would exceed the count or size limit or its user's share of
   * them, or if the request id is already in use on the connection.
   */
  open(handle: RequestHandle): boolean {
    return this.reserve(handle.user, handle.bytes) && this.register(handle);
  }

  /** Bounds the memory that the bytes of a request keep alive while it is open. Call it after `open`, before they are used. */
  borrowBuffer(handle: RequestHandle, request: Request): void {
    handle.loan = this.#buffers.borrow(request);
  }

  /** Counts a request against the limits, or returns false if it does not fit. `release` or `register` must follow. */
  reserve(user: number, bytes: number): boolean {
    if (!this.#count.fits(user, 1, this.#countMax) || !this.#bytes.fits(user, bytes, this.#bytesMax))
      return false;
    this.#count.add(user, 1);
    this.#bytes.add(user, bytes);
    return true;
  }

  /** Reverses `reserve`. */
  release(user: number, bytes: number): void {
    this.#count.add(user, -1);
    this.#bytes.add(user, -bytes);
  }

  /** Registers a request that is already counted. If its id is in use, releases it instead and returns false. */
  register(handle: RequestHandle): boolean {
    const { connection, id } = handle;
    let requests = this.#connections.get(connection);
    if (requests === undefined) {
      requests = new Map();
      this.#connections.set(connection, requests);
    }
    if (requests.has(id)) {
      this.release(handle.user, handle.bytes);
      return false;
    }
    requests.set(id, handle);
    return true;
  }

  /** Returns the longest time for which a request has awaited this node's disk, or null if none does. Watches do not count. */
  oldestAgeMs(now: number): number | null {
    let oldest = Number.POSITIVE_INFINITY;
    for (const requests of this.#connections.values())
      for (const handle of requests.values())
        if (handle.receivedAt !== null && awaitsOwnDisk(handle)) oldest = Math.min(oldest, handle.appendedAt);
    return oldest > now ? null : now - oldest;
  }

  /** Returns whether any request awaits a disk or a quorum. Watches do not count. */
  isReplicating(): boolean {
    for (const requests of this.#connections.values())
      for (const handle of requests.values())
        if (handle.receivedAt !== null && awaitsReplication(handle)) return true;
    return false;
  }

  /** Returns the open request with this id on this connection, or undefined if there is none. */
  find(connection: number, id: number): RequestHandle | undefined {
    return this.#connections.get(connection)?.get(id);
  }

  /** Unregisters a request. Returns false if the request was already closed. */
  close(handle: RequestHandle): boolean {
    const requests = this.#connections.get(handle.connection);
    if (requests === undefined || requests.get(handle.id) !== handle) return false;
    requests.delete(handle.id);
    if (requests.size === 0) this.#connections.delete(handle.connection);
    this.#end(handle);
    return true;
  }

  /** Unregisters all open requests of a connection without answering them. */
  closeConnection(connection: number): void {
    const requests = this.#connections.get(connection);
    if (requests === undefined) return;
    for (const handle of requests.values()) this.#end(handle);
    this.#connections.delete(connection);
  }

  #end(handle: RequestHandle): void {
    this.release(handle.user, handle.bytes);
    this.#buffers.release(handle.loan);
    handle.loan = null;
  }
}
