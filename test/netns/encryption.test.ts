/** Follows the part on `deploy` of docs/operate/encrypted-deployments.md on three hosts. The tests build on each other. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Namespaces } from '../../lab/chaos/os/namespaces.ts';
import { keyText, masterKeysOf } from '../support/encryption.ts';
import { requireFault, requirePackages } from '../support/programs.ts';
import { soon } from '../support/wait.ts';
import { Hosts } from './hosts.ts';

const [DB1, DB2, DB3] = ['10.0.0.1', '10.0.0.2', '10.0.0.3'] as const;
const POLLING = { timeout: 120_000, interval: 1_000 };
const MARKER = 'Zq8xK2mWv7Lp4Rt9';
const PAGE = readFileSync(new URL('../../docs/operate/encrypted-deployments.md', import.meta.url), 'utf8');
const [CREATE_KEY, EMPTY_DB1] = [...PAGE.matchAll(/```sh\n(.*?)```/gs)].map(([, code]) => code!);
const keyFile = 'private/master.keys';
const plainHosts = ['db2', 'db3'];

let hosts: Hosts;

async function renderWith(encryption: object | null): Promise<void> {
  const file = join(hosts.directory, 'ringkeep.yaml');
  const rest = readFileSync(file, 'utf8').replace(/^encryption:.*\n/m, '');
  writeFileSync(file, `${rest}encryption: ${JSON.stringify(encryption)}\n`);
  await hosts.sh('ringkeep deploy render');
}

const push = (options = ''): Promise<string> => hosts.sh(`sh hosts/push.sh db1 ${options} 2>&1`);
const filesWithMarker = (): Promise<string> =>
  hosts.on(DB1, `grep -rl ${MARKER} /var/lib/ringkeep/node || true`);

beforeAll(async () => {
  requireFault(Namespaces.unsupportedReason());
  requirePackages('etcd-server', 'etcd-client', 'passwd', 'util-linux');
  hosts = new Hosts();
  await hosts.start([DB1, DB2, DB3]);
  await hosts.sh(`ringkeep deploy init db1=${DB1}@a db2=${DB2}@b db3=${DB3}@c --partitions 3
    sed -i 's/ gateway,//' ringkeep.yaml
    ringkeep deploy render; ringkeep context use prod; sh hosts/push.sh`);
  await soon(() => hosts.sh(`ringkeep put colour ${MARKER}`), POLLING);
}, 400_000);

afterAll(() => hosts?.close());

describe('a running host', { timeout: 400_000 }, () => {
  it('is encrypted only once its node is empty', async () => {
    await hosts.sh(CREATE_KEY!);
    await renderWith({ keyFile, plainHosts: ['db1', ...plainHosts] });
    expect((await push()).match(/restarted .*/g)).toEqual([
      'restarted ringkeep-node',
      'restarted ringkeep-router',
    ]);
    await renderWith({ keyFile, plainHosts });
    await expect(push('--skip-checks')).rejects.toThrow('node is not encrypted');
    expect(await filesWithMarker()).not.toBe('');
    await soon(() => hosts.sh('ringkeep status --check'), POLLING);
    await hosts.sh(EMPTY_DB1!);
    await hosts.sh('ringkeep upgrade check db2 --wait');
    expect(await filesWithMarker()).toBe('');
  });

  it('keeps its key if a render was never pushed', async () => {
    await hosts.sh(`cp ${keyFile} old.keys; echo ${keyText('new')} | cat - old.keys >${keyFile}; ringkeep deploy render
      echo ${keyText('new')} >${keyFile}; ringkeep deploy render`);
    await expect(push('--skip-checks')).rejects.toThrow('needs the master key with the fingerprint');
    await renderWith(null);
    await expect(push('--skip-checks')).rejects.toThrow('would get no master key');
    expect(await hosts.on(DB1, 'cat /etc/ringkeep/node/master.key')).toBe(await hosts.sh('cat old.keys'));
  });

  it('rotates to the key of a command, and loses its key files', async () => {
    const keyCommand = `printf '%s\\n' "${keyText('new')}" ${await hosts.sh('cat old.keys')}`;
    await renderWith({ keyCommand, plainHosts });
    await push();
    for (const role of ['node', 'router'])
      expect(await hosts.on(DB1, `cat /var/lib/ringkeep/${role}/KEYS`)).toContain(
        masterKeysOf('new')[0]!.fingerprint,
      );
    expect(await hosts.on(DB1, 'find /etc/ringkeep -name master.key')).toBe('');
  });

  it('serves with a key file that has only the new key, and warns if it is on the data disk', async () => {
    await renderWith({ keyFile, plainHosts });
    // A test host has /etc on another file system than its data.
    await hosts.on(DB1, 'cp -a /etc/ringkeep /var/lib/etc && mount --bind /var/lib/etc /etc/ringkeep');
    expect(await push()).toMatch(/is on the same disk.*restarted ringkeep-node.*restarted ringkeep-router/s);
    await hosts.sh('ringkeep upgrade check db2 --wait');
    await hosts.on(DB2, 'systemctl stop ringkeep-node');
    expect(await soon(() => hosts.sh('ringkeep get colour'), POLLING)).toContain(MARKER);
    await hosts.on(DB2, 'systemctl start ringkeep-node');
  });

  it('keeps its key files while a service does not start with the command that replaces them', async () => {
    await renderWith({ keyCommand: 'exit 1', plainHosts });
    // The script does not wait for a service that it has never seen ready.
    await hosts.on(
      DB1,
      `systemctl stop ringkeep-node; systemctl stop ringkeep-router; find /etc/ringkeep /var/lib/ringkeep -name '*.ready' -delete`,
    );
    expect(await push('--skip-checks')).toContain('master.key is unused, but stays');
    expect(await hosts.on(DB1, 'cat /etc/ringkeep/*/master.key')).toBe(`${keyText('new')}\n`.repeat(2));
    await renderWith({ keyFile, plainHosts });
    await push('--skip-checks');
  });

  it('turns encryption off again', async () => {
    await renderWith({ keyFile, plainHosts: ['db1', ...plainHosts] });
    await soon(() => hosts.sh('ringkeep status --check'), POLLING);
    await hosts.sh(EMPTY_DB1!);
    await soon(() => hosts.sh('ringkeep status --check'), POLLING);
    await renderWith(null);
    await hosts.on(DB1, 'cd /var/lib/ringkeep/router && rm KEYS* topology.encrypted');
    await push();
    expect(
      await hosts.on(DB1, `find /etc/ringkeep /var/lib/ringkeep -name master.key -o -name 'KEYS*'`),
    ).toBe('');
    expect(await filesWithMarker()).not.toBe('');
  });
});
