/**
 * Tracks the client requests that a node has accepted and not yet answered, and limits their number and size.
 * INVARIANT: a request is identified by its handle, not by its id. If a client reuses an id after a cancel,
 * the new request never receives the reply to the old one.
 */

import { assert } from '../../common/errors.ts';
import { REQUEST_TIMEOUT_MS, REQUEST_TIMEOUT_MS_MAX } from '../../common/limits.ts';
import { countCalls, heldBytes, type Request } from '../../wire/protocol/index.ts';
import type { RequestHandle } from './host/index.ts';
import { pageBytes } from './reads/index.ts';

/** The handle of a request that has come at `now`. */
export function createHandle(
  connection: number,
  request: Request,
  now: number,
  valueBytesMax: number,
): RequestHandle {
  const timeoutMs = request.timeLeftMs > 0 ? request.timeLeftMs : REQUEST_TIMEOUT_MS;
  const deadline = now + Math.min(timeoutMs, REQUEST_TIMEOUT_MS_MAX);
  return {
    connection,
    id: request.id,
    bytes: requestBytes(request, valueBytesMax),
    deadline,
    receivedAt: request.watch ? null : now,
    calls: countCalls(request),
  };
}

/**
 * What a request may make this node hold: its own bytes, for a scan the page that is being read for it, and for a touch the
 * value that it keeps.
 */
export function requestBytes(request: Request, valueBytesMax: number): number {
  const { scan, touch } = request;
  const readBytes = (scan ? pageBytes(scan.bytesMax) : 0) + (touch ? valueBytesMax : 0);
  return 64 + heldBytes(request) + readBytes;
}

/**
 * The client requests that this node holds open, over all connections: their number and bytes are bounded (G9), each is
 * answered once, and one that was cancelled or whose connection is gone is answered no more.
 */
export class OpenRequests {
  readonly #connections = new Map<number, Map<number, RequestHandle>>();
  readonly #countMax: number;
  readonly #bytesMax: number;
  #count = 0;
  #bytes = 0;

  constructor(countMax: number, bytesMax: number) {
    this.#countMax = countMax;
    this.#bytesMax = bytesMax;
  }

  get size(): number {
    return this.#count;
  }

  /** Opens a request; false when a bound would be passed or the id is in use on that connection. */
  open(handle: RequestHandle): boolean {
    const { connection, id, bytes } = handle;
    if (this.#count >= this.#countMax || this.#bytes + bytes > this.#bytesMax) return false;
    let requests = this.#connections.get(connection);
    if (requests === undefined) {
      requests = new Map();
      this.#connections.set(connection, requests);
    }
    if (requests.has(id)) return false;
    requests.set(id, handle);
    this.#count++;
    this.#bytes += bytes;
    return true;
  }

  /** How long the oldest one that is no watch has been open at `now`; null: there is none. */
  oldestAgeMs(now: number): number | null {
    let oldest = Number.POSITIVE_INFINITY;
    for (const requests of this.#connections.values())
      for (const { receivedAt } of requests.values()) oldest = Math.min(oldest, receivedAt ?? oldest);
    return oldest > now ? null : now - oldest;
  }

  /** The open request with an id, if there is one. */
  find(connection: number, id: number): RequestHandle | undefined {
    return this.#connections.get(connection)?.get(id);
  }

  /** Closes a request; false when it is not open any more. */
  close(handle: RequestHandle): boolean {
    const requests = this.#connections.get(handle.connection);
    if (requests === undefined || requests.get(handle.id) !== handle) return false;
    requests.delete(handle.id);
    if (requests.size === 0) this.#connections.delete(handle.connection);
    this.#count--;
    this.#bytes -= handle.bytes;
    assert(this.#count >= 0 && this.#bytes >= 0, 'open requests are counted once');
    return true;
  }

  /** Forgets everything of a connection. */
  closeConnection(connection: number): void {
    const requests = this.#connections.get(connection);
    if (requests === undefined) return;
    for (const { bytes } of requests.values()) this.#bytes -= bytes;
    this.#count -= requests.size;
    this.#connections.delete(connection);
  }
}
