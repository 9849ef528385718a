/**
 * The connections of a port that nobody has vouched for yet: they have not said what they carry, or with a guard nobody has signed in on them.
 * INVARIANT: each ends within the time of a hello, which starts again once, after the server's first check of its credentials.
 * INVARIANT: with bounds, their number and what they have sent together stay within those.
 */
import type { Socket } from 'node:net';
import { HANDSHAKES_MAX, UNAUTHENTICATED_BYTES_MAX } from '../../common/limits.ts';

/** HTTP/2 reads a socket without a word to JavaScript, so it has to be looked at. */
const POLL_MS = 20;

/** See the head of this file. */
export class UnauthenticatedConnections {
  readonly #timeoutMs: number;
  readonly #isBounded: boolean;
  /** The oldest first. */
  readonly #timers = new Map<Socket, NodeJS.Timeout>();
  readonly #extended = new WeakSet<Socket>();
  #pollTimer: NodeJS.Timeout | undefined;

  constructor(timeoutMs: number, isBounded: boolean) {
    this.#timeoutMs = timeoutMs;
    this.#isBounded = isBounded;
  }

  add(socket: Socket): void {
    if (this.#isBounded) {
      if (this.#timers.size >= HANDSHAKES_MAX) this.#drop(this.#timers.keys().next().value!);
      this.#pollTimer ??= setInterval(() => this.#enforceByteLimit(), POLL_MS);
    }
    this.#startTimer(socket);
  }

  /**
   * Stops a connection's timer until `check` has settled, and then starts it again. A password may wait for several other hashes, and
   * that delay is not the caller's. Only the first check counts, so that further attempts cannot keep the connection open.
   */
  extendFor(socket: Socket, check: Promise<unknown>): void {
    if (!this.#timers.has(socket) || this.#extended.has(socket)) return;
    this.#extended.add(socket);
    clearTimeout(this.#timers.get(socket));
    const restart = (): void => {
      if (this.#timers.has(socket)) this.#startTimer(socket);
    };
    check.then(restart, restart);
  }

  /** It is none any more, or is closed. */
  delete(socket: Socket): void {
    clearTimeout(this.#timers.get(socket));
    this.#timers.delete(socket);
    if (this.#timers.size > 0) return;
    clearInterval(this.#pollTimer);
    this.#pollTimer = undefined;
  }

  #startTimer(socket: Socket): void {
    this.#timers.set(
      socket,
      setTimeout(() => this.#drop(socket), this.#timeoutMs),
    );
  }

  #drop(socket: Socket): void {
    this.delete(socket);
    socket.destroy();
  }

  #enforceByteLimit(): void {
    let bytes = 0;
    for (const { bytesRead } of this.#timers.keys()) bytes += bytesRead;
    if (bytes <= UNAUTHENTICATED_BYTES_MAX) return;
    for (const socket of [...this.#timers.keys()].sort((a, b) => b.bytesRead - a.bytesRead)) {
      if (bytes <= UNAUTHENTICATED_BYTES_MAX) return;
      bytes -= socket.bytesRead;
      this.#drop(socket);
    }
  }
}
