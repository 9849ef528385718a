/**
 * Limits a port's unauthenticated connections: those whose protocol is not yet known and, on a port that
 * requires authentication, those on which no caller has authenticated.
 * INVARIANT: a connection that stays unauthenticated is closed after the handshake timeout, unless it checks
 * the server's health. The timeout restarts once, after the server's first check of the caller's credentials.
 * INVARIANT: if the constructor's `isBounded` is true, the number of these connections stays within
 * HANDSHAKES_MAX, and their total received bytes within UNAUTHENTICATED_BYTES_MAX. Connections that check
 * health are counted separately, against HEALTH_CONNECTIONS_MAX and the same number of bytes, so that the
 * bytes which they accumulate over days take nothing from new clients.
 */
import type { Socket } from 'node:net';
import { HANDSHAKES_MAX, HEALTH_CONNECTIONS_MAX, UNAUTHENTICATED_BYTES_MAX } from '../../common/limits.ts';

/**
 * Interval for polling the sockets' received bytes. Polling is needed because Node's HTTP/2 reads a socket
 * without emitting events to JavaScript.
 */
const POLL_MS = 20;
/** The interval while only health checks are connected, which is longer to save an idle server's CPU time. */
const IDLE_POLL_MS = 100;

/** Tracks unauthenticated connections, and closes those that exceed the time, count or byte limits. */
export class UnauthenticatedConnections {
  readonly #timeoutMs: number;
  readonly #isBounded: boolean;
  /** The timeout of each unauthenticated connection, oldest connection first. */
  readonly #timers = new Map<Socket, NodeJS.Timeout>();
  /** The connections that have checked the server's health and have no timeout, oldest first. */
  readonly #healthCheckers = new Set<Socket>();
  readonly #extended = new WeakSet<Socket>();
  #pollTimer: NodeJS.Timeout | undefined;
  /** The interval of `#pollTimer`, or 0 while it is stopped. */
  #pollMs = 0;

  constructor(timeoutMs: number, isBounded: boolean) {
    this.#timeoutMs = timeoutMs;
    this.#isBounded = isBounded;
  }

  /** The number of connections that count against HANDSHAKES_MAX. */
  get size(): number {
    return this.#timers.size;
  }

  add(socket: Socket): void {
    if (this.#isBounded && this.#timers.size >= HANDSHAKES_MAX) this.#drop(this.#timers.keys().next().value!);
    this.#startTimer(socket);
    this.#updatePolling();
  }

  /** Removes the timeout of a connection that has checked the server's health. */
  keepForHealthChecks(socket: Socket): void {
    if (!this.#timers.has(socket)) return;
    this.delete(socket);
    if (this.#healthCheckers.size >= HEALTH_CONNECTIONS_MAX)
      this.#drop(this.#healthCheckers.keys().next().value!);
    this.#healthCheckers.add(socket);
    this.#updatePolling();
  }

  /**
   * Suspends a connection's authentication timeout until `check`, the verification of its credentials, has
   * settled, and then restarts the timeout. A password check may queue behind other hashes, and that delay is
   * not the caller's fault. Only the connection's first check has this effect, so that further attempts
   * cannot keep the connection open.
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

  /** Stops tracking a connection that has authenticated or closed. */
  delete(socket: Socket): void {
    clearTimeout(this.#timers.get(socket));
    this.#timers.delete(socket);
    this.#healthCheckers.delete(socket);
    this.#updatePolling();
  }

  #updatePolling(): void {
    const pollMs = this.#timers.size > 0 ? POLL_MS : this.#healthCheckers.size > 0 ? IDLE_POLL_MS : 0;
    if (!this.#isBounded || pollMs === this.#pollMs) return;
    this.#pollMs = pollMs;
    clearInterval(this.#pollTimer);
    if (pollMs === 0) return;
    this.#pollTimer = setInterval(() => {
      this.#enforceByteLimit([...this.#timers.keys()]);
      this.#enforceByteLimit([...this.#healthCheckers]);
    }, pollMs);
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

  #enforceByteLimit(sockets: Socket[]): void {
    let bytes = 0;
    for (const { bytesRead } of sockets) bytes += bytesRead;
    if (bytes <= UNAUTHENTICATED_BYTES_MAX) return;
    for (const socket of sockets.sort((a, b) => b.bytesRead - a.bytesRead)) {
      if (bytes <= UNAUTHENTICATED_BYTES_MAX) return;
      bytes -= socket.bytesRead;
      this.#drop(socket);
    }
  }
}
