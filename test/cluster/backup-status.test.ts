/** Tests a cluster's status of the backups that are reported to it. */
import { Command } from 'commander';
import { expect, it, onTestFinished, vi } from 'vitest';
import { backupsText } from '../../src/cli/admin/format-backups.ts';
import { addForgetCommand } from '../../src/cli/backup/forget.ts';
import { InProcessCluster } from '../support/in-process-cluster.ts';
import { soon } from '../support/wait.ts';

const HOUR = 3_600_000;

it('shows the age and the lag of a backup through any router, after a restart, and until it is forgotten', async () => {
  const site = new InProcessCluster();
  const http = { httpListen: '127.0.0.1:0' };
  const { address } = await site.router('r1');
  await site.startNodes(['r1']);
  await site.waitUntilSettled('r1');
  await site.router('r2', { topology: site.url('r1') });
  const { admin } = site.client('r2');
  await soon(async () => expect(await admin.status()).toMatchObject({ health: 'healthy', backups: [] }));
  expect(backupsText([])).toMatch(/^No backups/);

  const now = Date.now();
  await admin.reportBackup({ target: 'aaaaaaaa', location: '/old\u001b[2J', lastBackupAt: now - 240 * HOUR });
  expect(await admin.health()).toEqual({ health: 'healthy', problems: [] });
  const service = { everyMs: HOUR, archivedUntil: now - HOUR / 6, problem: 'the bucket is full' };
  await admin.reportBackup({
    target: 'bbbbbbbb',
    location: 's3://bucket/x',
    lastBackupAt: now - 3 * HOUR,
    service,
  });
  const { health, problems, backups } = await admin.status();
  expect([health, ...problems.map(({ message }) => message)]).toEqual([
    'degraded',
    'The archive in s3://bucket/x is 10 minutes behind. Its service says: the bucket is full',
    'The last backup in s3://bucket/x is 3 hours old, although one is due every 60 minutes. Its service says: the bucket is full',
  ]);
  expect(backupsText(backups)).toMatch(
    /3 hours ago +10 minutes behind: the bucket is full\n\/old\\u\{1b\}\[2J .* 10 days ago +no service/,
  );
  await soon(async () =>
    expect((await site.status('r2')).topology!.archives).toEqual({ targets: ['bbbbbbbb'] }),
  );

  await site.kill('r1');
  const { httpAddress } = await site.router('r1', { ...http, listen: address });
  const metrics = async (): Promise<string> => (await fetch(`http://${httpAddress}/metrics`)).text();
  await soon(async () =>
    expect(await metrics()).toMatch(/^ringkeep_router_backup_age_seconds\{.*\} 108\d\d/m),
  );
  expect(await metrics()).toMatch(/^ringkeep_router_backup_overdue_seconds\{.*target="bbbbbbbb".*\} 18\d\d/m);
  await soon(() => admin.reportBackup({ target: 'bbbbbbbb', location: 's3://bucket/x', service }));
  expect(await metrics()).toMatch(/^ringkeep_router_archive_lag_seconds\{.*\} 6\d\d/m);

  const output = vi.spyOn(process.stdout, 'write').mockImplementation((_text, done) => {
    if (typeof done === 'function') (done as () => void)();
    return true;
  });
  onTestFinished(() => output.mockRestore());
  const forget = (location: string): Promise<unknown> => {
    const backup = new Command();
    addForgetCommand(backup);
    return backup.parseAsync(['forget', location, '--url', site.url('r2')], { from: 'user' });
  };
  await forget('s3://bucket/x/');
  expect(output.mock.calls.join()).toContain('has forgotten s3://bucket/x.');
  await expect(forget('s3://bucket/x')).rejects.toThrow('knows no backup target');
  await soon(async () =>
    expect(await admin.status()).toMatchObject({ health: 'healthy', backups: [{ target: 'aaaaaaaa' }] }),
  );
  await soon(async () => expect((await site.status('r2')).topology!.archives).toEqual({ targets: [] }));
});
