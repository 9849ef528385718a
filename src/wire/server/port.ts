/**
 * The listening port of a server. It detects TLS from the first byte of a connection, and tells framed
 * connections (dial/frames.ts) from gRPC or HTTP by the first bytes of application data.
 * INVARIANT: a connection whose protocol is not identified within `helloTimeoutMs` is closed. The time restarts with
 * its TLS handshake.
 */
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { HANDSHAKES_MAX } from '../../common/limits.ts';
import {
  type Address,
  listenError,
  PREFACE_BYTES,
  PREFACES,
  type StreamName,
  sendBuffers,
} from '../dial/index.ts';
import type { Caller } from '../protocol/index.ts';
import { ConnectionTable } from './connection-table.ts';
import { type AuthRequest, type ConnectionInfo, type Guard, isMemberConnection } from './guard.ts';
import { HandshakeQueue } from './handshake-queue.ts';
import { TlsAcceptor } from './tls-acceptor.ts';
import { UnauthenticatedConnections } from './unauthenticated-connections.ts';

const NAMES = Object.keys(PREFACES) as StreamName[];
const TLS_HANDSHAKE = 0x16;
/**
 * The response to a TLS handshake on a plain-text port. Any non-TLS bytes make the client's handshake fail
 * with an error that shows the cause.
 */
const PLAINTEXT_ONLY_REPLY = 'this port speaks plain text\r\n';

/**
 * The number of connections that may wait to be accepted. The kernel drops further attempts, and their callers repeat them
 * a second later. A longer queue would hold connections until their callers have given up, and the server would spend its
 * time on those.
 */
const BACKLOG = 1_024;

interface Connection {
  readonly socket: Socket;
  /** Null until the connection's protocol has been detected. */
  info: ConnectionInfo | null;
}

/** Returns a socket's remote address and port, formatted like `getPeer()` of a gRPC call. */
export function peerOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress}:${remotePort}`;
}

/**
 * Returns whether a port bounds a connection's send buffers (dial/send-buffers.ts). Nodes and routers are few, and carry the
 * replies of many clients, so they must not be slowed down.
 */
export function hasBoundedBuffers(info: ConnectionInfo): boolean {
  return info.isSecure && !isMemberConnection(info);
}

/**
 * The settings of a port and the handlers that take over its connections. All received bytes can still be
 * read from the socket that a handler gets, except for the fixed string (the preface) that opens a framed
 * connection.
 */
export interface PortOptions {
  readonly helloTimeoutMs: number;
  /** The number of connections beyond which a new one closes an unused one. Defaults to HANDSHAKES_MAX. */
  readonly connectionsMax?: number;
  /** Provides TLS and access control. If absent, the port does not accept TLS. */
  readonly guard: Guard | undefined;
  /** The ALPN protocol name for TLS connections that do not use the framed transport. */
  readonly alpn: 'h2' | 'http/1.1';
  /**
   * Returns whether the server offers the streaming method `name` over framed connections (dial/frames.ts).
   */
  acceptsFrames(name: StreamName): boolean;
  onFrames(name: StreamName, socket: Socket): void;
  onOther(socket: Socket, info: ConnectionInfo): void;
}

/**
 * Checks that a server could listen on `address`, by listening there for a moment.
 * @throws RingkeepError ADDRESS_IN_USE, INVALID_ARGUMENT
 */
export async function tryListen(address: Address): Promise<void> {
  const port = new Port({
    helloTimeoutMs: 1,
    guard: undefined,
    alpn: 'h2',
    acceptsFrames: () => false,
    onFrames: () => {},
    onOther: () => {},
  });
  await port.bind(address);
  port.close();
  port.destroyConnections();
}

/** Listens for connections, and tracks each one until it closes. */
export class Port {
  readonly #options: PortOptions;
  readonly #listeners: Server[] = [];
  readonly #connections: ConnectionTable<Connection>;
  readonly #unauthenticated: UnauthenticatedConnections;
  readonly #tlsAcceptor: TlsAcceptor | undefined;
  readonly #handshakes = new HandshakeQueue(
    (socket) => {
      this.#unauthenticated.add(socket);
      this.#tlsAcceptor!.accept(socket);
    },
    () => this.#unauthenticated.size,
  );

  constructor(options: PortOptions) {
    this.#options = options;
    const { connectionsMax = HANDSHAKES_MAX } = options;
    this.#connections = new ConnectionTable(connectionsMax, ({ socket }) => socket.destroy());
    this.#unauthenticated = new UnauthenticatedConnections(
      options.helloTimeoutMs,
      options.guard !== undefined,
    );
    this.#tlsAcceptor =
      options.guard &&
      new TlsAcceptor(options.guard, options.alpn, (socket, info) => this.#detectProtocol(socket, info));
  }

  /**
   * Authenticates and authorizes a call through `options.guard`, which must be set. Once a caller has
   * authenticated, its connection is exempt from the limits on unauthenticated connections.
   */
  admit(peer: string, request: Omit<AuthRequest, 'connection'>): Caller | Promise<Caller> {
    const connection = this.#connections.get(peer);
    const info = connection?.info ?? undefined;
    const onAdmitted = (caller: Caller): Caller => {
      // A plain-text caller is admitted only during a migration to or from TLS, when plain text has
      // unrestricted access. Its connection is therefore exempt from the limits on unauthenticated
      // connections too. Over TLS, the guard admits an anonymous caller only to health checks.
      if (caller.kind !== 'anonymous' || !info!.isSecure) this.#unauthenticated.delete(connection!.socket);
      else this.#unauthenticated.keepForHealthChecks(connection!.socket);
      return caller;
    };
    const caller = this.#options.guard!.admit({ ...request, connection: info });
    if (!(caller instanceof Promise)) return onAdmitted(caller);
    if (connection !== undefined) this.#unauthenticated.extendFor(connection.socket, caller);
    return caller.then(onAdmitted);
  }

  /** Returns the information about an open connection, where `peer` is the result of `peerOf`. */
  connectionInfo(peer: string): ConnectionInfo | undefined {
    return this.#connections.get(peer)?.info ?? undefined;
  }

  /** Protects a connection from being closed to make room, until the returned function is called. */
  use(peer: string): () => void {
    return this.#connections.use(peer);
  }

  /** Protects a connection that checks the server's health in the same way. */
  keepProbe(peer: string): void {
    this.#connections.useForProbes(peer);
  }

  get connections(): number {
    return this.#connections.size;
  }

  /**
   * Resolves the host name, and listens on each of its IP addresses that belongs to this machine. Resolves
   * with the port number. After a failure, the port listens on none of the addresses.
   * @throws RingkeepError ADDRESS_IN_USE, INVALID_ARGUMENT
   */
  async bind(wanted: Address): Promise<number> {
    let { port } = wanted;
    try {
      let firstError: unknown;
      for (const host of new Set((await lookup(wanted.host, { all: true })).map(({ address }) => address))) {
        const listener = createServer({ noDelay: true }, (socket) => this.#accept(socket));
        try {
          await once(listener.listen({ host, port, backlog: BACKLOG, exclusive: true }), 'listening');
        } catch (error) {
          if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') throw error;
          firstError ??= error;
          continue;
        }
        // An 'error' means that one connection could not be accepted, for lack of file descriptors. The port
        // keeps listening.
        this.#listeners.push(listener.on('error', () => {}));
        port = (listener.address() as AddressInfo).port;
      }
      if (this.#listeners.length === 0) throw firstError;
      return port;
    } catch (error) {
      this.close();
      throw listenError(wanted, (error as NodeJS.ErrnoException).code, error);
    }
  }

  /** Stops accepting connections. */
  close(): void {
    for (const listener of this.#listeners.splice(0)) listener.close();
  }

  /** Destroys one connection without notifying the peer, where `peer` is the result of `peerOf`. */
  destroyConnection(peer: string): void {
    this.#connections.get(peer)?.socket.destroy();
  }

  /** Destroys all connections without notifying the peers. */
  destroyConnections(): void {
    for (const { socket } of this.#connections.values()) socket.destroy();
  }

  #accept(socket: Socket): void {
    // Socket errors are ignored, because a 'close' event follows and cleans up.
    socket.on('error', () => {});
    this.#handshakes.noteAccepted();
    const peer = peerOf(socket);
    // Connections are keyed by remote address and port, but the same remote address and port can be connected
    // to two local addresses. The second connection is refused, so that it cannot be mistaken for the first.
    if (this.#connections.get(peer) !== undefined) return void socket.destroy();
    const connection: Connection = { socket, info: null };
    this.#connections.add(peer, connection);
    this.#unauthenticated.add(socket);
    socket.once('close', () => {
      this.#unauthenticated.delete(socket);
      this.#connections.delete(peer);
      if (connection.info?.isSecure === false) this.#options.guard?.countPlaintext(-1);
    });
    socket.once('data', (chunk: Buffer) => {
      if (chunk[0] !== TLS_HANDSHAKE) {
        socket.pause().unshift(chunk);
        const host = socket.remoteAddress ?? '';
        this.#detectProtocol(socket, { host, isSecure: false, certificate: null, certificateError: '' });
      } else if (this.#tlsAcceptor === undefined) socket.end(PLAINTEXT_ONLY_REPLY);
      else {
        this.#unauthenticated.delete(socket);
        this.#handshakes.add(socket, chunk);
      }
    });
  }

  /**
   * Detects a connection's protocol from its first bytes, and passes it to the matching handler. With TLS,
   * `socket` is the decrypted socket.
   */
  #detectProtocol(socket: Socket, info: ConnectionInfo): void {
    const connection = this.#connections.get(peerOf(socket));
    if (connection === undefined) return void socket.destroy();
    let firstBytes = Buffer.alloc(0);
    const onData = (chunk: Buffer): void => {
      firstBytes = Buffer.concat([firstBytes, chunk]);
      const text = firstBytes.toString('latin1', 0, PREFACE_BYTES);
      const name = NAMES.find((each) => PREFACES[each].startsWith(text) && this.#options.acceptsFrames(each));
      if (name !== undefined && text.length < PREFACE_BYTES) return;
      if (this.#tlsAcceptor === undefined || isMemberConnection(info))
        this.#unauthenticated.delete(connection.socket);
      if (connection.socket.destroyed) return;
      connection.info = info;
      if (!info.isSecure) this.#options.guard?.countPlaintext(1);
      socket.off('data', onData).pause();
      socket.unshift(name === undefined ? firstBytes : firstBytes.subarray(PREFACE_BYTES));
      if (hasBoundedBuffers(info)) sendBuffers.bound(socket);
      if (name === undefined) this.#options.onOther(socket, info);
      else this.#options.onFrames(name, socket);
    };
    socket.on('data', onData).resume();
  }
}
