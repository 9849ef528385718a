/** `ringkeep certs`, as a user types it. */
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ShellUser } from '../support/shell-user.ts';

it('creates, lists and renews certificates, and replaces no key unless asked to', async () => {
  const user = new ShellUser();
  const keyOf = (name: string) => readFileSync(join(user.home, `certs/${name}.key`), 'utf8');
  expect(await user.refused('certs node n1')).toContain('ringkeep certs init');
  expect(await user.ok('certs init')).toContain('ca.key');
  expect(await user.refused('certs init')).toContain('already contains a CA');
  expect(await user.refused('certs node n1 --host a:7401')).toContain('omit the port');
  expect(await user.ok('certs node n1 --host db.example.com --host fd00::1 --days 5')).toContain(
    'Copy ca.crt, node-n1.crt and node-n1.key',
  );
  const key = keyOf('node-n1');
  expect(await user.refused('certs node n1')).toContain('--force');
  expect(await user.ok('certs list')).toMatch(
    /expires within 5 days +db.example.com fd00::1 n1 localhost 127.0.0.1 ::1\n/,
  );
  expect((await user.json('certs renew --within-days 30')).renewed).toMatchObject([
    { file: 'certs/node-n1.crt' },
  ]);
  expect(await user.ok('certs list')).not.toContain('expires within');
  expect(keyOf('node-n1')).toBe(key);
  await user.ok('certs node n1 --force');
  expect(keyOf('node-n1')).not.toBe(key);

  await user.ok('certs init --dir other');
  copyFileSync(join(user.home, 'other/user-admin.crt'), join(user.home, 'certs/user-admin.crt'));
  expect(await user.ok('certs list')).toMatch(/user-admin.crt .* not signed by ca.crt/);
});

it('warns of certificates that would also be valid for an etcd with the same CA', async () => {
  const user = new ShellUser();
  const warningOf = async (call: string) => /warning: .*/s.exec((await user.run(call)).stderr)?.[0];
  await user.ok('certs init');
  for (const call of ['certs router r1', 'certs etcd e1', 'certs node n1', 'certs user ada'])
    expect(await warningOf(call), call).toBeUndefined();
  expect(await warningOf('certs user root')).toContain('as its user root');
  expect(await warningOf('certs user r1')).toContain('as its user r1');
  expect(await warningOf('certs etcd e2')).toContain('Give etcd a CA of its own');
});

it('names a damaged file in the list, instead of blaming the other files', async () => {
  const user = new ShellUser();
  await user.ok('certs init');
  const ca = readFileSync(join(user.home, 'certs/ca.crt'), 'utf8');
  user.write('certs/ca.crt', ca + ca.slice(0, 200));
  const list = await user.ok('certs list');
  expect(list).toMatch(/ca.crt .* is damaged: PEM block 2/);
  expect(list).not.toContain('not signed');
  expect(await user.refused('certs node n1')).toContain('ca.crt is damaged');
});
