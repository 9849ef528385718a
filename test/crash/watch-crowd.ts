/**
 * The process of watch-storms.test.ts that has a crowd of watches, on one client or through one gateway. It reports when
 * each change has arrived. A watch that ends is resumed from its token.
 */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type Watch } from '../../src/client/index.ts';

/** What the process sends: the keys that have arrived with their times, or that all watches have started. */
export type CrowdMessage = { readonly arrivals: [key: string, at: number][] } | 'ready';

const [url, count, kind] = process.argv.slice(2) as [string, string, 'routed' | 'direct' | 'gateway'];
const RECONNECT_MS = 1_000;
const arrivals: [string, number][] = [];
const send = (message: CrowdMessage): void => void process.send!(message);

/** Like a browser, this reconnects a second after its stream has ended. The first watch does so at once. */
function followEvents(prefix: string): Promise<void> {
  const ready = Promise.withResolvers<void>();
  let id = '';
  const read = async (): Promise<void> => {
    const headers = id === '' ? {} : { 'last-event-id': id };
    const request = get(`${url}/v1/watch?${new URLSearchParams({ prefix })}`, { agent: false, headers });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    let event = '';
    for await (const line of createInterface(response)) {
      const [, field, value = ''] = /^(\w+): (.*)/.exec(line) ?? [];
      if (field === undefined || field === 'event') event = value;
      else if (field === 'id') id = value;
      else if (field === 'data' && event === 'ready') ready.resolve();
      else if (field === 'data' && event === '') arrivals.push([JSON.parse(value).key, Date.now()]);
    }
  };
  void (async () => {
    for (;;)
      await read()
        .catch(() => {})
        .then(() => delay(prefix === 'live:' ? 20 : RECONNECT_MS));
  })();
  return ready.promise;
}

const db = kind === 'gateway' ? null : connect(url, { mode: kind, requestTimeoutMs: 60_000 });
const watches = new Map<string, Watch>();

async function followWatch(prefix: string, from?: string): Promise<void> {
  const watch = db!.watch(prefix, { from });
  await watch.ready();
  watches.set(prefix, watch);
  void (async () => {
    for await (const { key } of watch) arrivals.push([key, Date.now()]);
  })();
}

/** Closes the crowd's watches, and resumes them after `pauseMs`, all at once. */
async function restart(pauseMs: number): Promise<void> {
  const stopped = [...watches].filter(([prefix]) => prefix !== 'live:');
  for (const [, watch] of stopped) watch.close();
  await delay(pauseMs);
  await Promise.all(stopped.map(([prefix, { token }]) => followWatch(prefix, token)));
  send('ready');
}

const follow = db === null ? followEvents : followWatch;
// The browser with the live watch is not one of the crowd, so it has a process of its own.
if (db !== null || count === '0') await follow('live:');
const prefixes = Array.from({ length: Number(count) }, (_, at) => `user:${at}:`).values();
await Promise.all(
  Array.from({ length: 64 }, async () => {
    for (const prefix of prefixes) await follow(prefix);
  }),
);
process.on('message', (pauseMs) => void restart(pauseMs as number)).on('disconnect', () => process.exit());
setInterval(() => send({ arrivals: arrivals.splice(0) }), 100);
send('ready');
