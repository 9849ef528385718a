/** Errors of nodes and routers name their file or address and their cause, and missing directories are created. */
import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { NodeDisk } from '../../src/disk/node-disk.ts';
import { InProcessCluster } from '../support/in-process-cluster.ts';
import { SecureCluster } from '../support/secure-cluster.ts';
import { soon } from '../support/wait.ts';

async function messageOf(start: Promise<unknown>): Promise<string> {
  return start.then(
    () => 'it has started',
    (error: Error) => error.message,
  );
}

describe.each(['node', 'router'])('a %s that cannot start', (kind) => {
  const start = (site: InProcessCluster, options: object) =>
    messageOf(kind === 'node' ? site.startNodes([], ['n1'], options) : site.router('r1', options));

  it('names a data directory that cannot be created', async () => {
    const site = new InProcessCluster();
    writeFileSync(join(site.directory, 'file'), '');
    const dataDirectory = join(site.directory, 'file', 'data');
    expect(await start(site, { dataDirectory })).toContain(`${dataDirectory}: ENOTDIR`);
  });

  it('names a data directory that is in use', async () => {
    const site = new InProcessCluster();
    const options = { dataDirectory: join(site.directory, 'a', 'b', 'c'), listen: '127.0.0.1:0' };
    expect(await start(site, options)).toBe('it has started');
    const message = await start(site, options);
    expect(message).toMatch(/^DIRECTORY_IN_USE/);
    expect(message).toContain(options.dataDirectory);
  });

  it.each(['listen', 'httpListen'])('names the address of %s that is in use', async (option) => {
    const site = new InProcessCluster();
    const { address } = await site.router('other');
    expect(await start(site, { [option]: address })).toContain(`${address} is in use`);
  });

  it('names a missing certificate', async () => {
    const site = new InProcessCluster();
    const message = await start(site, { security: { certs: site.directory } });
    expect(message).toContain(`${join(site.directory, 'ca.crt')} cannot be read: ENOENT`);
  });
});

it('names a directory that has other files, belongs to another node, or is damaged', async () => {
  const site = new InProcessCluster();
  const dataDirectory = join(site.directory, 'n1');
  const start = (id: string, options = { dataDirectory }) => messageOf(site.startNodes([], [id], options));
  await site.startNodes([], ['n1']);
  await site.kill('n1');
  expect(await start('n2')).toContain(`belongs to node n1, not n2 (in ${dataDirectory})`);
  expect(await start('n2', { dataDirectory: site.directory })).toContain(`(in ${site.directory})`);
  for (const name of ['FORMAT', 'FORMAT.copy']) appendFileSync(join(dataDirectory, name), 'damage');
  const message = await start('n1');
  expect(message).toContain('FORMAT does not match its checksum');
  expect(message).toContain(dataDirectory);
});

it('names the file of a failed call on a file descriptor', () => {
  const { directory } = new InProcessCluster();
  const disk = new NodeDisk(directory);
  mkdirSync(join(directory, 'folder'));
  expect(() => disk.readSync('folder')).toThrow(join(directory, 'folder'));
  const file = disk.openSync('segment', true);
  file.closeSync();
  expect(() => file.sizeSync()).toThrow(`EBADF: bad file descriptor, fstat '${join(directory, 'segment')}'`);
});

it('names a router or node that cannot be reached, but not one that has shut down', async () => {
  const [crashed, stopped] = [new InProcessCluster(), new InProcessCluster()];
  for (const site of [stopped, crashed]) {
    const router = await site.router('r1', { initialNodes: 2, replicationFactor: 2 });
    await site.router('r2', { topology: site.url('r1') });
    await site.startNodes(['r1'], ['n1', 'n2']);
    await site.waitUntilSettled('r2');
    await soon(() => expect(site.logged('peer_link_up')).toHaveLength(2));
    await (site === stopped ? router.stop(0) : router.kill());
    await (site === stopped ? site.nodes.get('n2')!.stop(0) : site.kill('n2'));
  }
  const reason = expect.stringContaining('ECONNREFUSED');
  const warning = { level: 'warn', router: crashed.address('r1'), reason };
  await soon(() => {
    expect(crashed.logged('router_unreachable')).toMatchObject([warning, warning]);
    expect(crashed.logged('peer_unreachable')).toMatchObject([
      {
        by: 'n1',
        peer: 'n2',
        address: crashed.address('n2'),
        reason,
        directory: join(crashed.directory, 'n1'),
      },
    ]);
  });
  expect(stopped.lines.filter(({ level }) => level !== 'info')).toEqual([]);
});

describe('the audit log', () => {
  it('gets its directory, also inside a new data directory', async () => {
    const site = await SecureCluster.prepare();
    const security = (id: string) => ({
      certs: site.certs,
      auditLog: join(site.directory, id, 'a', 'b', 'audit'),
    });
    await site.router('r1', { security: security('r1'), initialNodes: 1, replicationFactor: 1 });
    await site.startNodes(['r1'], ['n1'], { security: security('n1') });
    await site.waitUntilSettled('r1');
    await site.user('ada');
    expect(readFileSync(security('r1').auditLog, 'utf8')).toContain('ada');
    expect(existsSync(join(site.directory, 'n1', 'a', 'b'))).toBe(true);
  });

  it('is reported at startup if it cannot be written', async () => {
    const site = await SecureCluster.prepare();
    const file = join(site.certs, 'ca.crt', 'logs', 'audit');
    await site.router('r1', { security: { certs: site.certs, auditLog: file } });
    expect(site.logged('audit_not_written')).toMatchObject([
      { file, reason: expect.stringContaining('ENOTDIR') },
    ]);
  });
});
