/** The chart's restore: the drill of docs/operate/total-loss.md, and a restore from a volume that meets setbacks. */
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { IJob } from 'kubernetes-models/batch/v1/Job';
import { expect, it, onTestFinished } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { applyDiff, commandsOf, followPage } from '../support/manual-examples.ts';
import { startMinio } from '../support/minio.ts';
import { soon } from '../support/wait.ts';
import { startKubernetes } from './reader.ts';

const KEY = 'the key of the test backups';
const POLLING = { timeout: 240_000, interval: 1_000 };
const RELEASE = 'db deploy/helm/ringkeep -n ringkeep --set image=ringkeep:1 --set zones={a,b,c}';
const RESTORE_JOB = '-l app.kubernetes.io/name=ringkeep-restore';
const AWAIT_RESTORE = `kubectl -n ringkeep wait --for=condition=Complete job ${RESTORE_JOB} --timeout=4m`;
const DEPLOY_BLOCKS = [
  ' hosts:',
  ' backup:',
  'ringkeep deploy',
  '-  restoreFrom',
  'ringkeep deploy',
  'for file',
];

it('restores a release as docs/operate/total-loss.md says', { timeout: 1_200_000 }, async () => {
  const minio = await startMinio();
  onTestFinished(() => minio.close());
  await minio.createBucket('acme-backups');
  const aws: Record<string, string> = JSON.parse(JSON.stringify({ ...minio.env, AWS_REGION: 'us-east-1' }));
  let { plane, kubelet, reader } = await startKubernetes();
  const read = (name: string): string => readFileSync(join(reader.home, name), 'utf8');
  const backups = async () => JSON.parse(await kubelet.exec('backup', 'backup list --json')).backups;
  await plane.createNamespace('ringkeep');
  await plane.createSecret('ringkeep', 'aws', aws);
  await plane.createSecret('ringkeep', 'backup-key', { 'backup.key': KEY });
  const backup = 'backup.enabled=true,backup.to=s3://acme-backups/ringkeep,backup.keySecret=backup-key';
  await plane.run(
    `helm install ${RELEASE} --set ${backup},backup.envSecret=aws,partitions=6,gateway.enabled=false`,
  );
  await soon(async () => expect(await backups()).toHaveLength(1), POLLING);
  for (const args of ['put colour blue', 'put size large', 'user add shop --role admin --no-password'])
    await kubelet.exec('router-a-0', args);
  const token = await kubelet.exec('router-a-0', 'token create shop');
  await kubelet.exec('backup', 'backup create');

  await followPage('docs/operate/total-loss.md', [
    ...DEPLOY_BLOCKS.map((begins) => ({ begins, runBy: 'test/netns/total-loss.test.ts' })),
    {
      begins: 'helm get values',
      async run(code) {
        await reader.shell(code);
        const kept = ['values.yaml', 'backup.key'].map((name) => [name, read(name)] as const);
        await kubelet.stop();
        await plane.stop();
        ({ plane, kubelet, reader } = await startKubernetes());
        for (const [name, text] of kept) reader.write(name, text);
        const lines = Object.entries(aws).map(([name, value]) => `${name}=${value}\n`);
        reader.write('aws.env', lines.join(''));
        await plane.createNamespace('shop');
      },
    },
    { begins: 'kubectl create namespace', run: (code) => reader.shell(code) },
    {
      begins: '-  to: s3',
      run: async (diff) => reader.write('values.yaml', applyDiff(read('values.yaml'), diff)),
    },
    { begins: 'restore:', run: async (code) => reader.write('restore.yaml', code) },
    {
      begins: 'helm install',
      async run(code) {
        await reader.shell(code);
        expect(kubelet.describe()).toContain('Restored 2 keys');
        await soon(async () => expect(await backups()).toMatchObject([{ keys: 2 }]), POLLING);
      },
    },
    {
      begins: 'helm upgrade',
      async run(code) {
        const mounts = { '/etc/ringkeep/certs': join(plane.directory, 'ringkeep/router-a-0/ringkeep-certs') };
        for (const command of commandsOf(code))
          if (command.endsWith('--check'))
            await soon(async () => expect(await reader.shell(command)).toBeDefined(), POLLING);
          else await reader.shell(command, mounts);
      },
    },
  ]);

  reader.write('shop.token', token);
  const asShop = `--url ringkeeps://${kubelet.addressOf('router-a')}:7400 --tls-ca ca.crt --token-file shop.token`;
  expect(await reader.ok(`scan ${asShop}`)).toMatch(/blue.*large/s);

  // Even a cluster that has become empty again is not restored twice.
  await reader.ok(`del colour size ${asShop}`);
  await plane.run('helm rollback db 1 -n ringkeep');
  await plane.run(AWAIT_RESTORE);
  await reader.shell(
    'helm upgrade db deploy/helm/ringkeep -n ringkeep --reuse-values --set restore.until=2027-01-31T14:05:00Z',
  );
  await plane.run(AWAIT_RESTORE);
  expect(kubelet.describe()).toContain('was already restored');
  expect(await reader.ok(`scan --keys ${asShop}`)).toBe('');
});

it('restores a moment from a volume after a wrong key and an eviction, and never into a cluster with other keys', {
  timeout: 1_200_000,
}, async () => {
  const { plane, kubelet, reader } = await startKubernetes();
  const old = await openCluster({ nodes: 1, partitions: 2 });
  const db = old.connect();
  await db.putMany(Array.from({ length: 600 }, (_, at) => [`key${at}`, 'x'.repeat(1_000)]));
  mkdirSync(kubelet.volumeOf('old'), { recursive: true });
  const create = () =>
    reader.json(`backup create --to ${kubelet.volumeOf('old')}/target --url ${old.url}`, {
      env: { RINGKEEP_BACKUP_KEY: KEY },
    });
  const { time } = await create();
  await db.clear('key');
  await create();
  await plane.createNamespace('ringkeep');
  await plane.createSecret('ringkeep', 'old-key', { 'backup.key': KEY });
  await plane.createSecret('ringkeep', 'new-key', { 'backup.key': 'the key of the new backups' });
  const release = [
    `${RELEASE} --set partitions=3,tls.enabled=false,gateway.enabled=false,upgrade.enabled=false`,
    '--set backup.enabled=true,backup.existingClaim=new,backup.keySecret=new-key',
    `--set restore.existingClaim=old,restore.until=${time},restore.extraArgs={--rate=16KiB}`,
  ].join(' ');
  const count = async () => Number(await kubelet.exec('router-a-0', 'scan --count'));

  await plane.run(`helm install ${release}`);
  await soon(() => expect(kubelet.describe()).toContain('encrypted with another key'), POLLING);
  await plane.run(`helm upgrade ${release} --set restore.keySecret=old-key`);
  await soon(async () => expect(await count()).toBeGreaterThan(0), POLLING);
  await plane.run(`kubectl -n ringkeep delete pod ${RESTORE_JOB}`);
  await soon(() => expect(kubelet.describe()).toContain('Continuing the interrupted restore'), POLLING);
  expect(kubelet.describe()).not.toContain('--- backup');
  await plane.run(AWAIT_RESTORE);
  expect(await count()).toBe(600);
  const backups = async () => JSON.parse(await kubelet.exec('backup', 'backup list --json')).backups;
  await soon(async () => expect(await backups()).toMatchObject([{ keys: 600 }]), POLLING);

  // The record now looks as if the Job had given up, and the operator had continued without it.
  await kubelet.exec('router-a-0', 'del key0');
  await plane.call('PATCH', '/api/v1/namespaces/ringkeep/configmaps/restore', { data: { finishedAt: null } });
  await plane.run(`helm upgrade ${release} --set restore.keySecret=old-key,restore.extraArgs=null`);
  await soon(() => expect(kubelet.describe()).toContain('because the cluster has keys'), POLLING);
  expect(await plane.list<IJob>('ringkeep', 'jobs', 'apis/batch/v1')).toHaveLength(1);
  expect(await count()).toBe(599);
});
