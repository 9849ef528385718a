/**
 * Where the members of etcd dial one of them. A member has one address for all others, so the port does not tell who has dialled, and
 * neither do all requests: a lease's renewal is passed on without a name. Linux tells whose socket the other end is, and the connection
 * goes through the proxy of that pair. So one member can be cut off both ways while the other two hear each other.
 * INVARIANT: no byte passes but through the flows of its own pair; a connection of anybody else is ended.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import type { Links } from './links.ts';
import { HOST } from './process.ts';
import type { Member } from './target.ts';

/** The table of sockets is not read at one moment: a row may be missed. */
const READ_ATTEMPTS_MAX = 3;

/** As /proc/net/tcp writes it. */
function hex(port = 0): string {
  return port.toString(16).toUpperCase().padStart(4, '0');
}

/** A process may end, and close any of its files, at any time. */
function orElse<T>(read: () => T, fallback: T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}

function ownsSocket(pid: number, inode: string): boolean {
  const folder = `/proc/${pid}/fd`;
  const isSocketLink = (name: string): boolean =>
    orElse(() => readlinkSync(`${folder}/${name}`), '') === `socket:[${inode}]`;
  return orElse(() => readdirSync(folder), []).some(isSocketLink);
}

/**
 * Returns the one among `callers` that has the other end of a connection; null: none has. All in one turn of the event loop: under
 * load a dozen turns take longer than etcd waits.
 */
function findCaller({ remotePort, localPort }: Socket, callers: readonly Member[]): Member | null {
  // Local address, remote address, six more columns, the inode.
  const row = new RegExp(`:${hex(remotePort)} \\w+:${hex(localPort)}(?: +\\S+){6} +([1-9]\\d*)`);
  for (let attempt = 0; attempt < READ_ATTEMPTS_MAX; attempt += 1) {
    const inode = row.exec(readFileSync('/proc/net/tcp', 'latin1'))?.[1];
    if (inode !== undefined) return callers.find(({ pid }) => ownsSocket(pid, inode)) ?? null;
  }
  return null;
}

/** Opens the door of `member` on a port of the loopback; its caller closes it. Rejects with the error of the system. */
export function openPeerListener(
  member: Member,
  others: readonly Member[],
  links: Links,
  port: number,
): Promise<Server> {
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    socket.on('error', () => {});
    const caller = member.pid === 0 ? null : findCaller(socket, others);
    if (caller === null) socket.destroy();
    else links.proxy(caller.name, member.name).accept(socket);
  });
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(port, HOST, () => resolve(server));
  });
}
