/**
 * Chooses listen ports for local clusters. A port is unbound before its owner starts and while it is down, and no other cluster
 * on this machine may take it then. So each process reserves blocks of ports, by listening on the first port of each.
 */
import { randomInt } from 'node:crypto';
import { createServer, type Server } from 'node:net';

/** The address on which all processes listen. */
export const HOST = '127.0.0.1';

/**
 * The range of listen ports. It lies below the ephemeral ports, so that no outgoing connection takes the port
 * of a killed process before that process restarts.
 */
const PORT_MIN = 15_000;
const PORT_MAX = 32_000;
const BLOCK_PORTS = 40;
/** A process that needs more blocks gives up its oldest one. */
const BLOCKS_MAX = 16;

/** Resolves with null if the port is in use. */
function listenOn(port: number): Promise<Server | null> {
  const server = createServer((socket) => socket.destroy());
  return new Promise((resolve) => {
    server.once('error', () => resolve(null));
    server.listen({ port, host: HOST, exclusive: true }, () => resolve(server));
  });
}

async function* reservedPorts(): AsyncGenerator<number, never> {
  const reservations: Server[] = [];
  for (;;) {
    // Avoid Math.random, which tests seed: two runs on one machine would try the same blocks.
    const first = PORT_MIN + BLOCK_PORTS * randomInt((PORT_MAX - PORT_MIN) / BLOCK_PORTS);
    const reservation = await listenOn(first);
    if (reservation === null) continue;
    if (reservations.push(reservation.unref()) > BLOCKS_MAX) reservations.shift()!.close();
    for (let port = first + 1; port < first + BLOCK_PORTS; port++) {
      const probe = await listenOn(port);
      if (probe === null) continue;
      await new Promise((resolve) => probe.close(resolve));
      yield port;
    }
  }
}

const ports = reservedPorts();

/** Returns an unused port that no other caller gets, in this process or another. */
export async function freePort(): Promise<number> {
  return (await ports.next()).value;
}
