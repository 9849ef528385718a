/**
 * Bounds the send buffers of a server's TLS connections. Node.js encrypts all that is pending on a socket into one buffer,
 * and keeps up to two such buffers until the connection closes. Without a bound, every idle client would hold as much memory as
 * its largest burst of replies needed.
 * INVARIANT: the open connections' limits exceed SMALL_BUFFER_BYTES by at most the budget, taken together.
 */
import type { Socket } from 'node:net';
import { TLS_SEND_BUFFER_BYTES_MAX } from '../../common/limits.ts';

/** Every connection may have this much pending. Once encrypted, it fits into the 16 KiB that Node.js allocates in any case. */
export const SMALL_BUFFER_BYTES = 16_000;
/** No connection may have more pending, so that a few slow readers cannot use up the budget. */
export const LARGE_BUFFER_BYTES = 1024 * 1024;

/** Raises a connection's limit on pending bytes towards `wanted`, as far as the budget allows, and returns that limit. */
export type PendingLimit = (wanted: number) => number;

/** The budget that the connections of one server share. */
export class SendBuffers {
  #freeBytes: number;

  constructor(budgetBytes = TLS_SEND_BUFFER_BYTES_MAX) {
    this.#freeBytes = budgetBytes;
  }

  /** Returns the limit of an open connection. Its part of the budget becomes free when it closes. */
  limitOf(socket: Socket): PendingLimit {
    let limit = SMALL_BUFFER_BYTES;
    socket.once('close', () => {
      this.#freeBytes += limit - SMALL_BUFFER_BYTES;
    });
    return (wanted) => {
      if (wanted <= limit || socket.destroyed) return limit;
      const granted = Math.min(Math.min(wanted, LARGE_BUFFER_BYTES) - limit, this.#freeBytes);
      this.#freeBytes -= granted;
      limit += granted;
      return limit;
    };
  }
}
