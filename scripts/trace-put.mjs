/**
 * Prints the files and functions that a warm, routed quorum put passes in the client, the router and three nodes, by V8's coverage.
 * A function counts if it ran at least once more for every second put than in as long a time without puts.
 *
 *   npm run build && node scripts/trace-put.mjs [BUILT_CHECKOUT]
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';

const PUTS = 500;
const PROBE = new URL('trace-put-probe.mjs', import.meta.url).href;
const checkout = resolve(process.argv[2] ?? join(import.meta.dirname, '..'));
const folder = mkdtempSync(join(tmpdir(), 'ringkeep-trace-'));
process.env.RINGKEEP_TRACE_FOLDER = folder;
process.env.RINGKEEP_UNBUNDLED = '1';

/** Returns the calls since the last time, summed over these processes, by file, name and place of the function. */
async function takeCalls(pids) {
  const calls = new Map();
  for (const pid of pids) process.kill(pid, 'SIGUSR2');
  for (const pid of pids) {
    const path = join(folder, `${pid}.json`);
    while (!existsSync(path) && process.kill(pid, 0)) await delay(5);
    for (const { url, functions } of JSON.parse(readFileSync(path, 'utf8'))) {
      const file = decodeURI(url).split(`${checkout}/dist/`)[1];
      for (const { functionName, ranges } of file === undefined ? [] : functions) {
        const key = [file.replace(/js$/, 'ts'), functionName, ranges[0].startOffset].join('\t');
        calls.set(key, (calls.get(key) ?? 0) + ranges[0].count);
      }
    }
    rmSync(path);
  }
  return calls;
}

/** Has a call open that nobody answers: a client's timer runs only while one is, and is no part of the way. */
async function waitInVain(ms) {
  const mute = createServer((socket) => socket.unref().on('error', () => {})).listen(0, '127.0.0.1');
  await once(mute, 'listening');
  const waiting = connect(`ringkeep://127.0.0.1:${mute.address().port}`);
  await waiting.get('key', { timeoutMs: Math.ceil(ms) }).catch(() => {});
  waiting.destroy();
  mute.close();
}

/** Returns the names of the functions that puts pass, by file. */
async function trace(db, pids) {
  const putAll = async (prefix) => {
    for (let at = 0; at < PUTS; at++) await db.put(`${prefix}-${at}`, 'x'.repeat(100), { ack: 'quorum' });
  };
  await putAll('warm');
  await takeCalls(pids);
  const began = performance.now();
  await putAll('key');
  const tookMs = performance.now() - began;
  const busy = await takeCalls(pids);
  await waitInVain(tookMs);
  const idle = await takeCalls(pids);
  const files = new Map();
  for (const [key, count] of busy) {
    // What ticks call is called often, and not exactly as often in both times.
    if (count - 1.5 * (idle.get(key) ?? 0) < PUTS / 2) continue;
    const [file, name] = key.split('\t');
    files.set(file, [...(files.get(file) ?? []), name]);
  }
  return files;
}

await import(PROBE);
const { connect } = await import(join(checkout, 'dist/client/index.js'));
const args = ['up', '--json', '--port', '0', '--data', join(folder, 'data')];
const up = spawn(process.execPath, [join(checkout, 'bin/ringkeep.js'), ...args], {
  stdio: ['ignore', 'pipe', 'inherit'],
  env: { ...process.env, NODE_OPTIONS: `--import ${PROBE}` },
});
const { url, nodes, routers } = JSON.parse((await once(createInterface(up.stdout), 'line'))[0]);
const db = connect(url, { mode: 'routed' });
try {
  const files = await trace(db, [process.pid, ...[...routers, ...nodes].map(({ pid }) => pid)]);
  for (const [file, names] of [...files].sort())
    console.log(`src/${file}: ${names.filter((name) => /^[#\w]/.test(name)).join(', ')}`);
  console.log(`${files.size} files`);
} finally {
  db.destroy();
  up.kill('SIGINT');
  await once(up, 'exit');
  rmSync(folder, { recursive: true });
}
