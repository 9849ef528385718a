/** Runs the commands of docs/operate/backup-copies.md, between directories and a real MinIO, while the service writes. */
import { mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { contentOf } from '../support/backup-command.ts';
import { openCluster } from '../support/cluster.ts';
import { followPage, ManualReader } from '../support/manual-examples.ts';
import { startMinio } from '../support/minio.ts';
import { requirePackages } from '../support/programs.ts';
import { soon } from '../support/wait.ts';

const POLLING = { timeout: 120_000, interval: 500 };

/** A user with rclone, whose remote `offsite` is a new MinIO. */
async function startReader(): Promise<ManualReader> {
  requirePackages('rclone');
  const minio = await startMinio();
  onTestFinished(() => minio.close());
  await minio.createBucket('acme-copies');
  const reader = new ManualReader({ '/mnt/backups': 'target' });
  Object.assign(reader.env, minio.env, {
    RINGKEEP_BACKUP_KEY: 'the key of the test backups',
    RCLONE_CONFIG_OFFSITE_TYPE: 's3',
    RCLONE_CONFIG_OFFSITE_PROVIDER: 'Minio',
    RCLONE_CONFIG_OFFSITE_ENDPOINT: minio.endpoint,
    RCLONE_CONFIG_OFFSITE_ACCESS_KEY_ID: minio.credentials.accessKeyId,
    RCLONE_CONFIG_OFFSITE_SECRET_ACCESS_KEY: minio.credentials.secretAccessKey,
  });
  return reader;
}

it('runs the examples of docs/operate/backup-copies.md', { timeout: 600_000 }, async () => {
  const reader = await startReader();
  const cluster = await openCluster({ nodes: 1, partitions: 2 });
  const db = cluster.connect();
  reader.env.RINGKEEP_URL = cluster.url;
  await db.putMany(Array.from({ length: 100 }, (_, at) => [`key${at}`, at]));
  const service = reader.start('ringkeep backup run --to target --archive-every 1s');
  await soon(() => expect(service.output()).toContain('backup_complete'), POLLING);
  const backupsIn = async (location: string): Promise<string[]> =>
    (await reader.json(`backup list --from ${location}`)).backups.map(({ id }: { id: string }) => id);
  const inS3 = 's3://acme-copies/ringkeep';
  let [names, copying, first] = ['', '', ''];

  await followPage('docs/operate/backup-copies.md', [
    { begins: 'from=', run: async (code) => (names = code) },
    {
      begins: 'set -e\numask',
      async run(code) {
        copying = code;
        // A backup is completed after each pass, and the copy must not have a manifest without its files.
        // Each begins in a later second, because the ids of one second have no order.
        const backUp = 'ringkeep put passes $((passes += 1)); sleep 1; ringkeep backup create --to target';
        await reader.shell(`${names}rclone() { command rclone "$@"; ${backUp}; }\n${code}`);
        const { status, stdout } = await reader.run(`backup list --from ${inS3} --json`);
        const { backups, problems } = JSON.parse(stdout);
        const [copied, made] = [backups.map(({ id }: { id: string }) => id), await backupsIn('target')];
        expect(copied).toEqual(made.slice(0, 2));
        // The last pass has copied the files that name a later backup.
        const file = expect.toBeOneOf(made.slice(2).map((id) => `backups/${id}`));
        expect([status, problems]).toEqual([3, [{ file, problem: 'is missing' }]]);
        await reader.ok(`backup restore --from ${inS3} --backup ${copied[1]} --overwrite --dry-run`);
        first = copied[0]!;
        rmSync(join(reader.home, 'target/backups', first));
        await reader.shell(names + code);
        expect(await backupsIn(inS3)).toEqual([first, ...(await backupsIn('target'))]);
      },
    },
    {
      begins: 'ringkeep backup prune',
      async run(code) {
        await reader.shell(names + code);
        expect(await backupsIn(inS3)).toContain(first);
      },
    },
    {
      begins: 'set -e\nringkeep backup list',
      async run(code) {
        mkdirSync(join(reader.home, 'unmounted'));
        await expect(reader.shell(`${names}from=unmounted\n${code}`)).rejects.toThrow('no Ringkeep backups');
        expect(await backupsIn(inS3)).toContain(first);
        await reader.shell(names + code);
        expect(await backupsIn(inS3)).toEqual(await backupsIn('target'));
      },
    },
    {
      begins: 'ringkeep backup verify',
      async run(code) {
        expect(await reader.shell(names + code)).toContain('All are intact');
        const back = 'from=offsite:acme-copies/ringkeep to=fetched copy=fetched\n';
        expect(await reader.shell(back + copying + code)).toContain('All are intact');
      },
    },
  ]);

  await service.end('SIGTERM');
  const fetched = join(reader.home, 'fetched');
  for (const name of readdirSync(fetched, { recursive: true, encoding: 'utf8' }))
    expect(statSync(join(fetched, name)).mode & 0o077, name).toBe(0);
  const other = await openCluster({ nodes: 1, partitions: 3 });
  await reader.ok(`backup restore --from fetched --url ${other.url} --yes`);
  expect(await contentOf(other.connect())).toEqual(await contentOf(db));
});
