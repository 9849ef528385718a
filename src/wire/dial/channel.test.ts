import { once } from 'node:events';
import { createServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../../lab/chaos/cluster/process.ts';
import { RECONNECT_MS_MIN } from '../../common/limits.ts';
import { makeHello } from '../protocol/index.ts';
import { grpcConnector } from './connections.ts';

it('does not come back to a port after the call that was refused there', async () => {
  const port = await freePort(new Set());
  const call = grpcConnector.adminStatus(`127.0.0.1:${port}`, makeHello({ role: 'client' }), 3_000);
  await expect(call).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  let connections = 0;
  const server = createServer((socket) => {
    connections += 1;
    socket.destroy();
  });
  onTestFinished(() => void server.close());
  await once(server.listen(port, '127.0.0.1'), 'listening');
  await delay(5 * RECONNECT_MS_MIN);
  expect(connections).toBe(0);
});
