/** `ringkeep certs`, as a user types it. */
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ShellUser } from '../support/shell-user.ts';

it('makes, lists and renews certificates, and replaces no key unasked', async () => {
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
