/**
 * Closes an HTTP server's connections without failing a request. `server.close()` resets those that wait to be accepted,
 * and closes idle ones just as a proxy reuses them. Neither the proxy nor its caller can then tell whether a write ran.
 * INVARIANT: once the port is closed, every response ends its connection, so each connection brings at most one more request.
 */
import { type Server, ServerResponse } from 'node:http';
import { Server as NetServer, type Socket } from 'node:net';
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises';
import { hasBody } from './http/index.ts';

/** Idle connections are closed once none has been used for this long. */
const QUIET_MS = 500;
/** How often a closing server looks for connections that it can close. */
const CHECK_MS = 50;
/** The longest turn of the event loop after which the port is closed, as a share of the time since the stop began. */
const TURN_SHARE = 0.01;

function keepWhileOpen(sockets: Set<Socket>, socket: Socket): void {
  sockets.add(socket.once('close', () => sockets.delete(socket)));
}

/**
 * Ends the connection of a request that is answered before its body has arrived. HAProxy 2.6 with HTTP/2 would give up on the
 * body and reuse the connection, so that another caller's request would be read as the rest of it.
 */
function closeAfterBody(response: ServerResponse): void {
  const { req: request } = response;
  const { socket } = request;
  const close = socket.destroySoon.bind(socket);
  response.shouldKeepAlive = false;
  // Node.js calls this after the response. Closing then would reset a client that sends its whole body before it reads.
  socket.destroySoon = () => (request.complete ? close() : void request.once('end', close));
}

/** The connections of one server. */
export class Connections {
  /** The class of the server's responses. */
  readonly Response: typeof ServerResponse;
  readonly #sockets = new Set<Socket>();
  /** The TLS layers of those sockets, which buffer the unsent responses of an HTTPS server. */
  readonly #tlsSockets = new Set<Socket>();
  #accepted = 0;
  #isClosing = false;
  /** When a connection was last opened, brought a request, or was kept alive by a response. */
  #usedAt = Number.NEGATIVE_INFINITY;

  constructor() {
    const onHead = (response: ServerResponse): void => {
      if (!response.req.complete && hasBody(response.req)) closeAfterBody(response);
      else if (this.#isClosing) response.shouldKeepAlive = false;
      else this.#markUsed();
    };
    this.Response = class extends ServerResponse {
      override writeHead(status: number, ...more: never[]): this {
        onHead(this);
        return super.writeHead(status, ...more);
      }
    } as typeof ServerResponse;
  }

  /** The number of open connections. */
  get size(): number {
    return this.#sockets.size;
  }

  /** Follows the connections of a server that was created with `Response`. */
  track(server: Server): void {
    server.on('request', () => this.#markUsed());
    server.on('connection', (socket) => {
      this.#accepted += 1;
      this.#markUsed();
      keepWhileOpen(this.#sockets, socket);
    });
    server.on('secureConnection', (socket) => keepWhileOpen(this.#tlsSockets, socket));
  }

  /**
   * Closes the port, and then the connections. Those that are still busy after `graceMs` are destroyed. `endWaits` must
   * end event streams and long polls. It is called repeatedly, after the idle connections are closed, so that their callers
   * reconnect to another gateway. Accepting may take a quarter of `graceMs`, and the wait for a quiet period ends at half.
   */
  async close(server: Server, graceMs: number, endWaits: () => void): Promise<void> {
    const startedAt = performance.now();
    const isWithin = (share: number): boolean => performance.now() - startedAt < share * graceMs;
    await this.#acceptWaiting(graceMs / 4);
    NetServer.prototype.close.call(server);
    this.#isClosing = true;
    while (this.size > 0 && isWithin(1)) {
      if (performance.now() - this.#usedAt >= QUIET_MS || !isWithin(0.5)) {
        this.#closeIdle(server);
        endWaits();
      }
      // The further turn reads the requests that have arrived while the event loop was busy.
      await delay(CHECK_MS).then(nextTurn);
    }
    endWaits();
    for (const socket of this.#sockets) socket.destroy();
    server.close();
  }

  /**
   * Resolves when no connection waits to be accepted, or after `limitMs`. libuv accepts one in each turn of the event loop, so a
   * turn without one shows that none waited at its poll. The turn must also be short, because more can arrive after the poll. A
   * busy process may have no short turns, so the allowed length grows with the wait.
   */
  async #acceptWaiting(limitMs: number): Promise<void> {
    const startedAt = performance.now();
    await nextTurn();
    for (let now = performance.now(); now - startedAt < limitMs; now = performance.now()) {
      const accepted = this.#accepted;
      await nextTurn();
      if (accepted === this.#accepted && performance.now() - now <= (now - startedAt) * TURN_SHARE) return;
    }
  }

  #closeIdle(server: Server): void {
    // Node.js counts a connection as idle once its response has ended, even if most of that is still unsent.
    if ([...this.#sockets, ...this.#tlsSockets].every(({ writableLength }) => writableLength === 0))
      server.closeIdleConnections();
    // Browsers open spare connections, which Node.js counts as busy.
    for (const socket of this.#sockets) if (socket.bytesRead === 0) socket.destroy();
  }

  #markUsed(): void {
    this.#usedAt = performance.now();
  }
}
