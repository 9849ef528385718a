/**
 * Compares the rate of gets through a gateway with that of a bare Fastify server, which returns the same bodies from
 * memory. The two take turns, and h2load makes the load. Needs a build, h2load and Linux.
 *
 *   node scripts/compare-http.mjs [PAIRS=5] [CONNECTIONS=256] [--mode routed|direct] [--nodes 3] [--seconds 4]
 */
import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs, promisify } from 'node:util';
import { connect } from '../dist/client/index.js';

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    mode: { type: 'string', default: 'routed' },
    nodes: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '4' },
  },
});
const [pairs = 5, connections = 256] = positionals.map(Number);
const ROOT = join(import.meta.dirname, '..');
const ENTRIES = Array.from({ length: 1_000 }, (_, at) => [`user:${at}`, { id: at, name: 'x'.repeat(80) }]);
const BARE_SERVER = `
  import { readFileSync } from 'node:fs';
  import { fastify } from 'fastify';
  const bodies = new Map(JSON.parse(readFileSync(process.argv[1])).map(([key, value]) => [key, Buffer.from(JSON.stringify(value))]));
  const app = fastify().get('/v1/keys/:key', (request, reply) => void reply.type('application/json').send(bodies.get(request.params.key)));
  console.log(JSON.stringify({ http: await app.listen({ host: '127.0.0.1', port: 0 }), pid: process.pid }));`;

const children = [];
const directory = mkdtempSync(join(tmpdir(), 'ringkeep-http-'));

/** Starts a Node.js program, and resolves with its first line of output. */
async function start(...args) {
  const child = spawn(process.execPath, args, { cwd: ROOT, stdio: ['ignore', 'pipe', 'inherit'] });
  children.push(child);
  for await (const line of createInterface(child.stdout)) return JSON.parse(line);
  throw new Error(`node ${args.join(' ')} has exited`);
}

function cpuUs(processes) {
  const ticksOf = ({ pid }) =>
    readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ').slice(11, 13);
  return processes.flatMap(ticksOf).reduce((sum, ticks) => sum + Number(ticks) * 10_000, 0);
}

/** Loads a server, and resolves with its rate and with the CPU time per get of the server and of the cluster. */
async function measure(server, cluster) {
  const file = join(directory, 'urls');
  writeFileSync(file, ENTRIES.map(([key]) => `${server.http}/v1/keys/${key}\n`).join(''));
  const before = [cpuUs([server]), cpuUs(cluster)];
  const args = ['--h1', '-c', `${connections}`, '-D', flags.seconds, '-i', file];
  const { stdout } = await promisify(execFile)('h2load', args);
  const gets = Number(/status codes: (\d+) 2xx, 0 3xx, 0 4xx, 0 5xx/.exec(stdout)?.[1]);
  if (!(gets > 0)) throw new Error(`gets have failed:\n${stdout}`);
  const [own, behind] = [cpuUs([server]), cpuUs(cluster)].map((us, at) => (us - before[at]) / gets);
  return { rate: gets / Number(flags.seconds), own, behind };
}

function summary(values, digits = 0) {
  const sorted = values.toSorted((a, b) => a - b).map((value) => value.toFixed(digits));
  return `${sorted[sorted.length >> 1]} (${sorted[0]} to ${sorted.at(-1)})`;
}

try {
  const up = await start(
    'bin/ringkeep.js',
    'up',
    '--json',
    '--ephemeral',
    '--port',
    '0',
    '--nodes',
    flags.nodes,
  );
  const gateway = await start(
    'bin/ringkeep.js',
    'gateway',
    '--json',
    '--url',
    up.url,
    '--listen',
    '127.0.0.1:0',
    '--mode',
    flags.mode,
    '--log-level=warn',
  );
  writeFileSync(join(directory, 'entries'), JSON.stringify(ENTRIES));
  const bare = await start('--input-type=module', '-e', BARE_SERVER, join(directory, 'entries'));
  const db = connect(up.url, { codec: 'json' });
  await db.putMany(ENTRIES);
  await db.close();
  const runs = [];
  // The first two pairs warm the servers up.
  for (let pair = -2; pair < pairs; pair++) {
    const run = {
      bare: await measure(bare, []),
      gateway: await measure(gateway, [...up.nodes, ...up.routers]),
    };
    if (pair >= 0) runs.push(run);
  }
  const column = (side, field) => summary(runs.map((run) => run[side][field]));
  console.log(`bare Fastify: ${column('bare', 'rate')} gets/s, ${column('bare', 'own')} µs each`);
  console.log(`gateway: ${column('gateway', 'rate')} gets/s, ${column('gateway', 'own')} µs each`);
  console.log(`the cluster behind it: ${column('gateway', 'behind')} µs each`);
  console.log(
    `ratio of the rates: ${summary(
      runs.map((run) => run.gateway.rate / run.bare.rate),
      2,
    )}`,
  );
} finally {
  for (const child of children) child.kill('SIGINT');
  rmSync(directory, { recursive: true });
}
