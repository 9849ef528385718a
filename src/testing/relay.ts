/**
 * Stands for the long-distance network between a link's service and a test cluster: a TCP relay that can delay or hold all bytes.
 * INVARIANT: like TCP, it loses no bytes and keeps their order.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { Network } from './network.ts';

const [NEAR, FAR] = ['near', 'far'];

/** A relay to the router of one cluster. */
export class Relay {
  readonly #server: Server;
  readonly #network = new Network();
  readonly #sockets = new Set<Socket>();

  private constructor(port: number) {
    this.#server = createServer({ noDelay: true }, (near) => {
      const far = connect({ host: '127.0.0.1', port, noDelay: true });
      this.#forward(near, far, NEAR, FAR);
      this.#forward(far, near, FAR, NEAR);
    });
  }

  /** Starts a relay to the loopback port in a cluster's `url`. */
  static async start(url: string): Promise<Relay> {
    const relay = new Relay(Number(new URL(url).port));
    await once(relay.#server.listen(0, '127.0.0.1'), 'listening');
    return relay;
  }

  get url(): string {
    return `ringkeep://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  #forward(input: Socket, output: Socket, from: string, to: string): void {
    this.#sockets.add(input);
    input.on('data', (bytes) => this.#network.send(from, to, () => output.writable && output.write(bytes)));
    input.on('error', () => input.destroy());
    input.on('close', () => {
      this.#sockets.delete(input);
      this.#network.send(from, to, () => output.end());
    });
  }

  /** Holds all bytes if `isCut`, and adds `roundTripMs` to every exchange. */
  set(isCut: boolean, roundTripMs: number): void {
    this.#network.setPaused(FAR, isCut);
    this.#network.slow(FAR, roundTripMs / 2);
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    this.set(false, 0);
    await new Promise((resolve) => this.#server.close(resolve));
  }
}
