/**
 * `supervisor.mjs COMMAND` runs a shell command with a temporary directory of its own. It stops the command when its own standard
 * input closes, which also happens if the runner is killed. Exits with 1 unless the command succeeded and left no process behind.
 * INVARIANT: only the command's process group, and processes that inherited its mark, get signals. None of them outlives this one.
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

/** The time in which watchdogs and the Docker engine clean up by themselves. */
const GRACE_MS = 5_000;
const POLL_MS = 50;
/** The name is unique, rather than the value, so that a nested run keeps the mark of the outer one. */
const MARK = `TEST_RUN_${randomBytes(8).toString('hex')}`;

// The name is short, because the paths of sockets have a limit. Some tests switch to another user.
const directory = mkdtempSync(join(tmpdir(), 'rk-'));
chmodSync(directory, 0o1777);
const child = spawn(process.argv[2], {
  shell: true,
  detached: true,
  stdio: ['ignore', 'inherit', 'inherit'],
  env: { ...process.env, [MARK]: '1', TMPDIR: directory },
});

function readProcessFile(pid, name) {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'latin1');
  } catch {
    return '';
  }
}

function send(pid, signal) {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}

/** Returns the command's processes. Without /proc, only its group is known. */
function findProcesses() {
  if (process.platform !== 'linux') return send(-child.pid, 0) ? [-child.pid] : [];
  return readdirSync('/proc')
    .map(Number)
    .filter((pid) => {
      const [state, , group] = readProcessFile(pid, 'stat').split(') ').at(-1).split(' ');
      return (
        state !== 'Z' && (Number(group) === child.pid || readProcessFile(pid, 'environ').includes(`${MARK}=`))
      );
    });
}

/** Sends a signal until no process is left or the grace period is over. Returns the remaining processes. */
async function signalUntilGone(signal) {
  for (const until = performance.now() + GRACE_MS; ; await delay(POLL_MS)) {
    const left = findProcesses();
    if (left.length === 0 || performance.now() > until) return left;
    for (const pid of left) send(pid, signal);
  }
}

const stopped = Promise.race([once(process.stdin.resume(), 'close'), once(process, 'SIGTERM')]);
const [status] = await Promise.race([once(child, 'exit'), stopped.then(() => ['stopped'])]);
if (status === 'stopped') for (const pid of findProcesses()) send(pid, 'SIGTERM');
const left = await signalUntilGone(0);
for (const pid of left)
  console.log(
    `Killing a process that was left behind: ${pid} ${readProcessFile(pid, 'cmdline').replaceAll('\0', ' ').split('\n')[0]}`,
  );
await signalUntilGone('SIGKILL');

const isWanted = (status !== 0 && status !== 'stopped') || process.env.RINGKEEP_KEEP_TEST_DATA !== undefined;
if (isWanted && readdirSync(directory).length > 0)
  console.log(`The temporary files are kept in ${directory}`);
else rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
process.exit(status === 0 && left.length === 0 ? 0 : 1);
