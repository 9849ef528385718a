/** Routers, nodes and the SDK with certificates as people have them: from intermediate CAs, reformatted or damaged. */
import { X509Certificate } from 'node:crypto';
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect, type TlsOptions } from '../../src/client/index.ts';
import { outcomeOf, SecureCluster } from '../support/secure-cluster.ts';
import { TestCertificate } from '../support/test-ca.ts';
import { soon } from '../support/wait.ts';

const root = await TestCertificate.root();
const [ours, sibling] = [await root.intermediate('ours'), await root.intermediate('sibling')];
const [router, node] = [await ours.issue('router', 'r1'), await ours.issue('node', 'n1')];
const [admin, outsider] = [await ours.issue('user', 'admin'), await sibling.issue('user', 'admin')];
const ADMIN = { ca: ours.cert, cert: admin.cert, key: admin.key };
const OUTSIDER = { ca: root.cert + ours.cert, cert: [outsider.cert, sibling.cert], key: outsider.key };

/** Starts a router and a node that trust the CAs in `ca`. */
async function start(ca: string) {
  const site = new SecureCluster();
  const write = (name: string, contents: string): string => {
    writeFileSync(join(site.directory, 'new'), contents);
    renameSync(join(site.directory, 'new'), join(site.directory, name));
    return join(site.directory, name);
  };
  const securityOf = ({ cert, key }: TestCertificate) => ({ ca: write('ca.crt', ca), cert, key });
  await site.router('r1', { security: securityOf(router), replicationFactor: 1, partitions: 1 });
  await site.startNodes(['r1'], ['n1'], { security: securityOf(node) });
  const put = (tls: TlsOptions): Promise<string> => {
    const client = connect(site.url('r1'), { tls, requestTimeoutMs: 60_000 });
    return outcomeOf(client.put('key', 1)).finally(() => client.destroy());
  };
  return { site, write, put };
}

it.each([
  ['alone', ours.cert],
  ['with its root', root.cert + ours.cert],
])('trusts an intermediate CA %s, and not its sibling', async (_, ca) => {
  const { put } = await start(ca);
  expect(await put(ADMIN)).toBe('allowed');
  expect(await put({ ...ADMIN, ca: root.cert })).toBe('allowed');
  expect(await put(OUTSIDER)).toMatch(/^UNAUTHENTICATED: .*is signed by an untrusted CA/);
  expect(await put({ ...ADMIN, ca: sibling.cert })).toMatch(/^TLS_FAILED: .*is signed by an untrusted CA/);
});

it('says why the root in the CA file does not cover the certificate of a process', async () => {
  const security = { ca: root.cert + sibling.cert, cert: router.cert + ours.cert, key: router.key };
  await expect(new SecureCluster().router('r1', { security })).rejects.toThrow(
    'has an intermediate CA, which is trusted instead of its root',
  );
});

it('takes arrays, DER and reformatted PEM in the options of the SDK, and names a damaged one', async () => {
  const { put } = await start(ours.cert);
  const der = new Uint8Array(new X509Certificate(ours.cert).raw);
  for (const ca of [
    [sibling.cert, der],
    der,
    ours.cert.replace(/^/gm, '  '),
    ours.cert.replaceAll('\n', ' '),
  ])
    expect(await put({ ...ADMIN, ca, key: admin.key.replaceAll('\n', '\\n') })).toBe('allowed');
  expect(() => put({ ca: [ours.cert, ours.cert.slice(0, 99)] })).toThrow('tls.ca[1] is damaged');
  expect(() => put({ ...ADMIN, key: outsider.key })).toThrow('tls.key is not the key of tls.cert');
});

it('keeps its CAs while their file is damaged, and takes a file with glued CAs', async () => {
  const { site, write, put } = await start(ours.cert);
  write('ca.crt', `${sibling.cert.slice(0, 200)}\n${ours.cert}`);
  await soon(() => expect(site.logged('certificate_not_taken')).toHaveLength(2));
  expect(site.logged('certificate_not_taken')[0]!.reason).toMatch(/ca.crt is damaged: .* has no END line/);
  expect(await put(ADMIN)).toBe('allowed');
  write('ca.crt', ours.cert.trimEnd() + sibling.cert);
  await soon(() => expect(site.logged('certificate_renewed')).toHaveLength(2));
  expect([await put(ADMIN), await put(OUTSIDER)]).toEqual(['allowed', 'allowed']);
});

it('keeps a client working, with a warning, while the file in RINGKEEP_CA is damaged', async () => {
  const { site, write } = await start(ours.cert);
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => {
    warn.mockRestore();
    vi.unstubAllEnvs();
  });
  vi.stubEnv('RINGKEEP_CA', write('client-ca.crt', ours.cert));
  vi.stubEnv('RINGKEEP_CERT', admin.cert.replaceAll('\n', '\\n'));
  vi.stubEnv('RINGKEEP_KEY', Buffer.from(admin.key).toString('base64'));
  const client = connect(site.url('r1'), { requestTimeoutMs: 60_000 });
  onTestFinished(() => client.destroy());
  await client.put('key', 1);
  write('client-ca.crt', ours.cert.slice(0, 200));
  await site.kill('r1');
  const security = { ca: ours.cert, cert: router.cert, key: router.key };
  await site.router('r1', { security, replicationFactor: 1, partitions: 1 });
  expect(await client.get('key')).toBe(1);
  expect(warn.mock.calls).toEqual([[expect.stringMatching(/client-ca.crt is damaged/), 'RingkeepWarning']]);
});
