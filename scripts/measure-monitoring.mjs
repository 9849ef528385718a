/**
 * Usage: node scripts/measure-monitoring.mjs [--secure] [--rounds 5] [--seconds 10] [--partitions 1024]
 * Measures what an open page of the console costs a cluster of its own. It makes each page's requests through the
 * gateway, and compares the CPU time of the router and the nodes with the idle periods before and after. Needs Linux's /proc.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';

/** The stream of each page, and what it polls, with the interval in ms. docs/reference/http.md states the same. */
const PAGES = {
  overview: { stream: '/live', polls: { '/slow?limit=48': 5_000 } },
  cluster: { stream: '/live', polls: { '/status': 5_000, '/partitions': 5_000 } },
  'hot spots': { stream: '/live?partitionRates=true', polls: { '/hot?limit=16': 5_000 } },
};
/** Enough keys to fill every node's list of hot keys, and to give every partition a count. */
const KEYS = 4_000;
const TICKS_PER_SECOND = Number(execFileSync('getconf', ['CLK_TCK']));
const PROGRAM = join(import.meta.dirname, '../bin/ringkeep.js');

const { values: flags } = parseArgs({
  options: {
    secure: { type: 'boolean', default: false },
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '10' },
    partitions: { type: 'string', default: '1024' },
  },
});

/** Returns the user and system CPU time of the processes, in seconds. */
function cpuSeconds(pids) {
  const ticks = pids.flatMap((pid) =>
    readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ').slice(11, 13),
  );
  return ticks.reduce((sum, count) => sum + Number(count), 0) / TICKS_PER_SECOND;
}

/** Returns a function that sends a request to the cluster's gateway as an administrator, and resolves with the response. */
function gatewayOf({ url, http: gateway, certs }) {
  const run = (...args) =>
    execFileSync(process.execPath, [PROGRAM, ...args, '--url', url], { encoding: 'utf8' });
  const access = flags.secure && {
    ca: readFileSync(join(certs, 'ca.crt')),
    headers: { authorization: `Bearer ${run('token', 'create', 'admin').trim()}` },
  };
  return async (path, method = 'GET') => {
    const request = (flags.secure ? https : http).request(`${gateway}/v1${path}`, { method, ...access });
    const [response] = await once(request.end(), 'response');
    if (response.statusCode !== 200) throw new Error(`${path}: ${await text(response)}`);
    return response;
  };
}

/** Makes the requests of a page, or none, and resolves with the CPU use of the processes in percent of one core. */
async function measure(send, pids, page) {
  const [startedAt, before] = [performance.now(), cpuSeconds(pids)];
  const stream = page && (await send(page.stream)).resume();
  const polls = Object.entries(page?.polls ?? {}).map(async ([path, intervalMs]) => {
    for (let dueMs = 0; dueMs < flags.seconds * 1_000; dueMs += intervalMs) {
      await delay(Math.max(0, startedAt + dueMs - performance.now()));
      await text(await send(path));
    }
  });
  await Promise.all([...polls, delay(flags.seconds * 1_000)]);
  if (stream?.closed) throw new Error('the live stream has ended');
  stream?.destroy();
  return (100_000 * (cpuSeconds(pids) - before)) / (performance.now() - startedAt);
}

/** Waits until the controller has no more leaders to move. A node that starts late leads nothing at first. */
async function waitUntilBalanced(send) {
  for (let before = ''; ; await delay(5_000)) {
    const { health, nodes } = JSON.parse(await text(await send('/status')));
    const leads = nodes.map((node) => node.leads);
    if (health === 'healthy' && Math.min(...leads) > 0 && leads.join() === before) return;
    before = leads.join();
    console.error(`waiting for the leaders to settle: ${before}`);
  }
}

function summarize(values) {
  const sorted = values.toSorted((a, b) => a - b).map((value) => value.toFixed(1));
  return { median: sorted[sorted.length >> 1], all: sorted.join(' ') };
}

const upFlags = [
  '--ephemeral',
  '--json',
  '--port',
  '0',
  '--log-level',
  'error',
  '--partitions',
  flags.partitions,
];
const up = spawn(process.execPath, [PROGRAM, 'up', ...upFlags, ...(flags.secure ? ['--secure'] : [])], {
  stdio: ['ignore', 'pipe', 'inherit'],
});
try {
  const ready = JSON.parse((await once(createInterface({ input: up.stdout }), 'line'))[0]);
  const send = gatewayOf(ready);
  const pids = [...ready.routers, ...ready.nodes].map(({ pid }) => pid);
  await waitUntilBalanced(send);
  const fill = async (_, first) => {
    for (let key = first; key < KEYS; key += 50) await text(await send(`/counters/key${key}`, 'POST'));
  };
  await Promise.all(Array.from({ length: 50 }, fill));
  // The first periods let the cluster finish its work, and the processes load and compile the code of the calls.
  for (const page of Object.values(PAGES)) await measure(send, pids, page);
  const idle = [await measure(send, pids, null)];
  const costs = Object.fromEntries(Object.keys(PAGES).map((name) => [name, []]));
  for (let round = 0; round < flags.rounds; round += 1) {
    for (const [name, page] of Object.entries(PAGES)) {
      const use = await measure(send, pids, page);
      idle.push(await measure(send, pids, null));
      costs[name].push(use - (idle.at(-2) + idle.at(-1)) / 2);
      console.error(`${name}: ${use.toFixed(1)} %, then idle: ${idle.at(-1).toFixed(1)} %`);
    }
  }
  console.log('Percent of one core. The rows of the pages show the use above idle.');
  console.table(
    Object.fromEntries(Object.entries({ idle, ...costs }).map(([name, values]) => [name, summarize(values)])),
  );
} finally {
  up.kill('SIGINT');
}
