/** Follows the drill of docs/operate/total-loss.md for `deploy`: loses three hosts and the operator's machine, and restores onto new ones. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFailed, onTestFinished } from 'vitest';
import { Namespaces } from '../../lab/chaos/os/namespaces.ts';
import { applyDiff, commandsOf, followPage } from '../support/manual-examples.ts';
import { requireFault, requirePackages } from '../support/programs.ts';
import { soon } from '../support/wait.ts';
import { Hosts } from './hosts.ts';

const OLD = ['10.0.0.1', '10.0.0.2', '10.0.0.3'] as const;
const NEW = ['10.0.0.11', '10.0.0.12', '10.0.0.13'] as const;
const PASSWORD = 'the password of the administrator';
const HELM_BLOCKS = ['helm get', 'kubectl create', '-  to: s3', 'restore:', 'helm install', 'helm upgrade'];

const CREATE_KEY = '(umask 077 && mkdir -p private && openssl rand -hex 32 >private/master.keys)';
const ENCRYPT = `${CREATE_KEY}; echo 'encryption: { keyFile: private/master.keys }' >>ringkeep.yaml`;

const POLLING = { timeout: 180_000, interval: 2_000 };

/** Sets a cluster up as docs/operate/production.md does, and waits until its target has an application's data and token. */
async function runOldCluster(hosts: Hosts, isEncrypted: boolean): Promise<void> {
  await hosts.sh(`ringkeep deploy init db1=${OLD[0]}@a db2=${OLD[1]}@b db3=${OLD[2]}@c --backup-to /mnt/backups
    ${isEncrypted ? ENCRYPT : ''}
    ringkeep deploy render; sh hosts/push.sh; ringkeep context use prod`);
  await soon(() => hosts.sh('ringkeep put colour blue --keyspace shop'), POLLING);
  await hosts.sh(`ringkeep role add shop; ringkeep role allow shop read,write --keyspace shop
    ringkeep user add shop --role shop --no-password; ringkeep token create shop > shop.token
    echo '${PASSWORD}' | ringkeep user password admin --password-file -; cp private/certs/ca.crt shop-ca.crt`);
  const target = `--from "$TEST_HOSTS/${OLD[0]}/mnt/backups" --key-file private/backup.key`;
  await soon(() => hosts.sh(`ringkeep backup verify ${target} | grep -q 'All are intact'`), POLLING);
  await hosts.sh('ringkeep put size large --keyspace shop');
  // A new service reads the users at once.
  await hosts.on(OLD[0], 'systemctl restart ringkeep-backup');
  const writtenAt = Date.now();
  await soon(async () => {
    const { periods } = JSON.parse(await hosts.sh(`ringkeep backup list ${target} --json`));
    expect(Date.parse(periods.at(-1).until)).toBeGreaterThan(writtenAt);
  }, POLLING);
}

async function followDrill(isEncrypted: boolean): Promise<void> {
  requireFault(Namespaces.unsupportedReason());
  requirePackages('etcd-server', 'etcd-client', 'passwd', 'util-linux');
  const hosts = new Hosts();
  let logs = '';
  onTestFailed(() => console.log(logs));
  onTestFinished(async () => {
    logs = await hosts.sh('tail -n 5 "$TEST_HOSTS"/*/var/log/*.log | cut -c 1-300');
    await hosts.close();
  });
  await hosts.start([...OLD, ...NEW]);
  await runOldCluster(hosts, isEncrypted);
  for (const address of OLD) await hosts.lose(address);
  // The old files belong to a user whom the new host lacks, and the copy of `private` has no hidden file.
  const oldTarget = `"$TEST_HOSTS/${NEW[0]}/mnt/backups"`;
  await hosts.sh(`mv "$TEST_HOSTS/${OLD[0]}/mnt/backups" ${oldTarget}; chown -R 4321:4321 ${oldTarget}
    cp hosts/db1/backup/user-backup.crt hosts/db1/backup/user-backup.key .
    rm -r hosts monitoring private/.gitignore "$RINGKEEP_CONFIG"`);
  // The old master key is lost too.
  if (isEncrypted) await hosts.sh(CREATE_KEY);
  const listOldTarget = () => hosts.sh(`find ${oldTarget} -printf '%p %s %U %T@\n' | sort`);
  const before = await listOldTarget();
  const description = join(hosts.directory, 'ringkeep.yaml');
  const edit = async (diff: string) =>
    writeFileSync(description, applyDiff(readFileSync(description, 'utf8'), diff));
  const cluster = `--url ringkeeps://${NEW[1]}:7400 --tls-ca shop-ca.crt`;
  const asOldService = `ringkeep whoami ${cluster} --tls-cert user-backup.crt --tls-key user-backup.key`;

  await followPage('docs/operate/total-loss.md', [
    { begins: ' hosts:', run: edit },
    { begins: ' backup:', run: edit },
    {
      begins: 'ringkeep deploy render --new-cluster',
      async run(code) {
        const commands = commandsOf(code);
        const restore = commands.pop()!;
        expect(await hosts.sh(commands.join('\n'))).toContain('All are intact');
        expect(await soon(() => hosts.sh(restore), POLLING)).toContain('Restored 2 keys');
        await expect(hosts.sh(restore)).rejects.toThrow('nothing was restored');
        expect(await hosts.sh(`${restore} --clean`)).toContain('Restored 2 keys');
        expect(await hosts.on(NEW[0], 'ls /mnt')).toBe('backups\n');
      },
    },
    { begins: '-  restoreFrom', run: edit },
    {
      begins: 'ringkeep deploy render\n',
      async run(code) {
        const commands = commandsOf(code);
        const check = commands.pop()!;
        expect((await hosts.sh(commands.join('\n'))).match(/^db\d+: (re)?started \S+/gm)).toEqual([
          'db11: started ringkeep-backup',
        ]);
        await soon(() => hosts.sh(check), POLLING);
      },
    },
    {
      begins: 'for file in private/retired',
      async run(code) {
        await hosts.sh(asOldService);
        await hosts.sh(code);
        await expect(hosts.sh(asOldService)).rejects.toThrow('revoked');
      },
    },
    ...HELM_BLOCKS.map((begins) => ({ begins, runBy: 'test/kubernetes/total-loss.test.ts' })),
  ]);

  expect(await hosts.sh(`ringkeep scan --keyspace shop ${cluster} --token-file shop.token`)).toMatch(
    /blue.*large/s,
  );
  await hosts.sh(`echo '${PASSWORD}' | ringkeep login admin ${cluster} --password-file -`);
  const list = `ringkeep backup list --from ${oldTarget}-2 --key-file private/backup.key --json`;
  await soon(async () => expect(JSON.parse(await hosts.sh(list)).backups[0].keys).toBe(2), POLLING);
  expect(await listOldTarget()).toBe(before);
  expect(await hosts.on(NEW[0], 'ls /etc/ringkeep/backup')).not.toContain('old-target.sh');
  for (const address of NEW)
    expect((await hosts.on(address, 'ls /var/lib/ringkeep/node')).includes('KEYS')).toBe(isEncrypted);
}

it.each([false, true])(
  'restores a cluster of `deploy` as docs/operate/total-loss.md says (encrypted: %s)',
  { timeout: 1_200_000 },
  followDrill,
);
