/** The built `ringkeep backup` against a real MinIO, behind a proxy that injects faults. */
import { DeleteObjectCommand, ListObjectsV2Command } from '@aws-sdk/client-s3';
import { expect, it, onTestFinished } from 'vitest';
import { contentOf } from '../support/backup-command.ts';
import { openCluster } from '../support/cluster.ts';
import { type HttpFault, s3Error, startHttpFaultProxy } from '../support/http-fault-proxy.ts';
import { startMinio } from '../support/minio.ts';
import { ShellUser } from '../support/shell-user.ts';

const KEY = 'an encryption key for this test';
const WRONG_SECRET = 'a-wrong-secret-access-key';

it('backs up, verifies, restores and prunes through faults, and prints no secret', async () => {
  const minio = await startMinio();
  onTestFinished(() => minio.close());
  const proxy = await startHttpFaultProxy(minio.endpoint);
  onTestFinished(() => proxy.close());
  const Bucket = await minio.createBucket();
  const location = `s3://${Bucket}/ringkeep`;
  const cluster = await openCluster({ nodes: 1, partitions: 2 });
  const db = cluster.connect();
  await db.putMany(Array.from({ length: 200 }, (_, at) => [`key${at}`, at]));
  const content = await contentOf(db);
  const user = new ShellUser();
  Object.assign(user.env, minio.env, {
    AWS_ENDPOINT_URL: proxy.endpoint,
    RINGKEEP_URL: cluster.url,
    RINGKEEP_BACKUP: location,
    RINGKEEP_BACKUP_KEY: KEY,
  });
  const printed: string[] = [];
  const run = async (call: string, status: number, env: NodeJS.ProcessEnv = {}): Promise<string> => {
    const result = await user.run(call, { env });
    printed.push(result.stderr + result.stdout);
    expect(result.status, printed.at(-1)).toBe(status);
    return printed.at(-1)!;
  };
  const faults: HttpFault[] = [s3Error(503, 'SlowDown'), { kind: 'cut-request' }, { kind: 'lose-response' }];

  proxy.inject([...faults, { kind: 'damage-request' }], /^PUT .*\/data\//);
  expect(await run('backup create', 0)).toMatch(/retrying: .*Stored the full backup/s);
  proxy.inject([...faults, { kind: 'cut-body' }, { kind: 'slow-body', pauseMs: 20 }], /^GET .*\/data\//);
  expect(await run('backup verify', 0)).toMatch(/retrying: .*All are intact/s);
  await db.clear('');
  proxy.inject([{ kind: 'stall-body' }, { kind: 'cut-body' }], /^GET .*\.rows/);
  expect(await run('backup restore --yes --s3-timeout 2s', 0)).toMatch(/retrying: .*Restored 200 keys/s);
  expect(await contentOf(db)).toEqual(content);
  expect(JSON.parse(await run('backup prune --keep 1h --json', 0))).toMatchObject({ removedFiles: 0 });
  expect(await run('status', 0)).toContain(location);

  const { Contents } = await minio.client.send(new ListObjectsV2Command({ Bucket }));
  const { Key } = Contents!.find((object) => object.Key!.endsWith('.rows'))!;
  await minio.client.send(new DeleteObjectCommand({ Bucket, Key }));
  expect(await run('backup restore --yes --clean', 1)).toContain(
    `${Key!.replace('ringkeep/', '')} is missing`,
  );
  expect(await contentOf(db)).toEqual(content);

  const { secretAccessKey } = minio.credentials;
  expect(await run('backup run --log-level trace', 1, { AWS_SECRET_ACCESS_KEY: WRONG_SECRET })).toMatch(
    /^error: /,
  );
  expect(await run(`backup list --from s3://id:${secretAccessKey}@${Bucket}`, 1)).toContain(
    'must not contain credentials',
  );
  for (const secret of [secretAccessKey, WRONG_SECRET, KEY]) expect(printed.join('\n')).not.toContain(secret);
});
