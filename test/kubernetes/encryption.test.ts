/** The chart's values `encryption`, and the steps of docs/operate/encrypted-deployments.md with real processes. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { filesWith, keyText, masterKeysOf } from '../support/encryption.ts';
import { soon } from '../support/wait.ts';
import { podsIn, render } from './helm.ts';
import { startKubernetes } from './reader.ts';

const POLLING = { timeout: 180_000, interval: 500 };
const ROUTERS = ['router-a', 'router-b', 'router-c'];
const NODES = ['node-a-0', 'node-b-0', 'node-c-0'];
const MARKER = 'Zq8xK2mWv7Lp4Rt9';

it.each([true, false])(
  'gives the secret only to routers and encrypted zones, with tls.enabled: %s',
  async (enabled) => {
    const values = {
      tls: { enabled },
      backup: { enabled: true, to: 's3://bucket/new', keySecret: 'key' },
      restore: { from: 's3://bucket/old' },
    };
    const plain = podsIn(await render(values));
    const pods = podsIn(
      await render({ ...values, encryption: { existingSecret: 'my-keys', plainZones: ['b'] } }),
    );
    for (const text of ['my-keys', '--master-key-file=', '"mountPath":"/etc/ringkeep/encryption"']) {
      const names = Object.keys(pods).filter((name) => JSON.stringify(pods[name]).includes(text));
      expect(names.sort()).toEqual(['node-a', 'node-c', ...ROUTERS]);
    }
    const permission = '{"name":"RINGKEEP_ALLOW_UNENCRYPTED","value":"1"}';
    expect(Object.keys(pods).filter((name) => JSON.stringify(pods[name]).includes(permission))).toEqual([
      'node-b',
    ]);
    expect(JSON.stringify(pods['node-b']).replace(`,${permission}`, '')).toBe(
      JSON.stringify(plain['node-b']),
    );
  },
);

it('accepts the values of a chart that had no encryption', async () => {
  expect(await render({ encryption: null })).toEqual(await render({}));
});

it.each([
  [{ existingSecret: 'keys', keyCommand: 'print-keys' }, 'set either'],
  [{ existingSecret: 'keys', plainZones: ['d'] }, 'not in zones'],
  [{ plainZones: ['a'] }, 'plainZones needs'],
  [{ keyCommand: ' ' }, 'keyCommand'],
  [{ enabled: true }, 'enabled'],
])('refuses %j', async (encryption, message) => {
  await expect(render({ encryption })).rejects.toThrow(message);
});

it('encrypts the last zones of a running cluster, and rotates its key', { timeout: 900_000 }, async () => {
  const { plane, kubelet } = await startKubernetes();
  const helm = (verb: string, encryption: object): Promise<string> =>
    plane.run(
      `helm ${verb} db deploy/helm/ringkeep -n ringkeep -f - --set image=ringkeep:1,zones={a,b,c},partitions=3,tls.enabled=false,gateway.enabled=false`,
      JSON.stringify({ encryption }),
    );
  const ringkeep = (args: string) => soon(() => kubelet.exec('router-a-0', args), POLLING);
  const keysOf = (pod: string): string => join(kubelet.volumeOf(`data-${pod}`), 'node', 'KEYS');
  const secret = { existingSecret: 'keys' };
  await plane.createNamespace('ringkeep');
  await plane.createSecret('ringkeep', 'keys', { 'master.keys': keyText('old') });
  await helm('install', { ...secret, plainZones: ['b', 'c'] });
  await kubelet.whenReady(NODES);
  await ringkeep(`put colour ${MARKER}`);
  expect(NODES.map((pod) => existsSync(keysOf(pod)))).toEqual([true, false, false]);

  await expect(helm('upgrade --no-hooks', secret)).rejects.toThrow('on or off in the zones b, c');
  await expect(
    helm('upgrade --no-hooks --set replicationFactor=1', { ...secret, plainZones: ['c'] }),
  ).rejects.toThrow('replicationFactor of at least 3');
  await expect(helm('upgrade', { ...secret, plainZones: ['c'] })).rejects.toThrow('check-scaling');
  expect(kubelet.describe()).toContain('on or off for node-b-0.');

  for (const [pod, ...plainZones] of [['node-b-0', 'c'], ['node-c-0']] as const) {
    await helm('upgrade --no-hooks', { ...secret, plainZones });
    await ringkeep(`upgrade check ${pod} --wait`);
    // The stand-in keeps the directory of a deleted claim.
    await kubelet.takeDown(pod);
    rmSync(kubelet.volumeOf(`data-${pod}`), { recursive: true });
    await plane.run(`kubectl -n ringkeep delete pod/${pod}`);
    await soon(() => expect(kubelet.events).toContain(`${pod} deleted`), POLLING);
    kubelet.bringBack(pod);
    await kubelet.whenReady(NODES);
  }

  // Kubernetes would replace an unescaped $(POD) with the pod's name.
  const keyCommand = `POD() { echo '${keyText('new')}'; }\nprintf "%s\\n" "$(POD)" ${keyText('old')}`;
  await helm('upgrade', { keyCommand });
  expect(await ringkeep('get colour')).toContain(MARKER);
  await kubelet.stop();
  for (const pod of NODES) {
    expect(readFileSync(keysOf(pod), 'utf8')).toContain(masterKeysOf('new')[0]!.fingerprint);
    expect(filesWith(kubelet.volumeOf(`data-${pod}`), MARKER)).toEqual([]);
  }
});

it('outdates only the pods with keys when keyVersion changes', async () => {
  const encryption = { existingSecret: 'keys', plainZones: ['b', 'c'] };
  const before = (await render({ encryption })).map(({ spec }) => JSON.stringify(spec?.template));
  const after = await render({ encryption: { ...encryption, keyVersion: 2 } });
  const changed = after.filter(({ spec }) => !before.includes(JSON.stringify(spec?.template)));
  expect(changed.map(({ metadata }) => metadata!.name).sort()).toEqual(['node-a', ...ROUTERS]);
});
