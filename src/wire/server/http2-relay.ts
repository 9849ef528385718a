/**
 * Makes HTTP/2 write to a socket through `socket.write`, so that the bound on its send buffers applies (dial/send-buffers.ts).
 * Given the socket itself, Node.js would write to its native handle. Given any other stream, it wraps that in a socket of its
 * own, which has no address. Servers identify a call's connection by its address, and Node.js has no public way to set one. This
 * file therefore sets the field in which a socket caches it, and does not relay on a runtime where that has no effect.
 */
import { type Http2Session, performServerHandshake } from 'node:http2';
import type { AddressInfo, Socket } from 'node:net';
import { Duplex, PassThrough } from 'node:stream';

/** Gives an address to the HTTP/2 session that has just been created on `stream`. Returns whether the session shows it. */
function setPeer(stream: Duplex, peer: AddressInfo): boolean {
  // Node.js keeps the session in a field of the stream, whose key differs between releases.
  const fields = stream as unknown as Record<PropertyKey, Partial<Http2Session> | null | undefined>;
  const socket = Reflect.ownKeys(stream)
    .map((key) => fields[key]?.socket)
    .find(Boolean);
  return socket !== undefined && Object.assign(socket, { _peername: peer }).remotePort === peer.port;
}

function canSetPeer(): boolean {
  const stream = new PassThrough();
  const session = performServerHandshake(stream).on('error', () => {});
  const isSet = setPeer(stream, { address: '127.0.0.1', family: 'IPv4', port: 1 });
  session.destroy();
  return isSet;
}

let canRelay: boolean | undefined;

/** Returns a stream that reads from and writes to a paused socket. Each closes with the other. */
function relayOf(socket: Socket): Duplex {
  const relay = new Duplex({
    // The socket already buffers what the session does not read.
    readableHighWaterMark: 0,
    read: () => socket.resume(),
    writev: (writes, onWritten) => {
      socket.cork();
      for (const [at, { chunk }] of writes.entries())
        socket.write(chunk, at === writes.length - 1 ? onWritten : undefined);
      socket.uncork();
    },
    final: (onEnded) => socket.end(onEnded),
    destroy: (error, onDestroyed) => {
      socket.destroy();
      onDestroyed(error);
    },
  });
  socket.on('data', (chunk: Buffer) => relay.push(chunk) || socket.pause());
  socket.once('end', () => relay.push(null)).once('close', () => relay.destroy());
  return relay;
}

/** Serves HTTP/2 on a paused socket. `startSession` must create the session on the stream that it gets before it returns. */
export function relayHttp2(socket: Socket, startSession: (stream: Duplex) => void): void {
  canRelay ??= canSetPeer();
  if (!canRelay) return startSession(socket);
  const relay = relayOf(socket);
  startSession(relay);
  setPeer(relay, { address: socket.remoteAddress!, family: socket.remoteFamily!, port: socket.remotePort! });
}
