/**
 * The listening port of a server. Its first bytes tell whether a connection carries frames; all else is gRPC's.
 * INVARIANT: a connection that does not show what it is within the time of a hello is closed.
 */
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { type Address, cannotListen, PREFACE_BYTES, PREFACES, type StreamName } from '../dial/index.ts';

const NAMES = Object.keys(PREFACES) as StreamName[];

/** Who takes connections. All that has arrived is still to be read from them, except for a preface of frames. */
export interface PortOptions {
  readonly helloTimeoutMs: number;
  /** Whether frames are taken for that stream. */
  takesFrames(name: StreamName): boolean;
  onFrames(name: StreamName, socket: Socket): void;
  onOther(socket: Socket): void;
}

/** Listens, and knows every connection until it is closed. */
export class Port {
  readonly #options: PortOptions;
  readonly #listeners: Server[] = [];
  readonly #sockets = new Set<Socket>();

  constructor(options: PortOptions) {
    this.#options = options;
  }

  get connections(): number {
    return this.#sockets.size;
  }

  /**
   * Listens on all addresses of the host that this machine has, and resolves with the port.
   * @throws RingkeepError ADDRESS_IN_USE, INVALID_ARGUMENT
   */
  async bind(wanted: Address): Promise<number> {
    let { port } = wanted;
    try {
      let absent: unknown;
      for (const host of new Set((await lookup(wanted.host, { all: true })).map(({ address }) => address))) {
        const listener = createServer({ noDelay: true }, (socket) => this.#accept(socket));
        try {
          await once(listener.listen({ host, port, exclusive: true }), 'listening');
        } catch (error) {
          if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') throw error;
          absent ??= error;
          continue;
        }
        // Of one connection that could not be accepted, for lack of descriptors: the port goes on.
        this.#listeners.push(listener.on('error', () => {}));
        port = (listener.address() as AddressInfo).port;
      }
      if (this.#listeners.length === 0) throw absent;
      return port;
    } catch (error) {
      throw cannotListen(wanted, (error as NodeJS.ErrnoException).code, error);
    }
  }

  /** Takes no more connections. */
  close(): void {
    for (const listener of this.#listeners.splice(0)) listener.close();
  }

  /** Breaks all connections without a word. */
  breakAll(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(socket: Socket): void {
    const timer = setTimeout(() => socket.destroy(), this.#options.helloTimeoutMs);
    this.#sockets.add(socket);
    // 'close' follows.
    socket.on('error', () => {});
    socket.once('close', () => {
      clearTimeout(timer);
      this.#sockets.delete(socket);
    });
    let head = Buffer.alloc(0);
    const look = (chunk: Buffer): void => {
      head = Buffer.concat([head, chunk]);
      const text = head.toString('latin1', 0, PREFACE_BYTES);
      const name = NAMES.find((each) => PREFACES[each].startsWith(text) && this.#options.takesFrames(each));
      if (name !== undefined && text.length < PREFACE_BYTES) return;
      clearTimeout(timer);
      socket.off('data', look).pause();
      socket.unshift(name === undefined ? head : head.subarray(PREFACE_BYTES));
      if (name === undefined) this.#options.onOther(socket);
      else this.#options.onFrames(name, socket);
    };
    socket.on('data', look);
  }
}
