import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { createSecureContext } from 'node:tls';
import { expect, it, onTestFinished } from 'vitest';
import type { RingkeepError } from '../../common/errors.ts';
import { type Connector, makeHello, type OpenOptions } from '../protocol/index.ts';
import { createConnector, grpcConnector } from './connections.ts';

/** Opens a stream to a server that gives each connection to `serve`, and resolves once the stream has ended. */
async function dial(connector: Connector, options: OpenOptions, serve: (socket: Socket) => void) {
  let connections = 0;
  const server = createServer((socket) => {
    connections += 1;
    serve(socket.on('error', () => {}).resume());
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const startedAt = performance.now();
  const error = await new Promise<RingkeepError>((onEnd) =>
    connector.watchTopology(address, makeHello({ role: 'client' }), { onTopology: () => {}, onEnd }, options),
  );
  return { code: error.code, connections, elapsedMs: performance.now() - startedAt };
}

it('lets a retry wait twice as long on an established connection', async () => {
  const { code, elapsedMs } = await dial(grpcConnector, { connectTimeoutMs: 100, isRetry: true }, () => {});
  expect(code).toBe('UNAVAILABLE');
  expect(elapsedMs).toBeGreaterThan(170);
});

it('does not try gRPC after a server has closed the connection during the TLS handshake', async () => {
  const connector = createConnector({ context: () => createSecureContext() });
  const closeAfterHello = (socket: Socket): void => void socket.once('data', () => socket.destroy());
  expect(await dial(connector, {}, closeAfterHello)).toMatchObject({ code: 'UNAVAILABLE', connections: 1 });
});
