import { once } from 'node:events';
import { type AddressInfo, connect, createServer as createTcpServer, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { InProcessCluster } from '../../../test/support/in-process-cluster.ts';
import { soon } from '../../../test/support/wait.ts';
import { makeHello } from '../protocol/index.ts';
import { POLLING_CHANNELS_MAX } from './channel-pool.ts';
import { grpcConnector } from './connections.ts';

/** A router behind a proxy that counts connections. It resets a `doomed` one when a request arrives on it. */
async function setUp() {
  const router = await new InProcessCluster().router('r1');
  const state = { accepted: 0, open: new Set<Socket>(), doomed: new Set<Socket>() };
  const proxy = createTcpServer((socket) => {
    const upstream = connect(Number(router.address.split(':')[1]), '127.0.0.1').on('error', () => {});
    state.accepted += 1;
    state.open.add(socket);
    socket.on('data', () => state.doomed.has(socket) && socket.resetAndDestroy());
    socket.on('error', () => {}).on('close', () => state.open.delete(socket) && upstream.destroy());
    socket.pipe(upstream).pipe(socket);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const caller = grpcConnector.createPollingCaller();
  onTestFinished(() => {
    caller.close();
    proxy.close();
  });
  const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  return {
    state,
    caller,
    call: () => caller.events(address, makeHello({ role: 'client' }), { limit: 1 }, 60_000),
  };
}

it('reuses a bounded number of connections, and none after it was closed', async () => {
  const { state, caller, call } = await setUp();
  for (let at = 0; at < 5; at += 1) await call();
  expect(state.accepted).toBe(1);
  await Promise.all(Array.from({ length: 3 * POLLING_CHANNELS_MAX }, call));
  await soon(() => expect(state.open.size).toBe(POLLING_CHANNELS_MAX));
  caller.close();
  await call();
  await soon(() => expect(state.open.size).toBe(0));
});

it('repeats a call on a new connection if the idle one turns out to be broken', async () => {
  const { state, call } = await setUp();
  await call();
  state.doomed = new Set(state.open);
  expect(await call()).toEqual({ events: [] });
  expect(state.accepted).toBe(2);
});
