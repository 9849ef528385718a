/** Channels to a host name whose lookups end without a turn of the event loop, as with a DNS cache in the process. */
import dns from 'node:dns';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { soon } from '../../../test/support/wait.ts';
import { makeHello } from '../protocol/index.ts';
import { Channel } from './channel.ts';
import { RECONNECT_MS_MAX } from './intervals.ts';
import { routeOf } from './route.ts';

const HOST = 'cached.invalid';
/** Further lookups never end, so that a loop without a pause fails this test instead of freezing it. */
const LOOKUPS_MAX = 100;

async function closedPort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}

it.each([
  ['refuses connections', [null, [{ address: '127.0.0.1', family: 4 }]]],
  ['does not exist', [Object.assign(new Error('not found'), { code: 'ENOTFOUND' })]],
])('looks a host that %s up again, after a pause', async (_, answer) => {
  const port = await closedPort();
  const times: number[] = [];
  const lookup = vi.spyOn(dns, 'lookup').mockImplementation(((
    _host: string,
    _options: object,
    done: (...values: unknown[]) => void,
  ) => {
    if (times.push(performance.now()) < LOOKUPS_MAX) done(...answer);
  }) as typeof dns.lookup);
  const channel = new Channel(routeOf('adminStatus', `${HOST}:${port}`, makeHello({ role: 'client' }), null));
  onTestFinished(() => {
    channel.close();
    lookup.mockRestore();
  });
  const lookups = (): number => {
    channel.getChannel().getConnectivityState(true);
    return times.length;
  };
  await soon(() => expect(lookups()).toBeGreaterThan(1));
  expect(times[1]! - times[0]!).toBeGreaterThan(RECONNECT_MS_MAX / 2);
});
