import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import * as http2 from 'node:http2';
import type { AddressInfo, Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import * as tls from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import { TestCertificate } from '../../../test/support/test-ca.ts';
import { eventually } from '../../../test/support/wait.ts';
import { SendBuffers, SMALL_BUFFER_BYTES } from '../dial/send-buffers.ts';
import { relayHttp2 } from './http2-relay.ts';

const BODY = randomBytes(2_000_000);
const WINDOW_BYTES = 64 * 1024 * 1024;

/** Starts a server that echoes each request, and returns a function that connects a client with a large window. */
async function serve() {
  const ca = await TestCertificate.root();
  const { cert, key } = await ca.issue('router', 'r1');
  const seen = { sockets: [] as Socket[], sessions: new Set<http2.Http2Session>(), largestWrite: 0 };
  const echo = http2.createServer().on('session', (session) => {
    seen.sessions.add(session.once('close', () => seen.sessions.delete(session)));
  });
  echo.on('stream', (stream: http2.ServerHttp2Stream) => {
    stream
      .on('error', () => {})
      .respond({ peer: `${stream.session!.socket.remoteAddress}:${stream.session!.socket.remotePort}` });
    buffer(stream.iterator({ destroyOnReturn: false })).then(
      (body) => stream.end(body),
      () => {},
    );
  });
  const server = tls.createServer({ cert, key }, (socket) => {
    seen.sockets.push(socket.on('error', () => {}).pause());
    const { _write, _writev } = socket;
    const note = (bytes: number): number => (seen.largestWrite = Math.max(seen.largestWrite, bytes));
    socket._write = (chunk, ...rest) => {
      note(chunk.length);
      _write.call(socket, chunk, ...rest);
    };
    socket._writev = (writes, done) => {
      note(writes.reduce((sum, { chunk }) => sum + chunk.length, 0));
      _writev!.call(socket, writes, done);
    };
    new SendBuffers(0).bound(socket);
    relayHttp2(socket, (stream) => echo.emit('connection', stream));
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const connect = async () => {
    const socket = tls.connect({ host: '127.0.0.1', port, ca: ca.cert });
    const settings = { initialWindowSize: WINDOW_BYTES };
    const client = http2.connect(`http://127.0.0.1:${port}`, { createConnection: () => socket, settings });
    onTestFinished(() => client.destroy());
    await once(
      client.on('error', () => {}),
      'connect',
    );
    client.setLocalWindowSize(WINDOW_BYTES);
    const send = () =>
      client
        .request({ ':method': 'POST' })
        .on('error', () => {})
        .end(BODY);
    return { socket, client, send };
  };
  return { seen, connect };
}

it("sends HTTP/2 within the socket's bound, and shows the caller's address", async () => {
  const { seen, connect } = await serve();
  const { socket, send } = await connect();
  const calls = [send(), send()];
  const [headers] = await once(calls[0]!, 'response');
  expect(headers.peer).toBe(`127.0.0.1:${socket.localPort}`);
  for (const body of await Promise.all(calls.map((call) => buffer(call))))
    expect(body.equals(BODY)).toBe(true);
  expect(seen.largestWrite).toBe(SMALL_BUFFER_BYTES);
});

it.each(['caller', 'socket', 'session'] as const)(
  'closes the socket and the session if the %s is destroyed amid a reply',
  async (who) => {
    const { seen, connect } = await serve();
    const { client, send } = await connect();
    await once(send(), 'data');
    ({ caller: client, socket: seen.sockets[0]!, session: [...seen.sessions][0]! })[who].destroy();
    await eventually('both are closed', () => seen.sockets[0]!.closed && seen.sessions.size === 0);
    expect((await buffer((await connect()).send())).equals(BODY)).toBe(true);
  },
);
