/** Runs every example of docs/operate/security.md, docs/operate/tls.md and docs/operate/users.md, and checks its effect. */
import { copyFileSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../../lab/chaos/cluster/ports.ts';
import { type CertificateRole, certificateFiles } from '../../src/disk/certificate-files.ts';
import { TestEtcd } from '../support/etcd.ts';
import { commandsOf, followPage, ManualReader } from '../support/manual-examples.ts';
import { outcomeOf, SecureCluster } from '../support/secure-cluster.ts';
import { soon } from '../support/wait.ts';

const freeAddress = async (): Promise<string> => `127.0.0.1:${await freePort()}`;

it('fails for a block that it does not know, and runs nothing that names another machine or a system path', async () => {
  await expect(followPage('docs/operate/security.md', [])).rejects.toThrow(
    'the examples of docs/operate/security.md',
  );
  const reader = new ManualReader({ '10.0.0.1': '127.0.0.1' });
  expect(await reader.shell('echo 10.0.0.1')).toBe('127.0.0.1\n');
  expect(() => reader.shell('echo 10.0.0.12')).toThrow('10.0.0.12 needs a replacement');
  expect(() => reader.shell('echo /var/lib/ringkeep')).toThrow('/var/lib/ringkeep needs a replacement');
});

it('runs the examples of docs/operate/security.md', async () => {
  const reader = new ManualReader();
  await followPage('docs/operate/security.md', [
    {
      begins: 'ringkeep up --secure',
      async run(code) {
        // Other tests may use the default ports.
        onTestFinished(async () => void (await reader.run('down')));
        const output = await reader.shell(code, { '--secure': '--secure --port 0 --background' });
        const url = /ringkeeps:\S+/.exec(output)![0];
        expect(await reader.json(`whoami --url ${url}`)).toMatchObject({ user: 'admin', by: 'certificate' });
      },
    },
    {
      begins: '{"time":',
      async run(code) {
        const cluster = await SecureCluster.start();
        const ada = cluster.client('r1', await cluster.user('ada'));
        await cluster.accessCommand({ order: 'addRole', name: 'shop' });
        await cluster.accessCommand({ order: 'grantRole', name: 'ada', role: 'shop' });
        await outcomeOf(ada.keyspace('bank').put('k', 1));
        for (const shown of code
          .trim()
          .split('\n')
          .map((line) => JSON.parse(line))) {
          const line = await cluster.waitForAuditLine(
            'r1',
            (one) => one.event === shown.event && JSON.stringify(one.change) === JSON.stringify(shown.change),
          );
          expect(line).toEqual({ ...shown, time: expect.any(String), host: '127.0.0.1' });
        }
      },
    },
    {
      begins: 'cryptsetup luksFormat',
      cannotRun: 'It erases a block device, and needs root and the dm-crypt driver.',
    },
  ]);
});

it('runs the examples of docs/operate/tls.md', async () => {
  const router = await freeAddress();
  const reader = new ManualReader({
    '10.0.0.9:7400': router,
    ...Object.fromEntries(['10.0.0.9', '10.0.0.1', '10.0.1.5'].map((host) => [host, '127.0.0.1'])),
  });
  const path = (name: string): string => join(reader.home, name);
  /** Makes the folders of a machine, with the three files that the page says to copy there. */
  const machine = (folder: string, role: CertificateRole, name: string) => {
    mkdirSync(path(folder));
    for (const file of Object.values(certificateFiles('', role, name)))
      copyFileSync(path(`certs/${file}`), path(`${folder}/${file}`));
    return { '/etc/ringkeep': path(folder), '/var/lib/ringkeep': path(`${folder}/data`) };
  };
  const asAda = 'whoami --context ada';
  await followPage('docs/operate/tls.md', [
    {
      begins: 'ringkeep certs init --dir certs',
      async run(code) {
        await reader.shell(code);
        for (const n1 of ['n2', 'n3']) await reader.shell(commandsOf(code).at(-1)!, { n1 });
      },
    },
    {
      begins: '# on 10.0.0.9',
      async run(code) {
        const [startRouter, startNode, ...others] = commandsOf(code);
        expect(others).toEqual([]);
        reader.start(startRouter!, machine('r1', 'router', 'r1'));
        for (const n1 of ['n1', 'n2', 'n3'])
          reader.start(startNode!, { ...machine(n1, 'node', n1), n1, '10.0.0.1:7401': await freeAddress() });
        await reader.ok(`context set prod --url ringkeeps://${router} --certs certs`);
        await reader.ok('context use prod');
        await soon(() => reader.ok('put k v'));
      },
    },
    {
      begins: 'ringkeep status --url',
      async run(code) {
        // This reader has no context, so only the token can authenticate it.
        const other = new ManualReader({ '10.0.0.9:7400': router });
        other.write('token.txt', await reader.ok('token create admin'));
        other.write('ca.crt', readFileSync(path('certs/ca.crt')));
        await soon(async () => expect(await other.shell(code)).toContain('n3'));
      },
    },
    {
      begins: 'ringkeep certs init --dir etcd-certs',
      async run(code) {
        const commands = commandsOf(code);
        await reader.shell(commands.slice(0, -1).join('\n'));
        const etcd = await TestEtcd.start({
          members: 1,
          secure: certificateFiles(path('etcd-certs'), 'etcd', 'e1'),
        });
        onTestFinished(() => etcd.stop());
        const address = await freeAddress();
        reader.start(commands.at(-1)!, {
          ...machine('r1-with-etcd', 'router', 'r1'),
          '10.0.0.9:7400': address,
          '10.0.1.5:2379': etcd.members[0]!.address,
        });
        await soon(async () => expect(await etcd.ctl('get', '--prefix', '')).toContain(address));
      },
    },
    {
      begins: 'ringkeep certs renew',
      async run(code) {
        const before = readFileSync(path('certs/user-admin.crt'), 'utf8');
        await reader.shell(code);
        expect(readFileSync(path('certs/user-admin.crt'), 'utf8')).not.toBe(before);
        await reader.ok('whoami');
      },
    },
    {
      begins: 'ringkeep certs revoke',
      async run(code) {
        await reader.ok('certs user ada');
        await reader.ok('user add ada --no-password');
        await reader.ok(`context set ada --url ringkeeps://${router} --certs certs --user ada`);
        await reader.ok(asAda);
        expect(await reader.shell(code)).toMatch(/user ada .* lost laptop/);
        expect(await reader.refused(asAda)).toContain('has been revoked');
        const warningOf = async (file: string) =>
          /warning: .*/.exec((await reader.run(`certs revoke ${file}`)).stderr)?.[0];
        expect(await warningOf('certs/user-ada.crt')).toBeUndefined();
        expect(await reader.refused('certs revoke etcd-certs/router-r1.crt')).toContain(
          "not signed by this cluster's CA",
        );
      },
    },
    {
      begins: 'ringkeep certs user ada',
      async run(code) {
        await reader.shell(code);
        expect(await reader.json(asAda)).toMatchObject({ user: 'ada' });
      },
    },
  ]);
});

it('runs the examples of docs/operate/users.md', async () => {
  const cluster = await SecureCluster.start();
  const reader = new ManualReader({ '10.0.0.9:7400': cluster.address('r1') });
  symlinkSync(cluster.certs, join(reader.home, 'certs'));
  const password = 'correct horse';
  const ada = cluster.client('r1', { username: 'ada', password });
  const shop = ada.keyspace('shop');
  /** Runs a block, and checks that ada's calls are allowed only after it. */
  const allows =
    (...calls: (() => Promise<unknown>)[]) =>
    async (code: string) => {
      for (const call of calls) expect(await outcomeOf(call())).toMatch(/^PERMISSION_DENIED/);
      await reader.shell(code);
      for (const call of calls) await call();
    };
  let token = '';
  await followPage('docs/operate/users.md', [
    {
      begins: 'ringkeep context set prod',
      async run(code) {
        token = /rk_[\w-]+/.exec(await reader.terminal(code, [password, password]))![0];
        await shop.put('cart:1', 'apples');
      },
    },
    {
      begins: "ringkeep role allow shop read,write --keyspace shop --prefix '@lock:",
      run: allows(
        ...['ada/report', 'ada/{order:7}'].map(
          (name) => () => shop.lock(name).then((lock) => lock.release()),
        ),
      ),
    },
    {
      begins: "ringkeep role allow shop read,write --keyspace shop --prefix '@transaction:",
      run: allows(() =>
        shop.transaction(async (tx) => tx.put('cart:2', 'pears'), { idempotencyKey: 'ada/1' }),
      ),
    },
    { begins: 'ringkeep role add billing', run: allows(() => ada.queue('invoices').send({ order: 7 })) },
    {
      begins: 'import { readFileSync }',
      async run(code) {
        reader.write('ca.crt', cluster.ca);
        const use = "console.log(await db.keyspace('shop').get('cart:1'));\nawait db.close();";
        expect(
          await reader.javascript(code + use, { '/run/secrets/token': reader.write('token', token) }),
        ).toBe('apples\n');
      },
    },
    {
      begins: 'ringkeep rate set',
      async run(code) {
        await reader.shell(code);
        expect((await cluster.accessCommand({ order: 'show' })).rates).toEqual([
          { of: 'user', name: 'ada', requests: 500, bytes: 0 },
          { of: 'keyspace', name: 'files', requests: 0, bytes: 10 * 2 ** 20 },
        ]);
      },
    },
  ]);
});
