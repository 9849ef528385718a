/** A port that refuses a call, and listens afterwards. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { freePort } from '../../lab/chaos/cluster/ports.ts';

/** Resolves with the connections that come within `ms` after `call` has failed. */
export async function dialsAfterRefusal(
  call: (address: string) => Promise<unknown>,
  ms: number,
): Promise<number> {
  const port = await freePort();
  await expect(call(`127.0.0.1:${port}`)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  let connections = 0;
  const server = createServer((socket) => {
    connections += 1;
    socket.destroy();
  });
  onTestFinished(() => void server.close());
  await once(server.listen(port, '127.0.0.1'), 'listening');
  await delay(ms);
  return connections;
}
