/** `ringkeep doctor` against real directories, ports and clusters. */
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../lab/chaos/cluster/ports.ts';
import { TEST_FILE_PREFIX } from '../../src/disk/disk.ts';
import { startCluster } from '../../src/testing/index.ts';
import { PROGRAM, runProgram } from '../support/command.ts';
import { doctor } from '../support/doctor.ts';
import { InProcessCluster } from '../support/in-process-cluster.ts';
import { HTTP } from '../support/secure-cluster.ts';

const isLinux = process.platform === 'linux';

it.runIf(isLinux)(
  'finds tmpfs under a directory that does not exist yet, and leaves nothing behind',
  async () => {
    const directory = mkdtempSync('/dev/shm/ringkeep-test-');
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const { status, lines } = await doctor('--host', '--data', join(directory, 'a', 'b'));
    expect(lines).toMatch(/^error file_system: .*does not exist yet, is on tmpfs/m);
    expect([status, readdirSync(directory)]).toEqual([1, []]);
  },
);

it.runIf(isLinux)('finds a low limit on open files', async () => {
  const args = ['-c', 'ulimit -n 900 && exec "$@"', 'sh', process.execPath, PROGRAM, 'doctor', '--host'];
  const { status, stdout } = await runProgram('sh', args);
  expect(stdout).toMatch(/^error +open_files .* is 900, .*\n +Set LimitNOFILE/m);
  expect(status).toBe(1);
});

it('distinguishes free ports, those of Ringkeep and those of other programs, beside a running node', async () => {
  const site = new InProcessCluster();
  await site.router('r1', { ...HTTP, replicationFactor: 1 });
  await site.startNodes(['r1'], ['n1']);
  const other = createServer((_, response) => response.end('hello')).listen(0, '127.0.0.1');
  onTestFinished(() => void other.close().closeAllConnections());
  await once(other, 'listening');
  const [busy, free] = [
    `127.0.0.1:${(other.address() as AddressInfo).port}`,
    `127.0.0.1:${await freePort()}`,
  ];
  const addresses = [busy, free, site.address('n1'), site.routers.get('r1')!.httpAddress!];
  const data = join(site.directory, 'n1');
  const { status, lines } = await doctor(
    ...['--host', '--data', data, '--data', join(data, 'FORMAT')],
    ...addresses.flatMap((address) => ['--listen', address]),
  );
  expect(lines).toContain(`error port: ${busy} is in use by another program`);
  expect(lines).toContain(`ok port: ${free} is free`);
  expect(lines).toMatch(/^ok port: .*\(a node\).*\nok port: .*\(metrics\)/m);
  expect(lines).toMatch(/^(ok|warning) fsync: An fsync in .* takes \d/m);
  expect(lines).toMatch(/^error directory: .*FORMAT is not a directory/m);
  expect([status, readdirSync(data).filter((name) => name.startsWith(TEST_FILE_PREFIX))]).toEqual([1, []]);
});

it('passes a healthy cluster with warnings, and fails it once its clock is ahead', async () => {
  const cluster = await startCluster();
  onTestFinished(() => cluster.close());
  const before = await doctor('--url', cluster.url);
  expect(before.lines).toMatch(/^warning backup: The cluster knows of no backup/m);
  expect(before.status).toBe(0);
  await cluster.advance(3_600_000);
  const after = await doctor('--url', cluster.url);
  expect(after.lines).toMatch(/^error clock: The clock of n1 is 60 minutes ahead of the clock of router/m);
  expect(after.status).toBe(1);
});

it('reports a cluster that does not answer as a finding', async () => {
  expect(await doctor('--url', `ringkeep://127.0.0.1:${await freePort()}`)).toEqual({
    status: 1,
    lines: expect.stringMatching(/^error connection: No router answers: .*ECONNREFUSED.*Check the URL/),
  });
});

it('refuses flags that do not belong together', async () => {
  await expect(doctor('--data', '.')).rejects.toThrow('need --host');
  await expect(doctor('--host', '--url', 'ringkeep://127.0.0.1:1')).rejects.toThrow('neither --url');
  await expect(doctor('--host', '--listen', '7400')).rejects.toThrow('HOST:PORT');
});
