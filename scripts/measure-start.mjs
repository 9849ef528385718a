/**
 * Usage: node scripts/measure-start.mjs [ROUNDS] [BUILT_FOLDER]
 * Times short commands beside `node -e 0`, in turns, against a cluster of its own. Prints medians of wall and CPU time, as bash tells them.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

const [rounds = 31, folder = join(import.meta.dirname, '..')] = process.argv.slice(2);
const program = join(folder, 'bin/ringkeep.js');
const CALLS = [
  { name: 'node -e 0', args: ['-e', '0'] },
  { name: '--version', args: [program, '--version'] },
  { name: 'put', args: [program, 'put', 'a', '1'] },
  { name: 'get', args: [program, 'get', 'a'] },
  { name: 'get, no code cache', args: [program, 'get', 'a'], env: { NODE_DISABLE_COMPILE_CACHE: '1' } },
  { name: 'status', args: [program, 'status'] },
];

function time({ args, env }, url) {
  const { status, stderr } = spawnSync(
    'bash',
    ['--norc', '-c', 'time "$@"', 'bash', process.execPath, ...args],
    {
      // Nothing is inherited: NODE_EXTRA_CA_CERTS, for one, slows every start of Node, which flatters the ratios.
      env: { PATH: process.env.PATH, TIMEFORMAT: '%3R %3U %3S', RINGKEEP_URL: url, ...env },
      encoding: 'utf8',
    },
  );
  if (status !== 0) throw new Error(stderr);
  const [wall, user, system] = stderr.split(' ').map((seconds) => Math.round(1000 * seconds));
  return { wall, cpu: user + system };
}

const up = spawn(
  process.execPath,
  [program, 'up', '--ephemeral', '--json', '--port', '0', '--log-level', 'error'],
  {
    stdio: ['ignore', 'pipe', 'inherit'],
  },
);
try {
  const [line] = await once(createInterface({ input: up.stdout }), 'line');
  const { url } = JSON.parse(line);
  const times = Array.from({ length: Number(rounds) }, () => CALLS.map((call) => time(call, url)));
  const median = (at, kind) => times.map((round) => round[at][kind]).sort((a, b) => a - b)[times.length >> 1];
  const cell = (at, kind) => `${median(at, kind)} ms, ${(median(at, kind) / median(0, kind)).toFixed(2)}x`;
  console.table(
    Object.fromEntries(CALLS.map(({ name }, at) => [name, { wall: cell(at, 'wall'), CPU: cell(at, 'cpu') }])),
  );
} finally {
  up.kill('SIGINT');
}
