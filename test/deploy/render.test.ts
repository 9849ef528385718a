/** `ringkeep deploy init` and `render`: the description's mistakes, the rendered folders, and rendering again. */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { buildProgram } from '../../src/cli/main.ts';
import { parseServer } from './command-line.ts';
import { deploy, edit, filesIn, HOSTS, init, path, read, render, useDeployment } from './deployment.ts';

useDeployment();

describe('deploy init', () => {
  it('keeps an existing description', async () => {
    await init();
    await expect(init()).rejects.toThrow('already exists');
  });

  it.each([
    [['db1', 'db2', 'db3'], 'write NAME=ADDRESS@ZONE'],
    [HOSTS.slice(0, 2), 'too few zones (2)'],
    [[...HOSTS, 'db4=$(reboot)@a'], 'address cannot be "$(reboot)"'],
  ])('refuses %j and writes nothing', async (hosts, message) => {
    await expect(init(hosts)).rejects.toThrow(message);
    expect(readdirSync(path('.'))).toEqual([]);
  });
});

describe('a description', () => {
  it("passes a host's memory on to its nodes alone", async () => {
    await init();
    edit('zone: c', 'zone: c, memory: 4GiB');
    await render();
    const units = ['db1/units/ringkeep-node', 'db3/units/ringkeep-router', 'db3/units/ringkeep-node'];
    const hasFlag = units.map((unit) => read(`hosts/${unit}.service`).includes('--memory 4GiB'));
    expect(hasFlag).toEqual([false, false, true]);
  });

  it.each([
    ['partitions: 24', 'partitions: 24\nreplicas: 3', 6, '"replicas" is not a setting'],
    ['partitions: 24', 'partitions: many', 5, 'a number from 1 to 4096'],
    ['db3:', 'db2:', 11, 'already on line 10'],
    ['db3:', '"db 3;x":', 11, 'cannot be named'],
    ['10.0.0.2', '10.0.0.256', 10, 'address cannot be'],
    ['10.0.0.2', '10.0.0.2:7400', 10, 'without a port'],
    ['10.0.0.2', '127.0.0.1', 10, 'other machines reach'],
    ['10.0.0.2', '10.0.0.1', 10, 'has the address of db1'],
    ['zone: c', 'zone: "%h"', 11, 'zone cannot be'],
    ['zone: c', 'zone: b', 8, 'too few zones'],
    ['zone: c, ', '', 11, 'db3 has no "zone"'],
    ['etcd, backup', 'etcd, bakup', 9, 'one of node, router'],
    [
      '  db3:',
      '  db4: { address: 10.0.0.4, zone: d, roles: [etcd] }\n  db3:',
      12,
      '4 hosts have the role etcd',
    ],
    ['name: prod', 'name: prod\nports:\n  node: 7400', 4, 'same port as router'],
    ['to: /mnt/backups', 'to: s3://db/x', 15, 'no valid bucket name'],
    ['to: /mnt/backups', 'to: /tmp/backups', 15, 'temporary directories'],
    ['  db2', '\tdb2', 10, 'use spaces'],
  ])('with %j changed to %j is refused with its line', async (old, text, line, message) => {
    await init();
    edit(old, text);
    const error = await render().catch((thrown: Error) => thrown);
    expect(error.message).toContain(`ringkeep.yaml:${line}: `);
    expect(error.message).toContain(message);
    expect(readdirSync(path('.'))).toEqual(['ringkeep.yaml']);
  });

  it('means the same with a byte order mark, CRLF or UTF-16', async () => {
    await init();
    await render();
    const text = `\ufeff${read('ringkeep.yaml').replaceAll('\n', '\r\n')}`;
    for (const encoding of ['utf8', 'utf16le'] as const) {
      writeFileSync(path('ringkeep.yaml'), text, encoding);
      expect((await render()).hosts).toEqual([]);
    }
  });
});

describe('deploy render', () => {
  it('gives each key to one host, the keys of the CAs and of the admin to none, and no key to git', async () => {
    await init();
    await render();
    const rendered = Object.entries({ ...filesIn('hosts'), ...filesIn('monitoring') });
    for (const [name, key] of Object.entries(filesIn('private', /\.key$/))) {
      const copies = rendered.filter(([, text]) => text.includes(key.trim())).map(([copy]) => copy);
      expect(copies, name).toHaveLength(/\/(ca|user-admin)\.key$/.test(name) ? 0 : 1);
      for (const file of [name, ...copies]) expect(statSync(path(file)).mode & 0o077).toBe(0);
      const owner = /db\d/.exec(name)?.[0];
      if (owner !== undefined) expect(copies[0]).toContain(`hosts/${owner}/`);
    }
    expect(read('hosts/db1/etcd/ca.crt')).not.toBe(read('hosts/db1/node/ca.crt'));
    execFileSync('git', ['init', '--quiet'], { cwd: path('.') });
    const visible = execFileSync('git', ['ls-files', '--others', '--exclude-standard'], { cwd: path('.') });
    expect(String(visible)).toBe('config.json\nringkeep.yaml\n');
  });

  it('writes command lines and scripts that parse, for IPv4, IPv6 and DNS names', async () => {
    await init(['db1=10.0.0.1@a', 'db2=[fd00::2]@no', 'db3=db3.example.com@01']);
    const { url } = await render();
    expect(url).toBe('ringkeeps://10.0.0.1:7400,[fd00::2]:7400,db3.example.com:7400');
    const units = Object.values(filesIn('hosts', /(node|router|gateway|backup)\.service$/));
    expect(units).toHaveLength(10);
    for (const unit of units) {
      const line = /^ExecStart=\/usr\/bin\/env ringkeep (.*)/m.exec(unit.replace(/\\\n +/g, ''))![1]!;
      const args = line.replace(/\$\{RINGKEEP_URL\}/, url).split(' ');
      expect(unit.includes('\nEnvironment=RINGKEEP_EXPECT_BACKUPS=true\n')).toBe(args[0] === 'router');
      if (args[0] !== 'backup') {
        expect(['a', 'no', '01']).toContain((await parseServer(args)).zone);
        continue;
      }
      const argv = ['node', 'ringkeep', ...args];
      const program = await buildProgram(argv, () => {});
      const run = program.commands[0]!.commands.find((one) => one.name() === 'run')!.action(() => {});
      await program.parseAsync(argv);
      expect(run.opts()).toMatchObject({ to: '/mnt/backups' });
    }
    for (const script of Object.keys(filesIn('hosts', /\.sh$/))) execFileSync('sh', ['-n', path(script)]);
    expect((await render()).hosts).toEqual([]);
  });

  it('changes no byte when the description is the same', async () => {
    await init();
    await render();
    const before = filesIn('.');
    expect(await render()).toMatchObject({ isNew: false, hosts: [], retired: [] });
    expect(filesIn('.')).toEqual(before);
  });

  it('saves a context without selecting it, and keeps one of another cluster', async () => {
    await init();
    const { url } = await render();
    expect(JSON.parse(read('config.json'))).toMatchObject({ current: null, contexts: { prod: { url } } });
    const other = JSON.stringify({ contexts: { prod: { url: 'ringkeep://10.9.9.9:7400' } } });
    writeFileSync(path('config.json'), other);
    expect((await render()).context).toBeNull();
    expect(read('config.json')).toBe(other);
  });

  it('keeps all keys when an address changes and when it renews', async () => {
    await init();
    await render();
    const keys = filesIn('.', /\.key$/);
    edit('10.0.0.1', '10.0.0.11');
    const moved = await render();
    expect(moved.hosts.map(({ name }: { name: string }) => name)).toEqual(['db2', 'db3', 'db1']);
    const certificate = read('hosts/db1/node/node-db1.crt');
    expect(new X509Certificate(certificate).subjectAltName).toBe('IP Address:10.0.0.11');
    const renewed = await render('--renew');
    expect(renewed.hosts).toMatchObject([{ restart: [] }, { restart: [] }, { restart: [] }]);
    expect(read('hosts/db1/node/node-db1.crt')).not.toBe(certificate);
    expect(filesIn('.', /\.key$/)).toEqual(keys);
  });

  it('gives a user whose certificate was deleted a new key', async () => {
    await init();
    await render();
    const key = read('private/certs/user-admin.key');
    rmSync(path('private/certs/user-admin.crt'));
    await render();
    expect(read('private/certs/user-admin.key')).not.toBe(key);
  });

  it('adds a node without touching the other hosts', async () => {
    await init();
    await render();
    edit('  db3:', '  db4: { address: 10.0.0.4, zone: a, roles: [node] }\n  db3:');
    expect((await render()).hosts).toMatchObject([{ name: 'db4', isNew: true, start: ['ringkeep-node'] }]);
    expect(read('hosts/db4/units/ringkeep-node.service')).toContain('--join');
    expect(read('monitoring/targets.yaml')).toContain('10.0.0.4:9401');
  });

  it('replaces a host without restarting a node or an etcd member, and says how to retire the old one', async () => {
    await init();
    await render();
    edit('db3: { address: 10.0.0.3', 'db4: { address: 10.0.0.4');
    const { stdout } = await deploy('render');
    expect(stdout).toMatch(/db2: restarts ringkeep-etcd-setup, ringkeep-router\n {2}db4 \(new\)/);
    expect(stdout).toMatch(
      /drain db3 .*forget db3 .*forget db3-router .*revoke \S+retired\/db3\/node-db3\.crt/s,
    );
    expect(existsSync(path('hosts/db3'))).toBe(false);
    expect(filesIn('.', /db3.*\.key$/)).toEqual({});
    expect(read('hosts/db4/units/ringkeep-etcd.service')).toContain('join.sh');
    expect(await render()).toMatchObject({
      hosts: [],
      warnings: [expect.stringContaining('retired/db3/node-db3.crt')],
    });
    rmSync(path('private/retired/db3'), { recursive: true });
    expect((await render()).warnings).toEqual([]);
    edit('db4:', 'db3:');
    await expect(render()).rejects.toThrow('ringkeep.yaml:11: db3 was removed from the cluster');
  });

  it.each([
    ['partitions: 24', 'partitions: 48', ':5: the number of partitions cannot change'],
    [/db2(.*\n {2})db3/, 'db4$1db5', ':8: etcd would lose its quorum'],
  ])('refuses to change %s, unless the cluster is new', async (old, text, message) => {
    await init();
    await render();
    edit(old, text);
    const before = filesIn('.');
    await expect(render()).rejects.toThrow(message);
    expect(filesIn('.')).toEqual(before);
    expect(await render('--new-cluster')).toMatchObject({ isNew: true });
    expect(read('private/backup.key')).toBe(before['private/backup.key']);
  });

  it('does not replace a lost CA, or write into a folder of the user', async () => {
    await init();
    mkdirSync(path('hosts'));
    writeFileSync(path('hosts/inventory'), '');
    await expect(render()).rejects.toThrow('hosts has other files');
    rmSync(path('hosts/inventory'));
    await render();
    rmSync(path('private/certs'), { recursive: true });
    await expect(render()).rejects.toThrow('ca.key is missing');
  });
});

describe('the rendered scripts', () => {
  /** Runs `sh hosts/push.sh` with an `ssh` that only prints its destination, and returns the output. */
  function push(args: string[], env: NodeJS.ProcessEnv = {}): string {
    writeFileSync(path('ssh'), '#!/bin/sh\ncat >/dev/null\necho "$1"\n', { mode: 0o755 });
    return execFileSync('sh', ['hosts/push.sh', ...args], {
      cwd: path('.'),
      env: { PATH: `${path('.')}:${process.env.PATH}`, ...env },
      encoding: 'utf8',
      stdio: 'pipe',
    });
  }

  it('get exactly the variables that ShellCheck knows from the example settings', async () => {
    const namesIn = (...texts: string[]) => new Set(texts.join('\n').match(/^\w+(?==)/gm));
    const rendered: string[] = [];
    const renderSettings = async (...flags: string[]) => {
      await render(...flags);
      rendered.push(...Object.values(filesIn('hosts', /settings\.sh$/)));
    };
    await init();
    await renderSettings();
    edit('db3: { address: 10.0.0.3', 'db4: { address: 10.0.0.4');
    await renderSettings();
    edit('to: /mnt/backups', 'to: /mnt/new\n  restoreFrom: /mnt/backups');
    edit(/^hosts:/m, 'encryption: { keyCommand: print-keys }\nhosts:');
    await renderSettings('--new-cluster');
    const example = new URL('../../deploy/scripts/settings.example.sh', import.meta.url);
    expect(namesIn(...rendered)).toEqual(namesIn(readFileSync(example, 'utf8')));
  });

  it('push to all hosts in order, or to the named ones, and refuse an unknown host', async () => {
    await init(['db1=10.0.0.1@a', 'db2=[fd00::2]@b', 'db3=db3.example.com@c']);
    await render();
    expect(push([])).toBe('root@10.0.0.1\nroot@fd00::2\nroot@db3.example.com\n');
    expect(push(['db3', '--restart'], { RINGKEEP_SSH_USER: 'ada' })).toBe('ada@db3.example.com\n');
    expect(() => push(['db'])).toThrow('db is not a host or an option: the hosts are db1, db2, db3');
  });

  it('push their own hosts when CDPATH leads to another folder of that name', async () => {
    await init();
    await render();
    mkdirSync(path('staging/hosts'), { recursive: true });
    expect(push(['db1'], { CDPATH: path('staging') })).toBe('root@10.0.0.1\n');
  });
});

describe('a description with restoreFrom', () => {
  const restoreFrom = (from: string) => edit('to: /mnt/backups', `to: /mnt/new\n  restoreFrom: ${from}`);

  it('is refused if the new cluster would write to the old target, or if the cluster is not new', async () => {
    await init();
    await render();
    restoreFrom('/mnt/new/');
    await expect(render('--new-cluster')).rejects.toThrow(
      ':15: /mnt/new has the backups of the lost cluster',
    );
    edit('/mnt/new/', '/mnt/backups');
    await expect(render()).rejects.toThrow(':14: restoreFrom is for a new cluster');
  });

  it('needs the old key, and nothing else of the lost cluster', async () => {
    await init();
    restoreFrom('/mnt/backups');
    await expect(render()).rejects.toThrow('a new key cannot read /mnt/backups');
    expect(readdirSync(path('.'))).toEqual(['ringkeep.yaml']);
    mkdirSync(path('private'));
    writeFileSync(path('private/backup.key'), 'the key of the lost cluster\n');
    expect((await render()).warnings).toEqual([expect.stringContaining('no backups are taken')]);
    expect(read('hosts/db1/backup/backup.key')).toBe('the key of the lost cluster\n');
    expect(existsSync(path('hosts/db2/backup'))).toBe(false);
  });

  it("keeps the lost cluster's machines and etcd members out, and restarts nothing when it is removed", async () => {
    const identities = () => [
      /^identity=.*/m.exec(read('hosts/db2/settings.sh'))![0],
      /--initial-cluster-token=\S+/.exec(read('hosts/db2/units/ringkeep-etcd.service'))![0],
    ];
    await init();
    await render();
    const lost = identities();
    restoreFrom('/mnt/backups');
    expect((await render('--new-cluster')).hosts[0].start).not.toContain('ringkeep-backup');
    const restored = identities();
    expect(restored.filter((identity) => lost.includes(identity))).toEqual([]);
    edit('\n  restoreFrom: /mnt/backups', '');
    expect((await render()).hosts).toMatchObject([{ name: 'db1', start: ['ringkeep-backup'], restart: [] }]);
    expect(identities()).toEqual(restored);
  });

  it('passes the credentials for S3 to commands that only read, without expanding them', async () => {
    await init();
    await render();
    restoreFrom('s3://bucket/old');
    await render('--new-cluster');
    writeFileSync(
      path('private/backup.env'),
      '# A=1\r\nAWS_REGION = "eu west"\r\nAWS_SECRET_ACCESS_KEY=a$b&c=',
    );
    await render();
    const script = read('hosts/db1/backup/old-target.sh').replaceAll('/etc/ringkeep', path('hosts/db1'));
    const echo = 'echo "$* $RINGKEEP_BACKUP $AWS_REGION $AWS_SECRET_ACCESS_KEY"';
    writeFileSync(path('ringkeep'), `#!/bin/sh\n${echo}\n`, { mode: 0o755 });
    const options = {
      env: { PATH: `${path('.')}:${process.env.PATH}` },
      encoding: 'utf8',
      stdio: 'pipe',
    } as const;
    const run = (command: string) => execFileSync('sh', ['-c', script, 'sh', command], options);
    expect(run('verify')).toBe('backup verify s3://bucket/old eu west a$b&c=\n');
    expect(() => run('prune')).toThrow('name a command that only reads');
  });
});
