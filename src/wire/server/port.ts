/**
 * The listening port of a server. The first byte of a connection tells whether it speaks TLS, the first ones within whether it carries frames.
 * INVARIANT: a connection that does not show what it is within the time of a hello is closed.
 */
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { type Address, listenError, PREFACE_BYTES, PREFACES, type StreamName } from '../dial/index.ts';
import type { Caller } from '../protocol/index.ts';
import { type AuthRequest, type ConnectionInfo, type Guard, isMemberConnection } from './guard.ts';
import { TlsAcceptor } from './tls-acceptor.ts';
import { UnauthenticatedConnections } from './unauthenticated-connections.ts';

const NAMES = Object.keys(PREFACES) as StreamName[];
const TLS_HANDSHAKE = 0x16;
/** Whatever is no TLS ends a handshake with an error that says so. */
const NO_TLS = 'this port speaks plain text\r\n';

interface Connection {
  readonly socket: Socket;
  /** Null until it has shown what it carries. */
  info: ConnectionInfo | null;
}

/** As gRPC tells it of a call. */
export function peerOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress}:${remotePort}`;
}

/** Who takes connections. All that has arrived is still to be read from them, except for a preface of frames. */
export interface PortOptions {
  readonly helloTimeoutMs: number;
  /** Absent: no TLS. */
  readonly guard: Guard | undefined;
  /** What TLS calls the protocol of those that carry no frames. */
  readonly alpn: 'h2' | 'http/1.1';
  /** Whether frames are taken for that stream. */
  acceptsFrames(name: StreamName): boolean;
  onFrames(name: StreamName, socket: Socket): void;
  onOther(socket: Socket): void;
}

/** Listens, and knows every connection until it is closed. */
export class Port {
  readonly #options: PortOptions;
  readonly #listeners: Server[] = [];
  readonly #connections = new Map<string, Connection>();
  readonly #unauthenticated: UnauthenticatedConnections;
  readonly #tlsAcceptor: TlsAcceptor | undefined;

  constructor(options: PortOptions) {
    this.#options = options;
    this.#unauthenticated = new UnauthenticatedConnections(
      options.helloTimeoutMs,
      options.guard !== undefined,
    );
    this.#tlsAcceptor =
      options.guard &&
      new TlsAcceptor(options.guard, options.alpn, (socket, info) => this.#detectProtocol(socket, info));
  }

  /** Asks the guard, which it must have, about a call on a connection. That stays open once somebody has signed in on it. */
  admit(peer: string, request: Omit<AuthRequest, 'connection'>): Caller | Promise<Caller> {
    const connection = this.#connections.get(peer);
    const info = connection?.info ?? undefined;
    const onAdmitted = (caller: Caller): Caller => {
      // Plain text is admitted only while it may do anything.
      if (caller.kind !== 'anonymous' || !info!.isSecure) this.#unauthenticated.delete(connection!.socket);
      return caller;
    };
    const caller = this.#options.guard!.admit({ ...request, connection: info });
    if (!(caller instanceof Promise)) return onAdmitted(caller);
    if (connection !== undefined) this.#unauthenticated.extendFor(connection.socket, caller);
    return caller.then(onAdmitted);
  }

  /** Returns what is known of an open connection, by `peerOf`. */
  connectionInfo(peer: string): ConnectionInfo | undefined {
    return this.#connections.get(peer)?.info ?? undefined;
  }

  get connections(): number {
    return this.#connections.size;
  }

  /**
   * Listens on all addresses of the host that this machine has, and resolves with the port.
   * @throws RingkeepError ADDRESS_IN_USE, INVALID_ARGUMENT
   */
  async bind(wanted: Address): Promise<number> {
    let { port } = wanted;
    try {
      let firstError: unknown;
      for (const host of new Set((await lookup(wanted.host, { all: true })).map(({ address }) => address))) {
        const listener = createServer({ noDelay: true }, (socket) => this.#accept(socket));
        try {
          await once(listener.listen({ host, port, exclusive: true }), 'listening');
        } catch (error) {
          if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') throw error;
          firstError ??= error;
          continue;
        }
        // Of one connection that could not be accepted, for lack of descriptors: the port goes on.
        this.#listeners.push(listener.on('error', () => {}));
        port = (listener.address() as AddressInfo).port;
      }
      if (this.#listeners.length === 0) throw firstError;
      return port;
    } catch (error) {
      throw listenError(wanted, (error as NodeJS.ErrnoException).code, error);
    }
  }

  /** Takes no more connections. */
  close(): void {
    for (const listener of this.#listeners.splice(0)) listener.close();
  }

  /** Breaks all connections without a word. */
  destroyConnections(): void {
    for (const { socket } of this.#connections.values()) socket.destroy();
  }

  #accept(socket: Socket): void {
    // 'close' follows.
    socket.on('error', () => {});
    const peer = peerOf(socket);
    // One port of the other side may be connected to two addresses of this machine: neither must be taken for the other.
    if (this.#connections.has(peer)) return void socket.destroy();
    const connection: Connection = { socket, info: null };
    this.#connections.set(peer, connection);
    this.#unauthenticated.add(socket);
    socket.once('close', () => {
      this.#unauthenticated.delete(socket);
      this.#connections.delete(peer);
      if (connection.info?.isSecure === false) this.#options.guard?.countPlain(-1);
    });
    socket.once('data', (chunk: Buffer) => {
      if (chunk[0] === TLS_HANDSHAKE && this.#tlsAcceptor === undefined) return void socket.end(NO_TLS);
      socket.pause().unshift(chunk);
      if (chunk[0] === TLS_HANDSHAKE) this.#tlsAcceptor!.accept(socket);
      else
        this.#detectProtocol(socket, {
          host: socket.remoteAddress ?? '',
          isSecure: false,
          certificate: null,
          certificateError: '',
        });
    });
  }

  /** Hands a connection on by its first bytes; with TLS `socket` is the one within. */
  #detectProtocol(socket: Socket, info: ConnectionInfo): void {
    const connection = this.#connections.get(peerOf(socket));
    if (connection === undefined) return void socket.destroy();
    let head = Buffer.alloc(0);
    const onData = (chunk: Buffer): void => {
      head = Buffer.concat([head, chunk]);
      const text = head.toString('latin1', 0, PREFACE_BYTES);
      const name = NAMES.find((each) => PREFACES[each].startsWith(text) && this.#options.acceptsFrames(each));
      if (name !== undefined && text.length < PREFACE_BYTES) return;
      if (this.#tlsAcceptor === undefined || isMemberConnection(info))
        this.#unauthenticated.delete(connection.socket);
      if (connection.socket.destroyed) return;
      connection.info = info;
      if (!info.isSecure) this.#options.guard?.countPlain(1);
      socket.off('data', onData).pause();
      socket.unshift(name === undefined ? head : head.subarray(PREFACE_BYTES));
      if (name === undefined) this.#options.onOther(socket);
      else this.#options.onFrames(name, socket);
    };
    socket.on('data', onData).resume();
  }
}
