/**
 * Tests how local processes are matched to those that a cluster reports, and that no other process is
 * signalled.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import { expect, it, onTestFinished } from 'vitest';
import { eventually } from './eventually.ts';
import {
  findProcess,
  isLocalAddress,
  isRingkeep,
  isSameProcess,
  parseListenerInodes,
  parseStartTicks,
  readProcess,
  readProcessState,
  signalIfSame,
} from './local-process.ts';
import { ResumeWatchdog } from './watchdog.ts';

const LINUX = process.platform === 'linux';

/** A process that listens, with a command line of ours to choose. Resolves with its port. */
async function listener(...args: string[]): Promise<{ child: ChildProcess; pid: number; port: number }> {
  const program = `const server = require('node:net').createServer().listen(0, '127.0.0.1', () => console.log(server.address().port));`;
  const child = spawn(process.execPath, ['-e', program, '--', ...args], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const [chunk] = (await once(child.stdout!, 'data')) as [Buffer];
  return { child, pid: child.pid!, port: Number(chunk.toString()) };
}

it.each([
  [['node', '/opt/bin/ringkeep.js', 'node', '--id', 'n1', '--data', 'd'], 'node', 'n1', true],
  [['node', '--heap', '/opt/.bin/ringkeep', 'node', '--data', 'd', '--id=n1'], 'node', 'n1', true],
  [['node', '/opt/bin/ringkeep.js', 'node', '--id', 'n10'], 'node', 'n1', false],
  [['node', '/opt/bin/ringkeep.js', 'node', '--id', 'n1', '--id', 'n2'], 'node', 'n1', false],
  [['node', '/opt/bin/ringkeep.js', 'node'], 'node', 'n1', false],
  [['node', '/opt/bin/ringkeep.js', 'router', '--id', 'n1'], 'node', 'n1', false],
  [['node', '/opt/bin/ringkeep.js', 'up', 'node', '--id', 'n1'], 'node', 'n1', false],
  [['vim', '/opt/bin/ringkeep.js.bak', 'node', '--id', 'n1'], 'node', 'n1', false],
  [['node', '/opt/bin/ringkeep.js', 'router', '--data', 'd'], 'router', 'r-7f', true],
  [['node', '/opt/bin/ringkeep.js', 'router', '--id', 'r2'], 'router', 'r1', false],
  [['sleep', '100'], 'router', 'r1', false],
  [[], 'node', 'n1', false],
] as const)('%j as %s %s: %s', (args, kind, id, expected) => {
  expect(isRingkeep(args, kind, id)).toBe(expected);
});

it('reads the start time of a process regardless of its name', () => {
  const after = Array.from({ length: 30 }, (_, at) => (at === 19 ? '8393891' : 'S')).join(' ');
  expect(parseStartTicks(`7 (node) ${after}`)).toBe(8_393_891);
  expect(parseStartTicks(`7 (a) R 1 (b)) ${after}`)).toBe(8_393_891);
  expect(parseStartTicks('')).toBeNull();
});

it('finds the sockets that listen on a port, and no others', () => {
  const table = [
    '  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode',
    '   0: 0100007F:1CE8 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0',
    '   1: 0100007F:1CE8 0100007F:C350 01 00000000:00000000 00:00000000 00000000     0        0 4712 1 0',
    '   2: 0100007F:1CE9 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4713 1 0',
  ].join('\n');
  expect(parseListenerInodes(table, 7_400)).toEqual(['4711']);
});

it('knows the addresses of this machine', async () => {
  expect(await isLocalAddress('127.0.0.1:1')).toBe(true);
  expect(await isLocalAddress('[::1]:1')).toBe(true);
  // Of a range for documents.
  expect(await isLocalAddress('192.0.2.1:1')).toBe(false);
  expect(await isLocalAddress('no-such-host.invalid:1')).toBe(false);
  for (const own of Object.values(networkInterfaces()).flatMap((each) => each ?? []))
    if (own.family === 'IPv4') expect(await isLocalAddress(`${own.address}:1`), hostname()).toBe(true);
});

it.runIf(LINUX)('identifies a process as the reported one only if all its properties match', async () => {
  const { pid, port } = await listener('/opt/bin/ringkeep.js', 'node', '--id', 'n1');
  const told = { kind: 'node', id: 'n1', pid, addresses: [`127.0.0.1:${port}`] } as const;
  expect(await findProcess(told)).toEqual({ process: readProcess(pid) });

  const missing = async (more: Partial<Parameters<typeof findProcess>[0]>): Promise<string> => {
    const found = await findProcess({ ...told, ...more });
    return 'notFoundReason' in found ? found.notFoundReason : 'found';
  };
  expect(await missing({ addresses: [`192.0.2.1:${port}`] })).toBe('n1 is on another machine');
  expect(await missing({ id: 'n2' })).toContain('not a local `ringkeep node` with that id');
  expect(await missing({ kind: 'router' })).toContain('not a local `ringkeep router`');
  expect(await missing({ pid: process.pid })).toContain('not a local `ringkeep node`');
  expect(await missing({ pid: 0 })).toContain('not a local `ringkeep node`');
  // A port of another program.
  const other = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void other.close());
  await once(other, 'listening');
  const { port: foreign } = other.address() as { port: number };
  expect(await missing({ addresses: [`127.0.0.1:${foreign}`] })).toContain('does not listen');
});

it.runIf(LINUX)('signals a process only while its pid has not been reused', async () => {
  const { child, pid } = await listener('/opt/bin/ringkeep.js', 'node', '--id', 'n1');
  const found = readProcess(pid)!;
  // As if the pid had been given to another process since.
  for (const other of [
    { ...found, startTicks: found.startTicks + 1 },
    { ...found, commandLine: 'node\0/opt/bin/ringkeep.js\0node\0--id\0n2\0' },
  ]) {
    expect(isSameProcess(other)).toBe(false);
    expect(signalIfSame(other, 'SIGSTOP')).toBe(false);
    expect(readProcessState(other)).toBe('');
  }
  expect(readProcessState(found)).not.toBe('T');
  expect(signalIfSame(found, 'SIGSTOP')).toBe(true);
  await eventually('a stopped process', (say) =>
    readProcessState(found) === 'T' ? true : say(readProcessState(found)),
  );
  expect(signalIfSame(found, 'SIGCONT')).toBe(true);
  const gone = once(child, 'exit');
  expect(signalIfSame(found, 'SIGKILL')).toBe(true);
  await gone;
  expect(isSameProcess(found)).toBe(false);
  expect(signalIfSame(found, 'SIGKILL')).toBe(false);
});

it.runIf(LINUX)(
  'a guard resumes stopped processes when it is released, and leaves other pids alone',
  async () => {
    const stopped = readProcess((await listener('first')).pid)!;
    const reused = readProcess((await listener('second')).pid)!;
    const guard = new ResumeWatchdog();
    await guard.watch(stopped);
    // The process that was meant had this pid before.
    await guard.watch({ ...reused, startTicks: reused.startTicks - 1 });
    for (const each of [stopped, reused]) {
      expect(signalIfSame(each, 'SIGSTOP')).toBe(true);
      await eventually('a stopped process', (say) =>
        readProcessState(each) === 'T' ? true : say(readProcessState(each)),
      );
    }
    guard.release();
    await eventually('a continued process', (say) => (readProcessState(stopped) === 'T' ? say('T') : true));
    expect(readProcessState(stopped)).not.toBe('');
    expect(readProcessState(reused)).toBe('T');
  },
);

it.runIf(LINUX)('no process can be stopped after the guard has exited', async () => {
  const found = readProcess((await listener('first')).pid)!;
  const guard = new ResumeWatchdog();
  await guard.watch(found);
  guard.release();
  await expect(guard.watch(found)).rejects.toThrow('the watchdog that must resume it does not respond');
});
